// What the search for jobs understands, and what menus make of it.

import {
  parseFilter,
  states,
  withFilterValue,
} from '../../../node/console/page/jobs/filter-syntax.ts'
import { jobStates } from '../../../protocol/api/job-states.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('words for jobs')

const asked = (text: string): object => parseFilter(text).params

t('words with a field are parameters, and the rest is part of a name', () => {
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
  assert.equal(states, jobStates)
})

t('a state that there is not is no question to the site', () => {
  assert.equal(parseFilter('state:broken x'), {
    params: { like: 'x' },
    error: `state: expected ${states.join(', ')}`,
  })
  assert.equal(parseFilter('state:a').params, { state: 'auctioning,active' })
})

t('a menu changes its own word alone', () => {
  assert.equal(
    [
      withFilterValue('x state:failed -state:done', 'state', 'held'),
      withFilterValue('state:held', 'state', ''),
      withFilterValue('name:"a b" y', 'project', 'p q'),
    ],
    ['x -state:done state:held', '', 'name:"a b" y project:"p q"'],
  )
})
