// Templates that people save at their site.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  changeTemplates,
  namesOfTemplates,
  ownTemplates,
  siteTemplate,
} from '../../../node/users/templates.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('templates of jobs')
const template = (script: string) => ({ script, fileName: 'a.sh', args: '', options: [] })

t('each person has their own: saved, renamed, replaced and removed', async (ctx) => {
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
  assert.equal(await names(), ['two'], 'what is renamed has to be there')
  changeTemplates(site, 'ada', { was: 'two' })
  assert.equal(await names(), [])
  const large = { name: 'large', template: template('x'.repeat(3_000_000)) }
  assert.ok(!changeTemplates(site, 'ada', large).ok)
  assert.equal(await names(), [])
})

t('those of the site are its scripts, and nothing beside them', async (ctx) => {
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
})
