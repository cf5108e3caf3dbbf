// Remembers the versions of local files that are results of runs, to distinguish them from the
// owner's edits. The caller must hold the lock on the user's files.

import { appendFileSync, readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { revalidate } from '../../../base/shared-files.ts'
import { stateDirectory } from '../../../base/state-directory.ts'
import type { Terminal } from '../../../base/terminal.ts'
import { attempt } from '../../../submit/local-paths.ts'
import { statusOf } from '../../result-paths.ts'

/**
 * `rejected`: a result for the path was not applied, but later tasks may have inherited it [COMMIT-4].
 * `task KEY`: it is the result of a task of this script's array.
 */
type Mark = 'rejected' | `task ${string}`

export interface CommitLog {
  /** Both refer to the present version of a path, or to its absence. */
  add(locations: readonly string[], mark?: Mark): void
  has(location: string, mark?: Mark): boolean
}

/** The log and its predecessor have at least the last 100,000 results. */
const bytesMax = 1_300_000

export function openCommitLog(terminal: Terminal): CommitLog {
  const file = join(stateDirectory(terminal), 'committed')
  const files = [file, `${file}.old`] as const
  let known: ReadonlySet<string> | undefined
  return {
    add(locations, mark) {
      if (locations.length === 0) return
      if ((statusOf(file)?.size ?? 0) > bytesMax) renameSync(...files)
      appendFileSync(file, locations.map((one) => `\n${versionAt(one, mark)}`).join(''), {
        mode: 0o600,
      })
      known = undefined
    },
    has(location, mark) {
      if (!known) revalidate(files)
      known ??= new Set(
        files.flatMap((one) => (statusOf(one) ? readFileSync(one, 'latin1').split('\n') : [])),
      )
      return known.has(versionAt(location, mark))
    },
  }
}

function versionAt(location: string, mark = ''): string {
  const status = attempt(() => statusOf(location))
  const version = status?.isDirectory() ? 'directory' : `${status?.size} ${status?.mtimeMs}`
  return sha256Hex(`${mark}${version} ${location}`).slice(0, 12)
}
