// Describes the unreachable hosts of a job, and what happens to their tasks.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { plural } from '../../protocol/base/units.ts'
import { clockText } from '../base/output.ts'

export function silenceTexts({ contracts }: JobDetail, nowEpochMs: number): string[] {
  return contracts.flatMap(({ site, waitsUntilEpochMs, adoptable }) => {
    if (waitsUntilEpochMs !== undefined) {
      const until = clockText(waitsUntilEpochMs, nowEpochMs)
      return `${site} is unreachable; its tasks stay there until ${until}`
    }
    return adoptable === undefined
      ? []
      : `${site} is unreachable with ${plural(adoptable, 'task')}; those that have not started ` +
          'elsewhere when it returns continue there'
  })
}
