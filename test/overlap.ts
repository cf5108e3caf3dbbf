// Runs independent tests at the same time, because tests of jobs and schedulers mostly wait. Each
// is reported as an ordinary test.

import { suite, type Body, type Context, type Limits, type Suite } from './harness.ts'

/** Reports the result of a finished body in the context of its test. */
type Report = (ctx: Context) => void

/**
 * Returns a function that adds a test to `t`. Each such test also starts the next ones, up to
 * `width` in all, so no other test may be added between them. They must use `ctx.after` instead of
 * `each` hooks.
 */
export function overlapping(t: Suite, width: number) {
  const starts: (() => Promise<Report>)[] = []
  const started: Promise<Report>[] = []
  let shared: Context
  t.before((ctx) => void (shared = ctx))
  t.after(() => Promise.all(started))
  return (name: string, body: Body, limits?: Limits): void => {
    const at = starts.length
    starts.push(() => (started[at] ??= runBody(body, shared)))
    const test = async (ctx: Context): Promise<void> => {
      const report = await starts.slice(at, at + width).map((start) => start())[0]!
      report(ctx)
    }
    t(name, test, limits)
  }
}

/** Returns a suite in which all tests overlap. */
export function overlappingSuite(name: string, width: number): Suite {
  const t = suite(name)
  return Object.assign(overlapping(t, width), t)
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
