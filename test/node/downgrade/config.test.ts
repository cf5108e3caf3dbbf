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
    'gridnode.toml': `${site}platform.stack = "campus"\nplatform.node_names = {}`,
    'gridnode.d/a.toml': 'data.licensed_modules = ["vasp"]\nstaging.share_max = "1GiB"',
    'init-defaults.toml': 'staging = { spool_max = "auto", share_max = "auto" }',
  }
  const directory = directoryWith(ctx, files)
  const expected = {
    differences: [
      ['settings', 'platform.stack'],
      ['config_limits', 'data.licensed_modules'],
      ['sizes', 'staging.spool_max'],
    ],
    tree: parseTree(`${site}platform = {}\ndata = {}\nstaging.share_max = "1GiB"`),
  } as const
  assert.equal([convert(directory), convert(directory)], [expected, expected])
  restoreConfig(directory)
  assert.equal(readdirSync(directory, { recursive: true }).length, 4)
  for (const [name, text] of Object.entries(files))
    assert.equal(readFileSync(join(directory, name), 'utf8'), text)
})

t('a deployed config stays in use unless it has a new key, and is never written', (ctx) => {
  const fragment = 'staging.share_max = "auto"\naccounts.shared = false'
  const etc = directoryWith(ctx, { 'gridnode.toml': site, 'gridnode.d/a.toml': fragment })
  const directory = directoryWith(ctx, { 'init-defaults.toml': 'staging.spool_max = "auto"' })
  symlinkSync(join(etc, 'gridnode.toml'), join(directory, 'gridnode.toml'))
  assert.equal(convert(directory).tree, parseTree(`${site}staging = {}\naccounts.shared = false`))
  assert.equal(readFileSync(join(etc, 'gridnode.d/a.toml'), 'utf8'), fragment)
  writeFileSync(join(etc, 'gridnode.d/a.toml'), '')
  assert.equal(convert(directory).tree, parseTree(`${site}staging = {}`))
  assert.equal(readFileSync(join(directory, 'gridnode.toml'), 'utf8'), site)
})

t('the default licensed modules block only a site that exports software', (ctx) => {
  const differencesWith = (exported: string) =>
    releasedConfig(
      directoryWith(ctx, {
        'gridnode.toml': `${site}data.export_software = ${exported}`,
        'init-defaults.toml': 'data.licensed_modules = ["vasp"]',
      }),
    ).differences
  assert.equal(differencesWith('[]'), [['settings', 'data.licensed_modules']])
  assert.equal(differencesWith('["/apps"]'), [['config_limits', 'data.licensed_modules']])
})

t('an upgrade does not discard an edit', (ctx) => {
  const directory = directoryWith(ctx, { 'gridnode.toml': `${site}platform.stack = "a"` })
  convert(directory)
  appendFileSync(join(directory, 'gridnode.toml'), 'edit')
  assert.throws(() => restoreConfig(directory), /was edited after the downgrade/)
})

t("a batch scheduler's detected settings move to the file in which 0.5.0 reads them", (ctx) => {
  const directory = directoryWith(ctx, {
    'gridnode.toml': site,
    'gridnode.d/a.toml': 'scheduler = { kind = "pbs", server = "a", environment = { A = "1" } }',
    'init-defaults.toml': 'scheduler = { kind = "pbs", server = "b", arguments = ["-A", "x"] }',
  })
  assert.equal(convert(directory).differences, [['environment', 'scheduler.environment']])
  assert.equal(
    parseTree(readFileSync(join(directory, 'gridnode.toml'), 'utf8')),
    parseTree(`${site}scheduler.arguments = ["-A", "x"]`),
  )
})
