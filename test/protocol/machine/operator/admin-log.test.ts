// Tests the retention limits of the log of administrative actions.

import {
  adminLogEntriesMax,
  tokenEntriesMax,
} from '../../../../protocol/machine/operator/admin-log.ts'
import { assert, suite } from '../../../harness.ts'
import { federation, dispatch, view } from '../pair.ts'

const t = suite('admin log')
const dayMs = 86_400_000

t('the oldest entries are deleted when they exceed the age or count limit', () => {
  const [world, site] = federation(1)
  const act = (what: string) => dispatch(world, site!, { kind: 'acted', who: 'root', what })
  const kept = (): readonly string[] => [...view(site!).entries('acts')].map(([, { what }]) => what)
  act('reload')
  act('drain')
  assert.equal(kept(), ['reload', 'drain'], 'two entries with the same timestamp')
  world.nowMs += 401 * dayMs
  act('undrain')
  assert.equal(kept(), ['undrain'])
  const acts = site!.tables.get('acts')!
  for (let at = 1; at < adminLogEntriesMax; at++) {
    acts.set(`${String(world.nowMs).padStart(15, '0')}/x${at}`, {
      epochMs: world.nowMs,
      who: 'root',
      what: String(at),
    })
  }
  world.nowMs += 1
  act('last')
  assert.equal(
    [acts.size, kept().includes('undrain'), kept().at(-1)],
    [adminLogEntriesMax, false, 'last'],
  )
})

t('in a full log, tokens that have used their share displace only their own entries', () => {
  const [world, site] = federation(1)
  const action = { who: 'root', what: 'reload' }
  dispatch(world, site!, { kind: 'acted', ...action })
  const acts = site!.tables.get('acts')!
  const keyOf = (at: number): string => `${String(world.nowMs + at).padStart(15, '0')}/0`
  for (let at = 1; at < adminLogEntriesMax; at++) {
    acts.set(keyOf(at), {
      ...action,
      epochMs: world.nowMs + at,
      ...(at <= tokenEntriesMax && { byToken: true }),
    })
  }
  const oldest = [0, 1, 2].map(keyOf)
  world.nowMs += adminLogEntriesMax
  dispatch(world, site!, { kind: 'acted', ...action, byToken: true })
  assert.equal(
    oldest.map((key) => acts.has(key)),
    [true, false, true],
  )
})
