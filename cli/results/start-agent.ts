// Starts the user's agent. The first submission starts it, and it exits after the last job. Every
// command that queries jobs also copies results back.

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Context } from '../base/command.ts'
import { hasNativeJobs } from '../base/state-directory.ts'
import type { Terminal } from '../base/terminal.ts'
import { expiredJobs, openRecords, type JobRecord } from './records.ts'
import { reportToHome } from './report-outcome.ts'

const program = fileURLToPath(new URL('../main.ts', import.meta.url))

/** Returns false if $GRIDNODE_BATCH_HELPER=off. In that case only commands copy results back. */
export function helperMayRun({ env }: Pick<Terminal, 'env'>): boolean {
  return env['GRIDNODE_BATCH_HELPER'] !== 'off'
}

/** Begins the copy-back of a job that the daemon has just accepted. */
export async function beginCopyBack(context: Context, record: JobRecord): Promise<void> {
  openRecords(context.terminal).supersedeOverdue(record.root)
  startHelper(context)
  await reportToHome(context, record)
}

/** Starts the helper if jobs need it. */
export async function resumeHelper(
  context: Context,
  { printsExpired }: { readonly printsExpired: boolean },
): Promise<void> {
  const { terminal, directory } = context
  const records = openRecords(terminal)
  if (
    helperMayRun(terminal) &&
    !records.helperRuns(directory) &&
    (hasNativeJobs(terminal) || records.open().some(({ node }) => node === directory))
  ) {
    startHelper(context)
  }
  const notes = printsExpired && !context.json ? records.takeNotes([expiredJobs]) : ''
  if (notes !== '') await terminal.err.write(notes)
}

export function startHelper(context: Context): void {
  const { terminal, directory } = context
  if (!helperMayRun(terminal)) return
  if (openRecords(terminal).helperRuns(directory)) return
  const args = [
    '--disable-warning=ExperimentalWarning',
    program,
    'compat',
    '--dir',
    directory,
    '--as',
    'own/bring',
    '--',
  ]
  // The helper runs in another directory.
  const env = { ...terminal.env }
  for (const name of ['GRIDNODE_USER_KEY', 'GRIDNODE_TOKEN_FILE']) {
    env[name] &&= resolve(terminal.cwd, env[name])
  }
  // Loaded here, because most submissions find the helper running.
  const { spawn } = process.getBuiltinModule('node:child_process')
  const child = spawn(process.execPath, args, {
    detached: true,
    stdio: 'ignore',
    cwd: '/',
    env,
  })
  // If the helper fails to start, the next command copies the results back.
  child.once('error', () => undefined)
  child.unref()
}
