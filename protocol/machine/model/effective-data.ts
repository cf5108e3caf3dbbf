// Determines the data that a host must be able to provide for a job [DATA-3].

import type { View } from '../../base/tables.ts'
import type { JobData } from '../../rules/jobs/data/job-data.ts'
import { addSizes } from '../../rules/jobs/data/upload-report.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { CoreTables } from './tables.ts'

/**
 * Returns the job's effective data requirements. Eligibility, calls, prices and tranche sizes all
 * derive from them, through `documentNow`.
 */
export function effectiveData(
  view: Pick<View<CoreTables>, 'get'>,
  job: string,
  document: JobDocument,
): JobData | undefined {
  const { data, inherits, after = [] } = document
  const merged = inherits === 1 && after.length > 0 ? view.get('inherited', job) : undefined
  if (!merged?.inputs || !merged.sources) return data
  // [PLACE-4] Every task needs the files that the job's parents have uploaded.
  const { origins, bytes } = merged.sources
  return {
    // A job without `data` has no list of its own. Only the signed document is sent to a host.
    list: merged.inputs.tree,
    task_bytes_max: 0,
    datasets: [],
    ...data,
    common_bytes: addSizes(data?.common_bytes ?? merged.inputs.bytes, bytes),
    source_bytes: addSizes(data?.source_bytes ?? 0, bytes),
    origins: [...new Set([...(data?.origins ?? []), ...origins])],
  }
}
