// Questions of a page that nobody sees wait until somebody does. Browsers open six connections to
// an address for all their tabs, and a question that waits for news at the site keeps one.

import type { ChangedJobs } from '../../../http/api/console.ts'

/** What one notices: whose jobs do something are told of it at once, and then every two seconds. */
const restsMs = { afterQuiet: 1_000, amidChanges: 2_000 }

/** How long to wait before the next question for changes; `tookMs`: until the last answer came. */
export function restMs(tookMs: number): number {
  return tookMs < restsMs.afterQuiet ? restsMs.amidChanges : restsMs.afterQuiet
}

/** What a page says of one job depends on others now and then, such as when it may start. */
const othersMs = 30_000
/** Sums, prices, sites. */
const widerMs = 10_000
const seldomMs = 60_000

/**
 * How old an answer gets before it is asked for again, when these jobs have changed.
 *
 * @param jobs undefined: any may have changed
 * @param everyMs how often it is asked for anyway; what is seldom asked for is a long answer
 */
export function ageMaxMs(path: string, jobs: ChangedJobs | undefined, everyMs = 0): number {
  if (everyMs >= seldomMs) return everyMs
  if (!/^v1\/(view\/)?jobs\b/.test(path)) return widerMs
  return isConcerned(path, jobs) ? 0 : othersMs
}

/** Whether one of these jobs is what the answer is about: a job, or a list of them. */
export function isConcerned(path: string, jobs: ChangedJobs | undefined): boolean {
  if (!jobs) return true
  const [, job] = /jobs\/([0-9a-f]+)/.exec(path) ?? []
  if (job === undefined) return jobs.own.length > 0 || path.includes('whose=all')
  return [...jobs.own, ...jobs.others].some((one) => one.startsWith(job))
}

/** What it needs of `document`. */
interface Page {
  readonly visibilityState: string
  addEventListener(kind: 'visibilitychange', tell: () => void): void
  removeEventListener(kind: 'visibilitychange', tell: () => void): void
}

/** Begins `work` once the page is seen, and again when it was hidden meanwhile. */
export async function whileSeen<Result>(
  page: Page,
  work: (signal: AbortSignal) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  for (;;) {
    const stop = new AbortController()
    await new Promise<void>((resolve) => {
      const look = (): void => {
        if (page.visibilityState === 'hidden') return
        page.removeEventListener('visibilitychange', look)
        resolve()
      }
      page.addEventListener('visibilitychange', look)
      look()
    })
    const look = (): void => {
      if (page.visibilityState === 'hidden') stop.abort()
    }
    page.addEventListener('visibilitychange', look)
    try {
      return await work(signal ? AbortSignal.any([signal, stop.signal]) : stop.signal)
    } catch (error) {
      if (!stop.signal.aborted || signal?.aborted) throw error
    } finally {
      page.removeEventListener('visibilitychange', look)
    }
  }
}
