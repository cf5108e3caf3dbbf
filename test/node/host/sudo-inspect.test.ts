// Compares the inspection of a task's files as its account with the daemon's own.

import { execFileSync } from 'node:child_process'
import { inspectAsAccount } from '../../../node/host/accounts/sudo-inspect.ts'
import { openRoot } from '../../../node/staging/confined.ts'
import { inspectPath, type InspectedPath } from '../../../node/staging/inspect.ts'
import { messageOf } from '../../../node/system/failure.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('inspection as a job account')

const outcomeOf = (pending: Promise<InspectedPath>) =>
  pending.then((one) => (one.kind === 'file' ? { ...one, bytes: [...one.bytes] } : one), messageOf)

t('listings, ranges and refusals are those of the daemon', async (ctx) => {
  const top = ctx.tmp()
  const shell = async (script: string, args: readonly string[] = []) =>
    execFileSync('sh', ['-c', script, 'sh', top, ...args], { encoding: 'utf8', stdio: 'pipe' })
  await shell(`set -e; cd "$1"; mkdir -p d/- many; printf 'a\\377\\0bcdef' >'d/a b'; : >d/a; mkfifo fifo
    ln -s d link; ln -s a d/link; touch 'd/x\ny' $(seq -f many/%g 1001)
    find . -exec touch -h -d @1700000000.5 {} +`)
  await using root = await openRoot(top)
  const paths = '|d|d/-|d/a|d/a b|d/a/x|d/link|link|link/a|fifo|many|no|no/x|..|/d|d//a'.split('|')
  for (const path of paths) {
    for (const offset of path === 'd/a b' ? [0, 1, 6, 8, 20] : [0]) {
      const range = { offset, bytesMax: 4 }
      const expected = await outcomeOf(inspectPath(root, path, range))
      assert.equal(
        await outcomeOf(inspectAsAccount(path, range, shell)),
        expected,
        `${path} ${offset}`,
      )
    }
  }
})
