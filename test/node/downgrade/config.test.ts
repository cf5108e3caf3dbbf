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
const newKey = 'data.module_maintainers = ["easybuild"]'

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
    'gridnode.toml': `${site}platform.stack = "campus"`,
    'gridnode.d/a.toml': `${newKey}\nstaging.share_max = "auto"`,
    'init-defaults.toml': 'data.module_maintainers = []',
  }
  const directory = directoryWith(ctx, files)
  const expected = {
    differences: [['settings', 'data.module_maintainers']],
    tree: parseTree(`${site}platform.stack = "campus"\ndata = {}\nstaging.share_max = "auto"`),
  } as const
  assert.equal([convert(directory), convert(directory)], [expected, expected])
  restoreConfig(directory)
  assert.equal(readdirSync(directory, { recursive: true }).length, 4)
  for (const [name, text] of Object.entries(files))
    assert.equal(readFileSync(join(directory, name), 'utf8'), text)
})

t('a deployed config stays in use unless it has a new key, and is never written', (ctx) => {
  const fragment = `${newKey}\naccounts.shared = false`
  const etc = directoryWith(ctx, { 'gridnode.toml': site, 'gridnode.d/a.toml': fragment })
  const directory = directoryWith(ctx, { 'init-defaults.toml': 'data.module_maintainers = []' })
  symlinkSync(join(etc, 'gridnode.toml'), join(directory, 'gridnode.toml'))
  assert.equal(convert(directory).tree, parseTree(`${site}data = {}\naccounts.shared = false`))
  assert.equal(readFileSync(join(etc, 'gridnode.d/a.toml'), 'utf8'), fragment)
  writeFileSync(join(etc, 'gridnode.d/a.toml'), '')
  assert.equal(convert(directory).tree, parseTree(`${site}data = {}`))
  assert.equal(readFileSync(join(directory, 'gridnode.toml'), 'utf8'), site)
})

t('an upgrade does not discard an edit', (ctx) => {
  const directory = directoryWith(ctx, { 'gridnode.toml': site + newKey })
  convert(directory)
  appendFileSync(join(directory, 'gridnode.toml'), 'edit')
  assert.throws(() => restoreConfig(directory), /was edited after the downgrade/)
})
