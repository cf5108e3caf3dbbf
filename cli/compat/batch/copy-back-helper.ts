// Copies results back without a command: by a background process of the user, which the first
// submission starts and which ends with the last job. Each command that asks for jobs does the
// same. So this process only makes it sooner.
//
// Invariant: there is one for each user and node. A submission stores its record before it looks
// for this process. The process looks for records once more after it has released its lock. So no
// job is overlooked.

import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes } from '../../base/failure.ts'
import type { Terminal } from '../../base/terminal.ts'
import { listAgain } from './late-files.ts'
import { openRecords, type Records } from './records.ts'
import { copyBackOpen } from './rows.ts'

const program = fileURLToPath(new URL('../../main.ts', import.meta.url))
const firstMs = 1_000
const lastMs = 5_000
/** The pause between looks at the directories of new jobs. */
const lookMs = 200
/** How long a node that restarts is waited for. */
const goneMsMax = 60_000

/** False with $GRIDNODE_BATCH_HELPER=off. Then only commands copy results back. */
export function helperMayRun({ env }: Pick<Terminal, 'env'>): boolean {
  return env['GRIDNODE_BATCH_HELPER'] !== 'off'
}

export function startHelper(context: Context): void {
  const { terminal, directory } = context
  if (!helperMayRun(terminal)) return
  if (openRecords(terminal).helperRuns(directory)) return
  const words = [
    '--disable-warning=ExperimentalWarning',
    program,
    'compat',
    '--dir',
    directory,
    '--as',
    'own/bring',
    '--',
  ]
  const child = spawn(process.execPath, words, {
    detached: true,
    stdio: 'ignore',
    cwd: '/',
    env: { ...terminal.env },
  })
  // Without it, the next command copies the results back.
  child.once('error', () => undefined)
  child.unref()
}

export async function bring(context: Context): Promise<number> {
  const { terminal, directory } = context
  const records = openRecords(terminal)
  const isOpen = (): boolean => records.open().some(({ node }) => node === directory)
  let reachedEpochMs = terminal.nowEpochMs()
  while (isOpen()) {
    const release = await records.helperLock(directory)
    if (!release) return exitCodes.done
    const stop = new AbortController()
    const late = listLateFiles(context, records, stop.signal)
    try {
      for (let pauseMs = firstMs; isOpen(); pauseMs = Math.min(lastMs, pauseMs * 1.2)) {
        try {
          if (await copyBackOpen(context, records)) pauseMs = firstMs
          reachedEpochMs = terminal.nowEpochMs()
        } catch (error) {
          if (!(error instanceof CommandFailure)) throw error
          if (terminal.nowEpochMs() - reachedEpochMs > goneMsMax) return error.exitCode
        }
        await terminal.sleep(pauseMs)
      }
    } finally {
      stop.abort()
      await late
      release()
    }
  }
  return exitCodes.done
}

/** Runs beside the copying, which may take long. */
async function listLateFiles(
  context: Context,
  records: Records,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await listAgain(context, records)
    } catch (error) {
      // A job whose directory cannot be read now begins by itself.
      if (!(error instanceof CommandFailure)) throw error
    }
    await context.terminal.sleep(lookMs)
  }
}
