// Sets up honest sites and one site that signs arbitrary data with its real keys.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Sid } from '../../protocol/base/ids.ts'
import { microcredits } from '../../protocol/base/units.ts'
import type { StoredEvidence } from '../../protocol/machine/model/trust-records.ts'
import type { Evidence } from '../../protocol/rules/ledger/evidence.ts'
import { directionOf, issueStatement } from '../../protocol/rules/ledger/ledger.ts'
import { sealStatement, type Statement } from '../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../protocol/rules/ledger/tables.ts'
import { sealAnnouncement } from '../../protocol/rules/market/announce.ts'
import { protocolNumber } from '../../protocol/rules/market/protocol-number.ts'
import { assert } from '../harness.ts'
import {
  carry,
  commit,
  federation,
  homeTranches,
  pass,
  submitJob,
  tell,
  view,
  type Site,
  type World,
} from '../protocol/machine/pair.ts'
import { jobWith } from '../sim/actors/users.ts'
import { must } from '../sim/site/identity.ts'
import { shownLog, signedText } from './liar.ts'

export interface Four {
  readonly world: World
  readonly home: Site
  /** The dishonest site. */
  readonly liar: Site
  readonly third: Site
}

export function sites(): Four {
  const [world, home, liar, third] = federation(3)
  return { world, home: home!, liar: liar!, third: third! }
}

/** Delivers notes from `from` to `to` in a `statements` message. */
export function show(world: World, from: Site, to: Site, ...notes: readonly string[]): void {
  tell(world, from, to, { kind: 'statements', notes, have: 0, have_e: 1, heard: 1 })
}

/** Issues a credit statement that is logged at `from` but not yet sent. */
export function credit(world: World, from: Site, to: Site, limit: bigint): string {
  const trial = view(from)
  const said = must(
    issueStatement(trial, from.identity.signer, {
      kind: 'credit',
      to: to.name,
      at: world.nowMs,
      limit: microcredits(limit),
    }),
  )
  commit(from, trial.writes())
  return said.note
}

/** Signs the next statement to `to`, bypassing the issuer's own rules. */
export function crafted(world: World, from: Site, to: Site, said: object): string {
  const last = directionOf(view(from), from.name, to.name)
  const place = {
    e: 1,
    fed: from.self.federation,
    from: from.name,
    to: to.name,
    n: last.n + 1,
    prev: last.sid,
    at: Math.max(world.nowMs, last.at),
  }
  return must(sealStatement({ ...place, ...said } as Statement, from.self.signer.statement)).note
}

export function evidenceOf(at: Site): StoredEvidence[] {
  return [...view(at).entries('evidence')].map(([, kept]) => kept)
}

export function entriesOf(at: Site): number {
  return openHead(view(at)).frontier.size
}

/** Returns the site's own evidence statements about other sites. */
export function accusations(at: Site): string[] {
  return [...at.cold]
    .filter(([key]) => key.startsWith('ledgerEntries/'))
    .map(([, note]) => note as string)
    .filter((note) => note.startsWith('gridnode/v1/evidence\n'))
}

/**
 * Asserts that each honest site stores one evidence document, logs it once, and freezes the
 * dishonest site's credit.
 */
export function allKnow(
  { world, home, liar, third }: Four,
  kind: StoredEvidence['proof'],
  finder: Site = home,
): void {
  carry(world)
  pass(world, 61_000)
  for (const at of [home, third]) {
    const kept = evidenceOf(at)
    assert.equal(
      kept.map(({ accused, epoch, proof }) => [accused, epoch, proof]),
      [[liar.name, 1, kind]],
      `the proof at ${at.name}`,
    )
    assert.equal(
      kept.map(({ from }) => from === ''),
      [at === finder],
    )
    assert.equal(accusations(at).length, 1, `the statement of ${at.name}`)
    assert.ok(view(at).get('ledgerFrozen', liar.name), `${at.name} has frozen its credit`)
    assert.ok(accusations(at)[0]!.includes(kept[0]!.doc), 'the statement names the document')
  }
  // A site that receives evidence against itself stores it for its operator and issues no
  // statement.
  assert.equal(evidenceOf(liar).length, 1)
  assert.equal(accusations(liar), [])
}

/** Asserts that the sites have stored and logged no evidence, and have frozen no credit. */
export function nobodyKnows(...all: readonly Site[]): void {
  for (const at of all) {
    assert.equal(evidenceOf(at), [])
    assert.equal(accusations(at), [])
    assert.equal([...view(at).entries('ledgerFrozen')], [])
  }
}

export function textOf(note: string): string {
  return note.slice(0, note.lastIndexOf('\n\n') + 1)
}

export const remote = jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 })

export function announce(world: World, from: Site, to: Site): void {
  const note = sealAnnouncement(
    {
      fed: from.self.federation,
      auction: 'ab'.repeat(8),
      home: from.name,
      tasks: 1,
      cores: 1,
      memory_mib: 256,
      walltime_seconds: 60,
      inputs_bytes: 0,
      protocol: protocolNumber,
      window_ms: 1_000,
    },
    from.identity.signer.statement,
  )
  tell(world, from, to, { kind: 'announce', note })
}

export function prove(all: Four): void {
  const { world, home, liar } = all
  show(world, liar, home, signedText(liar.self.signer.statement, 'credit', '{"a": 1}'))
}

/** Returns two receipts for the same index of the dishonest site's log. */
export function twoLeaves({ liar }: Four): Evidence {
  const log = { name: liar.name, federation: liar.self.federation, log: liar.identity.log }
  const [one, two] = [shownLog(log, ['a', 'b', 'c']), shownLog(log, ['a', 'x'])]
  return {
    kind: 'fork_leaf',
    first: { leaf: 'b', proof: one.receipt(1) },
    second: { leaf: 'x', proof: two.receipt(1) },
  }
}

/**
 * Starts a job of the home at the dishonest site, whose own state machine sends no claim for it.
 */
export function running(all: Four): { readonly hold: Sid; readonly usage: object } {
  const { world, home, liar } = all
  submitJob(world, home, jobWith({ ...remote.document, sites: [liar.name] }))
  const [tranche] = homeTranches(home)
  assert.equal([tranche?.host, tranche?.state.kind], [liar.name, 'live'])
  const hold = tranche!.hold as Sid
  const usage = {
    kind: 'usage',
    hold,
    final: 0,
    tasks: 1,
    core_s: 10,
    gib_s: 0,
    amount: microcredits(1_000n + 10_000n),
    meter: sha256Hex('meter'),
  }
  return { hold, usage }
}
