// Creates a federation for a benchmark the way an administrator does: through the commands, with
// default settings. It works with any version of the program, so that versions can be compared.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../e2e/command.ts'
import { everybodyMeets } from '../../e2e/federation.ts'
import { siteAt, type Site } from '../../e2e/site.ts'
import type { Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import type { LineEnd } from '../../wan/line.ts'

export interface SitePlan {
  readonly name: string
  /** Additional options of `gridnode init`. The default scheduler is the embedded executor. */
  readonly options?: readonly string[]
  /** The default is loopback. */
  readonly at?: LineEnd
}

/** Starts the sites and waits until each has the offers of all. The first one is the founder. */
export async function openSites(
  ctx: Context,
  program: string,
  plans: readonly SitePlan[],
): Promise<Site[]> {
  const folder = ctx.tmp()
  const sites: Site[] = []
  for (const { name, options = [], at } of plans) {
    const [directory, founder] = [join(folder, name), sites[0]]
    const listen = `/ip4/${at?.address ?? '127.0.0.1'}/tcp/${await freePort()}`
    const prefix = [...(at?.within ?? []), program]
    await succeed(prefix, [
      ...['init', '--dir', directory, '--listen', listen, ...options],
      ...(options.includes('--scheduler') ? [] : ['--scheduler', 'embedded']),
      ...(founder ? [] : ['--found', 'bench']),
      name,
    ])
    if (founder) {
      const token = await succeed([program], ['invite', '--dir', founder.directory])
      await succeed(prefix, ['join', '--dir', directory, token.trim()])
    }
    const site = siteAt(ctx, name, directory, at?.within, program)
    await site.start()
    sites.push(site)
  }
  await everybodyMeets({ sites })
  return sites
}

/** Runs a user's command at a site, in `folder`, and returns its output. It must succeed. */
export function command(site: Site, folder: string, args: readonly string[]): Promise<string> {
  const env = { GRIDNODE_DIR: site.directory, GRIDNODE_USER_KEY: join(site.directory, '../key') }
  return succeed([site.program], args, { env, cwd: folder })
}

/** The CPU time of all threads of a daemon so far, without its child processes. */
export function cpuSeconds(site: Site): number {
  const stat = readFileSync(`/proc/${site.pid()}/stat`, 'utf8')
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 13)
  return (Number(user) + Number(system)) / 100
}

async function succeed(
  [program = '', ...prefix]: readonly string[],
  args: readonly string[],
  around?: Parameters<typeof run>[2],
): Promise<string> {
  const { code, out, err } = await run(program, [...prefix, ...args], around)
  if (code !== 0) throw new Error(`gridnode ${args[0]} exited with ${code}: ${err}${out}`)
  return out
}
