// Renames the downloaded files of a TES output to their local paths. It can be repeated.
//
// Invariants: a path has its earlier content or all of the new one. A replacement is reported before
// it happens. Only a complete task discards a file, and only one that is older than its job.

import { linkSync, lstatSync, mkdirSync, renameSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { shownId, type NumberedJob } from '../../protocol/base/decimal-id.ts'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import { failure } from '../base/failure.ts'
import { resolveLinks, statusOf } from '../submit/local-paths.ts'
import { digestNow } from '../submit/share/file-hashes.ts'

export interface Delivery extends NumberedJob {
  readonly submittedEpochMs: number
  /** The task has succeeded, and all of its results have arrived. */
  readonly isComplete: boolean
  /** Stores a line in the task's log. */
  note(text: string): Promise<void>
}

export interface Placement {
  readonly target: string
  /** Absent for an empty directory. */
  readonly file?: { readonly part: string; readonly digest: string }
}

const namedMax = 10
/** Leaves space for the suffix in a name of 255 bytes. */
const stemBytesMax = 220

/** @throws CommandFailure `bad_path`, before anything is changed */
export async function placeFiles(
  delivery: Delivery,
  root: string,
  placements: readonly Placement[],
): Promise<void> {
  /** The files that are replaced, with the paths at which they are kept. */
  const replaced = new Map<string, string | undefined>()
  const taken = new Set(placements.map(({ target }) => target))
  for (const placement of placements) {
    const { target, file } = placement
    checkPlacement(root, placement)
    const status = file && lstatSync(target, { throwIfNoEntry: false })
    if (!status) continue
    // After a power failure, the name could otherwise have neither version.
    await using part = await open(file.part, 'r')
    await part.sync()
    const isSameSize = status.isFile() && status.size === (await part.stat()).size
    if (isSameSize && (await digestNow(target)) === file.digest) continue
    const isObsolete = delivery.isComplete && status.ctimeMs < delivery.submittedEpochMs
    replaced.set(target, isObsolete ? undefined : reserveName(target, shownId(delivery), taken))
  }
  if (replaced.size > 0) await delivery.note(replacementText(replaced))
  for (const { target, file } of placements) {
    mkdirSync(file ? dirname(target) : target, { recursive: true })
    const kept = replaced.get(target)
    if (kept) keep({ target, kept })
    if (file) renameSync(file.part, target)
  }
}

function checkPlacement(root: string, { target, file }: Placement): void {
  let directory = file ? dirname(target) : target
  if (target !== root && !isInside(resolveLinks(directory).real, root)) {
    throw failure('bad_path', `${directory} leads outside ${root} through a link`)
  }
  while (!statusOf(directory)) directory = dirname(directory)
  if (!statusOf(directory)?.isDirectory())
    throw failure('bad_path', `${directory} is not a directory`)
  if (file && lstatSync(target, { throwIfNoEntry: false })?.isDirectory()) {
    throw failure('bad_path', `${target} is a directory`)
  }
}

function reserveName(target: string, job: string, taken: Set<string>): string {
  const stem = Buffer.from(basename(target)).toString('utf8', 0, stemBytesMax)
  const first = join(dirname(target), `${stem}.before-${job}`)
  let path = first
  for (let count = 2; taken.has(path) || lstatSync(path, { throwIfNoEntry: false }); count++)
    path = `${first}-${count}`
  taken.add(path)
  return path
}

function keep({ target, kept }: { readonly target: string; readonly kept: string }): void {
  try {
    linkSync(target, kept)
  } catch {
    // The file system has no hard links, or the file belongs to another user.
    renameSync(target, kept)
  }
}

function replacementText(replaced: ReadonlyMap<string, string | undefined>): string {
  const names = [...replaced]
    .toSorted((a, b) => Number(!a[1]) - Number(!b[1]))
    .slice(0, namedMax)
    .map(([path, kept]) => (kept ? `${path} (kept as ${basename(kept)})` : path))
  const more = replaced.size - names.length
  return `replacing ${names.join(', ')}${more > 0 ? ` and ${more} more files` : ''}`
}
