// Runs those of the latest release's own tests that have since been changed or deleted, against the
// current program. The others run in their current form. A change in a helper or a table of cases
// selects nothing, so outside/released-behavior.ts runs all of them before a release.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { changedTests, testsIn, withTests } from './changed-tests.ts'
import { commandTests, git, runOwnTests } from './own-tests.ts'
import { checkout, latest } from './versions.ts'

const t = suite('changed tests of the latest release')

/** These files run the examples of a manual, and so change when it loses a line. */
const manuals: Readonly<Record<string, string>> = {
  'docs/start.test.ts': 'docs/tutorial.md',
  'e2e/remote/http-api.test.ts': 'docs/reference/http-api.md',
}

/** In these files, a test needs the state that the earlier ones leave. */
const ordered = new Set(['e2e/walk.test.ts'])

const diff = (...words: string[]): string => git('diff', '--no-renames', latest.commit, ...words)
const untracked = git('ls-files', '--others', '--exclude-standard', 'test')
const changedFiles = (diff('--name-only', '--', 'test') + untracked).split('\n')
const current = changedFiles
  .map((path) => join(checkout, path))
  .filter((path) => path.endsWith('.ts') && existsSync(path))
  .flatMap((path) => testsIn(readFileSync(path, 'utf8')))

for (const file of commandTests()) {
  const manual = manuals[file]
  if (manual !== undefined && /^\d+\t[1-9]/m.test(diff('--numstat', '--', manual))) {
    t(file, (ctx) => runOwnTests(ctx, file))
  } else if (changedFiles.includes(`test/${file}`)) {
    const changed = changedTests(git('show', `${latest.commit}:test/${file}`), current)
    if (changed.length === 0) continue
    const keeps = (at: number) => (ordered.has(file) ? at <= changed.at(-1)! : changed.includes(at))
    t(file, (ctx) => runOwnTests(ctx, file, (source) => withTests(source, keeps)))
  }
}

const selection = suite('selection of changed tests')
const sample = `t.slow('name', async (ctx) => {
  const site = await openSite(ctx, 2)
  assert.ok((await run(site, '--all')).code === 0)
})`
const afterEdit = (was: string, now: string): number[] =>
  changedTests(sample, testsIn(sample.replace(was, now)))

selection('ignores names, comments, set-up and additions', () => {
  assert.equal(afterEdit("t.slow('name'", "t(\n// It's new.\n'other'"), [])
  assert.equal(afterEdit('openSite(ctx, 2)', 'shared()'), [])
  assert.equal(afterEdit('assert', "await run(site, 'more')\nassert"), [])
})

selection('finds another option, field, comparison or value, and a deleted test', () => {
  assert.equal(afterEdit('--all', '--every'), [0])
  assert.equal(afterEdit('code', 'status'), [0])
  assert.equal(afterEdit('===', '!=='), [0])
  assert.equal(afterEdit('0', '1'), [0])
  assert.equal(afterEdit(sample, ''), [0])
})

selection('removes the other tests from a file', () => {
  assert.equal(
    withTests(`${sample}\nt('a)', f)\n${sample}`, (at) => at === 1),
    "void 0\nt('a)', f)\nvoid 0",
  )
})
