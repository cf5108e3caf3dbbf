// Creates, lists and deletes Grid Engine's advance reservations with qrsub, qrstat and qrdel.
// Creating one requires membership in the access list `arusers`.

import type { Reservation, ReservationDialect } from '../batch/dialect.ts'
import { posixTime } from '../batch/rentals/timing.ts'
import { unreadable } from '../batch/shell.ts'
import type { SchedulerFailure, Submission } from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import { readGridEngineCalendar, type CalendarConfig } from './calendar.ts'
import { blocks, field, isUnreachable } from './output.ts'

/** @param resourcesOf returns the qrsub options that request the resources of all tasks */
export function gridEngineReservations(
  config: CalendarConfig,
  resourcesOf: (submission: Submission) => readonly string[],
  failure: (program: string, result: RunResult) => SchedulerFailure,
): ReservationDialect {
  return {
    async list(shell, user, signal) {
      const result = await shell.run({ argv: ['qrstat', '-u', user, '-xml'] }, signal)
      if (result.code !== 0) throw failure('qrstat', result)
      const found = parseReservations(result.stdout)
      if (!found) throw unreadable('qrstat', result.stdout)
      return found
    },
    calendar: (shell, signal) => readGridEngineCalendar(shell, config, signal),
    async reserve(shell, { name, user, submission, timing }, signal) {
      const { beginsEpochMs, endsEpochMs } = timing
      // The dialect's environment selects UTC.
      const argv = [
        'qrsub',
        '-N',
        name,
        '-u',
        user,
        ...(beginsEpochMs === undefined ? [] : ['-a', posixTime(beginsEpochMs)]),
        '-e',
        posixTime(endsEpochMs),
        ...resourcesOf(submission),
      ]
      const result = await shell.run({ argv }, signal)
      if (result.code === 0) return undefined
      const message = `${result.stderr}\n${result.stdout}`.trim().replaceAll(/\s*\n\s*/g, '; ')
      if (message === '' || isUnreachable(message)) throw failure('qrsub', result)
      if (/no suitable queues/i.test(message)) return { message, isBusy: true }
      return { message, ...(/arusers|must be manager/.test(message) && { lacksRights: true }) }
    },
    async unreserve(shell, { id }, signal) {
      // qrdel also deletes the jobs in the reservation.
      const result = await shell.run({ argv: ['qrdel', id] }, signal)
      const settled = /does not exist|for deletion|already in deletion/
      if (result.code === 0 || settled.test(`${result.stdout}${result.stderr}`)) return
      throw failure('qrdel', result)
    },
    grantCommand: (user) => `qconf -au ${user} arusers`,
  }
}

/** Parses `qrstat -xml`. Returns undefined if the output is malformed or incomplete. */
export function parseReservations(text: string): Reservation[] | undefined {
  if (!/<\/qrstat>|<qrstat[^>]*\/>/.test(text)) return undefined
  const found: Reservation[] = []
  for (const block of blocks(text, 'ar_summary')) {
    const id = field(block, 'id') ?? ''
    if (!/^\d{1,10}$/.test(id)) return undefined
    found.push({ id, name: field(block, 'name') ?? '' })
  }
  return found
}
