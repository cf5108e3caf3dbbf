// [NATIVE-11] Submits a generated script to HTCondor, which keeps no copy of a job's script.
//
// The script contains the job's environment, because every user of a pool can read the variables in
// a job's description. It is a private file of the user until the job has ended.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stateDirectory } from '../../base/state-directory.ts'
import type { Terminal } from '../../base/terminal.ts'
import type { OwnRequest } from './submit-commands.ts'
import { schedulerName } from './translated-arguments.ts'
import { translatedScript, type TranslatedJob } from './translated-script.ts'

export interface StoredScript {
  readonly path: string
  /** The standard input of the scheduler's command. */
  readonly description: string
}

/** Returns undefined if the scheduler cannot express the job. */
export async function storeScript(
  terminal: Terminal,
  translated: TranslatedJob,
  request: OwnRequest,
): Promise<StoredScript | undefined> {
  const { submitDescription } = await import('../../../node/scheduler/native/htcondor-submit.ts')
  const { document } = translated
  const directory = join(stateDirectory(terminal), 'native-scripts')
  const path = join(directory, document.nonce)
  const description = submitDescription({
    document,
    name: schedulerName(request.name),
    scriptPath: path,
    tasks: request.array?.tasks ?? [[0, 0]],
    isHeld: request.hold === true,
    beginEpochMs: request.beginEpochMs,
  })
  if (description === undefined) return undefined
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  writeFileSync(path, await translatedScript(translated), { mode: 0o600, flag: 'wx', flush: true })
  return { path, description }
}

export function removeScript(path: string | undefined): void {
  if (path !== undefined) rmSync(path, { force: true })
}
