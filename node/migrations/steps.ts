// Lists the migration steps in the order in which they run. A new step goes last.

import { restoreConfig } from '../config/downgrade/saved-config.ts'
import type { ConfigStep, DatabaseStep } from './step.ts'
import { suspendedRecords } from './suspended-records.ts'

export const configSteps: readonly ConfigStep[] = [({ directory }) => restoreConfig(directory)]

export const databaseSteps: readonly DatabaseStep[] = [suspendedRecords]
