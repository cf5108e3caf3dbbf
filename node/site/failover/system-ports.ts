// Implements the failover ports on the real file system, clock and process.

import { renameSync } from 'node:fs'
import { copyFile, link, mkdir, open, readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { commitCountPath, openCommitCount, parseCommitCount } from '../../store/commit-count.ts'
import { openDatabase } from '../../store/level.ts'
import { clock } from '../../system/clock.ts'
import { codeOf } from '../../system/failure.ts'
import type { FailoverPorts } from './ports.ts'

export interface FailoverLog {
  warn(message: string): void
  /** Must write synchronously, because the process may exit right afterward. */
  error(message: string): void
}

export function systemPorts(directory: string, log: FailoverLog): FailoverPorts {
  const at = (...path: readonly string[]): string => join(directory, ...path)
  const textOf = (path: string): Promise<string> => unlessMissing(readFile(path, 'latin1'), '')
  const sync = async (path: string): Promise<void> => {
    const file = await open(at(path), 'r')
    try {
      await file.sync()
    } finally {
      await file.close()
    }
  }
  return {
    list: (path) => unlessMissing(readdir(at(path)), []),
    rename: (from, to) => renameSync(at(from), at(to)),
    sync,
    async readManifest(database) {
      const name = (await textOf(at(database, 'CURRENT'))).trimEnd()
      if (!/^MANIFEST-\d+$/.test(name)) return ''
      return `${name} ${sha256Hex(await textOf(at(database, name)))}`
    },
    makeDirectory: (path) => mkdir(at(path), { mode: 0o700 }),
    copyFile: (from, to) => copyFile(at(from), at(to)),
    linkFile: (from, to) =>
      link(at(from), at(to)).then(
        () => true,
        () => false,
      ),
    async remove(path) {
      // One file at a time: on NFS a deletion may block for minutes, and must not occupy all threads.
      const names = await readdir(at(path)).catch(() => [])
      for (const name of names) await rm(at(path, name), { recursive: true, force: true })
      await rm(at(path), { recursive: true, force: true })
    },
    readCount: async (database) => parseCommitCount(await textOf(at(commitCountPath(database)))),
    async writeCount(database, commits) {
      const count = openCommitCount(at(database))
      try {
        count.set(commits)
      } finally {
        count.close()
      }
      await sync(commitCountPath(database))
    },
    open: (database, options) => openDatabase(at(database), options),
    sleep: (milliseconds, signal) => clock.sleep(milliseconds, signal),
    every: (milliseconds, fn) => clock.every(milliseconds, fn),
    after: (milliseconds, fn) => clock.after(milliseconds, fn),
    warn: (message) => log.warn(message),
    exit(message) {
      try {
        log.error(message)
      } finally {
        process.exit(1)
      }
    },
  }
}

async function unlessMissing<T>(reading: Promise<T>, otherwise: T): Promise<T> {
  try {
    return await reading
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return otherwise
    throw error
  }
}
