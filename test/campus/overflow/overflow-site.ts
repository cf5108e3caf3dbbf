// Sets up overflow at the campus's Slurm site as an administrator does: with the real command, its
// printed lines and a restart of slurmctld. The campus has no systemd, so this also runs the service.

import { assert, eventually } from '../../harness.ts'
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
  /** Replaces the lines in slurm.conf with those that `setup` has printed, and restarts slurmctld. */
  applyLines(printed: string): Promise<void>
  /** Resolves when the self-test has passed, and rejects if it fails. */
  tested(): Promise<void>
}

export const slurmDirectory = '/var/spool/scheduler'
/** A prefix for root's commands, so that they find the daemons of the tested Slurm. */
export const withSlurmDaemons = `PATH=${slurmPrefix ?? '/usr'}/sbin:$PATH`

export const verdictFile = '/var/lib/gridnode-overflow/self-test.json'

const logFile = '/var/log/gridnode-overflow.log'
const pidFile = '/run/overflow-serve.pid'
export const servicePid = `$(cat ${pidFile})`

interface Options {
  /** Further arguments of `gridnode overflow setup`. */
  readonly args?: string | readonly string[]
  /** If false, the self-test has not run yet, and uses the owner of the first job. */
  readonly hasTestUser?: boolean
  /** Records the self-test as passed instead of running its jobs. */
  readonly skipsSelfTest?: boolean
}

/** Resolves when jobs may leave. The self-test's jobs belong to the user `tester`. */
export async function setUpOverflow(
  site: CampusSite,
  { args = [], skipsSelfTest = false, hasTestUser = !skipsSelfTest }: Options = {},
): Promise<OverflowSite> {
  const root = site.user('root')
  const withDaemons = `PATH=${site.slurmPrefix}/sbin:$PATH`
  const all = [args, hasTestUser ? await addTestUser(site) : []].flat()
  const printed = await root.run(`${withDaemons} gridnode overflow setup ${all.join(' ')}`)
  const partition = /^PartitionName=(\S+)/m.exec(printed)![1]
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
    async applyLines(text) {
      const lines = text.match(/^(NodeName|PartitionName)=.*\n/gm)!.join('')
      const conf = `${slurmDirectory}/slurm.conf`
      const others = root
        .read(conf)
        .replaceAll(new RegExp(`^(Node|Partition)Name=${partition}.*\n`, 'gm'), '')
      await overflow.stopController()
      root.write(conf, others.replace(/(?<=\n)(?=\w+=DEFAULT |$)/, lines))
      await overflow.startController()
      // The compute nodes forward messages, so they must know the new nodes.
      await root.run(`kill -s HUP $(cat ${slurmDirectory}/run/slurmd-*.pid)`)
    },
    async tested() {
      const state = await eventually(
        () => /"state":"(passed|failed)"/.exec(root.read(verdictFile))?.[1],
        { what: 'the self-test ends' },
      )
      if (state === 'failed') throw new Error(overflow.log())
    },
  }
  await overflow.applyLines(printed)
  if (skipsSelfTest) {
    const slurmVersion = await versionOfSlurm(site)
    root.write(
      verdictFile,
      JSON.stringify({ state: 'passed', slurmVersion, detail: '', notes: [] }),
    )
  }
  await overflow.start()
  if (hasTestUser) await overflow.tested()
  return overflow
}

async function versionOfSlurm(site: CampusSite): Promise<string> {
  return /[\d.]+$/m.exec(await site.user('root').run('sinfo -V'))![0]
}

/** Checks that the self-test of `setUpOverflow` has passed without notes, and has left nothing. */
export async function assertSelfTested(site: CampusSite, overflow: OverflowSite): Promise<void> {
  const root = site.user('root')
  assert.notMatch(overflow.printed, /StateSaveLocation/)
  const printed = await root.run('gridnode overflow setup')
  assert.match(printed, `the self-test passed with Slurm ${await versionOfSlurm(site)}\n`)
  assert.notMatch(printed, /StateSaveLocation|did not complete/)
  assert.match(
    await root.run("squeue -h -t all -u tester -S i -o '%P %k'"),
    /^grid-proxy gridnode: ran at .*\nmain \(null\)\nmain gridnode: returned: the self-test/,
  )
  assert.notMatch((await root.attempt('gridnode health')).out, /overflow_(self|se|nodes)/)
  assert.equal(await root.run('squeue -h -u tester; ls ~tester'), '')
}

/** Returns the arguments of `setup` that select it. */
async function addTestUser(site: CampusSite): Promise<string> {
  await site.user('root').run(`set -e
    id tester || useradd -m -u 29000 -G gridnode tester
    if scontrol show config | grep accounting_storage/slurmdbd && [ -z "$(sacctmgr -n show user tester)" ]; then
      sacctmgr -i add account tests
      sacctmgr -i add user tester account=tests
    fi`)
  return "--test-user tester --test-options='-A tests'"
}
