// Suspends requests while the page is hidden, and sets refresh intervals. Browsers allow six
// connections per host across all tabs, and each long poll occupies one.

import type { ChangedJobs } from '../../../../protocol/api/console.ts'

/**
 * Delays between polls: the first change is shown immediately, and further changes every two
 * seconds.
 */
const restsMs = { afterQuiet: 1_000, amidChanges: 2_000 }

/**
 * Returns the delay before the next poll for changes. `tookMs` is the duration of the last poll.
 */
export function restMs(tookMs: number): number {
  return tookMs < restsMs.afterQuiet ? restsMs.amidChanges : restsMs.afterQuiet
}

/** Refresh interval for a job's data when other jobs change, which can affect its start time. */
const othersMs = 30_000
/** Refresh interval for totals, prices and sites. */
const widerMs = 10_000
const seldomMs = 60_000

/**
 * Returns the maximum age of a response after the given jobs have changed.
 *
 * @param jobs undefined if any job may have changed
 * @param everyMs the regular polling interval; a long one indicates a large response
 */
export function ageMaxMs(path: string, jobs: ChangedJobs | undefined, everyMs = 0): number {
  if (everyMs >= seldomMs) return everyMs
  if (!/^v1\/(view\/)?jobs\b/.test(path)) return widerMs
  return isConcerned(path, jobs) ? 0 : othersMs
}

/** Returns whether the response for `path`, a job or a job list, depends on one of these jobs. */
export function isConcerned(path: string, jobs: ChangedJobs | undefined): boolean {
  if (!jobs) return true
  const [, job] = /jobs\/([0-9a-f]+)/.exec(path) ?? []
  if (job === undefined) return jobs.own.length > 0 || path.includes('whose=all')
  // The changes name no numbers, so any of them may concern a job that is requested by number.
  const isNumber = /^[0-9]{1,10}$/.test(job)
  return [...jobs.own, ...jobs.others].some((one) => isNumber || one.startsWith(job))
}

/** The part of `document` that is used here. */
interface Page {
  readonly visibilityState: string
  addEventListener(kind: 'visibilitychange', listener: () => void): void
  removeEventListener(kind: 'visibilitychange', listener: () => void): void
}

/**
 * Runs `work` once the page is visible. Aborts it when the page is hidden and restarts it
 * afterward.
 */
export async function whileVisible<Result>(
  page: Page,
  work: (signal: AbortSignal) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  for (;;) {
    const stop = new AbortController()
    await new Promise<void>((resolve) => {
      const onChange = (): void => {
        if (page.visibilityState === 'hidden') return
        page.removeEventListener('visibilitychange', onChange)
        resolve()
      }
      page.addEventListener('visibilitychange', onChange)
      onChange()
    })
    const onChange = (): void => {
      if (page.visibilityState === 'hidden') stop.abort()
    }
    page.addEventListener('visibilitychange', onChange)
    try {
      return await work(signal ? AbortSignal.any([signal, stop.signal]) : stop.signal)
    } catch (error) {
      if (!stop.signal.aborted || signal?.aborted) throw error
    } finally {
      page.removeEventListener('visibilitychange', onChange)
    }
  }
}
