// Selects the queues that are eligible for a submission, and detects submissions that no node can
// run. Some schedulers accept such a job and leave it pending indefinitely. Pure.

import { isGpuSlice, matchingGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import { checkLimits, selectRoute, withCoresPerGpu } from '../../../protocol/rules/market/routes.ts'
import type { Capacity, QueueCapacity } from '../capacity.ts'
import type { Submission, SubmitRefusal } from '../driver.ts'
import { optionOf, routeOptions, sizeOf } from '../routes.ts'
import type { JobRequest } from './dialect.ts'

/**
 * Returns the queues that a submission targets.
 *
 * @param byDefault comma-separated default queues; all queues if omitted
 */
export function queuesOf(
  { queue }: Pick<Submission, 'queue'>,
  { queues }: Pick<Capacity, 'queues'>,
  byDefault?: string,
): readonly QueueCapacity[] {
  const names = (queue ?? byDefault)?.split(',')
  return queues.filter(({ name }) => names === undefined || names.includes(name))
}

/**
 * Returns the default queues, or undefined if the configured extra submit arguments select a queue.
 */
export function defaultQueue(
  name: string | undefined,
  extraArguments: readonly string[] = [],
): string | undefined {
  return extraArguments.some((arg) => arg.startsWith('-q')) ? undefined : name
}

/**
 * Returns those of several requested queues whose limits allow the submission, because some
 * schedulers reject a job that exceeds the limits of any of them. Returns undefined if at most one
 * queue is requested or none is eligible.
 */
export function eligibleQueues(
  submission: Submission,
  capacity: Capacity,
  byDefault?: string,
): readonly QueueCapacity[] | undefined {
  if (!(submission.queue ?? capacity.route?.queue ?? byDefault)?.includes(',')) return undefined
  const size = sizeOf(submission.resources)
  const fitting = queuesOf(submission, capacity, byDefault).filter(
    (queue) => selectRoute([optionOf(queue, capacity)], size).ok,
  )
  return fitting.length > 0 ? fitting : undefined
}

/**
 * Returns the scheduler's name for a GPU model, or undefined if it has none. In that case no model
 * is requested from the scheduler, and the site configuration declares the model. Beside slices,
 * the only whole model is the default, because the scheduler would treat a slice as a GPU.
 */
export function schedulerGpuModel(
  model: string | undefined,
  known: readonly string[] = [],
): string | undefined {
  const whole = known.filter((one) => !isGpuSlice(one))
  const byDefault = whole.length === 1 && known.length > 1 ? whole[0] : undefined
  return (model === undefined ? undefined : matchingGpuModel(model, known)) ?? byDefault
}

/** Rejects a whole GPU where there are only slices. */
export function checkGpuSlices(
  { resources: { gpuModel } }: Pick<Submission, 'resources'>,
  { gpuModels = [] }: Pick<Capacity, 'gpuModels'>,
): SubmitRefusal | undefined {
  if (gpuModel === undefined || gpuModels.length === 0 || !gpuModels.every(isGpuSlice))
    return undefined
  if (matchingGpuModel(gpuModel, gpuModels) !== undefined) return undefined
  const words = `no GPU of the model ${gpuModel}, only slices: ${gpuModels.join(', ')}`
  return { reason: 'tooLarge', words }
}

/**
 * Checks that the requested queue exists and that a task does not exceed its largest node. `queue`
 * is the default queue; undefined means all queues. Limits of zero are ignored, because all nodes
 * may be temporarily down.
 */
export function checkNodeLimits(
  submission: Submission,
  capacity: Capacity,
  queue: string | undefined,
): SubmitRefusal | undefined {
  const { queues } = capacity
  const requested = queuesOf(submission, capacity, queue)
  if (requested.length === 0 && queues.length > 0) {
    const known = queues
      .slice(0, 20)
      .map((one) => one.name)
      .join(', ')
    const words = `unknown queue ${submission.queue ?? queue}: expected one of ${known}`
    return { reason: 'queueUnknown', words }
  }
  const { coresPerTask, memoryBytesPerTask, chunks } = submission.resources
  const coresLimit = Math.max(0, ...requested.map((one) => one.coresPerNodeMax))
  const memoryLimit = Math.max(0, ...requested.map((one) => one.memoryBytesPerNodeMax))
  const cores = chunks ? Math.max(...chunks.map((chunk) => chunk.coresPerNode)) : coresPerTask
  const memory = chunks
    ? Math.max(...chunks.map((chunk) => chunk.memoryBytesPerNode))
    : memoryBytesPerTask
  if (coresLimit > 0 && cores > coresLimit) {
    const words = `${cores} cores per node exceed the limit of ${coresLimit}; request fewer`
    return { reason: 'tooLarge', words }
  }
  if (memoryLimit > 0 && memory > memoryLimit) {
    const words = `${memory} bytes of memory per node exceed the limit of ${memoryLimit}`
    return { reason: 'tooLarge', words }
  }
  return undefined
}

/**
 * [SELECT-1] Returns the capacity of the submission's route, within its queue if that is tracked.
 * The result still has `routes` if none applies.
 */
export function capacityFor({ queue, resources }: Submission, seen: Capacity): Capacity {
  const capacity = seen.named?.find(({ name }) => name === queue)?.capacity ?? seen
  const options = capacity.routes ? routeOptions(capacity) : []
  // Nodes may have gone down since the bid, and the job then waits for them.
  const regardless = options.map(({ nodes: _, ...one }) => ({ ...one, nodeLimits: [] }))
  for (const candidates of options.length > 0 ? [options, regardless] : []) {
    const selected = selectRoute(candidates, sizeOf(resources))
    if (selected.ok)
      return capacity.routes!.find((one) => one.route?.position === selected.value.route)!
  }
  return capacity
}

/** Returns the queue that the submit command names. */
export function queueOf({ queue, route }: JobRequest, byDefault?: string): string | undefined {
  return route?.omitsQueue ? undefined : (queue ?? byDefault)
}

/** Rejects a submission that no route accepts, or that exceeds the policy of all its queues. */
export function checkPolicy(
  submission: Submission,
  capacity: Capacity,
  defaultQueue: string | undefined,
): SubmitRefusal | undefined {
  const size = sizeOf(submission.resources)
  if (capacity.routes) {
    const options = routeOptions(capacity)
    const selected = options.length > 0 ? selectRoute(options, size) : undefined
    if (selected?.ok === false) return { reason: 'tooLarge', words: selected.refusal.detail }
    return { reason: 'queueUnknown', words: capacity.reasons?.[0] ?? 'no route has a queue' }
  }
  const candidates = queuesOf(submission, capacity, defaultQueue)
  const refusals = candidates.map(({ limits }) =>
    checkLimits(withCoresPerGpu(size, capacity.route?.coresPerGpu), limits),
  )
  if (refusals[0] && refusals.every(Boolean))
    return { reason: 'tooLarge', words: refusals[0].detail }
  const limit = Math.max(0, ...candidates.map((queue) => queue.walltimeSecondsMax))
  const walltime = submission.resources.walltimeSeconds
  if (candidates.length === 0 || walltime <= limit) return undefined
  const words = `walltime of ${walltime} seconds exceeds the limit of ${limit}; request less`
  return { reason: 'tooLarge', words }
}

export function withCoresForGpus(
  resources: Submission['resources'],
  coresPerGpu = 0,
): Submission['resources'] {
  const { coresPerTask, gpusPerTask = 0 } = resources
  if (gpusPerTask * coresPerGpu === 0) return resources
  const chunks = resources.chunks?.map((chunk) => ({
    ...chunk,
    coresPerNode: Math.max(chunk.coresPerNode, chunk.gpusPerNode * coresPerGpu),
  }))
  const inChunks = chunks?.reduce((sum, chunk) => sum + chunk.nodes * chunk.coresPerNode, 0) ?? 0
  const cores = Math.max(coresPerTask, gpusPerTask * coresPerGpu, inChunks)
  return { ...resources, coresPerTask: cores, ...(chunks && { chunks }) }
}

export function withoutMemory(resources: Submission['resources']): Submission['resources'] {
  const chunks = resources.chunks?.map((chunk) => ({ ...chunk, memoryBytesPerNode: 0 }))
  return { ...resources, memoryBytesPerTask: 0, ...(chunks && { chunks }) }
}
