// Overlaps tests that mostly wait for a scheduler's cycles and timers. Each has a cluster to itself
// while it runs, and is reported as an ordinary test.

import { suite, type Body, type Context, type Limits, type Suite } from '../harness.ts'

/** Reports the result of a finished body in the context of its test. */
type Report = (ctx: Context) => void

/** Runs `width` tests at a time, in order. They must use `ctx.after` instead of `each` hooks. */
export function overlappingSuite(name: string, width: number): Suite {
  const t = suite(name)
  const waiting = new Map<Body, () => Promise<void>>()
  const lanes: Promise<void>[] = []
  let shared: Context
  t.before((ctx) => void (shared = ctx))
  t.after(() => {
    waiting.clear()
    return Promise.all(lanes)
  })
  const runLane = async (): Promise<void> => {
    for (const [body, start] of waiting) {
      waiting.delete(body)
      await start()
    }
  }
  const add = (what: string, body: Body, limits?: Limits): void => {
    const { promise, resolve } = Promise.withResolvers<Report>()
    waiting.set(body, async () => resolve(await runBody(body, shared)))
    const report = async (ctx: Context): Promise<void> => {
      // A filter by name has omitted the earlier tests that still wait.
      if (waiting.has(body)) {
        for (const earlier of waiting.keys()) {
          if (earlier === body) break
          waiting.delete(earlier)
        }
      }
      while (lanes.length < width) lanes.push(runLane())
      const finish = await promise
      finish(ctx)
    }
    t(what, report, limits)
  }
  return Object.assign(add, t)
}

async function runBody(body: Body, shared: Context): Promise<Report> {
  const cleanups: (() => unknown)[] = []
  const errors: unknown[] = []
  let skipReason: string | undefined
  const own: Context = {
    ...shared,
    after: (cleanup) => void cleanups.push(cleanup),
    skip(reason) {
      skipReason = reason
      throw new Error(reason)
    },
  }
  for (let step: Body | undefined = body; step; step = cleanups.pop()) {
    try {
      await step(own)
    } catch (error) {
      errors.push(error)
    }
  }
  return (ctx) => {
    if (skipReason !== undefined) ctx.skip(skipReason)
    if (errors.length > 0) throw errors[0]
  }
}

/** Returns an overlapping suite, and the function that lends a test one of its empty clusters. */
export function clusterSuite<Cluster extends { clear(): Promise<void> }>(
  name: string,
  open: (ctx: Context) => Promise<Cluster>,
): { readonly t: Suite; readonly borrow: (ctx: Context) => Promise<Cluster> } {
  const t = overlappingSuite(name, 3)
  const idle: Cluster[] = []
  let shared: Context
  t.before((ctx) => void (shared = ctx))
  return {
    t,
    async borrow(ctx) {
      const cluster = idle.pop() ?? (await open({ ...shared, skip: (why) => ctx.skip(why) }))
      ctx.after(async () => {
        await cluster.clear()
        idle.push(cluster)
      })
      return cluster
    },
  }
}
