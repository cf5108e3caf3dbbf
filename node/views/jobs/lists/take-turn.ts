// Lets other requests run between the pages of long listings.

import { clock } from '../../../system/clock.ts'

let last = Promise.resolve()

/**
 * Resolves for one caller per turn of the event loop, in order of the calls. A short request thus
 * waits for one page, however many listings are in progress.
 */
export function takeTurn(): Promise<void> {
  return (last = last.then(() => clock.sleep(0)))
}
