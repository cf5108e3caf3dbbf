// Tests a request with `sbatch --test-only`, which runs the site's filters and submits nothing.

import { clock } from '../../system/clock.ts'
import type { SchedulerDialect } from '../batch/dialect.ts'
import { refusalOf } from './output.ts'

/** Slurm has judged the request. sudo or a site's wrapper may fail for other reasons. */
const judged = /allocation failure: |cli_filter plugin terminated|are mutually exclusive/

/**
 * The test also predicts a start, and fails if there is none: while nodes are down, drained or
 * reserved, or a partition is down. Slurm would queue such a job.
 */
const noStart =
  /allocation failure: .*(not available|unavailable|busy|Requested reservation|Immediate)/i

export const testOnly: NonNullable<SchedulerDialect['test']> = {
  command: ({ argv: [program = '', ...args], ...command }) => ({
    ...command,
    argv: [program, '--test-only', ...args],
    environment: { ...command.environment, SLURM_TIME_FORMAT: '%s' },
  }),
  read({ code, stderr }) {
    if (code === 0) return { kind: 'accepted', ...waitIn(stderr) }
    const refusal = judged.test(stderr) && !noStart.test(stderr) ? refusalOf(stderr) : undefined
    return refusal && refusal.reason !== 'full'
      ? { kind: 'rejected', words: refusal.words }
      : { kind: 'unknown' }
  },
}

/** Slurm assumes a year for a job without a time limit. */
const waitSecondsMax = 300 * 86_400

/** [BID-16] Reads the predicted start. */
function waitIn(stderr: string): { readonly waitSeconds?: number } {
  const start = /\bJob \d+ to start at (\d{10}) /.exec(stderr)?.[1]
  if (start === undefined) return {}
  const waitSeconds = Math.max(0, Number(start) - Math.floor(clock.now() / 1_000))
  return waitSeconds < waitSecondsMax ? { waitSeconds } : {}
}
