// Tells administrators what health finds: once when it has lasted for some minutes, and once when
// it is over. After a restart of the node what is still wrong is told again.

import type { Finding, HealthResponse } from '../http/api/health.ts'
import { clock, type Timer } from '../system/clock.ts'
import type { HealthNotice } from './notification-text.ts'

export interface HealthWatch {
  /** Begins to look when somebody wants to know, and ends when nobody does. */
  look(): void
  stop(): void
}

interface Known {
  readonly finding: Finding
  readonly sinceEpochMs: number
  readonly isTold: boolean
}

export function openHealthWatch(parts: {
  readonly everyMs: number
  readonly afterMs: number
  isWanted(): boolean
  health(): Promise<HealthResponse>
  /** Throws when it was not taken: then it is tried at the next look. */
  tell(notice: HealthNotice): Promise<void>
}): HealthWatch {
  const known = new Map<string, Known>()
  let timer: Timer | undefined
  let isStopped = false

  const tell = async (one: Known, isOver: boolean): Promise<boolean> => {
    const epochMs = isOver ? clock.now() : one.sinceEpochMs
    return parts.tell({ kind: 'health', epochMs, isOver, finding: one.finding }).then(
      () => true,
      () => false,
    )
  }

  const see = async (): Promise<void> => {
    const { findings } = await parts.health()
    const now = clock.now()
    const grave = new Map(
      findings
        .filter(({ severity }) => severity !== 'info')
        .map((finding) => [finding.check, finding]),
    )
    for (const [check, finding] of grave) {
      const one = known.get(check) ?? { finding, sinceEpochMs: now, isTold: false }
      const isDue = !one.isTold && now - one.sinceEpochMs >= parts.afterMs
      const isTold = one.isTold || (isDue && (await tell({ ...one, finding }, false)))
      known.set(check, { finding, sinceEpochMs: one.sinceEpochMs, isTold })
    }
    for (const [check, one] of known) {
      if (grave.has(one.finding.check)) continue
      if (!one.isTold || (await tell(one, true))) known.delete(check)
    }
  }

  const again = (): void => {
    timer = clock.after(parts.everyMs, () => {
      void see()
        .catch(() => undefined)
        .finally(() => {
          timer = undefined
          if (!isStopped && parts.isWanted()) again()
        })
    })
  }

  return {
    look() {
      if (!timer && !isStopped && parts.isWanted()) again()
    },
    stop() {
      isStopped = true
      timer?.stop()
    },
  }
}
