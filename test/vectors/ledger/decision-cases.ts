// Test vectors of the `decisions` file of an export: valid chains, and each way to violate I14.

import { toHex } from '../../../protocol/base/crypto.ts'
import { encode } from '../../../protocol/base/encoding.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import { logPublic, sealKeys } from '../../../protocol/rules/ledger/ledger.ts'
import {
  motionId,
  sealVote,
  type Motion,
  type Vote,
} from '../../../protocol/rules/ledger/motion.ts'
import { rootSigner, statementSigner } from '../../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../../protocol/rules/ledger/tables.ts'
import {
  federation,
  hashOf,
  keyFor,
  must,
  start,
  step,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'

type Case = readonly [name: string, why: string, text: string]
type Voter = TestSite & { readonly vote?: Partial<Vote> }

export function line(motion: Motion, ...voters: readonly Voter[]): string {
  const votes = voters.map(
    ({ name: site, signer, vote }) =>
      sealVote(
        { motion: motionId(motion), site, round: 0, step: 'commit', ...vote },
        signer.statement,
      ).note,
  )
  return `${encode(unshape({ motion, votes }))}\n`
}

export function governors(...sites: readonly TestSite[]): Motion['governors'] {
  return sites.map(({ name, signer }) => ({
    site: name,
    key: toHex(signer.statement.key.publicKey),
  }))
}

/** The cases belong to the log of `site`, the founder. */
export function decisionCases(): { site: TestSite; accepted: Case[]; rejected: Case[] } {
  const [a, b, c] = federation('a.example', 'b.example', 'c.example') as [
    TestSite,
    TestSite,
    TestSite,
  ]
  const key = keyFor(c.name, 'statement 2')
  const keys = { statement: toHex(key.publicKey), witness: c.keys.witness, last: [], at: start }
  const { note } = must(sealKeys(view(c), rootSigner(c.name, c.root), keys))
  must(step(a, (ledger) => logPublic(ledger, a.name, note)))
  const renewed = { ...c, signer: { ...c.signer, statement: statementSigner(c.name, 1, key) } }
  const first: Motion = {
    fed: openHead(view(a)).federation,
    term: 0,
    after: '',
    version: 1,
    governors: governors(b, c),
    threshold: 2,
    witnesses: [b.name],
    quorum: 1,
    authorities: [],
    former: [],
    expelled: [],
  }
  const second = {
    ...first,
    after: motionId(first),
    version: 2,
    governors: governors(b, renewed),
    expelled: [{ site: a.name, kept: [b.name, c.name] }],
  }
  const third = { ...second, after: motionId(second), version: 3 }
  const recovery = { ...first, term: 1 }
  const [low, high] = [recovery, { ...recovery, authorities: [b.name] }]
    .sort((one, other) => (motionId(one) < motionId(other) ? -1 : 1))
    .map((motion) => line(motion, a, b, c)) as [string, string]
  const one = line(first, a)
  const two = one + line(second, b, c)
  const withVote = (vote: Partial<Vote>): string => one + line(second, b, { ...c, vote })
  return {
    site: a,
    accepted: [
      ['a chain', 'the founder decides first, then the governors', two + line(third, b, renewed)],
      ['recoveries', 'of two in one term, the lower id prevails', one + high + low],
    ],
    rejected: [
      ['without the founder', 'the founder signs the first decision', line(first, b, c)],
      [
        'the founder again',
        'the founder decides only once',
        one + line({ ...first, version: 2 }, a),
      ],
      ['too few votes', 'only governors count, each once', one + line(second, a, b, b)],
      ['two rounds', 'the votes are of one round', withVote({ round: 1 })],
      ['support', 'only commits adopt a motion', withVote({ step: 'support' })],
      ['another motion', 'a vote names its motion', withVote({ motion: motionId(first) })],
      [
        'a revoked key',
        'a decision revokes the older keys of its governors',
        two + line(third, b, c),
      ],
      ['a gap', 'a decision names the preceding one', one + line(third, b, renewed)],
      ['no majority', 'the threshold is a majority', line({ ...first, threshold: 1 }, a)],
      [
        'another federation',
        'a motion names its federation',
        line({ ...first, fed: hashOf('x') }, a),
      ],
      ['recovery without consent', "the log's site signs a recovery", line(recovery, b, c)],
      ['recovery without a governor', 'all new governors sign a recovery', line(recovery, a, b)],
      ['a superseded recovery', 'the lower id prevails', low + high],
      ['truncated', 'each line ends in a newline', one.slice(0, -1)],
    ],
  }
}
