// Drafts `scheduler.routes` from the partitions and QOS of a cluster.
//
// Invariants: a draft has only partitions that are open to all users and not preempted by the
// default one. Each route accepts some task that no earlier route does. No job is submitted.

import type { Quantity, RouteOption } from '../../../protocol/rules/market/routes.ts'
import type { BatchShell } from '../batch/dialect.ts'
import { SchedulerFailure } from '../driver.ts'
import { routeOptions } from '../routes.ts'
import { parseNodeRows, parseNodes } from './capacity.ts'
import { nodesArguments } from './commands.ts'
import { admits, defaultQosOf, listOf, withPolicy } from './policy.ts'
import { openSettings, type Fields, type SlurmSettings } from './settings.ts'

/** The keys of a route, as in the configuration. */
export interface DraftRoute {
  readonly gpus_min?: number
  readonly queue: string
  readonly qos?: string
  readonly memory?: 'core' | 'none'
  readonly omit_queue?: true
}

interface Candidate {
  readonly route: DraftRoute
  readonly option: RouteOption
  readonly isDefault: boolean
  readonly isDefaultQos: boolean
}

const routesMax = 15

/** Returns an empty list if the default partition and the usual options suffice. */
export async function draftSlurmRoutes(
  shell: BatchShell,
  signal: AbortSignal,
): Promise<DraftRoute[]> {
  const settings = await openSettings().read(shell, signal)
  const nodes = await shell.output(['sinfo', ...nodesArguments()], signal)
  const candidates = candidatesOf(settings, nodes)
  const routes = candidates.map(({ route }) => route)
  try {
    for (const [at, one] of candidates.entries())
      routes[at] = await acceptedForm(shell, one, signal)
  } catch (error) {
    // Slurm has responded, so it remains the site's scheduler. The probe tests the remaining routes.
    if (signal.aborted || !(error instanceof SchedulerFailure)) throw error
  }
  const isUsual = routes.length === 1 && Object.keys(routes[0]!).length === 1
  return isUsual && candidates[0]!.isDefault ? [] : routes
}

/** @param nodes the output of `sinfo -N` */
export function candidatesOf(settings: SlurmSettings, nodes: string): Candidate[] {
  const byDefault = settings.partitions.find((one) => one.get('Default') === 'YES')
  const withoutGpus = (parseNodeRows(nodes) ?? []).filter((row) => row.usable && row.gpus === 0)
  const all = settings.partitions
    .filter((one) => one === byDefault || isOpen(one, byDefault))
    .flatMap((partition) => {
      const queue = partition.get('PartitionName')!
      const seen = parseNodes(nodes, queue)
      if (!seen?.queues[0] || seen.coresTotal === 0) return []
      const isDefault = partition === byDefault
      const isForGpus =
        !isDefault &&
        (byDefault !== undefined || withoutGpus.length > 0) &&
        !withoutGpus.some((row) => row.partition === queue)
      return qosOf(settings, partition).map(({ qos, isDefaultQos }): Candidate => {
        const limited = withPolicy(seen.queues[0]!, settings, { qos })
        const capacity = { ...seen, queues: [limited], tasksQueued: 0, tasksRunning: 0 }
        const [option] = routeOptions({ ...capacity, routes: [capacity] })
        const route = {
          ...(isForGpus && { gpus_min: 1 }),
          queue,
          ...(qos !== undefined && { qos }),
        }
        return { route, option: option!, isDefault, isDefaultQos }
      })
    })
  const rank = ({ option, isDefault, isDefaultQos, route }: Candidate): number[] => [
    Number(!isDefault),
    route.gpus_min ?? 0,
    rangeOf(option, 'nodeMemory').max,
    Number(!isDefaultQos),
    rangeOf(option, 'walltime').max,
  ]
  const kept: Candidate[] = []
  for (const one of all.toSorted((a, b) => compare(rank(a), rank(b)))) {
    if (kept.length < routesMax && !kept.some((earlier) => covers(earlier, one))) kept.push(one)
  }
  return kept
}

function compare(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((value, index) => value !== b[index])
  return at < 0 ? 0 : a[at]! - b[at]!
}

