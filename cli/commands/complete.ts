// `gridnode complete`: the newest jobs, for the scripts of shells (`gridnode completion`). It says
// nothing where it cannot help: whoever presses Tab wants no message.

import type { JobSummary } from '../../node/http/api/jobs.ts'
import { printable } from '../../protocol/base/printable.ts'
import { openClient } from '../base/client.ts'
import { requestSigner } from '../base/identify.ts'
import type { Terminal } from '../base/terminal.ts'

const jobsShown = 100

/** Prints a line for each job: its id, a tab, its name and state. */
export async function printJobIds(directory: string, terminal: Terminal): Promise<void> {
  try {
    const jobs = await openClient(directory, undefined, undefined, requestSigner(terminal)).get<
      readonly JobSummary[]
    >('/v1/jobs', { state: 'all', limit: String(jobsShown) })
    const lines = jobs.map(({ job, name, state }) => `${job}\t${printable(name)}, ${state}\n`)
    await terminal.out.write(lines.join(''))
  } catch {
    // There is no node, or it does not answer: the shell offers nothing.
  }
}
