// Keeps sites trading: each route runs one job after another. Tests wait for its progress.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { jobOf } from '../federation.ts'
import { submit } from '../jobs.ts'
import type { Site } from '../site.ts'

export type Route = readonly [home: Site, host: Site, allocation?: string]

export interface Trade {
  /** Resolves when this many further jobs are done. */
  progress(jobs: number): Promise<void>
  /** Resolves when a job between the sites that was submitted after this call is done. */
  newJob(one: Site, two: Site): Promise<void>
  /** Submits no more jobs from or to these sites, and abandons the running ones. */
  suspend(...sites: Site[]): Promise<void>
  resume(): void
}

export function submitOn([home, host, allocation]: Route): Promise<string> {
  const options = { sites: [host.name as SiteName], ...(allocation && { allocation }) }
  return submit(home, { script: '#!/bin/sh\nsleep 1\n', options })
}

export function startTrade(ctx: Context, routes: readonly Route[]): Trade {
  const active = new Set<Route>()
  const loops = new Map<Route, Promise<void>>()
  const done: { route: Route; number: number }[] = []
  let submitted = 0
  let failure: string | undefined
  const unless = () => failure

  async function repeat(route: Route): Promise<void> {
    while (active.has(route)) {
      const number = ++submitted
      const job = await submitOn(route)
      const { state, note } = await eventually(async () => {
        const detail = await jobOf(route[0], job)
        const isOver = ['done', 'failed', 'expired'].includes(detail.state)
        return isOver || !active.has(route) ? detail : undefined
      })
      if (!active.has(route)) return
      assert.equal(state, 'done', note)
      done.push({ route, number })
    }
  }

  const trade: Trade = {
    async progress(jobs) {
      const total = done.length + jobs
      await eventually(() => done.length >= total, { unless })
    },
    async newJob(one, two) {
      const last = submitted
      await eventually(
        () =>
          done.some(
            ({ route, number }) => number > last && route.includes(one) && route.includes(two),
          ),
        { what: `${one.name} and ${two.name} trade`, unless },
      )
    },
    async suspend(...sites) {
      const affected = routes.filter((route) => sites.some((site) => route.includes(site)))
      for (const route of affected) active.delete(route)
      for (const route of affected) await loops.get(route)
      assert.equal(failure, undefined)
    },
    resume() {
      for (const route of routes.filter((one) => !active.has(one))) {
        active.add(route)
        loops.set(
          route,
          repeat(route).catch((error: Error) => void (failure ??= error.stack)),
        )
      }
    },
  }
  ctx.after(() => trade.suspend(...routes.map(([home]) => home)))
  trade.resume()
  return trade
}
