// Starts two Slurm sites of the campus that confine jobs with cgroup v2, as root inside a virtual
// machine with three CPUs. `north` has the machine's Slurm, and overflows to `south`.
//
// The argument is a directory. It gets a command for each account, such as `ada@north`, and then
// the file `ready`.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openCampus, type SiteOptions } from '../campus/campus.ts'
import { withContext, writeCommands } from '../campus/manual-use.ts'
import { setUpOverflow } from '../campus/overflow/overflow-site.ts'
import { promptRequeue } from '../campus/overflow/slurm-host.ts'

const directory = process.argv[2]!

/** The sites share a tree of cgroups, in which Slurm names a node's directory after the node. */
function center(node: string): SiteOptions {
  return {
    slurm: {
      cgroups: true,
      nodes: [{ name: node, cpus: 3, threads: 1, memoryMib: 1_536 }],
      minJobAgeSeconds: 7_200,
      configuration: [promptRequeue, 'DefMemPerCPU=128', 'MessageTimeout=60'],
    },
    prepareSystem: (site) => site.user('root').run('mount -t cgroup2 none /sys/fs/cgroup'),
  }
}

await withContext(async (ctx) => {
  const campus = await openCampus(ctx, {
    sites: { north: { ...center('n1'), slurmPrefix: '/usr' }, south: center('s1') },
    set: { 'log.level': '"info"', 'scheduler.job_worklife': '"5m"' },
    inPlace: true,
  })
  await setUpOverflow(campus.site('north'), { args: '--nodes 1', skipsSelfTest: true })
  await writeCommands(ctx, campus, directory)
  writeFileSync(join(directory, 'ready'), '')
  await once(ctx.signal, 'abort')
})
