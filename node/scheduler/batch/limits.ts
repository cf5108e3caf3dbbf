// Finds the queues that a submission may go to, and what could never run on the scheduler's nodes.
// Some schedulers accept such a job and let it wait for ever. Pure.

import { matchingGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import type { Capacity, QueueCapacity, Submission, SubmitRefusal } from '../driver.ts'

/**
 * @param byDefault the queues of a submission that names none, separated by commas; all queues when
 * left out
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
 * The scheduler's default queues, where tasks go that name none. Undefined if the further arguments
 * of each submission name a queue.
 */
export function defaultQueue(
  name: string | undefined,
  furtherArguments: readonly string[] = [],
): string | undefined {
  return furtherArguments.some((word) => word.startsWith('-q')) ? undefined : name
}

/**
 * Of several named queues, those whose limits allow the submission: some schedulers refuse a job
 * that is beyond the limits of any of them. Undefined when no more than one is named.
 */
export function fittingQueues(
  submission: Submission,
  capacity: Pick<Capacity, 'queues'>,
  byDefault?: string,
): readonly QueueCapacity[] | undefined {
  if (!(submission.queue ?? byDefault)?.includes(',')) return undefined
  const { coresPerTask, memoryBytesPerTask, walltimeSeconds, chunks } = submission.resources
  const cores = Math.max(...(chunks?.map((chunk) => chunk.coresPerNode) ?? [coresPerTask]))
  const memory = Math.max(...(chunks?.map((one) => one.memoryBytesPerNode) ?? [memoryBytesPerTask]))
  const fitting = queuesOf(submission, capacity, byDefault).filter(
    (queue) =>
      queue.walltimeSecondsMax >= walltimeSeconds &&
      queue.coresPerNodeMax >= cores &&
      queue.memoryBytesPerNodeMax >= memory,
  )
  return fitting.length > 0 ? fitting : undefined
}

/**
 * The scheduler's name for a model of graphics processors. Undefined where it has no such name.
 * Then the scheduler is not asked for a model, and the site's config says that it has that one.
 */
export function modelHere(
  model: string | undefined,
  known: readonly string[] = [],
): string | undefined {
  return model === undefined ? undefined : matchingGpuModel(model, known)
}

/**
 * Compares one task with the asked queue and the largest node of the asked queues. `queue` is for a
 * submission that names none; undefined: all queues. Zero has no meaning, since all nodes may be
 * down at the moment.
 */
export function beyondNodes(
  submission: Submission,
  capacity: Capacity,
  queue: string | undefined,
): SubmitRefusal | undefined {
  const { queues } = capacity
  const asked = queuesOf(submission, capacity, queue)
  if (asked.length === 0 && queues.length > 0) {
    const known = queues
      .slice(0, 20)
      .map((one) => one.name)
      .join(', ')
    const words = `expected one of the queues ${known}, got ${submission.queue ?? queue}`
    return { reason: 'queueUnknown', words }
  }
  const { coresPerTask, memoryBytesPerTask, chunks } = submission.resources
  const coresMost = Math.max(0, ...asked.map((one) => one.coresPerNodeMax))
  const memoryMost = Math.max(0, ...asked.map((one) => one.memoryBytesPerNodeMax))
  const cores = chunks ? Math.max(...chunks.map((chunk) => chunk.coresPerNode)) : coresPerTask
  const memory = chunks
    ? Math.max(...chunks.map((chunk) => chunk.memoryBytesPerNode))
    : memoryBytesPerTask
  if (coresMost > 0 && cores > coresMost) {
    const words = `expected at most ${coresMost} cores on a node, got ${cores}; ask for less`
    return { reason: 'tooLarge', words }
  }
  if (memoryMost > 0 && memory > memoryMost) {
    const words = `expected at most ${memoryMost} bytes of memory on a node, got ${memory}`
    return { reason: 'tooLarge', words }
  }
  return undefined
}
