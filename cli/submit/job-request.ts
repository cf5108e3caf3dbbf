// Describes the job of a command, or says what is wrong with it.

import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { jobDocument as described, type JobRequest } from '../../protocol/scripts/job-document.ts'
import { usageFailure } from '../base/failure.ts'

/** Throws a usage failure that names what is not possible. */
export function jobDocument(request: JobRequest): JobDocument {
  const document = described(request)
  if (document.ok) return document.value
  throw usageFailure(document.refusal.detail)
}
