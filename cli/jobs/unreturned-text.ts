// Formats the files that a job's tasks left at their hosts, and the work that was lost, for
// `status`, `fetch` and `--wait`.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { uploadWarnings } from '../../protocol/rules/jobs/data/upload-text.ts'
import {
  checkpointWarnings,
  unreturnedWarnings,
} from '../../protocol/rules/jobs/unreturned-text.ts'
import { ownerLossText } from '../../protocol/rules/market/lost-work.ts'
import { wrap, type Context } from '../base/command.ts'
import { printable } from '../base/output.ts'

/** Returns text that ends in a newline, or '' if there are no such files. */
export function unreturnedText({ terminal }: Context, detail: JobDetail): string {
  const width = Math.min(terminal.err.columns(), 100) - 4
  const lost = detail.lostWork ? [`lost ${ownerLossText(detail.lostWork)}`] : []
  return [
    ...uploadWarnings(detail),
    ...unreturnedWarnings(detail),
    ...checkpointWarnings(detail),
    ...lost,
  ]
    .map((line) => `  ${wrap(`warning: ${printable(line)}`, width).join('\n    ')}\n`)
    .join('')
}
