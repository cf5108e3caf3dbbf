// Generates the part of the job script in which a copy waits at its gate [COPY-2]. Pure.
//
// Invariant: a script that gives up creates the start record as `cancelled`, so that neither a
// restart of its job nor a second job can start the task.

import type { Submission } from '../../driver.ts'

// Further task records:
//   .gate  the job has reached the gate
//   .open  written by the driver: the task may start

/**
 * The code must precede the signal handlers, so that a cancellation terminates the script.
 *
 * @param unclaimedCode the exit code of a job that has not run its task
 */
export function gateWait({ gateSeconds }: Submission, unclaimedCode: number): string {
  if (gateSeconds === undefined) return ''
  return `read -r arrived idle </proc/uptime
# NFS caches negative lookups until the directory is opened again.
until true <"$own"; [ -e "$base.open" ]; do
  [ -e "$base.gate" ] || { create "$base.gate" '' && hint; }
  LC_ALL=C sleep 0.2 || sleep 1
  read -r now idle </proc/uptime
  [ $((\${now%.*} - \${arrived%.*})) -ge ${gateSeconds} ] || continue
  create "$base.start" cancelled
  hint
  exit ${unclaimedCode}
done 2>/dev/null`
}
