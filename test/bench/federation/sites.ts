// Creates a federation for a benchmark the way an administrator does: through the commands, with
// default settings. It works with any version of the program, so that versions can be compared.

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { run } from '../../e2e/command.ts'
import { waitForLinks } from '../../e2e/federation.ts'
import { siteAt, type Site } from '../../e2e/site.ts'
import { eventually, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import type { LineEnd } from '../../wan/line.ts'

/** The largest cases take longer than any test. */
export const timeoutMs = 7_200_000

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
  const open = async ({ name, options = [], at }: SitePlan, founder?: Site): Promise<Site> => {
    const directory = join(folder, name)
    const listen = `/ip4/${at?.address ?? '127.0.0.1'}/tcp/${await freePort()}`
    const prefix = [...(at?.within ?? []), program]
    const initArgs = [
      'init',
      '--dir',
      directory,
      ...(options.includes('--listen') ? [] : ['--listen', listen]),
      '--set=credit.require_approval=false',
      ...options,
    ]
    const [token] = await Promise.all([
      founder && succeed([program], ['invite', '--dir', founder.directory]),
      succeed(prefix, [
        ...initArgs,
        ...(options.includes('--scheduler') ? [] : ['--scheduler', 'embedded']),
        ...(founder ? [] : ['--found', 'bench']),
        name,
      ]),
    ])
    if (token) await succeed(prefix, ['join', '--dir', directory, token.trim()])
    return siteAt(ctx, name, directory, at?.within, program)
  }
  const founder = await open(plans[0]!)
  await founder.start()
  // All sites join before any starts, so that running daemons do not process each admission.
  const members = await concurrently(plans.slice(1), (plan) => open(plan, founder))
  await concurrently(members, (site) => site.start())
  const sites = [founder, ...members]
  // A site without a scheduler publishes no offer.
  const hosts = sites.filter((_, at) => !plans[at]!.options?.includes('none'))
  await waitForLinks({ sites: hosts })
  return sites
}

/** Maps `items` with a bounded number of calls at a time. After a failure, it starts no more. */
async function concurrently<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  const failures: unknown[] = []
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < items.length && failures.length === 0) {
      const index = next++
      results[index] = await work(items[index]!)
    }
  }
  const workers = Array.from({ length: 2 * availableParallelism() }, worker)
  await Promise.all(workers.map((running) => running.catch((error) => failures.push(error))))
  if (failures.length > 0) throw failures[0]
  return results
}

/** Runs a user's command at a site, in `folder`, and returns its output. It must succeed. */
export function command(
  site: Site,
  folder: string,
  args: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): Promise<string> {
  const env = { GRIDNODE_DIR: site.directory, GRIDNODE_USER_KEY: join(site.directory, '../key') }
  return succeed([site.program], args, { env: { ...env, ...variables }, cwd: folder, timeoutMs })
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

/** Returns the command prefix of a daemon that `liveHeap` can measure. */
export function withHeapProbe(heaps: string): string[] {
  const probe = join(import.meta.dirname, '../programs/live-heap.ts')
  const options = `NODE_OPTIONS=${process.env['NODE_OPTIONS'] ?? ''} --expose-gc --import=${probe}`
  return ['env', options, `GRIDNODE_BENCH_HEAPS=${heaps}`]
}

export async function liveHeap(site: Site, heaps: string): Promise<number> {
  const path = join(heaps, String(site.pid()))
  rmSync(path, { force: true })
  process.kill(site.pid(), 'SIGUSR2')
  await eventually(() => existsSync(path), { unless: site.crash, what: 'the size of the heap' })
  return Number(readFileSync(path, 'utf8'))
}

export function peakMebibytes(site: Site): number {
  const status = readFileSync(`/proc/${site.pid()}/status`, 'utf8')
  return Math.round(Number(/VmHWM:\s*(\d+)/.exec(status)![1]) / 1024)
}

/** A sparse file with a random mark in every chunk takes no time to create, and no chunk repeats. */
export function sparseFileScript(name: string, mebibytes: number): string {
  const mark = `dd if=/dev/urandom of=${name} bs=32 count=1 conv=notrunc status=none`
  return `truncate -s ${mebibytes}M ${name}; for i in $(seq 0 4 ${mebibytes - 1}); do ${mark} seek=$((i * 32768)); done`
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
