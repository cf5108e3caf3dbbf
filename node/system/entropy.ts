// The only source of randomness, except for keys, which site/identity.ts generates.

import { randomBytes as systemRandomBytes, randomInt } from 'node:crypto'

export const entropy = {
  /** Returns `count` cryptographically secure random bytes. */
  randomBytes(count: number): Uint8Array {
    return new Uint8Array(systemRandomBytes(count))
  },

  /**
   * Varies `milliseconds` by up to `permille` thousandths, so that daemons do not act in lockstep.
   */
  jitter(milliseconds: number, permille = 250): number {
    const spread = Math.floor((milliseconds * permille) / 1000)
    return spread > 0 ? milliseconds - spread + randomInt(2 * spread + 1) : milliseconds
  },
}
