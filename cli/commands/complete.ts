// `gridnode complete`: lists the most recent jobs for the scripts of `gridnode completion`. Errors
// are suppressed, because they would disrupt the user's command line.

import { jobLabel, shownState } from '../../protocol/api/shown-state.ts'
import { printable } from '../../protocol/base/printable.ts'
import { siteClient } from '../base/client.ts'
import { selectSite } from '../base/site-selection.ts'
import type { Terminal } from '../base/terminal.ts'

const jobsShown = 100

/** Prints one line per job: the id, a tab, the name and the state. */
export async function printJobIds(terminal: Terminal): Promise<void> {
  try {
    const client = siteClient(await selectSite(undefined, terminal), { retries: false })
    const jobs = await client.call('GET /v1/jobs', {
      query: { state: 'all', limit: jobsShown },
    })
    const lines = jobs.map(
      (job) => `${jobLabel(job)}\t${printable(job.name)}, ${shownState(job)}\n`,
    )
    await terminal.out.write(lines.join(''))
  } catch {
    // The daemon is unreachable, so there are no completions.
  }
}
