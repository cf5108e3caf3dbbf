// Finds exported ledgers and reads their files.

import {
  closeSync,
  constants,
  createReadStream,
  existsSync,
  fstatSync,
  openSync,
  readSync,
} from 'node:fs'
import { readdir, realpath, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'

export function directoryFiles(directory: string): LogFiles {
  return {
    name: directory,
    async read(path, bytesMax) {
      // Lets the event loop handle signals and the responses of other threads.
      await setImmediate()
      try {
        return readStart(join(directory, path), bytesMax + 1)
      } catch (error) {
        return ignoreMissing(error)
      }
    },
    async *text(path) {
      const file = join(directory, path)
      if ((await stat(file)).isFile()) yield* createReadStream(file, 'utf8')
    },
  }
}

/** Reads synchronously, because each call to the thread pool would wait for a busy core. */
function readStart(path: string, bytesMax: number): Uint8Array {
  // Opening a FIFO must not block the thread.
  const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  try {
    const bytes = Buffer.allocUnsafe(Math.min(bytesMax, fstatSync(file).size + 1))
    let filled = 0
    for (;;) {
      const bytesRead = readSync(file, bytes, filled, bytes.length - filled, filled)
      if (bytesRead === 0) return bytes.subarray(0, filled)
      filled += bytesRead
    }
  } finally {
    closeSync(file)
  }
}

const depthMax = 4
const archivePattern = /\.(tar(\.\w+)?|tgz|zip)$/

/**
 * Finds each export in or below the given paths once, including those that have lost their
 * checkpoint. A path without any export is returned as is. `onSkipped` receives the directories and
 * archives beside an export in which none was found.
 */
export async function findLogs(
  paths: readonly string[],
  onSkipped?: (path: string) => void,
): Promise<LogFiles[]> {
  const found = new Map<string, LogFiles>()
  const search = async (path: string, depth: number, isInExport = false): Promise<boolean> => {
    // Other programs also write files named `checkpoint`.
    const marks = ['tile/entries', 'decided', ...(depth <= 1 ? ['checkpoint'] : [])]
    const isExport = marks.some((mark) => existsSync(join(path, mark)))
    if (isExport) {
      const real = await realpath(path)
      if (found.has(real)) return true
      found.set(real, directoryFiles(path))
    }
    if (depth === depthMax) return isExport
    const entries = await readdir(path, { withFileTypes: true }).catch((error: unknown) =>
      // An export at the top of a volume contains its unreadable lost+found.
      depth === 1 && !isInExport ? (ignoreMissing(error) ?? []) : [],
    )
    const names = entries
      .filter((one) => (one.isFile() ? archivePattern.test(one.name) : one.name !== 'tile'))
      .map(({ name }) => join(path, name))
    const skipped: string[] = []
    for (const name of names.toSorted())
      if (!(await search(name, depth + 1, isExport))) skipped.push(name)
    const hasExports = skipped.length < names.length
    if (hasExports && !isExport) for (const name of skipped) onSkipped?.(name)
    return isExport || hasExports
  }
  for (const path of paths) {
    if (!(await search(path, 0)))
      found.set(path, { ...directoryFiles(path), ...(await absenceOf(path)) })
  }
  return [...found.values()]
}

async function absenceOf(path: string): Promise<{ readonly absence?: string }> {
  try {
    if ((await stat(path)).isDirectory()) return {}
    return {
      absence:
        'it is a file; expected a directory written by `gridnode billing ledger export DIR` (unpack ' +
        'it first if it is an archive)',
    }
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : ''
    if (code === 'ENOENT') return { absence: 'no such file or directory' }
    throw error
  }
}

function ignoreMissing(error: unknown): undefined {
  const code = error instanceof Error && 'code' in error ? error.code : ''
  if (code === 'ENOENT' || code === 'ENOTDIR') return undefined
  throw error
}
