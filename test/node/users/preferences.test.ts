// What people choose for the web console is kept at their site.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { choicesOf, choose } from '../../../node/users/preferences.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('choices for the console')

t('each person has their own, and room for few', (ctx) => {
  const site = ctx.tmp()
  assert.equal(choicesOf(site, 'ada'), {})
  assert.ok(choose(site, 'ada', { name: 'colours', value: 'dark' }).ok)
  assert.ok(choose(site, 'ada', { name: 'columns', value: 'age,cost' }).ok)
  assert.ok(choose(site, 'ada', { name: 'colours', value: '' }).ok)
  assert.equal([choicesOf(site, 'ada'), choicesOf(site, 'bob')], [{ columns: 'age,cost' }, {}])
  for (let at = 0; at < 31; at++) choose(site, 'ada', { name: `c ${at}`, value: 'x' })
  assert.ok(!choose(site, 'ada', { name: 'one more', value: 'x' }).ok)
  assert.ok(choose(site, 'ada', { name: 'columns', value: 'age' }).ok, 'what is there can change')
  writeFileSync(join(site, 'own-choices/ada.json'), '{"colours":')
  assert.equal(choicesOf(site, 'ada'), {}, 'a damaged file keeps nobody out')
})
