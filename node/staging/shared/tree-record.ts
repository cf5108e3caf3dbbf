// [STAGE-13] Records which unpacked input tree the tasks of a tranche share. The record is in
// `<staging.jobs>/<tranche>.tree/`, which only the daemon can enter, with the work directories of
// the tranche's overlays.

import { readFile, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { dayMs } from '../../../protocol/base/units.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { clock } from '../../system/clock.ts'
import { ignoreAbsent } from '../../system/failure.ts'

export interface SharedTree {
  /** A directory in the data cache, with `filesName` and `indexName`. */
  readonly path: string
  /** Present if the tasks get overlays instead of copies: the parent of their work directories. */
  readonly work?: string
}

/** What an unpacked tree contains. Every directory has a mode. */
export interface TreeIndex {
  readonly manifest: Manifest
  readonly unpackedEpochMs: number
}

export const [filesName, indexName] = ['files', 'index.json']
const recordName = 'record.json'

export function treeDirectoryName(tranche: string): string {
  return `${tranche}.tree`
}

/** The directory must exist. */
export async function writeSharedTree(jobs: string, tranche: string, tree: SharedTree) {
  await writeLastingFile(join(jobs, treeDirectoryName(tranche), recordName), JSON.stringify(tree))
}

/** Dates the file in the future, so that no scratch cleaner selects it. */
export async function writeLastingFile(path: string, text: string): Promise<void> {
  await writeFile(path, text, { mode: 0o600, flush: true })
  const future = new Date(clock.systemNow() + 365 * dayMs)
  await utimes(path, future, future)
}

/** Returns undefined if each task was staged with its own copy. */
export async function readSharedTree(jobs: string, tranche: string) {
  const path = join(jobs, treeDirectoryName(tranche), recordName)
  const text = await readFile(path, 'utf8').catch(ignoreAbsent)
  return text === undefined ? undefined : (JSON.parse(text) as SharedTree)
}

export async function readTreeIndex({ path }: SharedTree): Promise<TreeIndex> {
  return JSON.parse(await readFile(join(path, indexName), 'utf8')) as TreeIndex
}
