// Sets up overflow at the campus's Slurm site as an administrator does: with the real command, its
// printed lines and a restart of slurmctld. The campus has no systemd, so this also runs the service.

import { eventually } from '../../harness.ts'
import { slurmPrefix } from '../../real/debian/slurm-installation.ts'
import type { CampusSite } from '../site.ts'

type Signal = 'TERM' | 'KILL'

export interface OverflowSite {
  /** The output of `gridnode overflow setup`. */
  readonly printed: string
  /** Everything that the service and its slurmd processes have logged. */
  log(): string
  /** Starts the service, and resolves when the proxy nodes are up. */
  start(): Promise<void>
  stop(signal?: Signal): Promise<void>
  startController(): Promise<void>
  stopController(signal?: Signal): Promise<void>
}

export const slurmDirectory = '/var/spool/scheduler'
/** A prefix for root's commands, so that they find the daemons of the tested Slurm. */
export const withSlurmDaemons = `PATH=${slurmPrefix ?? '/usr'}/sbin:$PATH`

const logFile = '/var/log/gridnode-overflow.log'
const pidFile = '/run/overflow-serve.pid'
export const servicePid = `$(cat ${pidFile})`

/** @param args further arguments of `gridnode overflow setup` */
export async function setUpOverflow(
  site: CampusSite,
  { args = [] }: { readonly args?: string | readonly string[] } = {},
): Promise<OverflowSite> {
  const root = site.user('root')
  const withDaemons = `PATH=${site.slurmPrefix}/sbin:$PATH`
  const printed = await root.run(
    `${withDaemons} gridnode overflow setup ${[args].flat().join(' ')}`,
  )
  const lines = printed.match(/^(NodeName|PartitionName)=.*\n/gm)!.join('')
  const partition = /^PartitionName=(\S+)/m.exec(lines)![1]
  const kill = async (file: string, signal: Signal = 'TERM'): Promise<void> => {
    await root.run(
      `pid=$(cat ${file}); kill -s ${signal} $pid; while [ -e /proc/$pid/cwd ]; do sleep 0.1; done`,
    )
  }
  const overflow: OverflowSite = {
    printed,
    log: () => (root.exists(logFile) ? root.read(logFile) : ''),
    async start() {
      const before = overflow.log().length
      await root.run(`cd /; env -i PATH="$PATH" setsid gridnode overflow serve </dev/null >>${logFile} 2>&1 &
        echo $! >${pidFile}`)
      await eventually(async () => {
        const log = overflow.log().slice(before)
        const states = log.includes('started slurmd')
          ? await root.run(`sinfo -h -N -p ${partition} -o %t`)
          : ''
        if (/^((idle|mix|alloc|resv|comp|plnd)-?\n)+$/.test(states)) return true
        throw new Error(`the proxy nodes are not up: ${states}${log}`)
      })
    },
    stop: (signal) => kill(pidFile, signal),
    async startController() {
      await root.run(`env -i ${withDaemons} slurmctld -f ${slurmDirectory}/slurm.conf`)
      await eventually(() => root.run('sinfo'))
    },
    stopController: (signal) => kill(`${slurmDirectory}/run/slurmctld.pid`, signal),
  }
  await overflow.stopController()
  const conf = `${slurmDirectory}/slurm.conf`
  root.write(conf, root.read(conf).replace(/(?<=\n)(?=\w+=DEFAULT |$)/, lines))
  await overflow.startController()
  // The compute nodes forward messages, so they must know the new nodes.
  await root.run(`kill -s HUP $(cat ${slurmDirectory}/run/slurmd-*.pid)`)
  await overflow.start()
  return overflow
}
