// [STAGE-13] Records which unpacked input tree the tasks of a tranche share. The record is in
// `<staging.jobs>/<tranche>.tree/`, which only the daemon can enter.

import { readFile, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { dayMs } from '../../protocol/base/units.ts'
import { clock } from '../system/clock.ts'
import { ignoreAbsent } from '../system/failure.ts'

export interface SharedTree {
  /** A directory in the data cache, with `filesName`. */
  readonly path: string
}

export const filesName = 'files'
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
