// Shows that the tests still find past faults. In a clone of HEAD, each test of test/reverts/fixes.ts
// must pass, and must fail an assertion once the product part of its fix is reverted. Needs root and
// the whole Git history. Uncommitted changes are not tested.
// time limit: 3600 s

import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite, type Context } from '../harness.ts'
import { fixes } from '../reverts/fixes.ts'

const t = suite('reverted fixes')
const root = join(import.meta.dirname, '../..')
let clone: string

const git = (...args: string[]): Buffer => execFileSync('git', args, { cwd: clone })

t.before((ctx) => {
  clone = ctx.tmp()
  git('clone', '--quiet', '--shared', root, '.')
  symlinkSync(join(root, 'node_modules'), join(clone, 'node_modules'))
})

/** The harness enters a network namespace. test/run.ts would also build the program each time. */
function runTest({ signal }: Context, path: string, name: string) {
  // The program that was built for this run has every fix.
  const { GRIDNODE_TEST_PROGRAM: _program, GRIDNODE_TEST_PROGRESS: _progress, ...env } = process.env
  const options = { cwd: clone, env, signal }
  return new Promise<{ hasPassed: boolean; output: string }>((resolve) => {
    execFile(process.execPath, [path, name], options, (error, out, err) =>
      resolve({ hasPassed: !error, output: out + err }),
    )
  })
}

for (const { commit, area, path, name } of fixes) {
  t(`${area}: ${commit} is detected by ${path}`, async (ctx) => {
    git('reset', '--quiet', '--hard')
    const fixed = await runTest(ctx, path, name)
    assert.ok(fixed.hasPassed, `the test fails even with the fix:\n${fixed.output}`)

    revertProduct(commit)
    const { hasPassed, output } = await runTest(ctx, path, name)
    assert.ok(!hasPassed, `without the fix, the test passes or is skipped:\n${output}`)
    // A failed build, import or hook shows nothing about the test.
    const failure = /^ +FAIL .* › (?!after$).*\n +AssertionFailure: (.*)/m.exec(output)
    assert.ok(
      failure && !/ReferenceError|SyntaxError|is not (defined|a function)/.test(output),
      `the reverted code no longer runs; replace ${commit} with a later fix of its area:\n${output}`,
    )
    console.log(`${commit}: ${failure[1]}`)
  })
}

/** Follows moved files. Where later commits have changed the same lines, the old lines return. */
function revertProduct(commit: string): void {
  const args = ['revert', '--no-commit', '--strategy-option=theirs', commit]
  const { stderr } = spawnSync('git', args, { cwd: clone, encoding: 'utf8' })
  git('restore', '--source=HEAD', '--staged', '--worktree', '.', ':!cli', ':!node', ':!protocol')
  const changed = (...options: string[]): string =>
    git('diff', '--name-only', ...options, '--', ':!*.md').toString()
  assert.ok(
    changed('HEAD') !== '' && changed('--diff-filter=U') === '',
    `${commit} no longer reverts; replace it with a later fix of its area:\n${stderr}`,
  )
}
