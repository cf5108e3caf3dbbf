// [SELECT-1] [SELECT-3] Restricts a bid to what the route of its tasks allows.

import { clip } from '../../../base/clip.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import {
  commonUnit,
  type Allocated,
  type AllocationUnit,
} from '../../../rules/market/allocation-unit.ts'
import type { Announcement } from '../../../rules/market/announce.ts'
import { rejectionRefusal, type BidCapacity, type CallRefusal } from '../../../rules/market/bid.ts'
import { unknownWaitSeconds } from '../../../rules/market/queue-wait.ts'
import {
  acceptsLarger,
  selectRoute,
  taskSizeOf,
  tasksStartingBy,
  type RouteOption,
  type TaskSize,
} from '../../../rules/market/routes.ts'
import type { Turn } from '../../model/turn.ts'

type Called = Pick<
  Announcement,
  'cores' | 'memory_mib' | 'walltime_seconds' | 'needs' | 'gpu_model'
>

function sizeOf(call: Called): TaskSize {
  const chunks = call.needs?.chunks ?? [{ ...call, nodes: 1, gpus: call.needs?.gpus ?? 0 }]
  const size = taskSizeOf(
    chunks.map(({ nodes, cores, memory_mib: memoryMib, gpus }) => ({
      nodes,
      cores,
      memoryMib,
      gpus,
    })),
    call.walltime_seconds,
  )
  return call.gpu_model === undefined ? size : { ...size, gpuModel: call.gpu_model }
}

/**
 * Returns undefined if the site has neither routes nor limits beyond those of its offer.
 *
 * @param queue the queue of the price row, if it names one
 */
export function routeFor(
  { view }: Pick<Turn, 'view'>,
  call: Called,
  queue?: string,
): Outcome<RouteOption | undefined, CallRefusal> {
  const routes = optionsIn({ view }, queue)
  if (routes.length === 0) return ok(undefined)
  const size = sizeOf(call)
  const selected = selectRoute(routes, size)
  if (selected.ok) return selected
  const { reason } = selected.refusal
  const detail = clip(selected.refusal.detail, 480)
  // [QUEUE-10] After any other refusal, the home assumes that larger tasks are refused too.
  return refuse(acceptsLarger(routes, size) ? rejectionRefusal(detail) : { reason, detail })
}

function optionsIn(
  { view }: Pick<Turn, 'view'>,
  queue: string | undefined,
): readonly RouteOption[] {
  const capacity = view.get('capacity', 'own')
  const own = queue === undefined ? capacity : capacity?.queues?.find(({ name }) => name === queue)
  return own?.routes ?? []
}

/** [UNIT-1] Returns what all queues allocate to which the tasks of the call are submitted. */
export function unitFor(
  turn: Pick<Turn, 'view'>,
  call: Called,
  queue: string | undefined,
): AllocationUnit | undefined {
  const options = optionsIn(turn, queue)
  if (!options.some(({ unit }) => unit)) return undefined
  const size = sizeOf(call)
  const accepting = options.filter((one) => selectRoute([one], size).ok)
  return commonUnit(
    accepting.filter(({ route }) => route === accepting[0]!.route).map(({ unit }) => unit),
  )
}

/** Turns the slots that only other routes have into queue slots. */
export function withinRoute(
  turn: Pick<Turn, 'view'>,
  call: Announcement,
  {
    room,
    queue,
    allocated,
  }: {
    readonly room: BidCapacity
    readonly queue: string | undefined
    readonly allocated: Allocated | undefined
  },
): BidCapacity {
  const route = routeFor(turn, call, queue)
  if (!route.ok || !route.value || call.start_ms !== undefined) return room
  // A task is submitted to all queues of its route that accept it.
  const siblings = optionsIn(turn, queue).filter((one) => one.route === route.value!.route)
  const size = sizeOf(call)
  const starting = siblings
    .filter((one) => selectRoute([one], size).ok)
    .map((one) => tasksStartingBy(one, size, allocated))
  // Queues may share nodes, which the site's own slots count once, and limits on running jobs.
  const total = route.value.running
    ? Math.max(...starting)
    : starting.reduce((sum, one) => sum + one, 0)
  const slots = Math.min(room.slots, total)
  if (slots === room.slots) return room
  return {
    ...room,
    slots,
    queueSlots: Math.min(room.slots + room.queueSlots - slots, Math.max(1, room.queueSlots)),
    queueSeconds: unknownWaitSeconds,
  }
}
