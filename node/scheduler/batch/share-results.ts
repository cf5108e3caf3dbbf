// Generates the part of the job script that lets the account's group read what a finished task has
// left private, such as the copy of a home directory with mode 0700. The daemon would need sudo for
// that (sudo-workspace.ts), and still uses it for whatever remains. Pure.
//
// Invariants: no mode changes before it is recorded, no link is followed, and no group gains access
// but the account's, which is private if the daemon uses sudo.

import { outsideDirectory } from '../../../protocol/rules/jobs/data/outside-writes.ts'
import { originalModesName, reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import type { LocalAccount } from '../driver.ts'

/** The parts of a find(1) expression for a task's directory. */
export const sharingFind = {
  skipOwn: `-path './${reservedName}/*' ! -path './${outsideDirectory}*' -prune`,
  isClosed: '\\( ! -perm -440 -o -type d ! -perm -110 \\)',
  record: `-printf '%m %C@ %P\\0'`,
}

/** The limit for each of the two steps. A tree that takes longer needs sudo anyway. */
const stepSeconds = 1

/**
 * Uses the variables of job-script.ts. A task that was terminated may run again in its directory, and
 * one that has nearly reached its walltime needs its end record at once. An existing list may be a
 * FIFO, or the daemon may have cached its size.
 */
export function shareResults({ uid, gid }: LocalAccount): string {
  const { skipOwn, isClosed, record } = sharingFind
  const bounded = `LC_ALL=C timeout ${stepSeconds}`
  return `modes=$own/${originalModesName} closed=$base.closed
  [ -z "$ended" ] && [ "$code" -le 128 ] && [ $((elapsed / 100 + ${2 * stepSeconds + 1})) -lt "$walltime" ] &&
    [ ! -e "$modes" ] && [ ! -h "$modes" ] && [ ! -e "$closed" ] && [ ! -h "$closed" ] && {
    ${bounded} find . -mindepth 1 ${skipOwn} -o \\
      ! -type l -uid ${uid} -gid ${gid} ${isClosed} ${record} -fprint0 "$closed" >>"$modes" &&
      [ -s "$closed" ] && ${bounded} xargs -0 chmod u+rX,g+rX <"$closed"
  } 2>/dev/null`
}
