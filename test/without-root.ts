// Runs a test file as an unprivileged user from a test that runs as root. This covers behavior that
// differs without root, and programs that refuse to run as root.

import { spawn } from 'node:child_process'
import { join, relative } from 'node:path'
import { text } from 'node:stream/consumers'
import { assert, type Context, type FileResult } from './harness.ts'
import { readableTree } from './readable-tree.ts'

const nobody = 65_534
const root = join(import.meta.dirname, '..')

/**
 * Fails with the file's whole output if one of its tests fails, and skips if all of them are
 * skipped.
 *
 * @param path the absolute path of a file in this tree
 * @returns the number of its tests that passed
 */
export async function passesWithoutRoot(ctx: Context, path: string): Promise<number> {
  // The tree, the temporary directory and this test's progress file may be accessible only to root.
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
        // The account cannot write to the run's cache.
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
