// Provides the final state of a run with payments, for tests that corrupt it. The run happens once,
// and each caller gets its state restored.

import { profileOf } from '../profile.ts'
import { run } from '../run.ts'
import type { World } from '../world-state.ts'

let given: { readonly world: World; readonly restore: () => void } | undefined

export function endedWorld(): World {
  given ??= runOnce()
  given.restore()
  return given.world
}

function runOnce(): NonNullable<typeof given> {
  const { world } = run(profileOf(4, { kind: 'calm', sites: 3, jobs: 6 }))
  const steps = world.machines.flatMap(({ disk, process, scheduler, spool }) => {
    const copy = disk.copy()
    return [
      () => disk.putBack(copy),
      refill(spool.taken),
      refill(scheduler.starts as Map<string, number>),
      ...[...process!.loop.tables.values()].map(refill),
    ]
  })
  return { world, restore: () => steps.forEach((step) => step()) }
}

/** Returns a function that restores the current content of a map. */
function refill(map: Map<string, unknown>): () => void {
  const kept = [...map]
  return () => {
    map.clear()
    for (const [key, value] of kept) map.set(key, value)
  }
}
