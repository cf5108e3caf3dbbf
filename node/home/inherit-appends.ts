// [INHERIT-7] Joins the lines that the tasks of earlier jobs appended to one file, so that a
// dependent job receives all of them, as the copy-back of the batch commands does.
//
// Every task contributes the lines that it appended. A line that the submitted file or another task's
// input already has, as often, is not added again: it was inherited or copied back.

import type { JoinedFile, TaskFiles } from '../../protocol/rules/jobs/inherit.ts'
import { chunksOf, type Manifest, type ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import {
  isAppend,
  type AppendEvidence,
  type Redirections,
} from '../../protocol/rules/jobs/redirections.ts'
import { hasContent, hasSameContent, streamNames } from '../../protocol/rules/jobs/results.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { storeGeneratedFile } from '../staging/generated-file.ts'
import { storedContent } from '../staging/stored-tree.ts'

export interface Appends {
  /** @param earlier the redirections of the jobs whose files the task passes on unchanged */
  add(taskFiles: TaskFiles, redirections?: Redirections, earlier?: Redirections): void
  /** Stores the joined files. Other files with several versions remain conflicts. */
  over(sent: Manifest): Promise<readonly JoinedFile[]>
}

/** The file to which a task's standard output or standard error is written. */
export interface OutputFile extends ManifestFile {
  readonly isOutput: true
}

/** One task's versions of a file. */
interface Versions {
  readonly sent: ManifestFile | undefined
  readonly given: ManifestFile | undefined
  readonly left: ManifestFile
  readonly redirection: AppendEvidence | undefined
}

/** Files are joined in memory. */
const joinedBytesMax = 64 * 1024 * 1024

export function openAppends(store: ChunkStore): Appends {
  const byPath = new Map<string, Versions[]>()
  const listed = new WeakMap<Manifest, ReadonlyMap<string, ManifestFile>>()
  const fileOf = (manifest: Manifest, path: string): ManifestFile | undefined => {
    if (!listed.has(manifest))
      listed.set(
        manifest,
        new Map(manifest.files.filter(hasContent).map((file) => [file.path, file])),
      )
    return listed.get(manifest)!.get(path)
  }
  return {
    add(taskFiles, redirections, earlier) {
      for (const left of taskFiles.left.files.filter(hasContent)) {
        const { path } = left
        const [sent, given] = [fileOf(taskFiles.sent, path), fileOf(taskFiles.given, path)]
        if (streamNames.includes(path) || (isSame(sent, left) && isSame(given, left))) continue
        if (!byPath.has(path)) byPath.set(path, [])
        const redirection = (isSame(given, left) ? earlier : redirections)?.(path)
        byPath.get(path)!.push({ sent, given, left, redirection })
      }
    },
    async over(manifest) {
      const joined: JoinedFile[] = []
      for (const [path, all] of byPath) {
        const own = fileOf(manifest, path)
        const { sent, given, left } = all[0]!
        if (all.length === 1 && [undefined, sent, given, left].some((one) => isSame(own, one)))
          continue
        if (own && (await isCompleted(store, own, all))) {
          joined.push({ file: left, versions: [own] })
          continue
        }
        const text = await joinedText(store, own, all)
        if (text === undefined) continue
        const stored = await storeGeneratedFile(store, path, Buffer.from(text, 'latin1'))
        const { executable, mode } = own ?? left
        const time = all.reduce((last, one) => Math.max(last, one.left.modifiedEpochUs ?? 0), 0)
        joined.push({
          file: {
            ...stored,
            executable,
            ...(mode && { mode }),
            ...(time && { modifiedEpochUs: time }),
          },
          versions: [...all.map((one) => one.left), ...(own ? [own] : [])],
        })
      }
      return joined
    },
  }
}

function isSame(a: ManifestFile | undefined, b: ManifestFile | undefined): boolean {
  return a && b ? hasSameContent(a, b) : a === b
}

/** Returns whether the owner submitted a part of an output file, while its task was running. */
async function isCompleted(
  store: ChunkStore,
  own: ManifestFile,
  all: readonly Versions[],
): Promise<boolean> {
  const { left } = all[0]!
  if (!all.every((one) => isSame(one.left, left))) return false
  if (all.some((one) => 'isOutput' in one.left)) return true
  const isPassedOn = all.every((one) => isSame(one.given, left))
  if (!isPassedOn || left.sizeBytes > joinedBytesMax || !(await isStored(store, [own, left])))
    return false
  return (await textOf(store, left)).startsWith(await textOf(store, own))
}

/** The home does not have an uploaded file, and may have released the inputs of an earlier job. */
async function isStored(store: ChunkStore, files: readonly ManifestFile[]): Promise<boolean> {
  return (await store.missing(chunksOf({ files, directories: [] }))).size === 0
}

/** Returns undefined unless the scripts or records show that every change to the file is an append. */
async function joinedText(
  store: ChunkStore,
  own: ManifestFile | undefined,
  all: readonly Versions[],
): Promise<string | undefined> {
  const changed = all.filter(({ given, left }) => !isSame(given, left))
  const isStated = ({ redirection }: Versions): boolean => isAppend(redirection)
  const mayAppend = (one: Versions): boolean =>
    isStated(one) && (!one.given || one.left.sizeBytes > one.given.sizeBytes)
  // A version that a task only passes on needs no evidence if another task has appended to it.
  const extended = new Set(changed.map(({ given }) => given?.chunks.join()))
  if (!all.every((one) => isStated(one) || extended.has(one.left.chunks.join()))) return undefined
  const addedBytes = changed.reduce(
    (sum, one) => sum + one.left.sizeBytes - (one.given?.sizeBytes ?? 0),
    0,
  )
  const largest = all.reduce((most, one) => Math.max(most, one.left.sizeBytes), own?.sizeBytes ?? 0)
  if (!changed.every(mayAppend) || largest + addedBytes > joinedBytesMax) return undefined
  const files = [own, ...all.flatMap(({ sent, given, left }) => [sent, given, left])]
  if (
    !(await isStored(
      store,
      files.flatMap((file) => file ?? []),
    ))
  )
    return undefined
  const submitted = await textOf(store, own)
  let [joined, added] = [submitted, '']
  const headers = new Set<string>()
  let common: string | undefined
  for (const group of Map.groupBy(all, ({ given }) => given?.chunks.join()).values()) {
    const first = group[0]!
    const [sent, given] = [await textOf(store, first.sent), await textOf(store, first.given)]
    if (!given.startsWith(sent)) return undefined
    const [pieces, starts] = [[given], new Set<string>()]
    for (const one of group.filter(({ left }) => !isSame(first.given, left))) {
      const left = await textOf(store, one.left)
      if (!left.startsWith(given)) return undefined
      let start = given.length
      const line = left.slice(start, left.indexOf('\n', start) + 1 || undefined)
      const isOneLine = line.endsWith('\n') && start + line.length === left.length
      // The record does not show whether a repeated start is a result, a header or a resumed copy.
      if (one.redirection === 'recorded' && given === '' && starts.has(line) && !isOneLine)
        return undefined
      if (one.redirection === 'recorded') starts.add(line)
      const header = one.redirection === 'header' ? left.slice(0, left.indexOf('\n') + 1) : ''
      if (given === '' && headers.has(header)) start = header.length
      if (given === '') headers.add(header)
      // A slice would keep the entire version in memory.
      pieces.push(Buffer.from(left.slice(start), 'latin1').toString('latin1'))
    }
    joined = withMissingLines(joined, pieces.join(''))
    // An addition to an unterminated line is not a line of its own.
    if (!pieces.every((piece) => piece === '' || piece.endsWith('\n'))) continue
    common = common === undefined ? given : linesBy(common, given).shared
    added += pieces.slice(1).join('')
  }
  // Tasks that received different versions may have appended equal lines. Only what all of them
  // received is known to contain none of these.
  return withMissingLines(joined, (common ?? '') + added)
}

function withMissingLines(text: string, other: string): string {
  if (text.startsWith(other)) return text
  return other.startsWith(text) ? other : text + linesBy(text, other).missing
}

/** Divides the lines of `other` into those that `text` has, as often, and the rest. */
function linesBy(text: string, other: string): { shared: string; missing: string } {
  const linesOf = (whole: string): string[] => whole.match(/[^\n]*\n|[^\n]+/g) ?? []
  const counts = new Map<string, number>()
  for (const line of linesOf(text)) counts.set(line, (counts.get(line) ?? 0) + 1)
  const parts = { shared: '', missing: '' }
  for (const line of linesOf(other)) {
    const count = counts.get(line) ?? 0
    if (count > 0) counts.set(line, count - 1)
    parts[count > 0 ? 'shared' : 'missing'] += line
  }
  return parts
}

async function textOf(store: ChunkStore, file: ManifestFile | undefined): Promise<string> {
  return (await storedContent(store, file?.chunks ?? [])).toString('latin1')
}
