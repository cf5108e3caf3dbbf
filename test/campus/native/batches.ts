// Runs tests in batches that share one state of the campus, such as a full home.
// The first test of a batch runs all bodies to their end, and each test reports its own outcome.

import { isSelected, type Context, type Suite } from '../../harness.ts'

type Adder<Body> = (t: Suite, name: string, body: Body) => void

/** A batch may have tests of several files. `start` returns one promise for each body. */
export function testBatch<Body>(
  start: (ctx: Context, bodies: readonly Body[]) => Promise<Promise<unknown>[]>,
): Adder<Body> {
  const unstarted = new Set<Body>()
  const outcomes = new Map<Body, Promise<unknown>>()
  return (t, name, body) => {
    // A test that is selected by the name of its suite runs alone.
    if (isSelected('', name)) unstarted.add(body)
    t(name, async (ctx) => {
      if (!outcomes.has(body)) {
        const bodies = [...unstarted.add(body)]
        unstarted.clear()
        const started = start(ctx, bodies)
        for (const [at, one] of bodies.entries()) {
          outcomes.set(
            one,
            started.then((all) => all[at]),
          )
        }
        await Promise.allSettled(outcomes.values())
      }
      await outcomes.get(body)
    })
  }
}

/** Returns a function that adds tests to `t` as one batch. */
export function inOneBatch(t: Suite) {
  type Body = (ctx: Context) => Promise<unknown>
  const add = testBatch<Body>(async (ctx, bodies) => bodies.map((body) => body(ctx)))
  return (name: string, body: Body): void => add(t, name, body)
}

/** Returns commands that wait for a condition. A login shell for each poll would cost far more. */
export function shellWait(condition: string): string {
  return `until ${condition}; do ((SECONDS < 300)) || exit; sleep 0.5; done`
}
