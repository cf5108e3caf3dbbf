// Tests what the replay of a log observes in statements that it has refused.

import { openObserver } from '../../../../protocol/rules/audit/observations.ts'
import { decisionOrigin } from '../../../../protocol/rules/ledger/decisions.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('observations of a replay')

t('[GOVERN-12] a refused statement still records decisions, but no heads of other logs', () => {
  const observer = openObserver('a.example' as never, new Map())
  const heads = [decisionOrigin, 'b.example'].map((origin) => ({ origin, size: 2, root: 'ab' }))
  const statement = { kind: 'heads', from: 'a.example', to: '*', e: 1, n: 9, at: 1, heads }
  observer.entry({ statement } as never, { index: 9, isSound: false })
  const { recordedDecisions, headsSaid } = observer.summary()
  assert.equal([[...recordedDecisions.values()], headsSaid], [[{ number: 2, id: 'ab' }], []])
})
