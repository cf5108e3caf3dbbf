// Tests the eviction order of a bounded map.

import { BoundedMap } from '../../../node/system/bounded-map.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('bounded map')

function full() {
  return new BoundedMap<string, number>(2).set('a', 1).set('b', 2)
}

t('evicts the first inserted entry, even if set has since changed its value', () => {
  assert.equal([...full().set('a', 3).set('c', 4).keys()], ['b', 'c'])
})

t('refresh makes an entry the newest, so that the next oldest is evicted instead', () => {
  const map = full()
  map.refresh('a', 3)
  assert.equal([...map.set('c', 4).values()], [3, 4])
})
