// Lists the migration steps in the order in which they run. A new step goes last.

import { configKeyNames } from './config-files.ts'
import { downgradedConfig } from './downgraded-config.ts'
import { forwardedJobs } from './forwarded-jobs.ts'
import { jobDocuments } from './job-documents.ts'
import { marketRecords } from './market-records.ts'
import { overlayTasks } from './overlay-tasks.ts'
import { paymentReferences } from './payment-references.ts'
import { retiredTables } from './retired-tables.ts'
import { spoolRecords } from './spool-records.ts'
import type { ConfigStep, DatabaseStep } from './step.ts'
import { suspendedRecords } from './suspended-records.ts'
import { uncheckedSystemLayer } from './system-layer.ts'

export const configSteps: readonly ConfigStep[] = [
  downgradedConfig,
  configKeyNames,
  uncheckedSystemLayer,
]

export const databaseSteps: readonly DatabaseStep[] = [
  suspendedRecords,
  jobDocuments,
  marketRecords,
  spoolRecords,
  forwardedJobs,
  overlayTasks,
  retiredTables,
  paymentReferences,
]
