// Provides files of the checkout to a test that changes user. A bind mount bypasses the directories
// above a tree, but not the modes inside it, which a umask of 077 restricts to the owner.

import { execFileSync } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { join } from 'node:path'
import type { Context } from './harness.ts'

const timeout = 300_000
/** Tests do not read these, and other runs modify them. */
const skipped = ['.git', '.cache']

/**
 * Returns `directory` if every user can read all of it, and otherwise a temporary copy with that
 * property. The path to the result may still be inaccessible, so the caller mounts it elsewhere.
 */
export function readableTree(ctx: Context, directory: string): string {
  const source = realpathSync(directory)
  const restricted = execFileSync('find', [
    source, ...skipped.flatMap((name) => ['-name', name, '-prune', '-o']),
    '!', '-type', 'l', '(', '!', '-perm', '-o=r', '-o', '-perm', '-u=x', '!', '-perm', '-o=x', ')',
    '-print', '-quit',
  ], { encoding: 'utf8', timeout })
  if (restricted === '') return source
  const copy = join(ctx.tmp(), 'tree')
  const script = 'set -eo pipefail; mkdir "$2"; tar -C "$1" -c "${@:3}" . | tar -C "$2" -x; ' +
    'chmod -R a+rX "$2"'
  const excluded = skipped.map((name) => `--exclude=${name}`)
  execFileSync('bash', ['-c', script, 'bash', source, copy, ...excluded], { timeout })
  return copy
}
