// Downloads a task's result files under temporary names, from which they can be renamed into place.
//
// Invariants: the temporary directories are private, are not sent with other jobs, and have the same
// names in every attempt, so that a retry removes what an interrupted attempt has left.

import { createReadStream, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { writeAll } from '../../node/system/write-all.ts'
import type { ResultTree } from '../../protocol/api/batch.ts'
import { decodeBundle } from '../../protocol/api/chunk-bundle.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure } from '../base/failure.ts'
import { setPermissions } from '../base/file-modes.ts'
import { confirmLocks } from '../base/lock-file.ts'
import { inBundles, isSmall } from '../jobs/fetch-small.ts'
import { reportProgress } from '../jobs/report-progress.ts'
import { totalBytes } from '../submit/inputs.ts'
import type { PathRules } from '../submit/share/path-rules.ts'
import { partPrefix } from '../submit/share/select-files.ts'
import type { Destination } from '../submit/share/share.ts'
import { existingParents } from './result-paths.ts'

export type ResultFile = ResultTree['files'][number]

export interface TaskSource {
  readonly context: Context
  readonly share: Destination
  readonly rules: PathRules

  readonly job: string
  readonly task: number
  readonly isArray: boolean
  /** [MISS-9] The files are those of the task's kept run. */
  readonly isKept?: true
}

export interface Downloads extends Disposable {
  /** Downloads the files that it does not have yet. */
  add(files: readonly ResultFile[]): Promise<void>
  /** Returns the temporary path of a file, which is downloaded first if necessary. */
  partOf(file: ResultFile): Promise<string>
  /** Returns the temporary directory for a tree path. It has inherited what that path would. */
  directoryFor(path: string): string
}

/** Surrounds the creation and removal of a temporary directory, which change its parent. */
export interface ParentChanges {
  creating(parent: string, create: () => void): void
  /** Is called only if no download was put in place. */
  undoing(parent: string, remove: () => void): void
}

const zeros = Buffer.alloc(64 * 1024)
/** Not a field of the file, which is stored in the undo log. */
const received = new WeakMap<ResultFile, Uint8Array>()

/** [COMMIT-5] Spares the download of a file that has arrived with its tree. */
export function noteContent(file: ResultFile, content: Uint8Array): void {
  if (content.length === file.sizeBytes) received.set(file, content)
}

/** @param all every file that may be downloaded */
export function openDownloads(
  source: Omit<TaskSource, 'rules'>,
  all: readonly ResultFile[],
  parents: ParentChanges = { creating: (_, create) => create(), undoing: (_, remove) => remove() },
): Downloads {
  const { share, job, task } = source
  const name = `${partPrefix}${job}-${task}`
  const remove = (directory: string): void => rmSync(directory, { recursive: true, force: true })
  for (const parent of new Set(all.flatMap(({ path }) => existingParents(share, path)))) {
    remove(join(parent, name))
  }
  const directories = new Set<string>()
  const parts = new Map<string, string>()
  // The nearest existing parent is on the file system of the target, and has its group.
  const directoryFor = (path: string): string => {
    const directory = join(existingParents(share, path).at(-1)!, name)
    const create = (): void => {
      remove(directory)
      mkdirSync(directory, { recursive: true, mode: 0o700 })
    }
    if (!directories.has(directory)) parents.creating(dirname(directory), create)
    directories.add(directory)
    return directory
  }
  const newPart = ({ path }: ResultFile): string => {
    parts.set(path, join(directoryFor(path), String(parts.size)))
    return parts.get(path)!
  }
  const add = async (files: readonly ResultFile[]): Promise<void> => {
    const missing = files.filter(({ path }) => !parts.has(path))
    using progress = reportProgress(source.context, job)
    const total = totalBytes(missing)
    let done = 0
    const onBytes = (bytes: number): void => progress.update('copying', (done += bytes), total)
    for (const file of missing) {
      const content = file.sizeBytes === 0 ? '' : received.get(file)
      if (content === undefined) continue
      writeFileSync(newPart(file), content)
      done += file.sizeBytes
    }
    for (const bundle of inBundles(missing.filter((one) => !parts.has(one.path) && isSmall(one)))) {
      const contents = await readBundle(source, bundle)
      for (const [at, file] of bundle.entries()) {
        if (contents[at]?.length !== file.sizeBytes) continue
        writeFileSync(newPart(file), contents[at])
        onBytes(file.sizeBytes)
      }
    }
    for (const file of missing) {
      if (parts.has(file.path)) continue
      await writeSparse(newPart(file), resultBytes(source, file, onBytes))
    }
  }
  return {
    add,
    directoryFor,
    async partOf(file) {
      await add([file])
      return parts.get(file.path)!
    },
    [Symbol.dispose]() {
      const isUnused = [...parts.values()].every((part) => existsSync(part))
      for (const one of directories)
        if (isUnused) parents.undoing(dirname(one), () => remove(one))
        else remove(one)
    },
  }
}

/** Creates a file, and leaves holes for runs of zeros, so that a sparse file is not filled. */
export async function writeSparse(
  path: string,
  pieces: AsyncIterable<Uint8Array>,
  mode?: number,
): Promise<void> {
  await using handle = await open(path, 'w', mode)
  let size = 0
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length; at += zeros.length) {
      const block = piece.subarray(at, at + zeros.length)
      if (!zeros.subarray(0, block.length).equals(block)) await writeAll(handle, block, size + at)
    }
    size += piece.length
  }
  await handle.truncate(size)
}

/** Gives a file the content of another, and keeps its inode. It may be read-only. */
export async function overwrite(target: string, source: string, mode: number): Promise<void> {
  async function* blocks(): AsyncIterable<Buffer> {
    for await (const block of createReadStream(source, { highWaterMark: 1 << 20 })) {
      confirmLocks()
      yield block as Buffer
    }
  }
  setPermissions(target, mode | 0o200)
  await writeSparse(target, blocks())
  setPermissions(target, mode)
}

/** @throws `cut_short` after the last piece, if the file is incomplete */
export async function* resultBytes(
  { context, job, task, isKept }: Pick<TaskSource, 'context' | 'job' | 'task' | 'isKept'>,
  file: ResultFile,
  onBytes?: (bytes: number) => void,
): AsyncIterable<Uint8Array> {
  const { path, sizeBytes } = file
  if (received.has(file)) {
    onBytes?.(sizeBytes)
    yield received.get(file)!
    return
  }
  let size = 0
  const query = { task, path, ...(isKept && { run: 'kept' as const }) }
  for await (const piece of context
    .client()
    .bytes('GET /v1/jobs/:id/tree/file', { id: job, query })) {
    size += piece.length
    onBytes?.(piece.length)
    yield piece
  }
  if (size === sizeBytes) return
  throw failure(
    'cut_short',
    `incomplete download of ${path}: received ${size} of ${sizeBytes} bytes`,
  )
}

/** Returns nothing for a kept run, or after a refusal. The request for each file then reports its cause. */
async function readBundle(
  { context, job, task, isArray, isKept }: Omit<TaskSource, 'rules'>,
  files: readonly ResultFile[],
): Promise<readonly Uint8Array[]> {
  if (isKept) return []
  const paths = files.map(({ path }) => (isArray ? `${task}/${path}` : path))
  try {
    const body = await context
      .client()
      .callForBytes('POST /v1/jobs/:id/results/files', { id: job, body: { paths } })
    return decodeBundle(body) ?? []
  } catch (error) {
    if (error instanceof CommandFailure && error.code !== 'unreachable') return []
    throw error
  }
}
