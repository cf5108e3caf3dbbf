// Creates the job document for a command line.

import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { jobDocument as described, type JobRequest } from '../../protocol/scripts/job-document.ts'
import { usageFailure } from '../base/failure.ts'

/** Throws a usage failure if the request is invalid. */
export function jobDocument(request: JobRequest): JobDocument {
  const document = described(request)
  if (document.ok) return document.value
  throw usageFailure(document.refusal.detail)
}
