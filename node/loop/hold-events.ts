// Keeps the events of the network from the loop until it has handled `started`. The network opens
// earlier, and a step before that event loses its effects and is not known as a contact [DELIVER-8].

import type { Loop, LoopEvent } from './loop.ts'

/** Returns a loop whose events wait, in their order, until `release` is called. */
export function holdEvents(loop: Loop): Loop & { release(): void } {
  let held: LoopEvent[] | undefined = []
  return {
    ...loop,
    push: (event) => (held ? void held.push(event) : loop.push(event)),
    release() {
      // A step may push further events, which must follow these.
      for (const event of held ?? []) loop.push(event)
      held = undefined
    },
  }
}
