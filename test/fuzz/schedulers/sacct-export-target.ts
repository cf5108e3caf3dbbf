// Fuzzes the parser of the `sacct` exports that a forecast replays.

import { InputError } from '../../sim/center/forecast/input-error.ts'
import { parseExport } from '../../sim/center/forecast/sacct-export.ts'
import { realExports, savedForms } from '../../sim/center/forecast/sample-exports.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

export const sacctExportTarget: Target = {
  name: 'sacct exports',
  cost: 2,
  seeds: () => [...Object.values(realExports()), ...Object.values(savedForms)],
  check(input) {
    try {
      const { runs } = parseExport(input)
      requireThat(runs.length > 0, 'an export has runs')
      for (const run of runs) {
        const runMs = run.endEpochMs - run.startEpochMs
        requireThat(Object.values(run).every(Number.isFinite), 'all values are numbers')
        requireThat(Number.isInteger(run.cores) && run.cores > 0, 'a run has cores')
        requireThat(run.eligibleEpochMs <= run.startEpochMs && runMs > 0, 'times are in order')
        requireThat(run.limitSeconds * 1_000 >= runMs, 'a run is within its limit')
      }
    } catch (error) {
      if (!(error instanceof InputError)) throw error
    }
  },
}
