// Notifies administrators of health findings: once when a finding has persisted for some minutes,
// and once when it is resolved. After a daemon restart, unresolved findings are reported again.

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
    const problems = new Map(
      findings
        .filter(({ severity }) => severity !== 'info')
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
