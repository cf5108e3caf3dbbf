// How many pages of the console people look at. Each browser says it with its question for changes,
// which it asks again within half a minute; what is not told of again is closed or hidden.

import { clock as systemClock } from '../system/clock.ts'

const goodMs = 40_000
const browsersMax = 10_000

export interface OpenPages {
  /** `browser`: its key. */
  seen(browser: string, pages: number): void
  count(): number
}

export function openPagesSeen(clock: Pick<typeof systemClock, 'now'> = systemClock): OpenPages {
  /** The browser that asked last stands last. */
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
      browsers.set(browser, { pages, untilEpochMs: clock.now() + goodMs })
      dropOld()
    },
    count() {
      dropOld()
      return [...browsers.values()].reduce((sum, { pages }) => sum + pages, 0)
    },
  }
}
