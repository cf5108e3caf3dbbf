// [NATIVE-10] Applies the outcomes of jobs that have left to their dependents, also to those that the
// scheduler's own command submits after the placeholder has been removed.

import { dayMs } from '../../../protocol/base/units.ts'
import type { Context } from '../../base/command.ts'
import { printable } from '../../base/output.ts'
import { openNativeRecords, type SettledParent } from '../../batch/native/native-records.ts'
import { placeholderLock } from '../../batch/native/parents-and-end.ts'
import { openOwnerScheduler, type OwnerScheduler } from '../../jobs/native/owner-scheduler.ts'
import { expiredJobs, openRecords } from '../../results/records.ts'
import type { Duty } from '../duty.ts'
import type { Custody } from './actions.ts'

type Parent = Omit<SettledParent, 'epochMs'>

const watchMsMax = 7 * dayMs
const [pauseMsMin, pauseMsMax] = [5_000, 60_000]
const noticesMax = 10_000

/** The owner's next command prints the notices. */
export function notify(context: Context, ...notices: readonly string[]): void {
  const { notified } = openNativeRecords(context)
  const known = new Set(notified.get('notices'))
  const fresh = [...new Set(notices)].filter((one) => !known.has(one))
  if (fresh.length === 0) return
  const text = fresh.map((one) => `gridnode: ${printable(one)}\n`).join('')
  openRecords(context.terminal).addNotes(expiredJobs, text)
  notified.put('notices', [...known, ...fresh].slice(-noticesMax))
}

/** The caller has the lock of the placeholders. */
export async function resolveDependents(
  context: Context,
  { dialect, shell, signal }: OwnerScheduler,
  added: readonly Parent[],
): Promise<void> {
  if (!dialect.resolveDependents) return
  const { settled } = openNativeRecords(context)
  const epochMs = context.terminal.nowEpochMs()
  const earlier = settled.keys().flatMap((key) => {
    const one = settled.get(key)
    if (added.some(({ id }) => id === one?.id)) return []
    if (one && epochMs - one.epochMs < watchMsMax) return one
    settled.remove(key)
    return []
  })
  if (earlier.length + added.length === 0) return
  const { notices, listed } = await dialect.resolveDependents(shell, [...earlier, ...added], signal)
  notify(context, ...notices)
  for (const one of added) settled.put(String(one.id), { ...one, epochMs })
  for (const { id } of [...earlier, ...added]) if (!listed.includes(id)) settled.remove(String(id))
}

export function lateDependentsDuty(context: Context, custody: Custody): Duty {
  const { settled } = custody.records
  let [known, pauseMs, dueEpochMs] = ['', pauseMsMin, 0]
  return {
    name: 'dependents of finished jobs',
    isNeeded: () => settled.keys().length > 0,
    jobs: () => [],
    async round() {
      const [ids, now] = [settled.keys().join(), context.terminal.nowEpochMs()]
      if (ids === '' || (ids === known && now < dueEpochMs)) return pauseMsMin
      const scheduler = await openOwnerScheduler(context, (await custody.list()).scheduler)
      const release = await custody.lock(placeholderLock)
      await resolveDependents(context, scheduler, []).finally(release)
      pauseMs = ids === known ? Math.min(pauseMsMax, pauseMs * 1.2) : pauseMsMin
      ;[known, dueEpochMs] = [ids, now + pauseMs]
      return pauseMsMin
    },
  }
}
