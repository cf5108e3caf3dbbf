// Runs a test file as an ordinary user, from a test that runs as root: for what is different
// without root, and for programs that refuse root.

import { spawn } from 'node:child_process'
import { join, relative } from 'node:path'
import { text } from 'node:stream/consumers'
import { assert, type Context, type FileResult } from './harness.ts'
import { readableTree } from './readable-tree.ts'

const nobody = 65_534
const root = join(import.meta.dirname, '..')

/**
 * Fails with all that the file has printed if a test of it fails; skips when it skips all.
 *
 * @param path absolute, of a file of this tree; @returns how many of its tests have passed
 */
export async function passesWithoutRoot(ctx: Context, path: string): Promise<number> {
  // The tree and the temporary directory may lie where only root may go, and so may the file in
  // which this test's own progress is noted.
  const { GRIDNODE_TEST_PROGRESS: _, ...rest } = process.env
  const script =
    'mount --bind "$1" /mnt && mount -t tmpfs -o mode=1777 none /tmp && cd /mnt ' +
    '&& shift && exec "$@"'
  const child = spawn(
    'unshare',
    [
      '--mount',
      'sh',
      '-c',
      script,
      'sh',
      readableTree(ctx, root),
      'setpriv',
      `--reuid=${nobody}`,
      `--regid=${nobody}`,
      '--clear-groups',
      '/mnt/node_modules/.bin/node',
      relative(root, path),
    ],
    {
      env: {
        ...rest,
        HOME: '/tmp',
        TMPDIR: '/tmp',
        USER: 'nobody',
        LOGNAME: 'nobody',
        // The account cannot write to the cache of the run.
        NODE_COMPILE_CACHE: '/tmp/compile-cache',
      },
      stdio: ['ignore', 'pipe', 'pipe'],
    },
  )
  ctx.signal.addEventListener('abort', () => child.kill())
  const over = new Promise((resolve) => {
    child.once('close', resolve).once('error', resolve)
  })
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr)])
  await over
  const told = /^#test-result (.*)$/m.exec(stdout)?.[1] ?? '{}'
  const { passed = 0, failures, skipped = [] } = JSON.parse(told) as Partial<FileResult>
  if (passed === 0 && skipped[0]) ctx.skip(skipped[0].reason)
  assert.equal([child.exitCode, failures], [0, []], `${stdout}\n${stderr}`)
  return passed
}
