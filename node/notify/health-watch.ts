// Notifies administrators of health findings: once when a finding has persisted for some minutes,
// and once when it is resolved. After a daemon restart, unresolved findings are reported again.
// Each new member is reported at once, and has no resolution.

import type { Finding, HealthResponse } from '../../protocol/api/health.ts'
import { clock, type Timer } from '../system/clock.ts'
import type { HealthNotice } from './notification-text.ts'

interface HealthWatch {
  /** Starts polling if notifications are configured. Polling stops when they no longer are. */
  start(): void
  stop(): void
}

interface Known {
  readonly finding: Finding
  readonly sinceEpochMs: number
  readonly isNotified: boolean
}

const memberChecks: ReadonlySet<string> = new Set(['new_members', 'unapproved_members'])

export function openHealthWatch(parts: {
  readonly everyMs: number
  readonly afterMs: number
  isWanted(): boolean
  health(): Promise<HealthResponse>
  /** Throws if delivery fails. It is then retried at the next poll. */
  tell(notice: HealthNotice): Promise<void>
}): HealthWatch {
  const known = new Map<string, Known>()
  let timer: Timer | undefined
  let isStopped = false
  /** By check: when the newest member that was reported arrived. */
  const announced = new Map<string, number>()

  const notify = async (one: Known, isOver: boolean): Promise<boolean> => {
    const epochMs = isOver ? clock.now() : one.sinceEpochMs
    return parts.tell({ kind: 'health', epochMs, isOver, finding: one.finding }).then(
      () => true,
      () => false,
    )
  }

  const poll = async (): Promise<void> => {
    const { findings } = await parts.health()
    const now = clock.now()
    for (const finding of findings) {
      const { check, sinceEpochMs = 0 } = finding
      if (!memberChecks.has(check) || sinceEpochMs <= (announced.get(check) ?? 0)) continue
      const isSent = await notify({ finding, sinceEpochMs, isNotified: false }, false)
      if (isSent) announced.set(check, sinceEpochMs)
    }
    const problems = new Map(
      findings
        .filter(({ check, severity }) => severity !== 'info' && !memberChecks.has(check))
        .map((finding) => [finding.check, finding]),
    )
    for (const [check, finding] of problems) {
      const one = known.get(check) ?? { finding, sinceEpochMs: now, isNotified: false }
      const isDue = !one.isNotified && now - one.sinceEpochMs >= parts.afterMs
      const isNotified = one.isNotified || (isDue && (await notify({ ...one, finding }, false)))
      known.set(check, { finding, sinceEpochMs: one.sinceEpochMs, isNotified })
    }
    for (const [check, one] of known) {
      if (problems.has(one.finding.check)) continue
      if (!one.isNotified || (await notify(one, true))) known.delete(check)
    }
  }

  const schedule = (): void => {
    timer = clock.after(parts.everyMs, () => {
      void poll()
        .catch(() => undefined)
        .finally(() => {
          timer = undefined
          if (!isStopped && parts.isWanted()) schedule()
        })
    })
  }

  return {
    start() {
      if (!timer && !isStopped && parts.isWanted()) schedule()
    },
    stop() {
      isStopped = true
      timer?.stop()
    },
  }
}
