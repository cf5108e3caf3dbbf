// Runs independent tests at the same time, because a test of a job mostly waits.

import type { Suite } from '../harness.ts'

type Body = () => Promise<unknown>

/**
 * Returns a function that adds a test to `t`. Each such test also starts the next ones, up to
 * `width` in all, so no other test may be added between them.
 */
export function overlapping(t: Suite, width: number): (name: string, body: Body) => void {
  const bodies: Body[] = []
  const started = new Map<Body, Promise<unknown>>()
  const start = (body: Body): Promise<unknown> => {
    const result = started.get(body) ?? body()
    started.set(body, result)
    // Its own test reports a failure, not the test during which it happens.
    result.catch(() => undefined)
    return result
  }
  t.after(() => Promise.allSettled(started.values()))
  return (name, body) => {
    const at = bodies.push(body) - 1
    t(name, () => bodies.slice(at, at + width).map(start)[0])
  }
}
