// Defines the minimum budget of a job that sets none. The home raises it for larger jobs.

import type { Microcredits } from '../../base/units.ts'

export const defaultBudgetMin = 100_000_000n as Microcredits
