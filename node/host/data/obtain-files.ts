// [FILE-1] Provides files of a job's tree as entries of the data cache, which only jobs of the same user
// share. Chunks come from that user's other files, from the chunk store, or else from the home.

import { setMaxListeners } from 'node:events'
import type { Stats } from 'node:fs'
import { chmod, open, stat } from 'node:fs/promises'
import { sizeOf, type ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { shortLivedName, type CacheRequest, type DataCache } from '../../data/interface.ts'
import { openAssembler, wrongChunks } from '../../staging/assemble-file.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, ignoreAbsent, ignoring } from '../../system/failure.ts'
import { setFileTime } from '../../system/file-times.ts'
import { inParallel } from '../../system/parallel.ts'
import type { UserFiles } from '../files/file-index.ts'
import { asResumable } from './cached-files.ts'
import type { InputTree } from './input-trees.ts'
import type { Staging } from './staging.ts'

interface ObtainOptions {
  /** The entries belong to the daemon and have the files' times. */
  readonly hasExactTimes?: boolean
  /** Tasks see them through a read-only mount. */
  readonly isMounted?: boolean
  /** Omits the files for which the cache has no free space. */
  readonly mayOmit?: boolean
  /** The tree that contains the files. The default is the submitted one. */
  readonly tree?: InputTree
}

/** Each has a descriptor while it waits. Together they fill a request to a distant home. */
const concurrency = 128
/** [FILE-3] The tree path of each entry of a tranche. `cp` refuses two paths with one inode. */
const takenNames = new WeakMap<Staging['tranche'], Map<string, string>>()

/** @throws DataError `cache_full` and `unavailable`, StagingError */
export async function obtainFiles(
  staging: Staging,
  files: readonly ManifestFile[],
  { hasExactTimes, isMounted, mayOmit, tree = staging.trees.submitted }: ObtainOptions = {},
): Promise<Map<ManifestFile, string>> {
  const { data, tranche, document, store, account, transfers } = staging
  const paths = new Map<ManifestFile, string>()
  if (files.length === 0) return paths
  const failed = new AbortController()
  const signal = AbortSignal.any([staging.signal, failed.signal])
  setMaxListeners(0, signal)
  const own = await data.files(tranche.home, document)
  const readInto: ChunkStore['readInto'] = async (hash, buffer) =>
    (await own.readInto(hash, buffer)) ?? store.readInto(hash, buffer)
  const assemble = openAssembler({ buffers: store.buffers, readInto }, tree?.peer)
  // A copy inherits the mode, so the owner's write permission is removed only if a task could use it.
  const isWritable = isMounted || (account !== undefined && account.uid !== process.getuid?.())
  const variantOf = (repetition: number): string => `${repetition}${isWritable ? 'w' : ''}`
  const candidateOf = async (file: ManifestFile, repetition: number): Promise<string> => {
    const usual = own.nameOf(file, variantOf(repetition))
    if (!hasExactTimes) {
      const result = resultNameOf(own, file, account?.uid)
      return repetition === 0 && data.cache.pathOf(result) ? result : usual
    }
    const dated = own.nameOf(file, `${variantOf(repetition)}@${file.modifiedEpochUs}`)
    const path = data.cache.pathOf(usual)
    const found = path && (await stat(path).catch(ignoreAbsent))
    return data.cache.pathOf(dated) || (found && !hasTimeOf(file, found)) ? dated : usual
  }
  const taken = takenNames.get(tranche) ?? takenNames.set(tranche, new Map()).get(tranche)!
  const nameOf = async (file: ManifestFile, repetition: number): Promise<string> => {
    const name = await candidateOf(file, repetition)
    if (!taken.has(name)) taken.set(name, file.path)
    return taken.get(name) === file.path ? name : nameOf(file, repetition + 1)
  }
  const expected = new Map(files.map((file) => [file, transfers.expect('home', file.sizeBytes)]))
  const obtain = async (file: ManifestFile, repetition: number): Promise<void> => {
    const name = await nameOf(file, repetition)
    const entry = await acquireFile({ cache: data.cache, own, store }, file, {
      name,
      owner: tranche.id,
      signal,
      onBytes: expected.get(file)!.onBytes,
      async fill(path, stop, onBytes) {
        await assemble({ file, path, signal: stop, onBytes }).catch(asResumable)
        if (file.executable) await chmod(path, 0o700)
        await setFileTime(path, file, clock.systemNow())
      },
    })
    expected.get(file)!.finish(entry.isHit)
    paths.set(file, entry.path)
    if (isWritable && name !== resultNameOf(own, file, account?.uid)) {
      const { mode } = await stat(entry.path)
      if (!(mode & 0o200)) await chmod(entry.path, mode | 0o200)
    }
    // Another tranche may have filled the entry meanwhile, with its own time.
    if (hasExactTimes && (await nameOf(file, repetition)) !== name) await obtain(file, repetition)
  }
  const absent = files.filter((file) => !data.cache.pathOf(own.nameOf(file, variantOf(0))))
  tree?.peer?.source.prepare?.(sizeOf({ files: absent, directories: [] }))
  // Equal files are obtained in sequence, so that only the first is fetched.
  const groups = [...Map.groupBy(files, (file) => own.nameOf(file, '')).values()]
  await inParallel(groups, concurrency, async (equal) => {
    for (const [repetition, file] of equal.entries()) {
      if (signal.aborted) return
      await obtain(file, repetition).catch((error: unknown) => {
        if (mayOmit && codeOf(error) === 'cache_full') expected.get(file)!.finish(true)
        else failed.abort(error)
      })
    }
  })
  signal.throwIfAborted()
  return paths
}

/** Acquires the entry of a file, which is checked if it exists, and adds it to the user's index. */
export async function acquireFile(
  { cache, own, store }: { cache: DataCache; own: UserFiles; store: ChunkStore },
  file: ManifestFile,
  request: Omit<CacheRequest, 'sizeBytes'>,
): ReturnType<DataCache['acquire']> {
  const { name, signal } = request
  let verified: Stats | undefined
  const entry = await cache.acquire({
    ...request,
    sizeBytes: file.sizeBytes,
    async isValid(path) {
      await using handle = await open(path).catch(ignoring('ENOENT', 'EACCES'))
      verified = await handle?.stat()
      if (!handle || verified?.size !== file.sizeBytes) return false
      if (own.isUnchanged(name, verified)) return true
      return (await wrongChunks(handle, file, { buffers: store.buffers, signal })).size === 0
    },
  })
  const stats = (entry.isHit && verified) || (await stat(entry.path))
  if (!own.isUnchanged(name, stats)) await own.add(name, file, stats, request.isLink)
  return entry
}

/** [FILE-5] A result counts toward the quota of the account that has written it, so it is kept briefly. */
export function resultNameOf(own: UserFiles, file: ManifestFile, uid = process.getuid?.()): string {
  const name = own.nameOf(file, `result ${uid}`)
  return uid === process.getuid?.() ? name : shortLivedName(name)
}

/** Lustre stores whole seconds. */
function hasTimeOf({ modifiedEpochUs: time }: ManifestFile, { mtimeMs }: Stats): boolean {
  if (time === undefined) return true
  return Math.abs(mtimeMs - time / 1_000) < 1 || mtimeMs === Math.floor(time / 1e6) * 1_000
}
