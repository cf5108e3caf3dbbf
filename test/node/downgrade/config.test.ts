// Tests the config that a downgrade generates, and the return of the original one.

import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { loadConfig } from '../../../node/config/config.ts'
import { releasedConfig } from '../../../node/config/downgrade/released-config.ts'
import { replaceConfig, restoreConfig } from '../../../node/config/downgrade/saved-config.ts'
import { parseTree } from '../../../node/config/toml.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('config for a downgrade')
const site = 'site.name = "a.example"\nnetwork.listen = []\n'

function directoryWith(ctx: Context, files: Record<string, string>): string {
  const directory = ctx.tmp()
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true, mode: 0o700 })
    writeFileSync(join(directory, name), text, { mode: 0o600 })
  }
  return directory
}

function convert(directory: string) {
  const { replacements, differences } = releasedConfig(directory)
  replaceConfig(directory, replacements)
  return { differences, tree: parseTree(loadConfig(join(directory, 'gridnode.toml')).text) }
}

t('new keys are omitted from every file and listed, and an upgrade puts them back', (ctx) => {
  const files = {
    'gridnode.toml': `${site}guests.copies = false\nprice.slice.gpu_hour = "1 cr"`,
    'gridnode.d/a.toml': 'price.slice.gpu_model = "a100"\ncredit.require_approval = true',
    'init-defaults.toml': 'accounts = { in_place = true, shared = false }',
  }
  const directory = directoryWith(ctx, files)
  const expected = {
    differences: [
      ['config_limits', 'price.slice'],
      ['config_limits', 'credit.require_approval'],
      ['settings', 'accounts.in_place'],
    ],
    tree: parseTree(`${site}guests = {}\nprice = {}\ncredit = {}\naccounts.shared = false`),
  } as const
  assert.equal([convert(directory), convert(directory)], [expected, expected])
  restoreConfig(directory)
  assert.equal(readdirSync(directory, { recursive: true }).length, 4)
  for (const [name, text] of Object.entries(files))
    assert.equal(readFileSync(join(directory, name), 'utf8'), text)
})

t('a deployed config stays in use unless it has a new key, and is never written', (ctx) => {
  const fragment = 'staging.share_max = "1GiB"\naccounts.shared = false'
  const etc = directoryWith(ctx, { 'gridnode.toml': site, 'gridnode.d/a.toml': fragment })
  const directory = directoryWith(ctx, { 'init-defaults.toml': 'accounts.in_place = true' })
  symlinkSync(join(etc, 'gridnode.toml'), join(directory, 'gridnode.toml'))
  assert.equal(convert(directory).tree, parseTree(`${site}staging = {}\naccounts.shared = false`))
  assert.equal(readFileSync(join(etc, 'gridnode.d/a.toml'), 'utf8'), fragment)
  writeFileSync(join(etc, 'gridnode.d/a.toml'), '')
  assert.equal(convert(directory).tree, parseTree(`${site}accounts = {}`))
  assert.equal(readFileSync(join(directory, 'gridnode.toml'), 'utf8'), site)
})

t('an upgrade does not discard an edit', (ctx) => {
  const directory = directoryWith(ctx, { 'gridnode.toml': `${site}accounts.in_place = true` })
  convert(directory)
  appendFileSync(join(directory, 'gridnode.toml'), 'edit')
  assert.throws(() => restoreConfig(directory), /was edited after the downgrade/)
})

t('the licensed modules are a limit that the release would not enforce', (ctx) => {
  const keys = 'data.licensed_modules = ["vasp"]\nplatform.stack = "campus"'
  assert.equal(convert(directoryWith(ctx, { 'gridnode.toml': site + keys })).differences, [
    ['config_limits', 'data.licensed_modules'],
    ['settings', 'platform.stack'],
  ])
})
