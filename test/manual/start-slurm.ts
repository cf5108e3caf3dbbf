// Starts Slurm with one compute node that is also the head node, as root inside a test machine.
// Jobs see the data directory and the backups there, so only accounts and modes protect them.

import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { startSlurmCluster } from '../real/slurm-cluster.ts'

const directory = '/var/spool/scheduler'
process.umask(0o022)
mkdirSync(directory, { recursive: true })
await startSlurmCluster(directory, { nodes: [{ name: 'n1', cpus: 4 }] })
rmSync('/etc/slurm', { recursive: true, force: true })
symlinkSync(directory, '/etc/slurm')
