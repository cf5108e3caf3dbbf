// Requests the scheduler's calendar when a call for a rental arrives, and lets the call wait for it
// [RENT-16]. Nothing is read without such a call, and the number of reads does not grow with the
// number of calls.

import { minuteMs } from '../../../base/units.ts'
import type { Announcement } from '../../../rules/market/announce.ts'
import { refusalMeaning, type TaskRefusal } from '../../../rules/market/task-refusal.ts'
import type { CalendarRecord } from '../../model/calendar-records.ts'
import type { EventOf } from '../../model/events.ts'
import type { HostTranche } from '../../model/host-records.ts'
import { setTimer, type Turn } from '../../model/turn.ts'
import { machinesOf } from './bookings.ts'

const pauseMs = 10_000
/** Longer than the deadline of a read. */
const readMsMax = 2 * minuteMs
const waitMsMax = 5_000
/** Longer than a home keeps a table, so that its lines can be booked while a read is slow. */
export const retainedMs = 15 * minuteMs
const entriesMax = { all: 200, home: 25 } as const
const timer = 'calendar/own'

/** Returns the record without its outdated parts. */
export function calendarOf({ view, now }: Turn): CalendarRecord {
  const record = view.get('calendar', 'own')
  if (!record) return { dueEpochMs: 0, isReading: false, calls: [], refused: [] }
  const { known, refused, ...rest } = record
  const isRecent = ({ epochMs }: { epochMs: number }): boolean => now - epochMs < retainedMs
  return { ...rest, ...(known && isRecent(known) && { known }), refused: refused.filter(isRecent) }
}

/** Returns whether the call waits. `takeWaitingCalls` then returns it after the read or the timer. */
export function awaitCalendar(turn: Turn, call: Announcement): boolean {
  const { view, now } = turn
  let record = calendarOf(turn)
  // The clock may have been set back.
  if (now >= record.dueEpochMs || record.dueEpochMs > now + readMsMax) {
    record = { ...record, dueEpochMs: now + readMsMax, isReading: true }
    view.put('calendar', 'own', record)
    turn.effects.push({ kind: 'readCalendar' })
  }
  const { calls, isReading } = record
  const own = calls.filter(({ home }) => home === call.home)
  if (own.some(({ auction }) => auction === call.auction)) return true
  if (!isReading || calls.length >= entriesMax.all || own.length >= entriesMax.home) return false
  view.put('calendar', 'own', { ...record, calls: [...calls, call] })
  // The pricing program may take another half of the window.
  const dueMs = now + Math.min(waitMsMax, Math.ceil(call.window_ms / 3))
  setTimer(turn, timer, Math.min(dueMs, view.get('timers', timer) ?? Infinity))
  return true
}

export function storeCalendar(turn: Turn, { queues }: EventOf<'calendarRead'>): void {
  const { view, now } = turn
  view.put('calendar', 'own', {
    ...calendarOf(turn),
    ...(queues && { known: { epochMs: now, queues } }),
    lastReadFailed: !queues,
    dueEpochMs: now + pauseMs,
    isReading: false,
  })
}

export function takeWaitingCalls(turn: Turn): readonly Announcement[] {
  const record = calendarOf(turn)
  turn.view.put('calendar', 'own', { ...record, calls: [] })
  setTimer(turn, timer, undefined)
  return record.calls
}

/** Lets the next call request a read without the usual pause. */
export function expireCalendar({ view }: Turn): void {
  const record = view.get('calendar', 'own')
  if (record && !record.isReading) view.put('calendar', 'own', { ...record, dueEpochMs: 0 })
}

/** Records a refusal for lack of resources. The calendar is outdated, or does not show the cause. */
export function noteRefusedBooking(turn: Turn, tranche: HostTranche, why: TaskRefusal): void {
  const contract = turn.view.get('hostContracts', tranche.contract)
  if (contract?.startEpochMs === undefined || refusalMeaning(why) !== 'later') return
  const { home, startEpochMs, walltimeSeconds, cores, memoryMib, gpus = 0 } = contract
  const size = { walltimeSeconds, cores, memoryMib, gpus, machines: machinesOf(contract) }
  const record = calendarOf(turn)
  const oldest = record.refused.filter((one) => one.home === home).at(-entriesMax.home)
  const others = record.refused.filter((one) => one !== oldest).slice(1 - entriesMax.all)
  turn.view.put('calendar', 'own', {
    ...record,
    refused: [...others, { epochMs: turn.now, home, startEpochMs, ...size }],
  })
  expireCalendar(turn)
}
