// Divides a limit among users. Each gets at most half of what the others leave, so that no user
// can exhaust it.

import { addCount } from '../system/add-count.ts'

export interface Shares {
  /**
   * Takes one unit until the result is first disposed. Returns undefined if none is available.
   *
   * @param user undefined if only the total is limited
   */
  take(user: string | undefined): Disposable | undefined
}

export function openShares(max: number): Shares {
  const takenByUser = new Map<string | undefined, number>()
  let taken = 0
  const add = (user: string | undefined, count: 1 | -1): void => {
    taken += count
    addCount(takenByUser, user, count)
  }
  return {
    take(user) {
      const own = user === undefined ? 0 : (takenByUser.get(user) ?? 0)
      if (taken + own >= max) return undefined
      add(user, 1)
      let isHeld = true
      return {
        [Symbol.dispose]() {
          if (isHeld) add(user, -1)
          isHeld = false
        },
      }
    },
  }
}
