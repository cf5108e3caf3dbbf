// Tests that the state machine does nothing irreversible by an unconfirmed time, and recovers from a
// wrong one.

import { keyPairFromSeed, toHex } from '../../../../protocol/base/crypto.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { endWork, logRenewal, sealEpoch } from '../../../../protocol/machine/federation/restore.ts'
import { isOfCurrentEpoch } from '../../../../protocol/machine/links/epoch-start.ts'
import { wakeAt } from '../../../../protocol/machine/step.ts'
import { directionOf } from '../../../../protocol/rules/ledger/ledger.ts'
import { rootSigner } from '../../../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../../harness.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { must } from '../../../sim/site/identity.ts'
import * as pair from '../pair.ts'

const t = suite('steps of the clock')
const stepMs = 400 * dayMs
let nonce = 0

function submit(
  world: pair.World,
  home: pair.Site,
  change: Parameters<typeof jobWith>[0] = {},
  deadlineMs = 0,
) {
  const job = jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    nonce: String(++nonce).padStart(32, '0'),
    ...change,
  })
  const { user, key } = job.document
  const request = {
    verb: 'alter',
    job: job.id,
    user,
    key,
    home: home.name,
    via: home.name,
  } as const
  const alter = {
    ...request,
    at: 0,
    nonce: job.document.nonce,
    change: { deadline_ms: deadlineMs },
  }
  pair.dispatch(world, home, {
    kind: 'jobSubmitted',
    request: 'r',
    job,
    ...(deadlineMs > 0 && { alter }),
  })
  pair.carry(world)
  return () => {
    const state = pair.view(home).get('jobs', job.id)?.state
    return state?.kind === 'ended' ? state.how : (state?.kind ?? 'purged')
  }
}

function run(world: pair.World, home: pair.Site, host: pair.Site) {
  const stateOf = submit(world, home)
  pair.pass(world, 5_000)
  pair.runOpen(world, host)
  pair.takeAll(world, home)
  assert.equal(stateOf(), 'done')
  return stateOf
}

t('[CLOCK-3] a provisional time signs, expires and deletes nothing', () => {
  const [world, home, host] = pair.federation(2) as [pair.World, pair.Site, pair.Site]
  const tomorrow = world.nowMs + dayMs
  const jobs = [
    run(world, home, host),
    submit(world, home, { cores: 64 }),
    submit(world, home, { cores: 64 }, tomorrow),
    submit(world, home, { begin_ms: tomorrow }),
  ]
  const { size } = openHead(pair.view(home)).frontier
  world.nowMs += stepMs
  home.doubt = { gapMs: stepMs, untilEpochMs: world.nowMs, isProvisional: true }
  pair.restart(world, home)
  pair.meet(world, home, host)
  pair.pass(world, 120_000)
  assert.equal(
    jobs.map((one) => one()),
    ['done', 'open', 'open', 'open'],
  )
  assert.equal(openHead(pair.view(home)).frontier.size, size)
  assert.ok(wakeAt(home.tables, home.doubt)! > world.nowMs)
  delete home.doubt
  pair.pass(world, 60_000)
  assert.equal([jobs[0]!(), jobs[2]!()], ['purged', 'expired'])
  run(world, home, host)
})

t('[CLOCK-3] a site with a provisional time calls for no bids, and its jobs say why', () => {
  const [world, home, host] = pair.federation(2) as [pair.World, pair.Site, pair.Site]
  world.nowMs += stepMs
  home.doubt = { gapMs: stepMs, untilEpochMs: world.nowMs, isProvisional: true }
  pair.restart(world, home)
  pair.meet(world, home, host)
  // The offers of a site with the right time appear to have expired.
  home.tables.get('offers')?.delete(host.name)
  submit(world, home)
  const gossiped = Array.from(pair.view(home).entries('auctions'), ([, one]) => one.gossiped)
  assert.equal(gossiped, [false])
  const notes = Array.from(pair.view(home).entries('jobs'), ([, { note }]) => note)
  assert.match(notes.join(), 'time is confirmed')
})

t('[CLOCK-6] a step forward does not purge the jobs that have just finished', () => {
  const [world, home, host] = pair.federation(2) as [pair.World, pair.Site, pair.Site]
  const stateOf = run(world, home, host)
  world.nowMs += stepMs
  pair.dispatch(world, home, { kind: 'clockAdvanced', byMs: stepMs })
  pair.pass(world, 1_000)
  assert.equal(stateOf(), 'done')
  world.nowMs += home.self.keepResultsSeconds * 1_000
  pair.pass(world, 1_000)
  assert.equal(stateOf(), 'purged')
})

t('[CLOCK-5] [CLOCK-7] a site that has signed with a wrong date hosts again', () => {
  const [world, home, host] = pair.federation(2) as [pair.World, pair.Site, pair.Site]
  const wrong = { ...world, nowMs: world.nowMs + stepMs }
  const limit = (10n ** 12n) as never
  pair.dispatch(wrong, host, { kind: 'creditRequested', request: 'r', site: home.name, limit })
  pair.dispatch(wrong, host, { kind: 'woken' })
  pair.carry(world)
  assert.equal(directionOf(pair.view(home), host.name, home.name).at, wrong.nowMs)
  pair.restart(world, host)
  pair.meet(world, home, host)
  pair.pass(world, 30_000)
  run(world, home, host)
  assert.ok(pair.view(host).get('timers', 'day/own')! < world.nowMs + 2 * dayMs)
})

t('[GRANT-3] an epoch starts at the restore, even if its genesis has an earlier date', () => {
  const [world, home] = pair.federation(1) as [pair.World, pair.Site]
  const view = pair.view(home)
  const newKey = (seed: number) => toHex(keyPairFromSeed(new Uint8Array(32).fill(seed)).publicKey)
  const { network } = view.get('ledgerMembers', home.name)!.keys
  const keys = { statement: newKey(201), log: newKey(202), witness: newKey(203), network }
  must(
    logRenewal(
      view,
      must(sealEpoch(view, rootSigner(home.name, home.identity.root), { keys, at: world.nowMs }))
        .note,
    ),
  )
  endWork(view, { now: world.nowMs + 2 * dayMs, keepResultsMs: dayMs })
  const isNew = (days: number): boolean =>
    isOfCurrentEpoch(view, { grantee: home.name, startsEpochMs: world.nowMs + days * dayMs })
  assert.equal([isNew(1), isNew(3)], [false, true])
})
