// Tests a real daemon whose disk fails: from some point on, every sync of its database fails. The
// daemon stops, has sent nothing that is not on disk, and restarts without forking its ledger.

import type { LedgerEntryRow } from '../../protocol/api/ledger.ts'
import {
  verifyLedgers,
  entriesOf,
  waitForLinks,
  openFederation,
  type Federation,
} from '../e2e/federation.ts'
import type { Site } from '../e2e/site.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { attach, requireStrace, filesUnder } from './strace.ts'

const t = suite('disk failure under a running daemon')

let federation: Federation
t.before(async (ctx) => {
  requireStrace(ctx)
  federation = await openFederation(ctx, { sites: [{ name: 'a.example' }, { name: 'b.example' }] })
})

/** Makes `call` fail on the site's database files from now on. */
async function failFromNow(ctx: Context, site: Site, call: string, error: string): Promise<void> {
  const strace = await attach(site.pid(), [
    '-o',
    '/dev/null',
    '-e',
    `trace=${call}`,
    '-e',
    `inject=${call}:error=${error}`,
    ...filesUnder(site.directory).flatMap((path) => ['-P', path]),
  ])
  ctx.after(async () => {
    strace.stop()
    await strace.over
  })
}

function grant(limit: number): { site: string; limit: string } {
  return { site: 'b.example', limit: String(limit) }
}

/** Returns one site's statements in another site's log, ordered by number. */
async function saidBy(name: string, at: Site): Promise<LedgerEntryRow[]> {
  return (await entriesOf(at)).filter(({ from, to }) => from === name && to === at.name)
}

/** The sites may have issued more statements in the background. */
function lastLimit(said: readonly LedgerEntryRow[]): unknown {
  return said.findLast(({ kind }) => kind === 'credit')?.body['limit']
}

const faults = [
  { call: 'fdatasync', error: 'EIO', told: /writing to the database .*Input\/output error/ },
  { call: 'write', error: 'ENOSPC', told: /the disk is full; free some space and restart/ },
] as const

for (const { call, error, told } of faults) {
  t(
    `the daemon stops if ${call} fails with ${error}, and restarts with a consistent ledger`,
    async (ctx) => {
      const [a, b] = federation.sites as [Site, Site]
      for (let limit = 1; limit <= 5; limit++) await a.client.post('/v1/credit', grant(limit))
      await waitForLinks(federation)
      const before = await saidBy(a.name, b)
      assert.equal(lastLimit(before), '5')

      await failFromNow(ctx, a, call, error)
      const answers = await Promise.allSettled(
        [6, 7, 8].map((limit) => a.client.post('/v1/credit', grant(limit))),
      )
      assert.equal(
        answers.map(({ status }) => status),
        ['rejected', 'rejected', 'rejected'],
      )
      await eventually(() => !a.running(), { what: 'the node has stopped' })
      assert.match(a.log(), /the daemon cannot continue; fix the error and restart it/)
      assert.match(a.log(), told)
      assert.equal(await saidBy(a.name, b), before, 'the other site received no new statement')

      await a.start()
      await waitForLinks(federation)
      await a.client.post('/v1/credit', grant(100))
      await waitForLinks(federation)
      const after = await saidBy(a.name, b)
      assert.equal(after.slice(0, before.length), before)
      assert.equal(
        after.map(({ number }) => number),
        after.map((_, at) => at + 1),
      )
      assert.equal(lastLimit(after), '100')
      const own = (await entriesOf(a)).filter(({ from, to }) => from === a.name && to === b.name)
      assert.equal(
        own.slice(0, after.length).map(({ sid }) => sid),
        after.map(({ sid }) => sid),
        'both sites have the same statements',
      )
      await verifyLedgers(federation)
    },
  )
}
