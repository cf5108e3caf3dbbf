// Tests that `change` updates a record from the step's newest state, not from a copy that was read
// earlier.

import { draft, type Tables } from '../../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../../protocol/machine/model/tables.ts'
import { change } from '../../../../protocol/machine/model/turn.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('record updates in the state machine')

t('two updates to different fields of one record in one step both take effect', () => {
  const invite = { expiresEpochMs: 5, usedBy: '' }
  const tables: Tables = new Map([['invites', new Map([['a', invite]])]])
  const view = draft<CoreTables>(tables)
  change({ view }, 'invites', 'a', { usedBy: 'b.example' })
  change({ view }, 'invites', 'a', { expiresEpochMs: 7 })
  assert.equal(view.get('invites', 'a'), { expiresEpochMs: 7, usedBy: 'b.example' })
  assert.equal(invite, { expiresEpochMs: 5, usedBy: '' })
})

t('an update does not create a missing record', () => {
  const view = draft<CoreTables>(new Map())
  change({ view }, 'invites', 'a', { usedBy: 'b.example' })
  assert.equal(view.writes(), [])
})
