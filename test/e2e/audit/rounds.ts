// Collects ten rounds of exports from four sites that keep trading. In the middle of the second to
// fourth rounds, the federation adopts a decision, c is restored from a backup, and d prunes.

import { cpSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { FederationResponse } from '../../../protocol/api/jobs.ts'
import type { PairResponse } from '../../../protocol/api/ledger.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { run } from '../command.ts'
import { ended, entriesOf, ledgerOf, openFederation, waitForLinks } from '../federation.ts'
import type { Site } from '../site.ts'
import { readExport, type Export } from './statements.ts'
import { startTrade, submitOn, type Trade } from './trade.ts'

type Four<T> = readonly [a: T, b: T, c: T, d: T]
export type Round = Four<Export>

export interface Rounds {
  readonly sites: Four<Site>
  /** Is still running. */
  readonly trade: Trade
  readonly rounds: readonly Round[]
  /** The export that d made just before it pruned. */
  readonly mirror: string
  exportNow(site: Site, label: string): Promise<Export>
}

/** Returns the output of an administrator's command, which must succeed. */
export async function at(site: Site, command: string, ...more: string[]): Promise<string> {
  const env = { GRIDNODE_DIR: site.directory }
  const { code, out, err } = await run(site.program, [...command.split(' '), ...more], { env })
  assert.equal(code, 0, `${command}: ${err}${out}`)
  return out
}

export async function collectRounds(ctx: Context): Promise<Rounds> {
  const federation = await openFederation(ctx, {
    sites: ['a', 'b', 'c', 'd'].map((name) => ({ name: `${name}.example`, cores: 8 })),
    set: { 'ledger.retention': '"0s"', 'log.level': '"info"' },
  })
  const sites = federation.sites as Four<Site>
  const [a, b, c, d] = sites
  const folder = ctx.tmp()
  const [backup, mirror] = [join(folder, 'backup'), join(folder, 'mirror')]
  await prepare(sites, backup)
  const trade = startTrade(ctx, [
    [a, b],
    [b, a],
    [a, c],
    [c, b],
    [c, d],
    [d, a],
    [b, d, 'physics'],
  ])
  const exportNow = async (site: Site, label: string): Promise<Export> => {
    const directory = join(folder, label, site.name)
    mkdirSync(dirname(directory), { recursive: true })
    await site.client.post('/v1/ledger/export', { directory })
    return readExport(directory, mirror)
  }
  const events: Record<number, () => Promise<unknown>> = {
    2: () => at(b, 'sites federation policy --governor a --governor b'),
    3: () => restore(c, backup, trade),
    4: () => prune(d, [mirror, join(folder, 'second-mirror')]),
  }
  const random = seededRandom(seed, 'exports')
  const rounds: Round[] = []
  for (let number = 1; number <= 10; number++) {
    const left = [...sites]
    const order = sites.map(() => left.splice(random.int(left.length), 1)[0]!)
    const exports = new Map<Site, Export>()
    const take = async (site: Site): Promise<void> => {
      await trade.progress(random.int(3))
      exports.set(site, await exportNow(site, `round-${number}`))
    }
    const middle = async (): Promise<void> => {
      await take(order[1]!)
      await events[number]?.()
      await take(order[2]!)
    }
    await take(order[0]!)
    // The new job makes the first and the last export differ, regardless of timing.
    await Promise.all([middle(), trade.newJob(order[0]!, order[3]!)])
    await take(order[3]!)
    rounds.push([exports.get(a)!, exports.get(b)!, exports.get(c)!, exports.get(d)!])
    // The later rounds can cover a period only if c has recovered its statements.
    if (number === 4) await Promise.all([a, b, d].map((partner) => trade.newJob(c, partner)))
    if (number === 9) await recordsDecisions(c)
  }
  return { sites, trade, rounds, mirror, exportNow }
}

/** Only full bundles of reconciled entries can be pruned, and only idle sites reconcile this early. */
async function prepare(sites: Four<Site>, backup: string): Promise<void> {
  const [a, b, c, d] = sites
  await Promise.all([a, b, c].map(async (host) => ended(d, await submitOn([d, host]))))
  for (let index = (await ledgerOf(d)).entries; index < 256; index++) {
    const site = sites[index % 3]!.name
    await d.client.post('/v1/credit', { site, limit: `${10_000 + index}000000` })
  }
  await at(a, 'sites federation policy --governor b --witness a --authority a')
  await at(a, 'sites federation grant b physics 50000')
  for (const { client } of sites)
    await eventually(async () => (await client.get<FederationResponse>('/v1/federation')).grants[0])
  await c.stop()
  cpSync(join(c.directory, 'db'), backup, { recursive: true })
  await c.start()
  await waitForLinks({ sites })
  for (const { name } of [a, b, c])
    await eventually(
      async () => (await d.client.get<PairResponse>(`/v1/sites/${name}/pair`)).reconciled,
    )
}

async function restore(site: Site, backup: string, trade: Trade): Promise<void> {
  await trade.suspend(site)
  await site.kill()
  rmSync(join(site.directory, 'db'), { recursive: true })
  cpSync(backup, join(site.directory, 'db'), { recursive: true })
  await at(site, 'billing ledger recover')
  await site.start()
  trade.resume()
}

/** A daemon issues no public statements just after its start. */
async function recordsDecisions(restored: Site): Promise<void> {
  await eventually(async () =>
    (await entriesOf(restored)).some(
      ({ kind, from, body }) => kind === 'heads' && from === restored.name && body['e'] === 2,
    ),
  )
}

async function prune({ client }: Site, mirrors: readonly string[]): Promise<void> {
  await client.post('/v1/ledger/snapshot', {})
  for (const directory of mirrors) await client.post('/v1/ledger/export', { directory })
  // The book is stored in the background.
  await eventually(() => client.post('/v1/ledger/prune', { below: 256, mirrors }))
}
