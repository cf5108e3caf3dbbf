// Provides the checkout to a test that changes user, wherever it is and whatever its modes are. A
// bind mount bypasses the directories above a tree. If the modes inside it exclude other users, as
// after a umask of 077, the tree is copied first.

import { execFileSync } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Context } from './harness.ts'

const timeout = 300_000
/** Tests do not read these, and other runs modify them. */
const skipped = ['.git', '.cache']

/** Arguments: the number of pairs, pairs of a source and a target, and the command. */
const mountScript = `set -e
count=$1; shift
for ((at = 0; at < count; at++)); do exec {fd}<"$1"; fds+=($fd); targets+=("$2"); shift 2; done
for ((at = 0; at < count; at++)); do
  path=
  IFS=/ read -ra names <<<"\${targets[at]#/}"
  for name in "\${names[@]}"; do
    path+=/$name
    [[ -d $path ]] || mkdir -m 755 "$path"
    [[ $(stat -c %A "$path") == *[xt] ]] || mount -t tmpfs -o mode=755 none "$path"
  done
  fd=\${fds[at]}
  mount --no-canonicalize --bind /proc/self/fd/$fd "$path"
  exec {fd}<&-
done
exec "$@"`

/**
 * Returns the arguments that run a command, as root, in a mount namespace where every user can read
 * the checkout and the built program at their usual paths. The command keeps the process id.
 */
export function withReadableCheckout(ctx: Context): string[] {
  const built = process.env['GRIDNODE_TEST_PROGRAM']
  const trees = [
    join(import.meta.dirname, '..'),
    ...(built === undefined ? [] : [dirname(dirname(built))]),
  ]
  return [
    'unshare',
    '--mount',
    'bash',
    '-c',
    mountScript,
    'readable-checkout',
    String(trees.length),
    ...trees.flatMap((tree) => [readableTree(ctx, tree), realpathSync(tree)]),
  ]
}

/**
 * Returns `directory` if every user can read all of it, and otherwise a temporary copy with that
 * property. The path to the result may still be inaccessible, so the caller mounts it elsewhere.
 */
export function readableTree(ctx: Context, directory: string): string {
  const source = realpathSync(directory)
  const restricted = execFileSync(
    'find',
    [
      source,
      ...skipped.flatMap((name) => ['-name', name, '-prune', '-o']),
      '!',
      '-type',
      'l',
      '(',
      '!',
      '-perm',
      '-o=r',
      '-o',
      '-perm',
      '-u=x',
      '!',
      '-perm',
      '-o=x',
      ')',
      '-print',
      '-quit',
    ],
    { encoding: 'utf8', timeout },
  )
  if (restricted === '') return source
  const copy = join(ctx.tmp(), 'tree')
  const script =
    'set -eo pipefail; mkdir "$2"; tar -C "$1" -c "${@:3}" . | tar -C "$2" -x; ' +
    'chmod -R a+rX "$2"'
  const excluded = skipped.map((name) => `--exclude=${name}`)
  execFileSync('bash', ['-c', script, 'bash', source, copy, ...excluded], { timeout })
  return copy
}
