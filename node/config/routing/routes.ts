// The key `scheduler.routes`. Its descriptions here are the only source of its documentation.

import * as v from 'valibot'
import { mebibyte } from '../../../protocol/base/units.ts'
import type { SchedulerKind } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Quantity, TaskLimit } from '../../../protocol/rules/market/routes.ts'
import type { Route } from '../../scheduler/capacity.ts'
import * as fields from '../fields.ts'

const routesMax = 32
const name = '[A-Za-z0-9][A-Za-z0-9_.:@-]{0,127}'
const named = (expected: string) => v.optional(fields.text(expected, new RegExp(`^${name}$`)))
const count = v.optional(fields.integer({ min: 0, max: 1_000_000 }))
const walltime = v.optional(fields.seconds({ min: 1, max: 366 * 86_400 }))
const memory = v.optional(fields.bytes({ min: mebibyte, max: 2 ** 52 }))

const routeSchema = v.strictObject({
  walltime_min: walltime,
  walltime_max: walltime,
  cores_min: count,
  cores_max: count,
  nodes_min: count,
  nodes_max: count,
  gpus_min: count,
  gpus_max: count,
  memory_min: memory,
  memory_max: memory,
  gpu_model: named('a GPU model such as "a100"'),
  queue: v.optional(
    fields.text('a name, or a list such as "short,long"', new RegExp(`^${name}(,${name}){0,15}$`)),
  ),
  omit_queue: v.optional(fields.flag()),
  cores_per_gpu: v.optional(fields.integer({ min: 1, max: 1_024 })),
  qos: named('a QOS name'),
  account: named('an account name'),
  constraint: v.optional(fields.text('an expression on one line', /^[^\u0000\n]{1,1000}$/)),
  memory: v.optional(fields.word('node', 'core', 'gpu', 'none'), 'node'),
  arguments: v.optional(fields.words('options such as ["--exclusive"]'), []),
})

type RouteRead = v.InferOutput<typeof routeSchema>

export const routesKey = fields.key(
  'Ordered list of the ways to submit a task. The first route applies whose conditions hold and ' +
    'whose nodes and limits allow the task; without one, the site does not bid. Conditions, all ' +
    'inclusive: walltime_min, walltime_max, cores_min, cores_max, nodes_min, nodes_max, gpus_min, ' +
    'gpus_max, memory_min and memory_max (per node), and gpu_model. Options: queue (the ' +
    'partition), qos, account, constraint (in the syntax of the scheduler), arguments, cores_per_gpu (the least to request), memory ' +
    '(request it per "node", "core" or "gpu", or "none"), and omit_queue = true if a submit ' +
    "filter selects the queue. If the section also sets a partition or queue, only routes to it apply; if none leads to it, it is used as without routes. 'gridnode init' drafts the routes of Slurm.",
  v.pipe(
    v.array(v.unknown(), 'expected a list of tables such as [{ queue = "long" }]'),
    // Messages number the routes from 1.
    v.transform((all): unknown => Object.fromEntries(all.map((one, at) => [at + 1, one]))),
    fields.tableOf(
      'routes',
      { expected: 'a number', ok: () => true, max: routesMax },
      fields.section('[scheduler.routes]', routeSchema),
    ),
    v.transform((all) => all.map(([, read], position) => routeOf(read, position))),
    v.metadata({
      table: undefined,
      takes: 'a list of tables such as { gpus_min = 1, queue = "gpu" }',
    }),
  ) as fields.Field<readonly Route[]>,
  [],
)

function routeOf(read: RouteRead, position: number): Route {
  const source = `route ${position + 1}`
  const range = (
    quantity: Quantity,
    min: number | undefined,
    max: number | undefined,
  ): TaskLimit[] =>
    (min ?? max) === undefined
      ? []
      : [{ quantity, source, ...(min !== undefined && { min }), ...(max !== undefined && { max }) }]
  const inMib = (bytes: number | undefined) => bytes && Math.floor(bytes / mebibyte)
  const needsGpu = read.gpu_model !== undefined || read.memory === 'gpu'
  return {
    position,
    conditions: [
      ...range('gpus', needsGpu ? Math.max(1, read.gpus_min ?? 1) : read.gpus_min, read.gpus_max),
      ...range('nodes', read.nodes_min, read.nodes_max),
      ...range('cores', read.cores_min, read.cores_max),
      ...range('nodeMemory', inMib(read.memory_min), inMib(read.memory_max)),
      ...range('walltime', read.walltime_min, read.walltime_max),
    ],
    gpuModel: read.gpu_model,
    queue: read.queue,
    omitsQueue: read.omit_queue ?? false,
    coresPerGpu: read.cores_per_gpu,
    qos: read.qos,
    account: read.account,
    constraint: read.constraint,
    memory: read.memory,
    arguments: read.arguments,
  }
}

interface RoutesRead {
  readonly scheduler: { readonly kind?: SchedulerKind; readonly routes?: readonly Route[] }
}

/** Yields an error for each route that can never apply, or has an option that would be ignored. */
export function* routeIssues({
  scheduler: { kind = 'embedded', routes = [] },
}: RoutesRead): fields.Issues {
  for (const route of routes) {
    const { position, conditions, queue, qos, memory: style, omitsQueue } = route
    const isOneOf = (...kinds: readonly SchedulerKind[]): boolean => kinds.includes(kind)
    const problems = [
      conditions.some(({ min = 0, max = Infinity }) => min > max) &&
        'a minimum exceeds its maximum',
      qos !== undefined && !isOneOf('slurm', 'torque') && `${kind} has no QOS; use arguments`,
      (queue !== undefined || omitsQueue) && isOneOf('htcondor') && 'htcondor has no queues',
      queue?.includes(',') &&
        isOneOf('pbs', 'torque') &&
        `${kind} accepts only one queue per route`,
      (style === 'core' || style === 'gpu') &&
        !isOneOf('slurm') &&
        `memory = "${style}" requires slurm; expected "node" or "none"`,
      isOneOf('slurm') &&
        route.arguments.some((one) => !one.startsWith('-')) &&
        'expected arguments such as "--comment=grid", each with its value',
      isOneOf('slurm') &&
        route.arguments.some((one) => /^(--partition|-p)/.test(one)) &&
        'select the partition with queue, not in arguments',
    ]
    for (const problem of problems) {
      if (problem) yield [['scheduler', 'routes', String(position + 1)], problem]
    }
  }
}
