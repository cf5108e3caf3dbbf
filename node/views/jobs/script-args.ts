// Formats the arguments of a job's script for display.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'

/** A job's details must fit in one message, together with its script. */
const bytesMax = 2_000

export function argsOf({ args }: Pick<JobDocument, 'args'>): Pick<JobDetail, 'argsText'> {
  const text = args.map(quotedWord).join(' ')
  if (text === '') return {}
  return { argsText: Buffer.byteLength(text) > bytesMax ? `${clip(text, bytesMax)}…` : text }
}
