// Creates and deletes the scheduler's reservations for rentals [RENT-7].
//
// Invariants: a tranche is persisted before its reservation is created, and removed only after the
// reservation is deleted. A reservation is looked up by name before it is created. The name
// identifies the tranche and the site, and reservations with other names are never touched.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { ok, refuse, type Outcome } from '../../../../protocol/base/outcome.ts'
import type { NodeUse, QueueCalendar } from '../../../../protocol/rules/market/calendar.ts'
import { clock } from '../../../system/clock.ts'
import { messageOf } from '../../../system/failure.ts'
import {
  SchedulerFailure,
  type DriverFinding,
  type Submission,
  type SubmitRefusal,
} from '../../driver.ts'
import type { ListedUse, Reservation, ReservationDialect, SchedulerDialect } from '../dialect.ts'
import { memoizingShell } from '../query-batching.ts'
import type { Scheduler, Session, Tranche } from '../tranches.ts'
import { reservationEndOf, type RentalTiming } from './timing.ts'

export interface Reservations {
  /** [RENT-16] Reads the calendars of the default queues and of these, with one set of commands. */
  calendar(
    named: readonly { readonly name: string; readonly dialect: SchedulerDialect }[],
    signal: AbortSignal,
  ): Promise<QueueCalendar[]>
  /**
   * Returns the submission's reservation, and creates it unless it exists.
   *
   * @throws SchedulerFailure if the outcome is unknown
   */
  reserve(
    submission: Submission,
    timing: RentalTiming,
    signal: AbortSignal,
  ): Promise<Outcome<Reservation, SubmitRefusal>>
  /** Deletes the tranche's reservation, if it has one, and the jobs in it. */
  unreserve(tag: string, signal: AbortSignal): Promise<void>
  /**
   * Deletes this site's reservations whose tranches have finished or are unknown. Runs commands
   * only if there may be any. Failures are retried by later calls.
   */
  sweep(session: Session, signal: AbortSignal): Promise<void>
  fault(): DriverFinding | undefined
  /** Clears a refusal for lack of rights, which the administrator may have granted since. */
  clearDenial(): void
}

export interface RentalConfig {
  /** Distinguishes this site from others that use the same scheduler. */
  readonly siteId: string
  /** Returns whether the site currently offers rentals. */
  isOffered(): boolean
}

const sweepPauseMs = 60_000
/** Time after which an interrupted submission is not expected to be repeated. */
const abandonedMs = 15 * 60_000

export function needsReservation({ startsEpochMs, dedicatedQueue }: Submission): boolean {
  return startsEpochMs !== undefined && !dedicatedQueue
}

/** Returns false once the reservation has expired, because the scheduler then deletes it. */
export function mayHaveReservation(submission: Submission): boolean {
  const { startsEpochMs = 0, resources } = submission
  const endsEpochMs = reservationEndOf({
    startsEpochMs,
    walltimeSeconds: resources.walltimeSeconds,
  })
  return needsReservation(submission) && clock.now() <= endsEpochMs
}

