// Ensures that a sandboxed task cannot write to a file system that disappears with it, except for
// temporary directories [ROOT-5]. The root and the parents of its mounts are stored in the task's
// directory, and any other directory in memory is read-only.
//
// A task under a job account needs neither, because root owns those directories. It must not own
// them: root runs programs in the sandbox before it switches accounts.

import { homedir } from 'node:os'
import { join } from 'node:path'
import {
  outsideFiles,
  outsideList,
  substituteHome,
} from '../../../protocol/rules/jobs/data/outside-writes.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { Submission } from '../driver.ts'
import { exhaustionTrap } from './launch-space.ts'
import { maskArguments, maskSources } from './root-mounts.ts'

type Task = {
  readonly [Key in 'seenAt' | 'account' | 'home' | 'image' | 'roots']?: Submission[Key] | undefined
} & { readonly directory?: string }

/** Arguments: the list, the directories to create, `--`, the list's entries, `--`, the command. */
const prepare = `list=$1 own=\${1%/*/*}; shift
${exhaustionTrap('$own')}
while [ "$1" != -- ]; do mkdir -p "$1" || exit 125; shift; done; shift
while [ "$1" != -- ]; do printf '%s\\0' "$1" || exit 125; shift; done >"$list"; shift
exec "$@"`

export function sandboxHome({ home, seenAt, account, image }: Task): string {
  return home ?? (seenAt === undefined || account || image ? '/tmp' : substituteHome)
}

/** Returns the command that starts bubblewrap with these mounts. */
export function bubblewrapWith(mounts: readonly string[], task: Task): string[] {
  const { directory, seenAt, roots = [] } = task
  if (directory === undefined || task.image) return ['bwrap', ...mounts]
  if (task.account) {
    return ['bwrap', ...mounts, ...(seenAt === undefined ? [] : maskArguments(seenAt, roots))]
  }
  const seen = seenAt === undefined ? [] : [seenAt, ...roots.map(({ path }) => path)]
  const steps = stepsOf(mounts)
  const inMemory = ['/', ...steps.filter(([option]) => option === '--tmpfs').map(targetOf)]
  const stored = inMemory.filter((path) => seen.some((one) => isInside(one, path)))
  const isCovered = (path: string): boolean => {
    const last = steps.findLast((one) => one[0] !== '--dir' && isInside(path, targetOf(one)))
    return last !== undefined && (last[0] !== '--tmpfs' || targetOf(last) !== path)
  }
  const readOnly = inMemory
    .filter((path) => path !== '/var/tmp' && !stored.includes(path) && !isCovered(path))
    .flatMap((path) => ['--remount-ro', path])
  if (seenAt === undefined) return ['bwrap', ...mounts, ...readOnly]
  const sourceOf = (path: string): string => join(directory, outsideFiles, path)
  const all = [
    ['--tmpfs', '/'],
    ...(task.home === undefined ? [['--dir', substituteHome]] : []),
    ...steps,
  ].map((step) => {
    const path = targetOf(step)
    return step[0] === '--tmpfs' && stored.includes(path) ? ['--bind', sourceOf(path), path] : step
  })
  const masks = maskSources(roots)
  const start = ['/bin/sh', '-c', prepare, 'gridnode-outside', join(directory, outsideList)]
  const created = [...stored, ...masks].map(sourceOf)
  const links = roots.flatMap((one) => (one.kind === 'link' ? `@${one.path}\n${one.source}` : []))
  const listed = [...all.map(targetOf), ...masks, ...links, `~${substituteHome}`, `~${homedir()}`]
  const command = ['bwrap', ...all.flat(), ...maskArguments(seenAt, roots, directory), ...readOnly]
  return [...start, ...created, '--', ...listed, '--', ...command]
}

/** Splits mount arguments into options with their values. */
function stepsOf(mounts: readonly string[]): string[][] {
  const steps: string[][] = []
  for (let at = 0; at < mounts.length; at += steps.at(-1)!.length) {
    steps.push(mounts.slice(at, at + (/^--(dev|dir|proc|tmpfs)$/.test(mounts[at]!) ? 2 : 3)))
  }
  return steps
}

function targetOf(step: readonly string[]): string {
  return step.at(-1)!
}
