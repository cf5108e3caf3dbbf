// Simulates what the overflow service does for one job: the changes that its agent requests, and the
// repairs of node/overflow/service/follow.ts.

import type { SlurmJob, SlurmWorld } from './slurm-job.ts'

interface Moved {
  readonly restarts: number
  /** The times of the move, until a proxy has started, of the job's end, and of its return. */
  movedEpochMs?: number | undefined
  endedEpochMs?: number | undefined
  returnedEpochMs?: number | undefined
  isUnfinished?: boolean
  returning?: { readonly isTemporary: boolean } | undefined
}

export type Service = ReturnType<typeof openService>

const scanMs = [2_000, 5_000] as const
const startMsMax = 60_000
const saveMsMax = 20_000

/** `barred` is called for a job that returns for a lasting reason. Each request returns its refusal. */
export function openService(
  { time, random, controller, minutes: ownMinutes, log }: SlurmWorld,
  slurm: SlurmJob,
  barred: () => void,
) {
  let known: Moved | undefined
  let isScanDue = false

  const hasGrant = (): boolean => !!known && !known.returning && !known.returnedEpochMs

  function scanSoon(): void {
    if (isScanDue || !(known ?? slurm.read().isOnProxyNodes)) return
    isScanDue = true
    slurm.whenUp(random.between(...scanMs), () => {
      isScanDue = false
      follow()
      if (known && (known.movedEpochMs ?? !hasGrant())) scanSoon()
    })
  }

  function follow(): void {
    const { state, isOnProxyNodes, restarts } = slurm.read()
    if (state === 'completing') return
    if (state === 'running' && isOnProxyNodes) {
      known ??= { restarts, returning: { isTemporary: false } }
      known.endedEpochMs = undefined
      if (!hasGrant()) beginReturn(Object.assign(known, { returnedEpochMs: undefined }), true)
      else if (slurm.proxy) {
        known.movedEpochMs = undefined
        const { limit = 0 } = slurm.proxy
        if (limit > (slurm.read().minutes ?? Infinity)) slurm.change({ minutes: limit })
      }
    } else if (!known) return
    else if (state === 'pending') followPending(known)
    else if (!isOnProxyNodes || !hasGrant()) known = undefined
    else
      Object.assign(known, {
        movedEpochMs: undefined,
        endedEpochMs: known.endedEpochMs ?? time.now(),
      })
  }

  function followPending(moved: Moved): void {
    const { isOnProxyNodes, restarts, isHeld } = slurm.read()
    const { movedEpochMs, endedEpochMs, returnedEpochMs } = moved
    const isRequeued = restarts > moved.restarts
    const since = time.now() - startMsMax
    const lacksProxy =
      movedEpochMs && !slurm.proxy && controller.bootEpochMs() < Math.max(movedEpochMs, since)
    if (returnedEpochMs && !isOnProxyNodes) {
      if (moved.isUnfinished) finishReturn(moved)
      else if (returnedEpochMs + saveMsMax < time.now()) known = undefined
    } else if (moved.returning ?? returnedEpochMs) sendHome(moved)
    else if (isRequeued && !isOnProxyNodes) known = undefined
    else if (isHeld || (isRequeued && (endedEpochMs ?? 0) > controller.bootEpochMs()))
      beginReturn(moved, true)
    else if (lacksProxy && isRequeued) beginReturn(moved, true)
    else if (lacksProxy && movedEpochMs < since) sendHome(moved)
    else {
      moved.endedEpochMs = undefined
      if (!isOnProxyNodes) slurm.change({ isOnProxyNodes: true })
    }
  }

  function beginReturn(moved: Moved, isTemporary: boolean): void {
    moved.returning ??= { isTemporary }
    log('service: returns the job')
    if (slurm.read().state === 'pending') sendHome(moved)
    else slurm.requeue()
    scanSoon()
  }

  function sendHome(moved: Moved): void {
    if (moved.returning?.isTemporary === false) barred()
    moved.returnedEpochMs = time.now()
    moved.isUnfinished = true
    slurm.change({ isOnProxyNodes: false })
    // A command of the last steps may time out.
    if (random.between(0, 4) > 0) finishReturn(moved)
    else scanSoon()
  }

  function finishReturn(moved: Moved): void {
    moved.isUnfinished = false
    slurm.change({ minutes: ownMinutes })
  }

  const isProxy = (): boolean => {
    const { state, isOnProxyNodes } = slurm.read()
    return !!known && !known.returnedEpochMs && state === 'running' && isOnProxyNodes
  }

  return {
    hasGrant,
    scanSoon,
    /** A request makes the service read the job. */
    comment: follow,
    move(): void {
      const { state, isOnProxyNodes, isHeld, restarts } = slurm.read()
      if ((known && !known.returnedEpochMs) || state !== 'pending' || isOnProxyNodes || isHeld)
        return
      known = { restarts, movedEpochMs: time.now() }
      slurm.change({ isOnProxyNodes: true })
    },
    moveBack(): void {
      if (known?.movedEpochMs && hasGrant() && slurm.read().state === 'pending') sendHome(known)
    },
    return(isTemporary: boolean): string | undefined {
      const { state } = slurm.read()
      if (!known || known.returnedEpochMs)
        return known?.returning ? undefined : 'it no longer waits'
      if (state === 'ended' || (state === 'running' && !isProxy())) return `it is ${state}`
      beginReturn(known, isTemporary)
      return undefined
    },
    requeue: (): string | undefined => (isProxy() && slurm.requeue() ? undefined : 'no proxy'),
    lowerLimit(minutes: number): string | undefined {
      if (!isProxy()) return 'no proxy'
      slurm.change({ minutes })
      return undefined
    },
  }
}
