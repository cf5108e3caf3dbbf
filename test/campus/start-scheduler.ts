// Starts the scheduler of a campus site. It runs as root inside the site and then exits; the
// daemons end with the site. The argument is a SchedulerPlan as JSON.

import { appendFileSync, cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { slurmBin, slurmPrefix } from '../real/debian/slurm-installation.ts'
import { startGridEngine, type GridEngineOptions } from '../real/grid-engine-cluster.ts'
import { startOpenPbs } from '../real/openpbs-cluster.ts'
import { startSlurmCluster, type SlurmClusterOptions } from '../real/slurm-cluster.ts'
import { startVolclava } from '../real/volclava-cluster.ts'
import { installedPrefix, type InstalledName } from './installed-schedulers.ts'

export type SchedulerPlan =
  | { readonly kind: InstalledName; readonly cpus: number }
  | { readonly kind: 'slurm'; readonly options: SlurmClusterOptions }
  | { readonly kind: 'grid-engine'; readonly options: GridEngineOptions }

const directory = '/var/spool/scheduler'

/** A compute node has its own name, /tmp and shared memory, and neither gridnode nor its data directory. */
const bootNode = `set -e
  hostname "$0"
  mkdir -p "/local/$0" && chmod 1777 "/local/$0" && mount --bind "/local/$0" /tmp
  for hidden in /local /srv /opt/gridnode; do mount -t tmpfs -o mode=755 none $hidden; done
  mount -t tmpfs -o mode=1777 none /dev/shm
  exec "$@"`

/** Slurm 24.11 refuses to start in a cgroup that has processes of other PID namespaces. */
const enterCgroup = `set -e
  group=/sys/fs/cgroup$(dirname "$(cut -d : -f 3 /proc/self/cgroup)")/slurmd-$0
  mkdir "$group" && echo $$ >"$group/cgroup.procs"
`

async function startSlurm(options: SlurmClusterOptions): Promise<void> {
  const script = (options.cgroups ? enterCgroup : '') + bootNode
  const nodes = (options.nodes ?? []).map((node, index) => ({
    ...node,
    host: {
      address: `127.0.1.${index + 1}`,
      within: ['unshare', '--mount', '--uts', '--ipc', 'sh', '-c', script, node.name],
    },
  }))
  for (const { name, host } of nodes) appendFileSync('/etc/hosts', `${host.address} ${name}\n`)
  // Users and the daemon find the commands where a site has them.
  if (slurmPrefix !== undefined) cpSync(slurmBin, '/usr/bin', { recursive: true })
  await startSlurmCluster(directory, { ...options, nodes })
  rmSync('/etc/slurm', { recursive: true, force: true })
  symlinkSync(directory, '/etc/slurm')
}

function writeProfile(name: string, variables: readonly (readonly [string, string])[]): void {
  const lines = variables.map(([key, value]) => `export ${key}=${value}\n`)
  writeFileSync(`/etc/profile.d/${name}.sh`, lines.join(''))
}

const plan = JSON.parse(process.argv[2]!) as SchedulerPlan
process.umask(0o022)
// The scheduler must not pass it on to jobs.
delete process.env['NODE_COMPILE_CACHE']
mkdirSync(directory)
if (plan.kind === 'slurm') await startSlurm(plan.options)
else if (plan.kind === 'grid-engine') {
  const { env } = await startGridEngine(directory, plan.options)
  writeProfile(
    'sge',
    Object.entries(env).filter(([name]) => name.startsWith('SGE_')),
  )
} else {
  const { kind, cpus } = plan
  const { env } = await (kind === 'openpbs'
    ? startOpenPbs(directory, { cpus, memoryMib: cpus * 2_048 })
    : startVolclava(directory, { slots: cpus, conf: ['LSF_PIM_SLEEPTIME_UPDATE=y'] }))
  writeProfile(kind, Object.entries({ ...env, PATH: `$PATH:${installedPrefix(kind)}/bin` }))
}
