// Timer names: the compiler rejects an unknown kind, and the state machine tolerates a stored one.

import { applyWrites, draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { setTimer, type Turn } from '../../../protocol/machine/model/turn.ts'
import { assert, suite } from '../../harness.ts'
import { federation, dispatch, view, type Site, type World } from './pair.ts'

const t = suite('state machine timers')

t(
  'a misspelled timer name does not compile, and an unknown stored timer is counted and removed',
  () => {
    const [world, site] = federation(1) as [World, Site]
    const turn = { view: draft<CoreTables>(site.tables) } as Turn
    setTimer(turn, 'lease/unknown', 0)
    // @ts-expect-error: `laese` is not a kind of timer
    setTimer(turn, 'laese/unknown', 0)
    applyWrites(site.tables, turn.view.writes(), new Set())
    dispatch(world, site, { kind: 'woken' })
    assert.equal(view(site).get('counters', 'timer_unknown'), 1)
    assert.equal(view(site).get('timers', 'laese/unknown'), undefined)
    assert.equal(view(site).get('timers', 'lease/unknown'), undefined)
  },
)
