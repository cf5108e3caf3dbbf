// [STAGE-11] Compares a task's directory with the files that it started with, to find what the task
// deleted and what it wrote outside its output patterns. No link is followed.
//
// Invariant: a path counts as deleted only if a complete listing of its parent lacks it, or if that
// parent is no longer a directory. Whatever cannot be examined makes the change set incomplete.

import type { Dirent } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { limits } from '../../protocol/base/limits.ts'
import { changeSetOf, isNewer, isStub } from '../../protocol/rules/jobs/file-attributes.ts'
import { reservedName } from '../../protocol/rules/jobs/manifest.ts'
import { changedFilesPattern } from '../../protocol/rules/jobs/output-names.ts'
import type { OutputPattern } from '../../protocol/rules/jobs/output-patterns.ts'
import { matchingPaths } from '../../protocol/rules/jobs/results.ts'
import { ancestorsOf, isDiscarded } from '../../protocol/rules/jobs/roots.ts'
import { codeOf } from '../system/failure.ts'
import type { Baseline, CollectOptions, Comparison } from './collect.ts'
import { below, openDirectory, pathOf, restoreAccess, type OriginalModes } from './confined.ts'
import { callsOf } from './file-calls.ts'
import { openOutputFilter } from './output-filter.ts'
import { hasStubMode } from './stubs.ts'
import { ancestorsOf as allAncestorsOf, pathsOf } from './tree-builder.ts'
import { walkEntriesMax, type Problem } from './walk.ts'

interface CompareOptions extends Pick<
  CollectOptions,
  'seenAt' | 'roots' | 'signal' | 'external' | 'isStagedLink' | 'large'
> {
  readonly baseline: Baseline
}

/** The search for unmatched writes ends after this many. */
const unmatchedMax = 4

export async function compareWithBaseline(
  root: FileHandle,
  patterns: readonly OutputPattern[],
  options: CompareOptions,
): Promise<Comparison> {
  const { baseline, seenAt, roots, signal } = options
  const { staged, earlier } = baseline
  const expected = [...pathsOf(staged), ...earlier.deleted]
  const parents = allAncestorsOf(expected)
  const unseen = new Set([...expected, ...parents])
  const isUnmatched = unmatchedTest(patterns, options)
  const unexamined = new Set<string>()
  const problems: Problem[] = []
  const originalModes: OriginalModes = new Map()
  let entries = 0
  const isSearching = (): boolean => isUnmatched !== undefined && problems.length < unmatchedMax
  const visit = async (directory: FileHandle, prefix: string): Promise<void> => {
    await restoreAccess(directory, originalModes)
    const inner: string[] = []
    for await (const entry of await callsOf(directory).opendir(pathOf(directory), {
      bufferSize: 256,
    })) {
      signal?.throwIfAborted()
      const path = prefix + entry.name
      if (++entries > walkEntriesMax) return skip('', 'too many entries')
      unseen.delete(path)
      if (path === reservedName || (roots && isDiscarded(seenAt!, roots, path))) {
        unexamined.add(path)
      } else if (entry.isDirectory()) inner.push(entry.name)
      else if (isSearching() && (await isUnmatched!(directory, entry, path))) {
        problems.push({ path, reason: 'unmatched', problem: 'matches no output pattern' })
      }
    }
    for (const name of inner) {
      const path = prefix + name
      if (!parents.has(path) && !isSearching()) continue
      if (path.length > limits.pathBytes) skip(path, 'ENAMETOOLONG')
      else {
        await attempt(path, async () => {
          await using next = await openDirectory(directory, name)
          await visit(next, `${path}/`)
        })
      }
    }
  }
  const skip = (path: string, why: string): void => {
    if (unexamined.has(path)) return
    unexamined.add(path)
    problems.push({ path: path || '.', reason: 'unreadable', problem: `cannot be listed (${why})` })
  }
  const attempt = (path: string, work: () => Promise<void>): Promise<void> =>
    work().catch((error: unknown) => {
      if (signal?.aborted || codeOf(error) === '') throw error
      skip(path, codeOf(error))
    })
  if (unseen.size > 0 || isSearching()) await attempt('', () => visit(root, ''))
  const gone = [...unseen].filter(
    (path) => !['', ...ancestorsOf(path)].some((above) => unexamined.has(above)),
  )
  const changes = changeSetOf({
    complete: earlier.complete && problems.length === 0 && !options.external,
    deleted: matchingPaths(patterns, gone),
  })
  // Files outside the patterns are normal. They matter only if they keep a deletion from applying.
  return { changes, originalModes, problems: changes.deleted.length > 0 ? problems : [] }
}

/** Returns a test for a new or changed entry that is not collected, unless there can be none. */
function unmatchedTest(
  patterns: readonly OutputPattern[],
  { baseline, isStagedLink, large }: CompareOptions,
): ((directory: FileHandle, entry: Dirent, path: string) => Promise<boolean>) | undefined {
  const takesAll = patterns.some(({ text }) => text === '**' || text === changedFilesPattern)
  if (takesAll || baseline.isCheckpoint || !baseline.earlier.complete) return undefined
  const filter = openOutputFilter(patterns, false)
  const files = new Map(baseline.staged.files.map((file) => [file.path, file]))
  const links = new Map(baseline.staged.links?.map(({ path, target }) => [path, target]))
  return async (directory, entry, path) => {
    if (filter.takes(path, 'file')) return false
    if (entry.isSymbolicLink()) {
      const target = await callsOf(directory).readlink(below(directory, entry.name))
      return links.get(path) !== target && !isStagedLink?.(path, target)
    }
    const input = files.get(path)
    if (!input) return true
    const stats = await callsOf(directory).lstat(below(directory, entry.name))
    if (isStub(input) && hasStubMode(stats)) return false
    const linked = large?.linkedInput(stats)
    if (linked) return linked.path !== path
    const modifiedEpochUs = Number(stats.mtimeNs / 1_000n)
    return Number(stats.size) !== input.sizeBytes || isNewer({ modifiedEpochUs }, input)
  }
}
