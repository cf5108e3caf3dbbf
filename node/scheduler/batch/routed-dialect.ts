// [SELECT-1] Combines one dialect for each route of a site into the site's dialect.

import type { Capacity, Route } from '../capacity.ts'
import { cappedBy } from '../routes.ts'
import type { SchedulerDialect } from './dialect.ts'
import { BatchDriver, type BatchConfig } from './driver.ts'
import { memoizingShell } from './query-batching.ts'

/** Creates the dialect for comma-separated queues, or for the scheduler's default. */
type MakeDialect = (queue: string | undefined, route?: Route) => SchedulerDialect

/** `list`: a job can be submitted to several queues. `none`: the scheduler has no queues. */
type Queues = 'list' | 'single' | 'none'

export function routedDriver(
  config: BatchConfig,
  { queue, queues }: { readonly queue: string | undefined; readonly queues: Queues },
  make: MakeDialect,
): BatchDriver {
  const { routes = [] } = config
  // [SELECT-2] The queue of a price row keeps the options of the routes that lead to it.
  const forQueue = (name: string): SchedulerDialect => {
    const own = routes.filter((route) => route.queue?.split(',').includes(name) ?? true)
    const narrowed = own.map((route) => ({ ...route, queue: name }))
    return routedDialect(make, { queue: name, queues, routes: narrowed })
  }
  const dialect = routedDialect(make, { queue, queues, routes })
  return new BatchDriver(dialect, config, queues === 'none' ? undefined : forQueue)
}

interface Routing {
  readonly queue: string | undefined
  readonly queues: Queues
  readonly routes: readonly Route[]
}

function routedDialect(make: MakeDialect, { queue, queues, routes }: Routing): SchedulerDialect {
  const base = make(queue)
  if (routes.length === 0) return base
  const all = routes
    .map((route) => ({ ...route, queue: route.queue ?? base.queue }))
    .map((route) => ({ route, dialect: make(route.queue, route) }))
  const allowed = base.queue?.split(',')
  const isAllowed = ({ route }: (typeof all)[number]): boolean =>
    !allowed || (route.queue?.split(',').every((name) => allowed.includes(name)) ?? true)
  const excluded = all
    .filter((one) => !isAllowed(one))
    .map(
      ({ route }) =>
        `route ${route.position + 1} is not used, because [scheduler] restricts the site to ` +
        `${base.queue}; remove that setting or the route`,
    )
  if (!all.some(isAllowed)) return withReasons(base, excluded)
  const dialectOf = (route: Route | undefined): SchedulerDialect =>
    all.find((one) => one.route.position === route?.position)?.dialect ?? base
  /** Covers the queues of all routes, whose nodes may overlap. */
  let site = base
  return {
    ...base,
    queue: undefined,
    ...(base.reservations && {
      reservations: {
        ...base.reservations,
        calendar: (shell, signal) => site.reservations!.calendar(shell, signal),
      },
    }),
    submit: (request, script) => dialectOf(request.route).submit(request, script),
    refuse: (submission, capacity) => dialectOf(capacity.route).refuse?.(submission, capacity),
    async capacity(given, signal) {
      const shell = memoizingShell(given)
      const seen: Capacity[] = []
      for (const { route, dialect } of all.filter(isAllowed)) {
        const own = await dialect.capacity(shell, signal)
        seen.push({
          ...own,
          route,
          queues: own.queues.map((one) => cappedBy(one, route.conditions)),
        })
      }
      const routed = seen.flatMap((one) => one.queues)
      const names = [...new Set(routed.map(({ name }) => name))]
      if (queues === 'list' && names.length > 0) site = make(names.join(','))
      const whole = await site.capacity(shell, signal)
      const atMost = (key: 'coresTotal' | 'coresFree' | 'gpusTotal' | 'gpusFree'): number =>
        Math.min(
          whole[key] ?? 0,
          seen.reduce((sum, one) => sum + (one[key] ?? 0), 0),
        )
      return {
        ...whole,
        coresTotal: atMost('coresTotal'),
        coresFree: atMost('coresFree'),
        gpusTotal: atMost('gpusTotal'),
        gpusFree: atMost('gpusFree'),
        queues: routed,
        routes: seen,
        reasons: [...new Set([...excluded, ...seen.flatMap(({ reasons = [] }) => reasons)])],
      }
    },
  }
}

function withReasons(dialect: SchedulerDialect, reasons: readonly string[]): SchedulerDialect {
  return {
    ...dialect,
    async capacity(shell, signal) {
      const seen = await dialect.capacity(shell, signal)
      return { ...seen, reasons: [...(seen.reasons ?? []), ...reasons] }
    },
  }
}
