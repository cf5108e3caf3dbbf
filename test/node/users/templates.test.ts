// Tests the templates that users save at their site.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  changeTemplates,
  namesOfTemplates,
  ownTemplates,
  siteTemplate,
} from '../../../node/users/templates.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('job templates')
const template = (script: string) => ({ script, fileName: 'a.sh', args: '', options: [] })

t('each user can save, rename, replace and remove private templates', async (ctx) => {
  const site = ctx.tmp()
  const names = async (): Promise<readonly string[]> => (await namesOfTemplates(site, 'ada')).own
  assert.equal(await names(), [])
  for (const name of ['two', 'one']) {
    changeTemplates(site, 'ada', { name, template: template(name) })
  }
  changeTemplates(site, 'bob', { name: 'other', template: template('other') })
  assert.equal(await names(), ['one', 'two'])
  changeTemplates(site, 'ada', { was: 'one', name: 'two' })
  assert.equal(ownTemplates(site, 'ada'), [{ name: 'two', ...template('one') }])
  changeTemplates(site, 'ada', { was: 'none', name: 'new' })
  changeTemplates(site, 'ada', { was: 'none', name: 'two' })
  assert.equal(await names(), ['two'], 'only an existing template can be renamed')
  changeTemplates(site, 'ada', { was: 'two' })
  assert.equal(await names(), [])
  const large = { name: 'large', template: template('x'.repeat(3_000_000)) }
  assert.ok(!changeTemplates(site, 'ada', large).ok)
  assert.equal(await names(), [])
})

t(
  "the site's templates are the scripts in its template directory, and no other files",
  async (ctx) => {
    const site = ctx.tmp()
    mkdirSync(join(site, 'templates'))
    writeFileSync(join(site, 'templates/count.sh'), '#!/bin/sh\n')
    writeFileSync(join(site, 'secret.sh'), 'x')
    assert.equal((await namesOfTemplates(site, 'ada')).site, ['count'])
    assert.equal(await siteTemplate(site, 'count'), {
      ...template('#!/bin/sh\n'),
      fileName: 'count.sh',
    })
    assert.equal(await siteTemplate(site, '../secret'), undefined)
    assert.equal(await siteTemplate(site, 'none'), undefined)
  },
)
