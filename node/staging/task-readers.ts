// Defines the operations that read a task's directory. The small-file thread tries each with blocking
// calls (file-calls.ts). If that fails or takes too many steps, the main thread repeats it, and
// reports the error.

import type { FileHandle } from 'node:fs/promises'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { originalModesName, reservedName } from '../../protocol/rules/jobs/manifest.ts'
import type { OutputPattern } from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { codeOf, ignoring } from '../system/failure.ts'
import { compareWithBaseline } from './change-set.ts'
import { hasOutsideWrites } from './collect-outside.ts'
import { collectTree, type Baseline, type Collection, type CollectOptions } from './collect.ts'
import {
  below,
  O_PATH,
  openAny,
  openDirectories,
  openDirectory,
  openNested,
  pathOf,
  readPart,
  reopenForReading,
  restoreAccess,
  type Opened,
} from './confined.ts'
import { BlockingCalls, callsOf } from './file-calls.ts'
import { sentinelState } from './sentinel.ts'
import { splitFile } from './split-file.ts'
import { StagingError } from './staging-error.ts'

/** The names of the tranche's directory and of the task's. */
export type TaskNames = readonly [string, string]

export interface Peeked {
  readonly bytes: Uint8Array
  /** The offset for the next peek. */
  readonly offset: number
  readonly sizeBytes: number
}

interface OfTask {
  readonly task: TaskNames
}

/** The options that cannot be sent to a thread. */
type Callbacks = Pick<CollectOptions, 'isStagedLink' | 'large' | 'signal'>

/** The options of a collection that can be sent to a thread. */
interface Selection
  extends OfTask, Omit<Collection, keyof Callbacks | 'store' | 'restore' | 'external'> {
  readonly patterns: readonly OutputPattern[]
}

export function openTask(spool: FileHandle, task: TaskNames): Promise<FileHandle> {
  return openDirectories(spool, task, openDirectory)
}

/** A failed collection is not charged, so `chmod 0 . .gridnode` must not cause one. */
export async function unlock(spool: FileHandle, task: TaskNames): Promise<void> {
  const restore = async (): Promise<void> => {
    await using directory = await openTask(spool, task)
    await restoreAccess(directory)
    await using own = await openDirectory(directory, reservedName)
    await restoreAccess(own)
  }
  await restore().catch(ignoreReplaced)
}

const ignoreReplaced = ignoring('ENOENT', 'ENOTDIR')

export const taskReaders = {
  sentinel: (spool: FileHandle, { tranche }: { readonly tranche: string }) =>
    sentinelState(spool, tranche),

  async marker(spool: FileHandle, { task, names }: OfTask & { readonly names: readonly string[] }) {
    await unlock(spool, task)
    await using own = await openDirectories(spool, [...task, reservedName], openDirectory).catch(
      ignoreReplaced,
    )
    if (!own) return undefined
    for (const name of names) {
      const found = callsOf(own).lstat(below(own, name))
      if (await found.catch(() => undefined)) return name
    }
    return undefined
  },

  async peek(
    spool: FileHandle,
    { task, name, ...range }: OfTask & { name: string; offset: number; bytesMax: number },
  ): Promise<Peeked> {
    const { offset } = range
    await using directory = await openTask(spool, task)
    const replaced = (): never => {
      const what = `${reservedName}/${name} is no longer the job's output file`
      throw new StagingError('PATH_REFUSED', `${what}: the job has replaced it`)
    }
    const read = async (): Promise<Peeked> => {
      await using found = await openNested(directory, [reservedName, name])
      const stats = await found.stat()
      if (!stats.isFile()) replaced()
      const bytes = await readPart(found, stats.size, range)
      return { bytes, offset: offset + bytes.length, sizeBytes: stats.size }
    }
    return await read().catch((error: unknown) => {
      ignoreReplaced(error)
      if (codeOf(error) === 'ENOTDIR') replaced()
      return { bytes: new Uint8Array(0), offset, sizeBytes: 0 }
    })
  },

  /** Also unlocks the directory. */
  async hasOutsideWrites(
    spool: FileHandle,
    { task, seenAt }: OfTask & { readonly seenAt: string | undefined },
  ) {
    await unlock(spool, task)
    if (seenAt === undefined) return false
    await using directory = await openTask(spool, task)
    return await hasOutsideWrites(directory, seenAt)
  },
}

/** The attributes of these files are cached if they were read while the job wrote them. */
const growingNames = [...streamNames, originalModesName]

