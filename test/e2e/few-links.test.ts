// Tests a federation of real daemons in which each links to only four of the seven others, as in a
// large federation. A job runs at a site without a link, and users find it from a third site.

import type { PeerRow } from '../../protocol/api/jobs.ts'
import { bundled } from '../bundled.ts'
import { assert, eventually, suite } from '../harness.ts'
import { gridnodeAs } from './command.ts'
import { verifyLedgers, ended, openFederation, whyOf, type Federation } from './federation.ts'
import { logOf, submit } from './jobs.ts'
import type { Site } from './site.ts'

const t = suite('partially connected federation')
const letters = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
let federation: Federation

const site = (letter: string): Site => federation.site(`${letter}.example`)

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: letters.map((letter) => ({ name: `${letter}.example`, cores: 1 })),
    within: [process.execPath, await bundled(ctx, 'test/e2e/programs/few-links.ts')],
    set: { 'market.offer_validity': '"1h"' },
  })
})

async function stateOf(at: Site, letter: string): Promise<PeerRow['state'] | undefined> {
  const rows = await at.client.get<PeerRow[]>('/v1/peers')
  return rows.find((row) => row.site === site(letter).name)?.state
}

/**
 * Waits until each peer has been in that state, not necessarily at the same time. An on-demand link
 * may open at any time, to reconcile two ledgers or to send the head of a log.
 */
async function areSeen(at: string, letters: string, state: PeerRow['state']): Promise<void> {
  for (const letter of letters) {
    await eventually(async () => (await stateOf(site(at), letter)) === state, {
      what: `${letter} is ${state} at ${at}`,
    })
  }
}

/** Returns how often a site has linked to another one. */
function linksMade(at: Site, letter: string): number {
  return at
    .log()
    .split('\n')
    .filter(
      (line) => line.includes('link to a site established') && line.includes(site(letter).name),
    ).length
}

t('[LINK-1] each site stays linked only to its neighbors', async () => {
  await areSeen('a', 'bcgh', 'up')
  await areSeen('d', 'bcef', 'up')
  // They had different neighbors while the sites were joining one by one.
  await areSeen('a', 'def', 'idle')
  await areSeen('d', 'agh', 'idle')
})

t('[LINK-2] a job runs at a site to which its home had no link', async () => {
  await areSeen('a', 'e', 'idle')
  const before = linksMade(site('a'), 'e')
  const job = await submit(site('a'), {
    script: '#!/bin/sh\necho "at $GRIDNODE_SITE"\n',
    options: { sites: ['e.example'] } as never,
  })
  const detail = await ended(site('a'), job)
  assert.equal([detail.state, await logOf(site('a'), job)], ['done', 'at e.example\n'])
  await eventually(() => linksMade(site('a'), 'e') > before, { what: 'a link was made for it' })
})

t(
  "a job's owner gets its status at a site that has no connection to the job's home",
  async (ctx) => {
    const as = { user: 'ada', folder: ctx.tmp() }
    const words = ['submit', '--json', '--budget', '9000', '--walltime', '10m', '--sites']
    const handed = await gridnodeAs(site('d'), [...words, 'd.example', '--', 'echo', 'found'], as)
    assert.equal([handed.code, handed.err], [0, ''])
    const { job } = JSON.parse(handed.out) as { job: string }
    assert.equal((await ended(site('d'), job)).state, 'done')
    await areSeen('h', 'd', 'idle')
    const seen = await gridnodeAs(site('h'), ['status', job], as)
    assert.equal([seen.code, seen.err], [0, ''])
    assert.match(seen.out, 'done')
  },
)

t('[LINK-3] an unreachable site is detected, and the job runs elsewhere', async () => {
  await site('f').kill()
  // An existing link would break without a new connection attempt.
  await areSeen('b', 'f', 'idle')
  const job = await submit(site('b'), {
    script: '#!/bin/sh\necho "at $GRIDNODE_SITE"\n',
    options: { sites: ['e.example', 'f.example'] } as never,
  })
  assert.equal((await ended(site('b'), job)).state, 'done')
  assert.equal(await logOf(site('b'), job), 'at e.example\n')
  // The site is marked unreachable only for seconds, but the auction keeps the reason.
  const { rounds } = await whyOf(site('b'), job)
  const row = rounds.flatMap(({ rows }) => rows).find((one) => one.site === 'f.example')
  assert.equal([row?.verdict, row?.reason], ['unfit', 'unreachable'])
  await site('f').start()
})

t('all ledgers verify', async () => {
  const report = await verifyLedgers(federation)
  assert.ok(report.pairs.length > 0)
})
