// Tests the config that a downgrade generates, and the return of the original one.

import { appendFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { releasedConfig } from '../../../node/config/downgrade/released-config.ts'
import { replaceConfig, restoreConfig } from '../../../node/config/downgrade/saved-config.ts'
import { parseTree } from '../../../node/config/toml.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('config for a downgrade')

t('keys get their released names, and every omission is listed', () => {
  const merged = `limits.jobs_open = 20000
accounts = { reserved = 2, cleanup = [] }
user."a.b" = { allocation = "5 cr a month", on_exhaustion = "deprioritize" }
project.p = { allocation = "9 cr", end = "2031-01-01", members = ["ada", "claim:physics"] }`
  const { text = '', differences } = releasedConfig({ merged, main: merged })
  const expected = [
    'limits.jobs_open = 10000',
    'accounts = {}',
    'person."a.b" = { gets = "5 cr a month", beyond = "slow" }', // verbatim
    'project.p.people = ["ada"]', // verbatim
  ].join('\n')
  assert.equal(parseTree(text), parseTree(expected))
  assert.equal(differences, [
    ['settings', 'limits.jobs_open'],
    ['config_limits', 'accounts.reserved'],
    ['allocations', 'project.p.allocation'],
    ['allocations', 'project.p.end'],
    ['allocations', 'project.p.members'],
  ])
})

t('a file that 0.3.0 reads is kept, unless other files add to it', () => {
  const [main, merged] = ['data.from = ["public"]\n', 'data.allow = ["public"]\n']
  assert.equal(releasedConfig({ merged, main }), { text: undefined, differences: [] })
  assert.match(
    releasedConfig({ merged: `${merged}accounts.shared = false`, main }).text ?? '',
    'shared = false',
  )
})

t('an upgrade puts the original back, but does not discard an edit', (ctx) => {
  const directory = ctx.tmp()
  const path = join(directory, 'gridnode.toml')
  writeFileSync(path, 'original')
  replaceConfig(directory, 'first')
  replaceConfig(directory, 'repeated')
  restoreConfig(directory)
  assert.equal(
    [readdirSync(directory), readFileSync(path, 'utf8')],
    [['gridnode.toml'], 'original'],
  )
  replaceConfig(directory, 'generated')
  appendFileSync(path, 'edit')
  assert.throws(() => restoreConfig(directory), /was edited after the downgrade/)
})
