// Lets concurrent calls share one run of a query, a command or a write.
//
// Invariants: a run begins after all of its calls, so its result is as current as that of a run for
// each. Runs never overlap.

import { clock } from '../system/clock.ts'

/** @param pause follows each run. The calls during a run and its pause share the next. */
export function sharedRuns<Item, Result>(
  run: (items: readonly Item[]) => Promise<Result>,
  pause: () => Promise<unknown> = async () => undefined,
): (item: Item) => Promise<Result> {
  let next: { readonly items: Item[]; readonly result: Promise<Result> } | undefined
  let previous: Promise<unknown> = Promise.resolve()
  return (item) => {
    if (!next) {
      const items: Item[] = []
      const result = previous.then(async () => {
        // The callers that the same event has resumed get their turns first.
        await clock.sleep(0)
        next = undefined
        return run(items)
      })
      ;[next, previous] = [{ items, result }, result.then(pause, pause)]
    }
    next.items.push(item)
    return next.result
  }
}
