// Tests which evidence documents prove that a site misbehaved, and which must be rejected. Each is
// signed with the real keys of the accused site.

import { sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import { signNote } from '../../protocol/base/note.ts'
import {
  checkEvidence,
  encodeEvidence,
  evidenceBytesMax,
  evidenceContext,
  type Evidence,
  type EvidenceContext,
  type EvidenceRefusal,
} from '../../protocol/rules/ledger/evidence.ts'
import {
  changeKeys,
  logPublic,
  openEpoch,
  sealGenesis,
  sealKeys,
} from '../../protocol/rules/ledger/ledger.ts'
import {
  parseStatement,
  rootSigner,
  statementSigner,
} from '../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../harness.ts'
import {
  agreedDeal,
  credits,
  federation,
  hear,
  heldInput,
  holdInput,
  keyFor,
  must,
  say,
  start,
  step,
  tell,
  usageInput,
  view,
  type Deal,
  type TestSite,
} from '../protocol/rules/ledger/sites.ts'
import { another, shownLog, signedText, type LogOf } from './liar.ts'

const t = suite('validation of evidence of misbehavior')

interface Three {
  readonly home: TestSite
  readonly host: TestSite
  readonly third: TestSite
}

function three(): Three {
  const [home, host, third] = federation('home.example', 'host.example', 'third.example')
  return { home: home!, host: host!, third: third! }
}

function logOf(at: TestSite): LogOf {
  return { name: at.name, federation: openHead(view(at)).federation, log: at.log }
}

function contextOf(at: TestSite): EvidenceContext {
  return evidenceContext(view(at))
}

/** Asserts that a third site, which has only the keys, accepts the evidence. */
function proves(at: TestSite, evidence: Evidence, accused: TestSite, epoch = 1): string {
  const lie = assert.accepted(checkEvidence(encodeEvidence(evidence), contextOf(at)))
  assert.equal([lie.accused, lie.epoch, lie.kind], [accused.name, epoch, evidence.kind])
  assert.equal(lie.doc, sha256Hex(encodeEvidence(evidence)))
  return lie.what
}

function provesNothing(
  at: TestSite,
  evidence: Evidence,
  reason: EvidenceRefusal['reason'],
  detail: RegExp,
): void {
  const checked = checkEvidence(encodeEvidence(evidence), contextOf(at))
  assert.refused(checked, reason)
  if (!checked.ok) assert.match(checked.refusal.detail, detail)
}

function credit(from: TestSite, to: TestSite, limit: number): string {
  return say(from, { kind: 'credit', to: to.name, at: start, limit: credits(limit) }).note
}

t('two signed log heads with the same size and different root hashes prove a fork', () => {
  const { home, third } = three()
  const [one, two] = [shownLog(logOf(home), ['a', 'b']), shownLog(logOf(home), ['a', 'c'])]
  const what = proves(third, { kind: 'fork_head', first: one.head, second: two.head }, home)
  assert.match(what, /two different heads of its log with 2 entries/)
})

t('log heads that differ in size, are identical or belong to different logs prove no fork', () => {
  const { home, host, third } = three()
  const one = shownLog(logOf(home), ['a', 'b'])
  const fork = (second: string): Evidence => ({ kind: 'fork_head', first: one.head, second })
  const longer = shownLog(logOf(home), ['x', 'y', 'z'])
  provesNothing(third, fork(longer.head), 'proves_nothing', /different sizes/)
  provesNothing(third, fork(one.head), 'proves_nothing', /heads are identical/)
  const cosigned = `${one.head}— third.example/gridnode/w1 AAAAAAAA\n`
  provesNothing(third, fork(cosigned), 'proves_nothing', /heads are identical/)
  const other = shownLog(logOf(host), ['a', 'c'])
  provesNothing(third, fork(other.head), 'proves_nothing', /different logs/)
})

t('rejects a log head with the wrong key, an unknown key epoch or another federation', () => {
  const { home, host, third } = three()
  const one = shownLog(logOf(home), ['a'])
  const fork = (second: string): Evidence => ({ kind: 'fork_head', first: one.head, second })
  const forged = shownLog({ ...logOf(home), log: host.log }, ['b'])
  provesNothing(third, fork(forged.head), 'bad_signature', /home.example/)
  const later = shownLog({ ...logOf(home), epoch: 2 }, ['b'])
  provesNothing(third, fork(later.head), 'unknown_site', /epoch 2/)
  const elsewhere = shownLog({ ...logOf(home), federation: sha256Hex('other') }, ['b'])
  provesNothing(third, fork(elsewhere.head), 'other_federation', /federation/)
})

t('two different entries at one log index prove a fork, even if the log sizes differ', () => {
  const { home, third } = three()
  const one = shownLog(logOf(home), ['a', 'b', 'c'])
  const two = shownLog(logOf(home), ['a', 'x', 'c', 'd', 'e'])
  const what = proves(
    third,
    {
      kind: 'fork_leaf',
      first: { leaf: 'b', proof: one.receipt(1) },
      second: { leaf: 'x', proof: two.receipt(1) },
    },
    home,
  )
  assert.match(what, /two different entries at index 1/)
})

t(
  'identical entries, entries at different indexes and invalid inclusion proofs prove no fork',
  () => {
    const { home, third } = three()
    const one = shownLog(logOf(home), ['a', 'b', 'c'])
    const longer = shownLog(logOf(home), ['a', 'b', 'c', 'd'])
    const first = { leaf: 'b', proof: one.receipt(1) }
    const fork = (leaf: string, proof: string): Evidence => ({
      kind: 'fork_leaf',
      first,
      second: { leaf, proof },
    })
    provesNothing(third, fork('b', longer.receipt(1)), 'proves_nothing', /entries are identical/)
    provesNothing(third, fork('c', longer.receipt(2)), 'proves_nothing', /different indexes/)
    provesNothing(third, fork('x', longer.receipt(1)), 'proves_nothing', /not at index 1/)
  },
)

t('two different statements with the same sequence number prove misbehavior', () => {
  const { home, host, third } = three()
  const first = credit(host, home, 1_000)
  const second = another(host.signer.statement, first, { limit: credits(1) })
  const what = proves(third, { kind: 'double_number', first, second }, host)
  assert.match(what, /two different statements with number 1 to home\.example/)
})

t('the same statement with a different signature proves nothing', () => {
  const { home, host, third } = three()
  const first = credit(host, home, 1_000)
  const double = (second: string): Evidence => ({ kind: 'double_number', first, second })
  provesNothing(third, double(first), 'proves_nothing', /statements are identical/)
  // The note is split and reassembled, so only the encoding could differ.
  const { sealed } = must(parseStatement(first))
  const again = signNote(sealed.open.text, host.signer.statement)
  provesNothing(third, double(again), 'proves_nothing', /statements are identical/)
  const padded = first.replace(/\n$/, '=\n')
  provesNothing(third, double(padded), 'malformed', /base64/)
})

t('equal sequence numbers prove nothing if the senders or the recipients differ', () => {
  const { home, host, third } = three()
  const first = credit(host, home, 1_000)
  const elsewhere = credit(host, third, 500)
  provesNothing(
    third,
    { kind: 'double_number', first, second: elsewhere },
    'proves_nothing',
    /different sequences/,
  )
  const back = credit(home, host, 500)
  provesNothing(
    third,
    { kind: 'double_number', first, second: back },
    'proves_nothing',
    /different sites/,
  )
  const turned = another(host.signer.statement, first, { from: home.name, to: host.name })
  provesNothing(
    third,
    { kind: 'double_number', first: back, second: turned },
    'bad_signature',
    /home.example/,
  )
})

t('a statement replayed from another federation proves nothing', () => {
  const { home, host, third } = three()
  const first = credit(host, home, 1_000)
  // The site uses the same keys in two federations.
  const second = another(host.signer.statement, first, { fed: sha256Hex('another federation') })
  provesNothing(third, { kind: 'double_number', first, second }, 'other_federation', /federation/)
})

/** The site starts its second epoch, and the other sites receive the new genesis. */
function secondEpoch(at: TestSite, ...others: readonly TestSite[]): TestSite {
  const head = openHead(view(at))
  const genesis = view(at).get('ledgerMembers', at.name)!.genesis
  const keys = { ...at.keys }
  for (const use of ['log', 'statement', 'witness'] as const) {
    keys[use] = toHex(keyFor(at.name, `${use} 2`).publicKey)
  }
  const note = must(
    sealGenesis(rootSigner(at.name, at.root), {
      fed: head.federation,
      site: at.name,
      keys,
      at: start,
      after: { epoch: 1, genesis, closes: [] },
    }),
  ).note
  must(step(at, (v) => openEpoch(v, at.name, note)))
  for (const other of others) must(step(other, (v) => logPublic(v, other.name, note)))
  const key = keyFor(at.name, 'statement 2')
  const signer = { site: at.name, epoch: 2, statement: statementSigner(at.name, 2, key) }
  return { ...at, keys, signer, log: keyFor(at.name, 'log 2') }
}

t('a repeated sequence number proves misbehavior within a key epoch, but not across epochs', () => {
  const { home, host, third } = three()
  const first = credit(host, home, 1_000)
  const later = secondEpoch(host, home, third)
  const second = another(later.signer.statement, first, { e: 2, limit: credits(1) })
  provesNothing(
    third,
    { kind: 'double_number', first, second },
    'proves_nothing',
    /different epochs/,
  )
  // The old epoch's number cannot be reused under the new key, nor the new epoch's under the old
  // key.
  const mixed = another(later.signer.statement, first, { limit: credits(1) })
  provesNothing(third, { kind: 'double_number', first, second: mixed }, 'bad_signature', /s1/)
  const both = another(later.signer.statement, second, { limit: credits(2) })
  proves(third, { kind: 'double_number', first: second, second: both }, later, 2)
  // A site that has not received the new epoch accuses no site.
  const [, , stranger] = federation('home.example', 'host.example', 'third.example')
  provesNothing(
    stranger!,
    { kind: 'double_number', first: second, second: both },
    'unknown_site',
    /epoch 2/,
  )
})

t(
  'two different genesis statements for one ledger epoch prove misbehavior, except in epoch 1',
  () => {
    const { home, host, third } = three()
    const genesis = (after?: { epoch: number; genesis: string }, at = start): string =>
      must(
        sealGenesis(rootSigner(host.name, host.root), {
          fed: openHead(view(home)).federation,
          site: host.name,
          keys: host.keys,
          at,
          ...(after && ({ after: { ...after, closes: [] } } as object)),
        }),
      ).note
    provesNothing(
      third,
      {
        kind: 'double_number',
        first: host.genesis,
        second: genesis(undefined, start + 1),
      },
      'proves_nothing',
      /admitted/,
    )
    secondEpoch(host, third)
    const previous = must(parseStatement(host.genesis)).sid
    proves(
      third,
      {
        kind: 'double_number',
        first: genesis({ epoch: 1, genesis: previous }),
        second: genesis({ epoch: 1, genesis: previous }, start + 1),
      },
      host,
      2,
    )
  },
)

t('a malformed statement signed with the valid key proves misbehavior', () => {
  const { home, host, third } = three()
  const { signer } = host
  const fed = openHead(view(home)).federation
  for (const body of ['{"b":1,"a":2}', '{ "a":1}', '{"a":1}', '[]', '"x"', 'nonsense', 'null']) {
    proves(third, { kind: 'malformed', note: signedText(signer.statement, 'credit', body) }, host)
  }
  const place = { e: 1, fed, from: host.name, to: home.name, n: 1, prev: '', at: start }
  const beyond = { ...place, limit: String(2n ** 63n) }
  const what = proves(
    third,
    {
      kind: 'malformed',
      note: signedText(signer.statement, 'credit', beyond),
    },
    host,
  )
  assert.match(what, /signed a malformed credit statement: limit/)
})

t(
  'text that is not a ledger statement, or that the accused did not sign, proves no misbehavior',
  () => {
    const { home, host, third } = three()
    const { statement } = host.signer
    const bad = (note: string): Evidence => ({ kind: 'malformed', note })
    const credited = credit(host, home, 1_000)
    provesNothing(third, bad(credited), 'proves_nothing', /well formed/)
    const another = credited.replace(/\n(— .*)\n$/, '\n$1\n$1\n')
    provesNothing(third, bad(another), 'proves_nothing', /well formed/)
    provesNothing(
      third,
      bad(signedText(statement, 'offer', '{}')),
      'proves_nothing',
      /no required format/,
    )
    provesNothing(
      third,
      bad(signedText(statement, 'future', '{}')),
      'proves_nothing',
      /no required format/,
    )
    provesNothing(
      third,
      bad(signedText(statement, 'genesis', '{}')),
      'proves_nothing',
      /no required format/,
    )
    provesNothing(
      third,
      bad(signNote('credit\n{}\n', statement)),
      'proves_nothing',
      /no required format/,
    )
    const thief = { ...statement, key: home.signer.statement.key }
    provesNothing(third, bad(signedText(thief, 'credit', '{}')), 'bad_signature', /accused/)
    const later = { ...statement, name: `${host.name}/gridnode/s2` }
    provesNothing(third, bad(signedText(later, 'credit', '{}')), 'unknown_site', /epoch 2/)
  },
)

interface Claimed {
  readonly deal: Deal
  readonly notes: Omit<Extract<Evidence, { kind: 'overcharge' }>, 'kind' | 'usage'>
  readonly hold: ReturnType<typeof say>
  /** An honest claim for 3,600 core seconds: one credit. */
  readonly usage: string
}

function claimed({ home, host }: Three): Claimed {
  const deal = agreedDeal(home, host)
  const entry = (at: TestSite, sid: string): string => {
    const notes = [...at.tables.get('ledgerEntries')!.values()] as string[]
    return notes.find((note) => must(parseStatement(note)).sid === sid)!
  }
  const hold = tell(home, host, holdInput(deal, 2_000_000))
  tell(host, home, heldInput(deal, hold.sid))
  const usage = say(host, usageInput(deal, hold.sid, { amount: 1_000_000, core_s: 3_600 })).note
  const notes = {
    hold: hold.note,
    contract: entry(home, deal.contract),
    tariff: entry(home, deal.tariff),
  }
  return { deal, notes, hold, usage }
}

t("a claimed amount that differs from the host's own tariff proves an overcharge", () => {
  const sites = three()
  const { notes, usage } = claimed(sites)
  const { host, third } = sites
  const over = (said: Record<string, unknown>): Evidence => ({
    kind: 'overcharge',
    ...notes,
    usage: another(host.signer.statement, usage, said),
  })
  assert.match(
    proves(third, over({ amount: credits(1_000_001) }), host),
    /claimed 1000001 microcredits for usage that costs 1000000/,
  )
  proves(third, over({ amount: credits(999_999) }), host)
  // If the price exceeds the hold, only the amount of the hold is due.
  proves(third, over({ core_s: 36_000, amount: credits(10_000_000) }), host)
  provesNothing(
    third,
    over({ core_s: 36_000, amount: credits(2_000_000) }),
    'proves_nothing',
    /amount is correct/,
  )
})

t('a payment claim for more tasks than its credit hold covers proves an overcharge', () => {
  const sites = three()
  const { notes, usage } = claimed(sites)
  const { host, third } = sites
  const many = another(host.signer.statement, usage, { tasks: 11 })
  assert.match(
    proves(third, { kind: 'overcharge', ...notes, usage: many }, host),
    /claimed 11 tasks on a hold for 10/,
  )
})

t('a correct payment claim proves no overcharge, even if paired with unrelated statements', () => {
  const sites = three()
  const { deal, notes, usage } = claimed(sites)
  const { home, host, third } = sites
  const over = (change: object): Evidence => ({ kind: 'overcharge', ...notes, usage, ...change })
  provesNothing(third, over({}), 'proves_nothing', /amount is correct/)
  const smaller = say(home, holdInput(deal, 500_000)).note
  provesNothing(third, over({ hold: smaller }), 'proves_nothing', /do not refer to each other/)
  const cheap = another(home.signer.statement, notes.contract, { factor_permille: 1 })
  provesNothing(third, over({ contract: cheap }), 'proves_nothing', /do not refer to each other/)
  const tariff = another(host.signer.statement, notes.tariff, { core_hour: credits(1) })
  provesNothing(third, over({ tariff }), 'proves_nothing', /do not refer to each other/)
  provesNothing(third, over({ tariff: notes.hold }), 'proves_nothing', /expected a tariff/)
  const byThief = another({ ...host.signer.statement, key: home.signer.statement.key }, usage, {
    amount: credits(5),
  })
  provesNothing(third, over({ usage: byThief }), 'bad_signature', /host/)
})

t('a payment claim with lower usage than the previous claim proves misbehavior', () => {
  const sites = three()
  const { usage } = claimed(sites)
  const { host, third } = sites
  const { statement, sid } = must(parseStatement(usage))
  assert.ok(statement.kind === 'usage')
  const later = { n: statement.n + 1, prev: sid }
  const fell = (said: Record<string, unknown>): Evidence => ({
    kind: 'fell',
    first: usage,
    second: another(host.signer.statement, usage, { ...later, ...said }),
  })
  assert.match(proves(third, fell({ core_s: 3_599 }), host), /core_s from 3600 to 3599/)
  proves(third, fell({ tasks: 0 }), host)
  proves(third, fell({ amount: credits(0) }), host)
  provesNothing(third, fell({}), 'proves_nothing', /no claimed value decreased/)
  provesNothing(
    third,
    fell({ core_s: 1, hold: sha256Hex('x') }),
    'proves_nothing',
    /different holds/,
  )
  provesNothing(
    third,
    fell({ core_s: 1, n: statement.n }),
    'proves_nothing',
    /not later than the first/,
  )
  const earlier = another(host.signer.statement, usage, { ...later, core_s: 1 })
  provesNothing(
    third,
    { kind: 'fell', first: earlier, second: usage },
    'proves_nothing',
    /not later than the first/,
  )
})

/** Rotates the statement and witness keys, and informs the given sites. */
function rekey(
  at: TestSite,
  last: readonly { site: TestSite['name']; n: number }[],
  ...others: readonly TestSite[]
): { readonly note: string; readonly at: TestSite } {
  const [statement, witness] = ['statement 2', 'witness 2'].map((use) => keyFor(at.name, use))
  const note = must(
    sealKeys(view(at), rootSigner(at.name, at.root), {
      statement: toHex(statement!.publicKey),
      witness: toHex(witness!.publicKey),
      last,
      at: start,
    }),
  ).note
  must(step(at, (v) => changeKeys(v, at.name, note)))
  for (const other of others) must(step(other, (v) => logPublic(v, other.name, note)))
  const signer = { ...at.signer, statement: statementSigner(at.name, 1, statement!) }
  return { note, at: { ...at, signer } }
}

t('a statement signed with a stolen key after that key was revoked proves no misbehavior', () => {
  const { home, host, third } = three()
  const thief = host.signer.statement
  const first = credit(host, home, 1_000)
  must(hear(home, host, first))
  const { at: owner, note } = rekey(host, [{ site: home.name, n: 1 }], third)
  const honest = say(owner, { kind: 'credit', to: home.name, at: start, limit: credits(7) }).note
  const stolen = another(thief, honest, { limit: credits(2 ** 40) })
  provesNothing(
    third,
    { kind: 'double_number', first: honest, second: stolen },
    'bad_signature',
    /host/,
  )
  provesNothing(
    third,
    { kind: 'malformed', note: signedText(thief, 'credit', '{}') },
    'bad_signature',
    /accused/,
  )
  must(step(home, (v) => logPublic(v, home.name, note)))
  assert.refused(hear(home, host, stolen), 'bad_signature')
  must(hear(home, host, honest))
  // The site remains accountable for statements from before the revocation.
  const before = another(thief, first, { limit: credits(9) })
  proves(third, { kind: 'double_number', first, second: before }, host)
})

t(
  "a thief cannot frame a site by reusing the sequence number of the stolen key's revocation",
  () => {
    const { home, host, third } = three()
    const thief = host.signer.statement
    const { note } = rekey(host, [])
    const { statement } = must(parseStatement(note))
    assert.ok(statement.kind === 'key')
    const tariff = say(home, {
      kind: 'tariff',
      to: '*',
      at: start,
      task: credits(0),
      core_hour: credits(0),
      gib_hour: credits(0),
      speed_permille: 1_000,
      factor_permille_max: 1_000,
      rounding: 'down',
    }).note
    const { n, prev } = statement
    const stolen = another(thief, tariff, { from: host.name, n, prev })
    for (const [first, second] of [
      [note, stolen],
      [stolen, note],
    ] as const) {
      provesNothing(third, { kind: 'double_number', first, second }, 'bad_signature', /host/)
    }
    must(step(third, (v) => logPublic(v, third.name, note)))
    provesNothing(
      third,
      { kind: 'double_number', first: note, second: stolen },
      'bad_signature',
      /host/,
    )
  },
)

t('rejects oversized or noncanonically encoded evidence', () => {
  const { home, third } = three()
  const one = shownLog(logOf(home), ['a', 'b'])
  const two = shownLog(logOf(home), ['a', 'c'])
  const document = encodeEvidence({ kind: 'fork_head', first: one.head, second: two.head })
  const check = (text: string): unknown => checkEvidence(text, contextOf(third))
  assert.refused(check(` ${document}`) as never, 'malformed')
  assert.refused(check(document.replace('fork_head', 'fork_bed')) as never, 'malformed')
  assert.refused(check(document.replace('{', '{"a":1,')) as never, 'malformed')
  assert.refused(check('x'.repeat(evidenceBytesMax + 1)) as never, 'malformed')
})
