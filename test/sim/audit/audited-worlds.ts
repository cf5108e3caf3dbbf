// Adds exports at random times, and their audit, to scripted simulations.

import type { suite } from '../../harness.ts'
import { createWorld } from '../world.ts'
import { auditExports } from './audits.ts'
import { startExports } from './exports.ts'

const exportEveryMs = 3_000

/** Returns a `createWorld` whose worlds are audited after each test of the suite. */
export function auditedWorlds(t: ReturnType<typeof suite>): typeof createWorld {
  const audits: (() => Promise<unknown>)[] = []
  t.after.each(async () => {
    for (const audit of audits.splice(0)) await audit()
  })
  return (profile, options) => {
    const world = createWorld(profile, options)
    const exports = startExports(world, exportEveryMs)
    audits.push(() => auditExports(world, exports, 1))
    return world
  }
}
