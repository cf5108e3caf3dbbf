// Turns the submission of a tranche into that of a rental: adds its start and its variables, and
// wraps its command in a shell program that waits for the list of machines [PEERS-3] and warns of
// the end [RENT-15]. The program runs inside the task, so it works on every scheduler and while the
// daemon is down. Pure.

import { join } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { HostContract } from '../../../protocol/machine/model/host-records.ts'
import { reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { peersWaitSecondsMax } from '../../../protocol/rules/jobs/peers.ts'
import type { Submission } from '../../scheduler/driver.ts'
import { workingDirectoryOf } from '../../scheduler/processes/image-mounts.ts'
import { taskSignals } from '../../scheduler/processes/signal-shield.ts'
import { endWarnings } from './end-warnings.ts'

/** Name of the list of machines in the task's `.gridnode`. */
export const peersName = 'peers'

type Terms = Pick<HostContract, 'startEpochMs' | 'walltimeSeconds' | 'isDedicated'>

/** Returns other submissions unchanged. A rental has one task per tranche [RENT-6]. */
export function asRental(submission: Submission, terms: Terms): Submission {
  const { startEpochMs, walltimeSeconds, isDedicated } = terms
  if (startEpochMs === undefined) return submission
  const start = Math.floor(startEpochMs / 1_000)
  const directory = submission.image
    ? workingDirectoryOf(submission)
    : (submission.seenAt ?? submission.tasks[0]!.directory)
  return {
    ...submission,
    startsEpochMs: startEpochMs,
    ...(isDedicated && { dedicatedQueue: true }),
    command: ['/bin/sh', '-c', program(terms, start), 'gridnode-rental', ...submission.command],
    environment: {
      ...submission.environment,
      GRIDNODE_START: String(start),
      GRIDNODE_END: String(start + walltimeSeconds),
      GRIDNODE_PEERS: join(directory, reservedName, peersName),
    },
  }
}

/**
 * The subshell keeps the program's variables out of the job's environment, and keeps the background
 * process from becoming a child of the command.
 */
function program(terms: Terms, start: number): string {
  const waitSeconds = Math.min(peersWaitSecondsMax, Math.ceil(terms.walltimeSeconds / 4))
  const warnings = endWarnings(terms).map(
    ({ epochMs, message }) => `warn ${Math.floor(epochMs / 1_000)} ${quotedWord(message)}`,
  )
  return `(
PATH=/usr/bin:/bin:$PATH
${functions}
await_peers ${start + waitSeconds}
{
  trap '' ${taskSignals.filter((name) => name !== 'TERM').join(' ')}
  ${warnings.join('\n  ')}
} &
) </dev/null >/dev/null
exec "$@"`
}

/** An image may lack date(1) or sleep(1). The command then starts at once, and gets no warning. */
const functions = `is_complete() {
  missing=
  [ -s "$GRIDNODE_PEERS" ] || { missing=' (all)'; return 1; }
  while read -r site number address cores; do
    [ "$address" != - ] || missing="$missing $number"
  done <"$GRIDNODE_PEERS"
  [ -z "$missing" ]
}
await_peers() {
  until is_complete; do
    now=$(date +%s) && [ "$now" -lt "$1" ] && { sleep 0.2 || sleep 1; } 2>/dev/null && continue
    echo "gridnode: starting without the addresses of these machines:$missing." \\
      "They have not started, or $GRIDNODE_HOME is unreachable. See $GRIDNODE_PEERS." >&2
    return
  done
}
warn() {
  while now=$(date +%s) && kill -0 $$ 2>/dev/null; do
    [ "$now" -lt "$1" ] || { echo "$2" >&2; return; }
    sleep $(($1 - now < 5 ? $1 - now : 5)) || exit
  done
  exit
}`
