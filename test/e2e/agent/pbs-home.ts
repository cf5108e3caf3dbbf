// Provides a home with the fake commands of PBS that starts no job, and a user with an agent there.

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { currentUser, FakeMachine } from '../../fakes/batch-commands/machine.ts'
import { startService } from '../../fakes/batch-commands/service.ts'
import { openPbs } from '../../fakes/pbs-commands/openpbs.ts'
import { assert, type Context } from '../../harness.ts'
import { follow, place } from '../batch-place.ts'
import { openFederation, type FederationPlan } from '../federation.ts'
import { program } from '../site.ts'

export async function openPbsHome(
  ctx: Context,
  others: FederationPlan['sites'],
  within: readonly string[] = [],
) {
  const directory = ctx.tmp()
  const machine = new FakeMachine({ directory })
  ctx.after(() => machine.close())
  machine.mayStart = () => false
  const service = await startService(
    directory,
    openPbs(machine, { history: true, operator: false }),
  )
  ctx.after(() => service.close())
  const set = { 'scheduler.bin': JSON.stringify(service.binDirectory), 'accounts.in_place': 'true' }
  const sites = [...others, { name: 'home.example', scheduler: 'pbs', set } as const]
  const federation = await openFederation(ctx, { sites, isRemote: false, within })
  const site = federation.site('home.example')

  /** @param own another version of the program */
  const userIn = async (folder: string, variables: Record<string, string>, own = program) => {
    const { directory: cwd, env } = place(folder, 'home', {
      node: site.directory,
      flavour: 'posix',
    })
    const bare = { PATH: '/usr/bin:/bin', HOME: env['HOME']!, ...variables }
    const run = async (words: readonly string[], more = {}): Promise<string> => {
      const ran = await follow({ directory: cwd, env: { ...bare, ...more } }, words)
      assert.equal([ran.code, ran.err], [0, ''])
      return ran.out
    }
    const bin = join(folder, 'posix-bin')
    if (own !== program) await run([own, 'compat', '--dir', site.directory, '-f', 'posix', bin])
    const login = {
      PATH: `${bin}:${service.binDirectory}:${bare.PATH}`,
      GRIDNODE_USER: currentUser(),
      GRIDNODE_BATCH_OPTIONS: '--budget=5000 --walltime=15m',
    }
    const state = join(bare.HOME, '.local/state/gridnode/batch')
    return {
      state,
      cwd,
      /** Returns the pid of the holder of the agent's lock. */
      agent(): number | undefined {
        const locks = join(state, 'helpers')
        const names = existsSync(locks) ? readdirSync(locks, { recursive: true }) : []
        const pid = Number(/^[^p].*\/(?:\w*-){3}(\d+)-/m.exec(names.join('\n'))?.[1])
        return isRunning(pid) ? pid : undefined
      },
      /** Includes those without the lock, one of which would take over. */
      killAgents(): void {
        const words = `\0${site.directory}\0--as\0own/bring\0`
        const pids = readdirSync('/proc').filter((pid) => procFile(pid, 'cmdline').includes(words))
        assert.ok(pids.length > 0, 'no agent is running')
        spawnSync('kill', ['-KILL', ...pids])
      },
      submit: async (script: string, options = '') =>
        /\d+/.exec(await run(['sh', '-c', `echo '${script}' | qsub ${options}`], login))![0],
      shell: (line: string) => run(['sh', '-c', line], login),
      /** Runs a command as cron would. */
      gridnode: (...words: string[]) => run([own, ...words], { GRIDNODE_DIR: site.directory }),
    }
  }
  return { machine, federation, site, userIn }
}

function isRunning(pid: number): boolean {
  return /\) [^Z] /.test(procFile(pid, 'stat'))
}

/** Returns '' if the process has ended. */
function procFile(pid: number | string, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8')
  } catch {
    return ''
  }
}