function isOpen(partition: Fields, byDefault: Fields | undefined): boolean {
  const open = {
    State: 'UP',
    Hidden: 'NO',
    RootOnly: 'NO',
    ReqResv: 'NO',
    AllowGroups: 'ALL',
    AllowAccounts: 'ALL',
  }
  const tierOf = (one: Fields | undefined): number => Number(one?.get('PriorityTier') ?? 1)
  const isPreempted =
    partition.get('PreemptMode') !== 'OFF' && tierOf(partition) < tierOf(byDefault)
  return (
    !isPreempted &&
    Object.entries(open).every(([key, value]) => (partition.get(key) ?? value) === value)
  )
}

/** A QOS is named only if there is a choice, or if the partition does not admit the default one. */
function qosOf(
  { associations }: SlurmSettings,
  partition: Fields,
): { readonly qos: string | undefined; readonly isDefaultQos: boolean }[] {
  const own = associations.filter((one) => one.get('User') !== '')
  const defaults = own.length > 0 ? own.map(defaultQosOf) : ['normal']
  const listed =
    own.length > 0 ? own.flatMap((one) => listOf(one, 'QOS')) : listOf(partition, 'AllowQos')
  const names = [...new Set(listed)].filter(
    (name) => name !== 'ALL' && admits(partition, 'Qos', name),
  )
  if (names.length <= 1 && defaults.every((name) => admits(partition, 'Qos', name))) {
    return [{ qos: undefined, isDefaultQos: true }]
  }
  return names.map((qos) => ({ qos, isDefaultQos: defaults.includes(qos) }))
}

function rangeOf(
  { limits, nodeLimits }: RouteOption,
  wanted: Quantity,
): Record<'min' | 'max', number> {
  const own = [...limits, ...nodeLimits].filter(({ quantity }) => quantity === wanted)
  return {
    min: Math.max(0, ...own.map(({ min = 0 }) => min)),
    max: Math.min(Number.MAX_SAFE_INTEGER, ...own.map(({ max = Infinity }) => max)),
  }
}

const compared = ['walltime', 'cores', 'nodes', 'gpus', 'nodeCores', 'nodeMemory'] as const

function covers(earlier: Candidate, { route, option }: Candidate): boolean {
  return (
    (earlier.route.gpus_min ?? 0) <= (route.gpus_min ?? 0) &&
    (option.gpuModels ?? []).every((model) => earlier.option.gpuModels?.includes(model)) &&
    compared.every((quantity) => {
      const [wide, narrow] = [rangeOf(earlier.option, quantity), rangeOf(option, quantity)]
      return wide.min <= narrow.min && wide.max >= narrow.max
    })
  )
}

const forms = [
  {},
  { memory: 'core' },
  { memory: 'none' },
  { omit_queue: true },
  { memory: 'core', omit_queue: true },
  { memory: 'none', omit_queue: true },
] as const

/**
 * Returns the first form of the route that the site's submit filter accepts. If it accepts none, the
 * cause may be this user, who need not be a job account, and the route is kept.
 */
async function acceptedForm(
  shell: BatchShell,
  { route, option }: Candidate,
  signal: AbortSignal,
): Promise<DraftRoute> {
  const nodes = Math.max(1, rangeOf(option, 'nodes').min)
  const perNode = (quantity: Quantity, least: number): number =>
    Math.max(least, Math.ceil(rangeOf(option, quantity).min / nodes))
  const [gpus, memory] = [perNode('gpus', route.gpus_min ?? 0), perNode('memory', 1)]
  for (const form of forms) {
    const tried: DraftRoute = { ...route, ...form }
    const argv = [
      'sbatch',
      '--test-only',
      `--nodes=${nodes}`,
      `--cpus-per-task=${perNode('cores', 1)}`,
      `--time=${Math.floor(Math.min(3_600, rangeOf(option, 'walltime').max) / 60)}`,
      ...(gpus > 0 ? [`--gres=gpu:${gpus}`] : []),
      ...(tried.omit_queue ? [] : [`--partition=${route.queue}`]),
      ...(route.qos === undefined ? [] : [`--qos=${route.qos}`]),
      ...(tried.memory === 'none' ? [] : [`--mem${tried.memory ? '-per-cpu' : ''}=${memory}M`]),
      '--wrap=true',
    ]
    if ((await shell.run({ argv }, signal)).code === 0) return tried
  }
  return route
}
