// Tests the mapping of job owners to accounts: rule syntax, rule order, and the account pool.

import type { SiteName } from '../../../../../protocol/base/ids.ts'
import {
  accountFor,
  mayExport,
  parseExportRule,
  parseMapRule,
  type AccountRules,
  type Owner,
} from '../../../../../protocol/rules/jobs/users/account-map.ts'
import { assert, suite } from '../../../../harness.ts'

const t = suite('mapping of users to local accounts')
const [a, b] = ['a.example' as SiteName, 'b.example' as SiteName]

function rules(
  map: readonly string[],
  more: {
    readonly pool?: readonly string[]
    readonly exported?: readonly string[]
  } = {},
): AccountRules {
  return {
    map: map.map((line) => assert.accepted(parseMapRule(line))),
    pool: more.pool ?? [],
    export: (more.exported ?? ['* * = *']).map((line) => assert.accepted(parseExportRule(line))),
  }
}

function owner(user: string, project = '', home = a): Owner {
  return { home, user, project }
}

function account(from: AccountRules, whose: Owner): string {
  const outcome = accountFor(from, whose, () => ({ ok: true, value: 'of the pool' }))
  return outcome.ok ? outcome.value : outcome.refusal.detail
}

t('an account name may include the domain of a directory service', () => {
  const map = rules(['* ada * = lovelace@uni.example', '* * * = {user}@uni.example'])
  assert.equal(account(map, owner('ada')), 'lovelace@uni.example')
  assert.equal(account(map, owner('bob')), 'bob@uni.example')
})

t('[ACCOUNT-1] the first matching rule applies', () => {
  const map = rules([
    'a.example ada * = ada_at_a',
    '* eve * = none',
    '* * physics = phys',
    'b.example * * = {user}',
  ])
  assert.equal(account(map, owner('ada', 'physics')), 'ada_at_a')
  const refused = 'eve of a.example, physics has no account at this site'
  assert.equal(account(map, owner('eve', 'physics')), refused)
  assert.equal(account(map, owner('bob', 'physics')), 'phys')
  assert.equal(account(map, owner('bob', '', b)), 'bob')
  assert.equal(account(map, owner('root', '', b)), 'root is not a valid account name at this site')
  assert.equal(account(map, owner('A.b', '', b)), 'A.b is not a valid account name at this site')
  assert.equal(account(map, owner('bob')), 'bob of a.example has no account at this site')
})

t(
  '[ACCOUNT-3] a user who has the same name as a pool account is not mapped to that account by name',
  () => {
    const map = rules(['* ada * = pool', '* * * = {user}'], { pool: ['g1', 'g2'] })
    assert.equal(account(map, owner('ada')), 'of the pool')
    assert.equal(account(map, owner('g1')), 'g1 is not a valid account name at this site')
  },
)

t("[ACCOUNT-2] the home's export rules decide which users may use which sites", () => {
  const map = rules([], { exported: ['ada * = b.example', 'eve * = none', '* physics = *'] })
  const who = (user: string, project = ''): { user: string; project: string } => ({ user, project })
  assert.ok(mayExport(map, who('ada'), b))
  assert.ok(!mayExport(map, who('ada'), a))
  assert.ok(!mayExport(map, who('eve', 'physics'), b))
  assert.ok(!mayExport(map, who('eve', 'PHYSICS'), b), 'changing the case does not bypass the rule')
  assert.ok(mayExport(map, who('bob', 'physics'), a))
  assert.ok(!mayExport(map, who('bob'), a))
  assert.ok(mayExport(undefined, who('bob'), a))
})

t('an invalid rule is rejected with the expected format', () => {
  for (const [line, expected] of [
    ['', 'expected HOME USER PROJECT = ACCOUNT'],
    ['* * = x', 'expected HOME USER PROJECT'],
    ['A_B * * = x', 'expected a site name'],
    ['* a/b * = x', 'a user'],
    ['* * a/b = x', 'a project'],
    ['* * * = Root:', 'an account'],
    ['* * * = root', 'other than root'],
  ] as const) {
    const outcome = parseMapRule(line)
    assert.refused(outcome, 'bad_rule')
    assert.match(outcome.ok ? '' : outcome.refusal.detail, expected)
  }
  for (const line of ['', '* = *', '* * = UPPER CASE', 'a b = c d', 'a/b * = *']) {
    assert.refused(parseExportRule(line), 'bad_rule')
  }
})
