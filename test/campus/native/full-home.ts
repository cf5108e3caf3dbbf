// Runs a batch of tests at a full cluster, and frees the cluster when all of them are ready for that.

import type { Context, Suite } from '../../harness.ts'
import { fill, free } from '../placement/full-clusters.ts'
import type { SharedCampus } from '../shared.ts'
import { testBatch } from './batches.ts'

export interface FullHome {
  readonly ctx: Context
  readonly campus: SharedCampus
  /** A user that only the tests of this suite have. */
  readonly owner: string
  /** Resolves when the cluster is free, after each test of the batch has called it or has ended. */
  readonly empty: () => Promise<void>
}

type Body = (home: FullHome) => Promise<unknown>

/** Returns the function that adds a test. Its body may run before the hooks of a later suite. */
export function whileFull(open: () => Promise<SharedCampus>, id: 'slurm' | 'sge') {
  const add = testBatch<readonly [Suite, Body]>(async (ctx, tests) => {
    const campus = await open()
    const suites = new Set(tests.map(([t]) => t))
    const owners = new Map([...suites].map((t) => [t, campus.newUser(ctx)]))
    await fill(campus.site(id))
    const ready = tests.map(() => Promise.withResolvers<void>())
    const freed = Promise.all(ready.map(({ promise }) => promise)).then(() => free(campus.site(id)))
    return tests.map(async ([t, body], at) => {
      const empty = (): Promise<void> => {
        ready[at]!.resolve()
        return freed
      }
      try {
        await body({ ctx, campus, owner: owners.get(t)!, empty })
      } finally {
        await empty()
      }
    })
  })
  return (t: Suite, name: string, body: Body): void => add(t, name, [t, body])
}
