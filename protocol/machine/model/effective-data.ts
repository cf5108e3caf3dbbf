// Determines the data that a host must be able to provide for a job [DATA-3].

import type { View } from '../../base/tables.ts'
import type { JobData } from '../../rules/jobs/data/job-data.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { CoreTables } from './tables.ts'

/**
 * Returns the job's effective data requirements. Eligibility, calls, prices and tranche sizes all
 * derive from them, through `documentNow`.
 */
export function effectiveData(
  _view: Pick<View<CoreTables>, 'get'>,
  _job: string,
  document: JobDocument,
): JobData | undefined {
  return document.data
}
