// Tests the limit on the jobs that a name pattern selects as dependencies.

import { resolveDependencies } from '../../../protocol/scripts/dependencies.ts'
import { dependenciesMax } from '../../../protocol/scripts/options/dependency-syntax.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('dependencies on a name pattern')

/** Returns the selected jobs, or the error message. */
function resolve(kind: 'afterany' | 'afterok', total: number, open: number, isAlternative = false) {
  const all = Array.from({ length: total }, (_, at) => `job${at}`)
  const steps = resolveDependencies({
    any: isAlternative,
    list: [{ kind, job: 's-*', delaySeconds: 0 }],
  })
  let step = steps.next()
  while (!step.done) step = steps.next(step.value.kind === 'open' ? all.slice(0, open) : all)
  return step.value.ok ? step.value.value.map(({ job }) => job) : step.value.refusal.detail
}

t('afterany skips finished jobs only if the matches exceed the limit', () => {
  assert.equal(resolve('afterany', dependenciesMax, 1).length, dependenciesMax)
  assert.equal(resolve('afterany', dependenciesMax + 1, 2), ['job0', 'job1'])
  assert.equal(resolve('afterany', dependenciesMax + 1, 0), [])
})

t('too many unfinished matches, or too many matches for afterok, are an error', () => {
  const tooMany = dependenciesMax + 1
  assert.match(String(resolve('afterany', tooMany, tooMany)), 'more than 256 dependencies')
  assert.match(String(resolve('afterok', tooMany, 0)), 'more than 256 dependencies')
})

t('finished matches are not skipped if any one dependency suffices', () => {
  assert.match(String(resolve('afterany', dependenciesMax + 1, 1, true)), 'more than 256')
})
