// Tests what becomes of an LSF dependency when its parents have run at other sites.

import { lsfTerms, verdictOn } from '../../../../node/scheduler/native/lsf-conditions.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('LSF dependencies')
const pending = {
  user: 'ann',
  submitEpochMs: 0,
  state: 'PEND',
  pendingReason: 'Job dependency condition not satisfied',
}
const job = (id: string, name: string, indices = [0]) =>
  [id, indices.map((index) => ({ ...pending, id, name, index }))] as const
const jobs = new Map([
  job('1', 'map'),
  job('2', 'map'),
  job('3', 'fit', [1, 2]),
  job('8', 'sum', [5, 6]),
  job('9', 'map'),
])
const known = {
  jobs,
  outcomes: new Map([
    ['2', []],
    ['3', [[2, 2] as const]],
  ]),
  purged: new Set(['7']),
  nowEpochMs: 1e6,
  isLastOnly: false,
}
const [first, second] = jobs.get('8')!

function result(text: string, dependent = first!, more = {}): string {
  const verdict = verdictOn(lsfTerms(text)!, dependent, { ...known, ...more })
  return verdict.kind === 'waits'
    ? verdict.remaining
    : verdict.kind === 'never'
      ? (verdict.replacement ?? 'never')
      : verdict.kind
}

t('[NATIVE-10] the conditions that are met are removed, and names become IDs', () => {
  for (const [text, expected] of [
    ['2', ''],
    ['done(2) && done(6)', 'unknown'],
    ['done(2) && done(renamed)', 'unknown'],
    ['(done(2) && ended(3))&&exit(1)', 'exit(1)'],
    ['done("map")', 'done(1)'],
    ["ended('*a*') && done(3[1])", 'ended(1)'],
    ['numdone(3,*)', 'never'],
    ['exit(3[2]) && done(7)', ''],
    ['exit(2)', 'done(2) && exit(2)'],
    ['done(2) && exit(2)', 'done(2) && exit(2)'],
  ] as const)
    assert.equal([text, result(text)], [text, expected])
  assert.equal(result('done(m*)', { ...first!, pendingReason: '' }), 'unknown')
  assert.equal(result('map', first, { isLastOnly: true }), '')
  assert.equal([result('done(fit[*])'), result('done(fit[*])', second)], ['', 'never'])
  assert.equal(result('done(2) && done(7)', { ...first!, pendingReason: '' }), 'unknown')
})

t('[NATIVE-10] any other expression is not interpreted', () => {
  const others = [
    'done(1) || done(2)',
    '!done(1)',
    'exit(1,>2)',
    'numdone(3,>1)',
    'external(1)',
    '',
  ]
  assert.equal(others.filter(lsfTerms), [])
})
