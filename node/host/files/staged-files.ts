// [FILE-3] Records which cached files the tasks of a tranche have got, in `<staging.jobs>/<tranche>.files/`,
// which only the daemon can enter. Collection recognizes their links by it.

import type { BigIntStats } from 'node:fs'
import { mkdir, open, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { modeOf } from '../../../protocol/rules/jobs/file-attributes.ts'
import { type Manifest, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { CachedInputs } from '../../staging/place.ts'
import { writeLastingFile } from '../../staging/tree-record.ts'
import { ignoreAbsent } from '../../system/failure.ts'
import { inParallel } from '../../system/parallel.ts'

export interface CachedFile {
  readonly path: string
  /** In decimal, because those of Lustre exceed 53 bits. */
  readonly inode: string
  readonly uid: number
  readonly modifiedEpochMs: number
}

/** The key is the array itself, which a file keeps while staging adjusts its path and time. */
export type LargeInputs = ReadonlyMap<ManifestFile['chunks'], CachedFile>

export interface StagedFile extends CachedFile {
  /** The file as a task sees it. */
  readonly file: ManifestFile
  readonly isCopiedOnWrite?: boolean
}

interface Placement {
  readonly manifest: Manifest
  readonly large?: LargeInputs
  readonly linking?: string | undefined
}

/**
 * The modes of the files in `.gridnode` are changed without the recorder. `git clone` links the objects
 * of a repository, and fails if their inode numbers change meanwhile.
 */
const neverLinked = /^\.gridnode\/|(^|(?<!lfs)\/)objects\/(pack|info|[0-9a-f]{2})\//
const recordName = 'record.json'

export function filesDirectory(jobsDirectory: string, tranche: string): string {
  return join(jobsDirectory, `${tranche}.files`)
}

export async function writeStagedFiles(directory: string, files: readonly StagedFile[]) {
  await mkdir(directory, { recursive: true, mode: 0o700 })
  await writeLastingFile(join(directory, recordName), JSON.stringify(files))
}

export async function readStagedFiles(directory: string): Promise<readonly StagedFile[]> {
  const text = await readFile(join(directory, recordName), 'utf8').catch(ignoreAbsent)
  return JSON.parse(text ?? '[]') as StagedFile[]
}

export function cachedInputsOf({ large, linking }: Placement): CachedInputs {
  return {
    pathOf: ({ chunks }) => large?.get(chunks)?.path,
    isLinked: ({ chunks, path }) =>
      linking !== undefined && large?.has(chunks) === true && !neverLinked.test(path),
  }
}

export function linkedFilesOf(plan: Placement): StagedFile[] {
  const { isLinked } = cachedInputsOf(plan)
  return plan.manifest.files
    .filter(isLinked)
    .map((file) => ({ ...plan.large!.get(file.chunks)!, file }))
}

/** Keeps the directories of the linked files, with their modes and times. */
export function withoutLinked(plan: Placement): Manifest {
  const [{ manifest }, { isLinked }] = [plan, cachedInputsOf(plan)]
  if (!plan.linking) return manifest
  const parents = manifest.files.filter(isLinked).map(({ path }) => dirname(path))
  return {
    ...manifest,
    files: manifest.files.filter((file) => !isLinked(file)),
    directories: [...new Set([...manifest.directories, ...parents])].filter((one) => one !== '.'),
  }
}

/** Returns the content of `linkedListName`. */
export function linkedList(files: readonly StagedFile[]): string {
  return files
    .map(({ file, inode, modifiedEpochMs }) => {
      const time = file.modifiedEpochUs ?? Math.round(modifiedEpochMs * 1_000)
      const ns = (time % 1e6) * 1_000 + (file.modifiedExtraNs ?? 0)
      const seconds = `${Math.floor(time / 1e6)}.${String(ns).padStart(9, '0')}`
      return `${modeOf(file).toString(8)} ${seconds} ${inode} ${file.sizeBytes} ${file.path}\0`
    })
    .join('')
}

export function isStagedAs(staged: StagedFile, { ino, size, mtimeNs }: BigIntStats): boolean {
  const isSame = String(ino) === staged.inode && Number(size) === staged.file.sizeBytes
  return isSame && Math.abs(Number(mtimeNs) / 1e6 - staged.modifiedEpochMs) < 1
}

/** [FILE-6] Returns what has happened to the cache entries since staging. */
export async function stateOf(
  files: readonly StagedFile[],
): Promise<'intact' | 'removed' | 'changed'> {
  let state: 'intact' | 'removed' | 'changed' = 'intact'
  await inParallel(files, 8, async (staged) => {
    // Unlike stat(2), open(2) makes an NFS client ask the server.
    await using entry = await open(staged.path).catch(ignoreAbsent)
    const stats = await entry?.stat({ bigint: true })
    if (stats && isStagedAs(staged, stats)) return
    if (String(stats?.ino) === staged.inode) state = 'changed'
    else if (state === 'intact') state = 'removed'
  })
  return state
}
