// Copies fixed commits of other projects to an account of the campus. conda-forge has no packages
// with their test suites, so they come from local clones.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { Account } from '../../campus/machine.ts'
import type { Context } from '../../harness.ts'
import { copyInto } from './conda.ts'

const clones = process.env['GRIDNODE_TEST_SOURCES'] ?? '/opt/gridnode-test/sources'

const commits = {
  // Later than 0.9.11, which has no tests of file staging.
  'ExaWorks/psij-python': '914ffa3a01e01308a06e947ec59bb142359dd02c',
  // 4.10.1
  'reframe-hpc/reframe': '36c052725281cb1a1e9583b8413015cedafbce61',
  // 1.9.3, a dependency of ReFrame.
  'cea-hpc/clustershell': '5c3dccca6313f964551a7343f9e67c4e4816fb40',
}

/** Creates `~/NAME` for `OWNER/NAME`. Skips the test without the clone. */
export async function installSource(
  ctx: Context,
  account: Account,
  repository: keyof typeof commits,
): Promise<void> {
  const name = basename(repository)
  const clone = join(clones, name)
  if (!existsSync(clone)) ctx.skip(`needs: git clone https://github.com/${repository} ${clone}`)
  const tree = ctx.tmp()
  const extract = 'set -o pipefail; git -C "$0" archive "$1" | tar -xC "$2"'
  execFileSync('bash', ['-c', extract, clone, commits[repository], tree])
  await account.run(`mkdir -p ${name}`)
  await copyInto(account, tree, name)
}
