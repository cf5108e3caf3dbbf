// Tests the syntax of the job filter, and how menus edit it.

import { parseFilter, withFilterValue } from '../../../node/console/page/jobs/filter-syntax.ts'
import { stateFilters } from '../../../protocol/api/state-filter.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('job filter syntax')

const asked = (text: string): object => parseFilter(text).params

t('field:value terms become query parameters, and other terms match part of the job name', () => {
  assert.equal(asked('state:failed site:birch -name:test*'), {
    state: 'failed',
    site: 'birch',
    '-name': 'test*',
  })
  assert.equal(asked('  my   job Site:Birch State:FA,exp '), {
    like: 'my job',
    site: 'birch',
    state: 'failed,expired',
  })
  assert.equal(asked('queue:a x queue:b -state:done'), {
    like: 'x',
    queue: 'a,b',
    '-state': 'done',
  })
  assert.equal(asked('name:"my job" http://x'), { name: 'my job', like: 'http://x' })
  assert.equal([asked('site: name:"'), asked('')], [{}, {}])
})

t('an unknown state is reported as an error and omitted from the request', () => {
  assert.equal(parseFilter('state:broken x'), {
    params: { like: 'x' },
    error: `state: expected ${stateFilters.join(', ')}`,
  })
  assert.equal(parseFilter('state:a').params, { state: 'auctioning,active' })
  assert.equal(parseFilter('state:Run state:"Cannot run"').params, { state: 'running,cannot-run' })
})

t('a filter menu replaces only its own field:value term', () => {
  assert.equal(
    [
      withFilterValue('x state:failed -state:done', 'state', 'held'),
      withFilterValue('state:held', 'state', ''),
      withFilterValue('name:"a b" y', 'project', 'p q'),
    ],
    ['x -state:done state:held', '', 'name:"a b" y project:"p q"'],
  )
})
