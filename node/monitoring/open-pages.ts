// Counts the console pages being viewed. Each browser reports its number with every request for
// changes, which it repeats within half a minute. Pages that are no longer reported are closed or
// hidden.

import { clock as systemClock } from '../system/clock.ts'

const validMs = 40_000
const browsersMax = 10_000

export interface OpenPages {
  /** Records a report. `browser` is the browser's key. */
  seen(browser: string, pages: number): void
  count(): number
}

export function openPagesSeen(clock: Pick<typeof systemClock, 'now'> = systemClock): OpenPages {
  /** Ordered by the time of the last report. */
  const browsers = new Map<string, { readonly pages: number; readonly untilEpochMs: number }>()
  const dropOld = (): void => {
    for (const [browser, { untilEpochMs }] of browsers) {
      if (untilEpochMs > clock.now() && browsers.size <= browsersMax) return
      browsers.delete(browser)
    }
  }
  return {
    seen(browser, pages) {
      browsers.delete(browser)
      browsers.set(browser, { pages, untilEpochMs: clock.now() + validMs })
      dropOld()
    },
    count() {
      dropOld()
      return [...browsers.values()].reduce((sum, { pages }) => sum + pages, 0)
    },
  }
}
