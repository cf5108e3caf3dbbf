// Adapts the number of concurrent upload requests to the site's capacity, and repeats those that it
// refuses as `busy`. A user's parallel commands have one share of the site's memory for request
// bodies, and cannot see each other. It must also run in a browser.

import { codeOf } from '../system/failure.ts'

export type Pause = (milliseconds: number) => Promise<unknown>

/** Sends a request that can be repeated. Once one has failed, all later attempts throw its error. */
type Send = <Result>(request: () => Promise<Result>) => Promise<Result>

const initialSize = 2
const [pauseMsMin, pauseMsMax] = [100, 2_000]
/** An upload fails once it has paused for this long without progress. */
const stalledMsMax = 300_000

/** Without `pause`, the size is fixed and no request is repeated. */
export function openUploadWindow(sizeMax: number, pause: Pause | undefined): Send {
  let size = pause ? Math.min(initialSize, sizeMax) : sizeMax
  let [active, stalledMs, wasBusy] = [0, 0, false]
  const errors: unknown[] = []
  const waiting: (() => void)[] = []
  return async (request) => {
    for (;;) {
      while (active + 1 > size) await new Promise<void>((resolve) => waiting.push(resolve))
      if (errors.length > 0) throw errors[0]
      active++
      try {
        const result = await request()
        size = Math.min(sizeMax, size + (wasBusy ? 1 / sizeMax : 1))
        stalledMs = 0
        return result
      } catch (error) {
        if (!pause || codeOf(error) !== 'busy' || stalledMs >= stalledMsMax) {
          errors.push(error)
          throw error
        }
        const pauseMs = Math.min(pauseMsMax, pauseMsMin + stalledMs)
        size = 1
        wasBusy = true
        stalledMs += pauseMs
        await pause(pauseMs)
      } finally {
        active--
        for (const resume of waiting.splice(0)) resume()
      }
    }
  }
}