export function openReservations(
  { shell, user, dialect: { title } }: Scheduler,
  dialect: ReservationDialect,
  config: RentalConfig,
): Reservations {
  const suffix = `_${sha256Hex(config.siteId).slice(0, 12)}`
  const nameOf = (tag: string): string => `gn${tag}${suffix}`
  const ownName = new RegExp(`^gn([0-9a-f]{16})${suffix}$`)
  /** Finished tranches whose reservations are deleted. */
  const released = new WeakSet<Tranche>()
  const interruptedEpochMs = new WeakMap<Tranche, number>()
  /** A crash or a restored backup may have left reservations, so the first sweep is due at once. */
  let orphansDueEpochMs: number | undefined = 0
  let hasReserved = false
  let retryEpochMs = 0
  let denial: DriverFinding | undefined
  let leftover: DriverFinding | undefined

  const find = async (tag: string, signal: AbortSignal): Promise<Reservation[]> =>
    (await dialect.list(shell, user, signal)).filter(({ name }) => name === nameOf(tag))

  const hasFinished = ({ submitting }: Session, tranche: Tranche): boolean => {
    const { jobId, tasks, submission } = tranche
    if (jobId !== undefined) return tasks.every(({ status }) => status.kind === 'ended')
    // A host that was restored from a backup neither repeats nor forgets the submission.
    if (submitting.has(submission.tag) || !interruptedEpochMs.has(tranche)) {
      interruptedEpochMs.set(tranche, clock.now())
    }
    return clock.now() - interruptedEpochMs.get(tranche)! > abandonedMs
  }

  const deleteUnused = async (session: Session, signal: AbortSignal): Promise<void> => {
    const failures: unknown[] = []
    for (const reservation of await dialect.list(shell, user, signal)) {
      const tag = ownName.exec(reservation.name)?.[1]
      if (tag === undefined) continue
      const tranche = session.tranches.get(tag)
      if (tranche && !hasFinished(session, tranche)) continue
      await dialect.unreserve(shell, reservation, signal).catch((cause) => failures.push(cause))
    }
    if (failures.length > 0) throw failures[0]
  }

  const withTranche = ({ reservation = '', ...use }: ListedUse): NodeUse => {
    const tranche = ownName.exec(reservation)?.[1]
    return tranche === undefined ? use : { ...use, tranche }
  }

  return {
    async calendar(named, signal) {
      const shared = memoizingShell(shell)
      const nodesOf = async (one: ReservationDialect): Promise<QueueCalendar['nodes']> =>
        (await one.calendar(shared, signal)).map((node) => ({
          ...node,
          uses: node.uses.map(withTranche),
        }))
      const queues: QueueCalendar[] = [{ nodes: await nodesOf(dialect) }]
      for (const one of named)
        queues.push({ queue: one.name, nodes: await nodesOf(one.dialect.reservations!) })
      return queues
    },

    async reserve(submission, timing, signal) {
      hasReserved = true
      const [known] = await find(submission.tag, signal)
      if (known) return ok(known)
      const request = {
        name: nameOf(submission.tag),
        user: submission.account?.name ?? user,
        submission,
        timing,
      }
      const refusal = await dialect.reserve(shell, request, signal).catch((cause: unknown) => {
        // The scheduler may still process the request after the tranche has been forgotten.
        orphansDueEpochMs ??= clock.now() + sweepPauseMs
        throw cause
      })
      // The lookup decides, because a command can fail although the reservation was created.
      const [created] = await find(submission.tag, signal)
      if (created) {
        denial = undefined
        return ok(created)
      }
      if (!refusal) {
        throw new SchedulerFailure('malformed', `${title} does not list the new reservation`)
      }
      if (refusal.isBusy) return refuse({ reason: 'full', words: refusal.message })
      if (!refusal.lacksRights) return refuse({ reason: 'refused', words: refusal.message })
      denial = {
        sinceEpochMs: denial?.sinceEpochMs ?? clock.now(),
        text: `rentals fail: ${title} does not allow ${user} to create reservations`,
        todo:
          `as an administrator of ${title}, run: ${dialect.grantCommand(user)}; or name a queue ` +
          'in a price row with job_type = "rentals". Then run: gridnode admin reload',
      }
      const words = `the site may not create reservations in ${title} (${refusal.message})`
      return refuse({ reason: 'refused', words })
    },

    async unreserve(tag, signal) {
      for (const one of await find(tag, signal)) await dialect.unreserve(shell, one, signal)
    },

    async sweep(session, signal) {
      const now = clock.now()
      if (now < retryEpochMs) return
      const finished = [...session.tranches.values()].filter(
        (one) =>
          needsReservation(one.submission) && hasFinished(session, one) && !released.has(one),
      )
      const mayHaveOrphans =
        (orphansDueEpochMs ?? Infinity) <= now && (hasReserved || config.isOffered())
      if (finished.length === 0 && !mayHaveOrphans) return
      if (mayHaveOrphans) orphansDueEpochMs = undefined
      try {
        await deleteUnused(session, signal)
        for (const tranche of finished) released.add(tranche)
        leftover = undefined
      } catch (cause) {
        if (!(cause instanceof SchedulerFailure)) throw cause
        retryEpochMs = clock.now() + sweepPauseMs
        orphansDueEpochMs = 0
        leftover = {
          sinceEpochMs: leftover?.sinceEpochMs ?? now,
          text: `cannot check for or delete unused reservations: ${messageOf(cause)}`,
          todo: `fix the error that ${title} reports; the daemon retries every minute`,
        }
      }
    },

    fault: () => denial ?? leftover,
    clearDenial() {
      denial = undefined
    },
  }
}
