// Tests the matching of job names against patterns.

import { matchesNamePattern } from '../../../protocol/base/name-pattern.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('wildcard patterns for job names')

t('* matches any characters, ? matches one, and all others match themselves', () => {
  const like = [
    ['align', 'align'],
    ['al*', 'align'],
    ['*', ''],
    ['a*n', 'align'],
    ['al?gn', 'align'],
    ['*a*b*', 'xaybz'],
    ['a.c', 'a.c'],
    ['**', 'x'],
  ]
  const unlike = [
    ['align', 'align2'],
    ['al*x', 'align'],
    ['?', ''],
    ['a.c', 'abc'],
    ['', 'a'],
    ['a?', 'a'],
    ['*a*b', 'xaybz'],
  ]
  assert.equal(
    like.filter(([pattern, name]) => !matchesNamePattern(pattern!, name!)),
    [],
  )
  assert.equal(
    unlike.filter(([pattern, name]) => matchesNamePattern(pattern!, name!)),
    [],
  )
})

t('a pattern with many stars causes no excessive backtracking', () => {
  assert.equal(matchesNamePattern('*a'.repeat(60) + '*b', 'a'.repeat(128)), false)
})
