// Finds exported ledgers and reads their files.

import { closeSync, constants, createReadStream, fstatSync, openSync, readSync } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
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

/**
 * Finds the exported ledgers under the given paths: the path itself if it has a checkpoint,
 * otherwise its subdirectories that have one. A path without any ledger is returned as is.
 */
export async function findLogs(paths: readonly string[]): Promise<LogFiles[]> {
  const found: LogFiles[] = []
  for (const path of paths) {
    const names = await readdir(path, { withFileTypes: true }).catch(() => [])
    const inside: LogFiles[] = []
    if (!names.some(({ name }) => name === 'checkpoint')) {
      for (const each of names.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
        const files = directoryFiles(join(path, each.name))
        if (each.isDirectory() && (await files.read('checkpoint', 0))) inside.push(files)
      }
    }
    if (inside.length > 0) found.push(...inside)
    else found.push({ ...directoryFiles(path), ...(await absenceOf(path)) })
  }
  return found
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
