// Tests that users' preferences for the web console are stored at their site.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readPreferences, setPreference } from '../../../node/users/preferences.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('user preferences in the web console')

t(
  'preferences are stored per user, and a new one is rejected once the user has the maximum number',
  (ctx) => {
    const site = ctx.tmp()
    assert.equal(readPreferences(site, 'ada'), {})
    assert.ok(setPreference(site, 'ada', { name: 'colours', value: 'dark' }).ok)
    assert.ok(setPreference(site, 'ada', { name: 'columns', value: 'age,cost' }).ok)
    assert.ok(setPreference(site, 'ada', { name: 'colours', value: '' }).ok)
    assert.equal(
      [readPreferences(site, 'ada'), readPreferences(site, 'bob')],
      [{ columns: 'age,cost' }, {}],
    )
    for (let at = 0; at < 31; at++) setPreference(site, 'ada', { name: `c ${at}`, value: 'x' })
    assert.ok(!setPreference(site, 'ada', { name: 'one more', value: 'x' }).ok)
    assert.ok(
      setPreference(site, 'ada', { name: 'columns', value: 'age' }).ok,
      'an existing preference can still be changed',
    )
    writeFileSync(join(site, 'own-choices/ada.json'), '{"colours":')
    assert.equal(readPreferences(site, 'ada'), {}, 'a corrupt file is treated as empty')
  },
)
