// Tests allocations between state machines: how long a home keeps requesting the proof of a hold,
// and when it stops calling a host that declines.

import type { Sid, SiteName } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { HomeTranche } from '../../../protocol/machine/model/home-records.ts'
import { cosignaturesNeeded } from '../../../protocol/rules/ledger/quorum.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  meet,
  pass,
  restart,
  submitJob,
  untilHeardMs,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('credit allocations from an authority')
const yearMs = 365 * 86_400_000

/**
 * Creates a home with an allocation that is valid at any site, and a witness that never cosigns.
 */
function funded(): [World, Site, Site] {
  const [world, home, host, third] = federation(3)
  pass(world, untilHeardMs)
  dispatch(world, home!, {
    kind: 'policyRequested',
    request: 'p',
    policy: { witnesses: [third!.name], quorum: 1, authorities: [third!.name] },
  })
  carry(world)
  dispatch(world, third!, {
    kind: 'grantRequested',
    request: 'g',
    grant: {
      grantee: home!.name,
      name: 'sky',
      amount: microcredits(1_000_000_000n),
      starts: world.nowMs - yearMs,
      until: world.nowMs + yearMs,
    },
  })
  carry(world)
  return [world, home!, host!]
}

t(
  '[DELIVER-8] a site refuses to issue a federation policy just after a restart, or in quarantine',
  () => {
    const [world, founder, other] = federation(2)
    const ask = (): string => {
      const effects = dispatch(world, founder!, {
        kind: 'policyRequested',
        request: 'p',
        policy: { witnesses: [other!.name], quorum: 1, authorities: [] },
      })
      const told = effects.find((effect) => effect.kind === 'answer')?.answer
      return told?.kind === 'refused' ? told.code : (told?.kind ?? '')
    }
    assert.equal(ask(), 'done')
    restart(world, founder!)
    meet(world, founder!, other!)
    assert.equal(ask(), 'not_heard')
    pass(world, untilHeardMs)
    assert.equal(ask(), 'done')
    const why = { peer: other!.name, detail: '', epochMs: world.nowMs }
    founder!.tables.set('quarantine', new Map([['own', why]]))
    assert.equal(ask(), 'quarantine')
  },
)

const proofTimers = (site: Site): string[] =>
  [...view(site).entries('timers')]
    .map(([name]) => name)
    .filter((name) => name.startsWith('proof/'))

const asked = (site: Site): number =>
  site.effects.splice(0).filter(({ kind }) => kind === 'showHeads').length

t(
  '[GRANT-1] the home stops requesting witness cosignatures for reserved credit once the award expires',
  () => {
    const [world, home, host] = funded()
    submitJob(
      world,
      home,
      jobWith({
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        sites: [host.name],
        allocation: 'sky',
      }),
    )
    pass(world, 2_000)
    const { hold } = homeTranches(home)[0]!
    const stateOf = (site: Site): string | undefined =>
      hold === '' ? undefined : view(site).get('ledgerHolds', hold)?.state
    asked(home)
    pass(world, 12_000)
    assert.equal([asked(home), proofTimers(home).length, stateOf(home)], [4, 1, 'asked'])
    // The host never returns, so the award lapses and the hold keeps its state.
    const isGone = (_: unknown, from: Site): boolean => from === host
    pass(world, 16_000, isGone)
    assert.equal(stateOf(home), 'asked')
    assert.ok(!proofTimers(home).includes(`proof/${hold}`), 'its proof is no longer requested')
    assert.equal(view(home).get('proofsOwed', hold as never), undefined)
  },
)

t(
  '[GRANT-4] a paying site that is itself a witness needs one cosignature fewer, but at least one',
  () => {
    const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((letter) => `${letter}.example` as SiteName)
    const four = { witnesses: [a!, b!, c!, d!], quorum: 3 }
    assert.equal(
      [cosignaturesNeeded(four, a!), cosignaturesNeeded(four, 'e.example' as SiteName)],
      [2, 3],
    )
    assert.equal(cosignaturesNeeded({ witnesses: [a!], quorum: 1 }, a!), 1)
    for (const away of four.witnesses) {
      for (const payer of four.witnesses.filter((one) => one !== away)) {
        const there = four.witnesses.filter((one) => one !== away && one !== payer)
        assert.ok(there.length >= cosignaturesNeeded(four, payer), `${payer} pays without ${away}`)
      }
    }
  },
)

