// Decides where `fetch` writes a result whose name is in use, and moves downloads into place.
//
// Invariant: a local file is replaced only with `--force`, and only if it is reported as replaced.

import { linkSync, lstatSync, renameSync, statSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { NumberedJob } from '../../protocol/base/decimal-id.ts'
import { conflictCopyNames } from '../../protocol/rules/jobs/inherit.ts'
import { failure } from '../base/failure.ts'
import { uniqueSuffix } from '../base/shared-files.ts'
import { isInnerLink } from './fetch-links.ts'

export interface Target {
  /** Relative to the directory. */
  readonly target: string
  /** Whether a local file has this name, and may be overwritten. */
  readonly replaces?: boolean
}

interface Destination {
  readonly directory: string
  readonly job: NumberedJob
  readonly force: boolean
  /** The targets of all results. */
  readonly taken: ReadonlySet<string>
}

interface Result extends Target {
  readonly directory?: boolean | undefined
}

/**
 * @param isOptional the result gets another name if a local file has its own
 * @throws CommandFailure `exists`
 */
export function chooseTarget(result: Result, into: Destination, isOptional: boolean): Target {
  const { target } = result
  const obstacle = obstacleOf(result, into)
  if (obstacle === undefined) return { target }
  const path = join(into.directory, obstacle)
  const isReplaceable = obstacle === target && !result.directory && !lstatSync(path).isDirectory()
  if (into.force && isReplaceable) return { target, replaces: true }
  if (isOptional) return { target: conflictCopyOf(obstacle, into) + target.slice(obstacle.length) }
  const isForced = isReplaceable || (!into.force && isInnerLink(into.directory, obstacle))
  const advice = isForced ? 'use fetch --force to overwrite' : 'rename it'
  throw failure(
    'exists',
    `${path} already exists; nothing was written. Choose another directory, or ${advice}.`,
  )
}

/**
 * Returns the target or the parent of it that is occupied. A broken link occupies its name too, and
 * without `--force` so does one that an earlier job may have returned.
 */
function obstacleOf(
  { target, directory: isDirectory }: Result,
  { directory: top, force }: Destination,
): string | undefined {
  let prefix = ''
  for (const name of target.split('/')) {
    prefix = join(prefix, name)
    if (!exists(join(top, prefix))) return undefined
    if (prefix === target && !isDirectory) return prefix
    if (!force && isInnerLink(top, prefix)) return prefix
    if (!statSync(join(top, prefix), { throwIfNoEntry: false })?.isDirectory()) return prefix
  }
  return undefined
}

/** Returns an unused name beside `path`. @throws CommandFailure `exists` */
export function conflictCopyOf(path: string, { directory, job, taken }: Destination): string {
  const isFree = (name: string): boolean => !taken.has(name) && !exists(join(directory, name))
  const free = conflictCopyNames(path, job).find(isFree)
  if (free !== undefined) return free
  throw failure(
    'exists',
    `${join(directory, path)} has too many conflict copies; nothing was written. Remove them, ` +
      'or choose another directory.',
  )
}

/** Returns a name for an incomplete download that is unique across machines. */
export function partIn(directory: string): string {
  return join(directory, `.part-${uniqueSuffix()}`)
}

/** Unlike rename(2), link(2) fails if another program has created the file during the download. */
export function moveIntoPlace(part: string, directory: string, { target, replaces }: Target): void {
  const path = join(directory, target)
  if (replaces) return renameSync(part, path)
  try {
    linkSync(part, path)
  } catch {
    // Some file systems have no hard links.
    if (!exists(path)) return renameSync(part, path)
    throw failure(
      'exists',
      `${path} was created during the download, and was not overwritten; the download is ` +
        'incomplete. Choose another directory, or use fetch --force to overwrite.',
    )
  }
  unlinkSync(part)
}

function exists(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined
}
