// Downloads many small result files in one request, because the per-request overhead would exceed
// the transfer time.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  bundleBytesMax,
  bundleChunksMax,
  bundledBytesMax,
  decodeBundle,
} from '../../protocol/api/chunk-bundle.ts'
import type { ResultFile } from '../../protocol/api/jobs.ts'
import { failure, hasCode } from '../base/failure.ts'
import { completeMode, requestedMode } from '../base/file-modes.ts'
import { moveIntoPlace, partIn, type Target } from './fetch-targets.ts'
import type { JobReader } from './job-home.ts'

type SmallResult = ResultFile & Target

export function isSmall({ sizeBytes }: ResultFile): boolean {
  return sizeBytes <= bundledBytesMax
}

/** Splits files into groups that each fit in one response. */
export function inBundles<File extends ResultFile>(files: readonly File[]): File[][] {
  const bundles: File[][] = []
  let [bundle, freeBytes]: [File[], number] = [[], 0]
  for (const file of files) {
    freeBytes -= file.sizeBytes
    if (freeBytes < 0 || bundle.length === bundleChunksMax || bundles.length === 0) {
      bundle = []
      bundles.push(bundle)
      freeBytes = bundleBytesMax - file.sizeBytes
    }
    bundle.push(file)
  }
  return bundles
}

/**
 * Returns false without downloading if the job has a remote home or the daemon runs an older
 * version.
 */
export async function fetchSmall(
  job: JobReader,
  files: readonly SmallResult[],
  { directory, signal }: { readonly directory: string; readonly signal: AbortSignal },
): Promise<boolean> {
  const requested = files.filter(({ sizeBytes }) => sizeBytes > 0)
  const paths = requested.map(({ path }) => path)
  if (!job.smallFiles) return false
  let body: Uint8Array = new Uint8Array(0)
  try {
    if (paths.length > 0) body = await job.smallFiles(paths, signal)
  } catch (error) {
    if (hasCode(error, 'not_found')) return false
    throw error
  }
  const contents = paths.length === 0 ? [] : (decodeBundle(body) ?? [])
  const found = new Map(requested.map(({ path }, index) => [path, contents[index]]))
  const created = new Set<string>()
  for (const file of files) {
    const bytes = found.get(file.path) ?? new Uint8Array(0)
    if (bytes.length !== file.sizeBytes) throw truncatedError(file, bytes.length)
    const target = join(directory, file.target)
    if (!created.has(dirname(target))) mkdirSync(dirname(target), { recursive: true })
    created.add(dirname(target))
    writeAtomically(directory, file, bytes)
  }
  return true
}

export function truncatedError({ path, sizeBytes }: ResultFile, receivedBytes: number): Error {
  const detail =
    `incomplete download of ${path}: received ${receivedBytes} ` +
    `of ${sizeBytes} bytes; run the command again`
  return failure('cut_short', detail)
}

function writeAtomically(directory: string, file: SmallResult, bytes: Uint8Array): void {
  const part = partIn(directory)
  try {
    writeFileSync(part, bytes, { flag: 'wx', mode: requestedMode(file) })
    completeMode(part, file)
    moveIntoPlace(part, directory, file)
  } catch (error) {
    rmSync(part, { force: true })
    throw error
  }
}