t(
  '[GRANT-4] a payer that forks its ledger cannot collect enough cosignatures for both forks',
  () => {
    for (let size = 2; size <= 100; size++) {
      const witnesses = Array.from({ length: size }, (_, at) => `w${at}.example` as SiteName)
      const quorum = Math.floor((2 * size) / 3) + 1
      const liars = Math.floor((size - 1) / 3)
      // The payer is one of the dishonest witnesses, and the others cosign both forks.
      const needed = cosignaturesNeeded({ witnesses, quorum }, witnesses[0]!)
      const inBoth = 2 * needed - (size - 1)
      assert.ok(inBoth > Math.max(0, liars - 1), `${size} witnesses`)
    }
  },
)

t(
  '[CONTRACT-6] a host accepts a tranche whose witness cosignatures arrive after its contract has closed',
  () => {
    const [world, home, host] = funded()
    submitJob(
      world,
      home,
      jobWith({
        place: 'remote',
        inputs: '',
        inputs_bytes: 0,
        sites: [host.name],
        allocation: 'sky',
        array: 1,
        tasks: '1-10',
      }),
    )
    pass(world, 2_000)
    const [{ hold, contract }] = homeTranches(home) as [HomeTranche]
    // All tasks are placed, so the home has closed the contract while the hold waits for its proof.
    assert.equal(view(home).get('homeContracts', contract)?.open, false)
    dispatch(world, host, { kind: 'payerReplayed', hold: hold as never, holds: true, detail: '' })
    carry(world)
    const stateAt = (site: Site): unknown => view(site).get('ledgerHolds', hold)?.state
    assert.equal([stateAt(host), stateAt(home)], ['held', 'held'])
    assert.equal(
      view(host).get('hostContracts', contract)?.open,
      false,
      'idle slots are free again',
    )
  },
)

/** Submits jobs to a host that declines each hold. Returns a function that counts the new holds. */
function declining(
  [world, home, host]: [World, Site, Site],
  jobs: number,
  result: { holds: boolean; detail: string; isFinal?: true },
): (seconds: number) => number {
  const job = { place: 'remote', inputs: '', inputs_bytes: 0, allocation: 'sky' } as const
  let left = jobs
  return (seconds) => {
    let holds = 0
    for (let second = 0; second < seconds; second++) {
      if (second % 5 === 0 && left-- > 0) {
        submitJob(world, home, jobWith({ ...job, sites: [host.name], name: `job${left}` }))
      }
      pass(world, 1_000)
      for (const [hold, { contract }] of Array.from(view(host).entries('holdChecks'))) {
        holds++
        // The host has no slots for a hold whose replay succeeds.
        const known = view(host).get('hostContracts', contract)
        host.tables
          .get('hostContracts')!
          .set(contract, { ...known, pricedUntilEpochMs: 1, slots: 0, queueSlots: 0 })
        dispatch(world, host, { kind: 'payerReplayed', hold: hold as Sid, ...result })
      }
    }
    return holds
  }
}

const notesOf = (site: Site): string[] => [...view(site).entries('jobs')].map(([, job]) => job.note)

t('[AWARD-13] a host that rejects the ledger gets one award until it reconnects', () => {
  const [world, home, host] = funded()
  const run = declining([world, home, host], 3, {
    holds: false,
    detail: 'bad entry',
    isFinal: true,
  })
  assert.equal(run(200), 1)
  assert.equal(
    notesOf(home).map((note) => note.includes('declined the allocation sky: bad entry')),
    [true, true, true],
    notesOf(home).join('\n'),
  )
  meet(world, home, host)
  assert.ok(run(10) > 0)
})

t('[AWARD-13] the pause doubles after each refusal that may be temporary', () => {
  const run = declining(funded(), 1, { holds: false, detail: 'not yet' })
  assert.equal([run(55), run(120), run(230)], [1, 1, 1])
})

t('[AWARD-13] a new snapshot ends the pause', () => {
  const sites = funded()
  const run = declining(sites, 1, { holds: false, detail: 'no snapshot' })
  assert.equal(run(20), 1)
  dispatch(sites[0], sites[1], { kind: 'snapshotRequested', request: 's' })
  assert.equal(run(20), 1)
})

t('[AWARD-13] a host that declines a job three times for any reason is paused', () => {
  const sites = funded()
  assert.equal(declining(sites, 1, { holds: true, detail: '' })(60), 3)
  assert.match(notesOf(sites[1])[0]!, /declined 3 awards in a row: \w+/)
})
