// Assigns the selected test files to processes, and orders the processes. Small files of one
// directory tree share a process, because loading their modules costs more than their tests.

import { dirname } from 'node:path'
import type { Size } from './costs.ts'
import { secondsOf, type TestFile } from './files.ts'
import { isSmall, staticChecks, type Selected } from './tiers.ts'

const limitSecondsDefault = 1_800
const sharedMax = 16

/** The work of one process. */
export interface Batch {
  readonly name: string
  readonly files: readonly TestFile[]
  readonly size: Size
  readonly limitSeconds: number
  readonly isHeavy: boolean
}

/** The static checks start first, and then the longest batches. */
export function planOf(selection: readonly Selected[]): Batch[] {
  const groups = Map.groupBy(selection, ({ file, size }) =>
    canShare(file) ? `${size} ${treeOf(file)}` : file.path,
  )
  const batches = [...groups.values()].flatMap((group) => {
    const files = group.map(({ file }) => file).toSorted((a, b) => (a.path < b.path ? -1 : 1))
    const each = Math.ceil(files.length / Math.ceil(files.length / sharedMax))
    const parts = Map.groupBy(files, (_, at) => Math.floor(at / each))
    return [...parts.values()].map((part) => batchOf(part, group[0]!.size))
  })
  return batches.toSorted((a, b) => priorityOf(b) - priorityOf(a))
}

export function batchOf(files: readonly TestFile[], size: Size): Batch {
  const first = files[0]!
  const name = files.length === 1 ? first.path : `${treeOf(first)}/ (${files.length} files)`
  const limitSeconds = first.limitSeconds ?? limitSecondsDefault
  return { name, files, size, limitSeconds, isHeavy: files.some(({ isHeavy }) => isHeavy) }
}

function canShare(file: TestFile): boolean {
  const isAlone =
    file.changesProcess || file.limitSeconds !== undefined || staticChecks.includes(file.path)
  return isSmall(file) && !isAlone && treeOf(file) !== 'test'
}

function treeOf({ path }: TestFile): string {
  return dirname(path).split('/', 3).join('/')
}

function priorityOf({ name, files, size }: Batch): number {
  if (staticChecks.includes(name)) return Number.MAX_SAFE_INTEGER
  return files.reduce((sum, file) => sum + secondsOf(file, size, 'elapsed'), 0)
}
