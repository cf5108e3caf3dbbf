// Generates the part of the job script that waits for the start of a rental [RENT-10]. It runs before
// the script creates the start record. Pure.

import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import type { Submission } from '../../driver.ts'
import { recordAddresses } from '../../processes/node-addresses.ts'
import { startSecondOf, utc } from './timing.ts'

/** Exit code of a job that started after its rental had ended. It writes no start record. */
export const tooLateCode = 122

/**
 * Generates shell code that waits for the start and sets `$remaining` to the seconds until the
 * promised end. It must precede the signal handlers, so that a cancellation terminates the script.
 *
 * @param timeZone the daemon's TZ, which replaces the one inherited from the submit command
 */
export function startWait(
  { startsEpochMs, resources }: Submission,
  timeZone: string | undefined,
): string {
  if (startsEpochMs === undefined) return ''
  const restoreZone = timeZone === undefined ? 'unset TZ' : `TZ=${quotedWord(timeZone)}`
  return `[ "$TZ" != ${utc.TZ} ] || ${restoreZone}
${recordAddresses}
while early=$((${startSecondOf(startsEpochMs)} - $(date +%s))) && [ "$early" -gt 0 ]; do
  # Short sleeps follow corrections of the clock.
  if [ "$early" -gt 1 ]; then sleep $((early > 10 ? 9 : early - 1)); else sleep 0.05 || sleep 1; fi
done
remaining=$((${resources.walltimeSeconds} + early))
[ "$remaining" -gt 0 ] || exit ${tooLateCode}`
}
