// Finds exported ledgers, and reads their files.

import { open, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'

export function directoryFiles(directory: string): LogFiles {
  return {
    name: directory,
    async read(path, bytesMax) {
      const file = await open(join(directory, path)).catch(nothingThere)
      if (!file) return undefined
      try {
        const bytes = Buffer.allocUnsafe(Math.min(bytesMax, (await file.stat()).size) + 1)
        let filled = 0
        for (;;) {
          const { bytesRead } = await file.read(bytes, filled, bytes.length - filled, filled)
          if (bytesRead === 0) return bytes.subarray(0, filled)
          filled += bytesRead
        }
      } finally {
        await file.close()
      }
    },
  }
}

/**
 * Finds the exported ledgers under the given paths: each path that has a checkpoint, else its
 * subdirectories that have one. A path without any is returned itself.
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
        'it is a file; expected the directory that `gridnode ledger export DIR` wrote, ' +
        'unpacked if it came as one file',
    }
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : ''
    if (code === 'ENOENT') return { absence: 'there is nothing of that name' }
    throw error
  }
}

function nothingThere(error: unknown): undefined {
  const code = error instanceof Error && 'code' in error ? error.code : ''
  if (code === 'ENOENT' || code === 'ENOTDIR') return undefined
  throw error
}
