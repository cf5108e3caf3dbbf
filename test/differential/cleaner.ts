// Acts as the scratch cleaner of a host.

import { lstatSync, readdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Submission } from '../../node/scheduler/driver.ts'
import { codeOf } from '../../node/system/failure.ts'
import type { Cleaner } from './case.ts'

const ageMsMin = 60 * 86_400_000

export function cleanScratch({ tasks, inputTree }: Submission, { by }: Cleaner): void {
  const cacheEntry = inputTree ? [dirname(dirname(inputTree.files))] : []
  for (const path of [dirname(tasks[0]!.directory), ...cacheEntry]) clean(path, by)
}

function clean(path: string, by: Cleaner['by']): void {
  try {
    const stats = lstatSync(path)
    const usedEpochMs = Math.max(stats.mtimeMs, by === 'access' ? stats.atimeMs : 0)
    if (stats.isDirectory()) for (const name of readdirSync(path)) clean(join(path, name), by)
    else if (Date.now() - usedEpochMs > ageMsMin) rmSync(path)
  } catch (error) {
    if (!['ENOENT', 'ENOTDIR', 'EACCES'].includes(codeOf(error) ?? '')) throw error
  }
}