/** Only the thread runs these. */
const threadReaders = {
  ...taskReaders,

  async compare(
    spool: FileHandle,
    selection: Selection & { readonly baseline: Baseline },
    callbacks: Callbacks,
  ) {
    await using directory = await openTask(spool, selection.task)
    return await compareWithBaseline(directory, selection.patterns, { ...selection, ...callbacks })
  },

  /** Returns the tree with its chunks, which the caller stores. */
  async collect(spool: FileHandle, selection: Selection, callbacks: Callbacks) {
    const chunks = new Map<Hash, Uint8Array>()
    const put = async (hash: Hash, bytes: Uint8Array) =>
      void chunks.set(hash, new Uint8Array(bytes))
    const sink = {
      buffers: {
        lend: <T>(work: (buffer: Buffer) => T) => work(Buffer.allocUnsafe(limits.chunkBytes)),
      },
      hashOf: async (bytes: Buffer) => sha256Hex(bytes),
      put,
    }
    const store: Collection['store'] = {
      put,
      retain: async () => 0,
      addFile: (file, path) => splitFile(file, path, sink),
    }
    await using directory = await openTask(spool, selection.task)
    const options = { ...selection, ...callbacks, store }
    return { ...(await collectTree(directory, selection.patterns, options)), chunks }
  },

  /** See `Workspace.isShared`. */
  async isShared(spool: FileHandle, { task, isShallow }: OfTask & { readonly isShallow: boolean }) {
    await using parent = await openDirectory(spool, task[0])
    const { gid } = await parent.stat()
    const calls = callsOf(parent)
    const allows = (stats: { gid: number | bigint; mode: number | bigint }, bits: number) =>
      Number(stats.gid) === gid && (Number(stats.mode) & bits) === bits
    const visit = async (
      above: FileHandle,
      name: string | Buffer,
      path: string,
    ): Promise<boolean> => {
      await using directory = await openDirectory(above, name)
      // Unlike stat(2), open(2) makes an NFS client ask the server.
      await (await reopenForReading(directory)).close()
      if (!allows(await directory.stat(), 0o550)) return false
      if (isShallow) return path !== '' || (await visit(directory, reservedName, reservedName))
      for await (const entry of await calls.opendir(pathOf(directory), { encoding: 'latin1' })) {
        const inner = Buffer.from(entry.name, 'latin1')
        const stats = await calls.lstat(below(directory, inner))
        if (stats.isSymbolicLink()) continue
        if (!allows(stats, 0o440)) return false
        if (stats.isDirectory() && !(await visit(directory, inner, `${path}/${entry.name}`)))
          return false
        if (path !== `/${reservedName}` || !growingNames.includes(entry.name)) continue
        await using stream = await openAny(directory, inner)
        if ((await stream.stat()).isFile()) await (await reopenForReading(stream)).close()
      }
      return true
    }
    return await visit(parent, task[1], '')
  },
}

type Readers = typeof threadReaders
export type ReaderName = keyof Readers
export type ParamsOf<Name extends ReaderName> = Parameters<Readers[Name]>[1]
export type ResultOf<Name extends ReaderName> = Awaited<ReturnType<Readers[Name]>>
export type Reader<Name extends ReaderName> = (
  spool: FileHandle,
  params: ParamsOf<Name>,
  callbacks?: Callbacks,
) => Promise<ResultOf<Name>>

export interface ReadTask<Name extends ReaderName = ReaderName> {
  readonly name: Name
  readonly params: ParamsOf<Name>
  /** See `LargeResults`. */
  readonly largeBytesMin?: number | undefined
}

/** Returns undefined if the work is left to the main thread. */
export async function readBlocking<Name extends ReaderName>(
  spool: Opened,
  { name, params, largeBytesMin: bytesMin = Infinity }: ReadTask<Name>,
): Promise<{ readonly result: ResultOf<Name> } | undefined> {
  using calls = new BlockingCalls()
  const abandon = (): never => calls.abandon()
  const large = {
    bytesMin,
    linkedInput: ({ size }: { size: bigint }) => (size < bytesMin ? undefined : abandon()),
    add: abandon,
  }
  try {
    const root = await calls.open(pathOf(spool), O_PATH)
    const read = threadReaders[name] as Reader<Name>
    const result = await read(root, params, { large, isStagedLink: abandon })
    return calls.isAbandoned ? undefined : { result }
  } catch {
    return undefined
  }
}
