// Determines the data that a host must be able to provide for a job [DATA-3].

import type { JobId } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import type { JobData } from '../../rules/jobs/data/job-data.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { CoreTables } from '../model/tables.ts'

/**
 * Returns the job's effective data requirements. Eligibility, calls, prices and tranche sizes all
 * derive from them. `job` is undefined for a job that has not been submitted.
 */
export function effectiveData(
  _view: Pick<View<CoreTables>, 'get'>,
  _job: JobId | undefined,
  document: JobDocument,
): JobData | undefined {
  return document.data
}
