// Fetches many small results in one request, because a request for each would take longer than the
// files.

import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  bundleBytesMax,
  bundleChunksMax,
  bundledBytesMax,
  decodeBundle,
} from '../../node/http/api/chunk-bundle.ts'
import type { ResultFile } from '../../node/http/api/jobs.ts'
import { CommandFailure, failure } from '../base/failure.ts'
import type { JobReader } from './job-home.ts'

export interface SmallResult extends ResultFile {
  /** Relative to the directory. */
  readonly target: string
}

export function isSmall({ sizeBytes }: ResultFile): boolean {
  return sizeBytes <= bundledBytesMax
}

/** Groups of files that fit into one answer. */
export function inBundles<File extends ResultFile>(files: readonly File[]): File[][] {
  const bundles: File[][] = []
  let [bundle, room]: [File[], number] = [[], 0]
  for (const file of files) {
    room -= file.sizeBytes
    if (room < 0 || bundle.length === bundleChunksMax || bundles.length === 0) {
      bundle = []
      bundles.push(bundle)
      room = bundleBytesMax - file.sizeBytes
    }
    bundle.push(file)
  }
  return bundles
}

/**
 * False when nothing was done: the job has another home, or the node still runs an older version.
 */
export async function fetchSmall(
  job: JobReader,
  files: readonly SmallResult[],
  { directory, signal }: { readonly directory: string; readonly signal: AbortSignal },
): Promise<boolean> {
  const asked = files.filter(({ sizeBytes }) => sizeBytes > 0)
  const paths = asked.map(({ path }) => path)
  if (!job.smallFiles) return false
  let body: Uint8Array = new Uint8Array(0)
  try {
    if (paths.length > 0) body = await job.smallFiles(paths, signal)
  } catch (error) {
    if (error instanceof CommandFailure && error.code === 'not_found') return false
    throw error
  }
  const contents = paths.length === 0 ? [] : (decodeBundle(body) ?? [])
  const found = new Map(asked.map(({ path }, place) => [path, contents[place]]))
  const made = new Set<string>()
  for (const file of files) {
    const bytes = found.get(file.path) ?? new Uint8Array(0)
    if (bytes.length !== file.sizeBytes) throw cutShort(file, bytes.length)
    const target = join(directory, file.target)
    if (!made.has(dirname(target))) mkdirSync(dirname(target), { recursive: true })
    made.add(dirname(target))
    writeWhole(`${join(directory, '.part')}-${process.pid}-small`, target, bytes, file.executable)
  }
  return true
}

export function cutShort({ path, sizeBytes }: ResultFile, came: number): Error {
  const detail = `${path} came with ${came} of ${sizeBytes} bytes; run the command again`
  return failure('cut_short', detail)
}

function writeWhole(part: string, target: string, bytes: Uint8Array, executable: boolean): void {
  try {
    writeFileSync(part, bytes, { flag: 'wx', mode: executable ? 0o777 : 0o666 })
    renameSync(part, target)
  } catch (error) {
    rmSync(part, { force: true })
    throw error
  }
}
