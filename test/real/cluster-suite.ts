// Gives each of several overlapping tests a cluster to itself while it runs.

import type { Context, Suite } from '../harness.ts'
import { overlappingSuite } from '../overlap.ts'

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
