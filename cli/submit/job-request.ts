// Creates the job document for a command line.

import { existsSync, readFileSync } from 'node:fs'
import type { Outcome } from '../../protocol/base/outcome.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { distributionOf, osReleasePaths } from '../../protocol/rules/jobs/platform/distribution.ts'
import { jobDocument as described, type JobRequest } from '../../protocol/scripts/job-document.ts'
import { usageFailure } from '../base/failure.ts'

/** Throws a usage failure if the request is invalid. */
export function jobDocument(request: JobRequest): JobDocument {
  const distribution = request.options.platform?.distribution && ownDistribution()
  const document = described({ distribution, ...request })
  if (document.ok) return document.value
  throw usageFailure(document.refusal.detail)
}

/** Converts the refusal of a rule in protocol/scripts/, which is a message, to a usage failure. */
export function orUsageFailure<Value>(outcome: Outcome<Value, string>, prefix = ''): Value {
  if (outcome.ok) return outcome.value
  throw usageFailure(prefix + outcome.refusal)
}

export function ownDistribution(): string | undefined {
  const path = osReleasePaths.find((one) => existsSync(one))
  return path && distributionOf(readFileSync(path, 'utf8'))
}
