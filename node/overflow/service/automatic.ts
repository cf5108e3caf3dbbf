// [ADMIT-7] Adds the proxy partition to jobs that another site can start now, and removes it again
// if Slurm does not start them.
//
// Invariant: a move is stored before it is made, so that it is also undone after a crash.

import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { isBarred, isMovable, lateTasks, nextUser } from './candidates.ts'
import { sum } from './gate.ts'
import { isOptedIn, readEnrolled, readOwner, type Owner } from './opt-in.ts'
import { byTurn, placeOf } from './place.ts'
import { recordReturn } from './returns.ts'
import { nameOf, readJobs, setLimitAsOwner, setPartitions, type QueuedJob } from './slurm.ts'
import { nowSeconds, type Move, type Service } from './state.ts'

interface Automatic {
  readonly service: Service
  /** Until when a user, a job or a kind of request is skipped. */
  readonly pauses: Map<string, number>
  readonly servedMs: Map<number, number>
  /** The tasks that have not been tried, for the entries of the last list of jobs. */
  readonly untried: WeakMap<QueuedJob, string[]>
}

interface Round {
  cores: number
  requestsLeft: number
  /** The remaining slots of each quote. */
  readonly slots: Map<string, number>
}

interface Turn {
  readonly uid: number
  /** The last job is the next. */
  readonly jobs: QueuedJob[]
  owner?: Owner | undefined
  cores: number
  proxies: number
  servedMs: number
}

/** Covers two cycles of the backfill scheduler. */
const startSecondsMax = 75
const pauseSeconds = { user: 20, quote: 20, job: 600 } as const
/** [ADMIT-8] A quote counts as several requests, because it calls other sites. */
const requestsPerRoundMax = 64
const quoteRequests = 4

/** Returns the function that makes one round. */
export function openAutomatic(service: Service): () => Promise<void> {
  const automatic: Automatic = {
    service,
    pauses: new Map(),
    servedMs: new Map(),
    untried: new WeakMap(),
  }
  return async () => {
    const { pauses } = automatic
    for (const [key, until] of pauses) if (until <= nowSeconds()) pauses.delete(key)
    for (const move of service.records.moves) {
      const isOver =
        move.since + startSecondsMax <= nowSeconds() ||
        isBarred(move, service.records.barred, nowSeconds())
      if (!isOver || service.signal.aborted) continue
      await service.attempt('withdraw a job', () => withdraw(service, move))
      // Slurm may have a reason that will persist, and other jobs can use the cores.
      if (service.openCores >= move.cores) pause(automatic, 'job', move.arrayId)
    }
    await moveJobs(automatic)
  }
}

export async function withdraw(service: Service, move: Move): Promise<void> {
  const { settings, records } = service
  const job = await readTask(service, move)
  const others = job?.partitions.filter((name) => name !== settings.partition) ?? []
  if (job?.state === 'PENDING' && job.restarts === move.restarts && others.length > 0) {
    await setPartitions(settings, job, others)
    // Under MaxJobsAccrue, a change of partitions resets the age.
    if (job.accrued !== move.place.accrued) recordReturn(service, job, move.place, move.since)
    service.log(`job ${nameOf(job)}: removed ${settings.partition}, where it did not start`)
  }
  records.moves.delete(move)
  records.save()
}

async function readTask(
  { settings }: Service,
  task: Pick<Move, 'arrayId' | 'tasks'>,
): Promise<QueuedJob | undefined> {
  return (await readJobs(settings, nameOf(task))).find((one) => nameOf(one) === nameOf(task))
}

function pause({ pauses }: Automatic, kind: keyof typeof pauseSeconds, key: string | number): void {
  pauses.set(`${kind} ${key}`, nowSeconds() + pauseSeconds[kind])
}

async function moveJobs(automatic: Automatic): Promise<void> {
  const { service, pauses, servedMs } = automatic
  const { settings, records } = service
  const cores = service.openCores - sum([...records.moves].map((move) => move.cores))
  if (cores <= 0) return
  const round: Round = { cores, requestsLeft: requestsPerRoundMax, slots: new Map() }
  const enrolled = readEnrolled(service.paths.state)
  const turns = turnsOf(automatic, cores)
  while (round.cores > 0 && round.requestsLeft > 0 && !service.signal.aborted) {
    const turn = nextUser(turns)
    if (!turn) break
    turn.servedMs = clock.monotonicMs()
    servedMs.set(turn.uid, turn.servedMs)
    if (!turn.owner) round.requestsLeft--
    const owner = (turn.owner ??= await readOwner(turn.uid))
    const isWanted = (job: QueuedJob): boolean => !!owner && isOptedIn(owner, job.account, enrolled)
    if (turn.jobs.length > 0 && !turn.jobs.some(isWanted)) pause(automatic, 'user', turn.uid)
    turn.jobs.length =
      1 +
      turn.jobs.findLastIndex(
        (job) =>
          isWanted(job) &&
          job.cores <= round.cores &&
          round.slots.get(kindOf(job)) !== 0 &&
          !pauses.has(`job ${job.arrayId}`),
      )
    const job = turn.jobs.at(-1)
    if (!job || turn.proxies >= settings.proxiesPerUserMax) {
      turns.delete(turn)
    } else if (await moveTask(automatic, round, owner!.name, job)) {
      turn.cores += job.cores
      turn.proxies++
      round.cores -= job.cores
      if (automatic.untried.get(job)?.length === 0) turn.jobs.pop()
    } else {
      turn.jobs.pop()
    }
  }
}

function turnsOf({ service, pauses, servedMs, untried }: Automatic, coresMax: number): Set<Turn> {
  const { settings, records, queue } = service
  const now = nowSeconds()
  const candidates = queue.jobs.filter(
    (job) =>
      job.cores <= coresMax &&
      job.nodes <= settings.nodes.length &&
      isMovable(job, settings.partition, records.barred, now) &&
      !pauses.has(`user ${job.uid}`) &&
      !pauses.has(`job ${job.arrayId}`) &&
      !pauses.has(`quote ${kindOf(job)}`) &&
      (untried.get(job) ?? lateTasks(job, now)).length > 0,
  )
  const away = Map.groupBy([...records.proxies.values(), ...records.moves], ({ uid }) => uid)
  return new Set(
    [...Map.groupBy(candidates, ({ uid }) => uid)].map(([uid, jobs]) => ({
      uid,
      jobs: jobs.toSorted(byTurn).toReversed(),
      cores: sum(away.get(uid)?.map(({ cores }) => cores) ?? []),
      proxies: away.get(uid)?.length ?? 0,
      servedMs: servedMs.get(uid) ?? 0,
    })),
  )
}

/** Jobs of one kind share a quote. */
function kindOf({ uid, account, cores, nodes, memoryMib, gpus, limitMinutes }: QueuedJob): string {
  return [uid, account, cores, nodes, memoryMib, gpus, limitMinutes].join()
}

/** Moves the job, or the last task of an array, which would wait longest. Returns whether it did. */
async function moveTask(
  automatic: Automatic,
  round: Round,
  user: string,
  listed: QueuedJob,
): Promise<boolean> {
  const { service, untried } = automatic
  const { settings, records, market } = service
  const kind = kindOf(listed)
  const slots = round.slots.get(kind) ?? (await quote(automatic, round, user, listed))
  round.slots.set(kind, slots)
  if (slots === 0) return false
  round.requestsLeft--
  if (await market.isFollowed(listed)) {
    pause(automatic, 'job', listed.arrayId)
    return false
  }
  if (!untried.has(listed)) untried.set(listed, lateTasks(listed, nowSeconds()))
  const tasks = untried.get(listed)!.pop()
  if (tasks === undefined) return false
  // The list may be minutes old.
  const job = await readTask(service, { ...listed, tasks })
  if (
    !job ||
    kindOf(job) !== kind ||
    !isMovable(job, settings.partition, records.barred, nowSeconds())
  )
    return false
  const { arrayId, uid, cores, restarts } = job
  const since = nowSeconds()
  const move = { arrayId, tasks, uid, cores, restarts, since, place: placeOf(job, since) }
  records.moves.add(move)
  records.save()
  try {
    await keepLimit(service, job)
    await setPartitions(settings, move, [...job.partitions, settings.partition])
  } catch (error) {
    service.log(`job ${nameOf(move)} stays: ${messageOf(error)}`)
    pause(automatic, 'job', arrayId)
    await withdraw(service, move)
    return false
  }
  service.log(`job ${nameOf(move)} of ${user}: added ${settings.partition}`)
  round.slots.set(kind, slots - 1)
  return true
}

/**
 * A job without --time shows the maximum of its partition, and would lose it in the proxy partition.
 * With several partitions it keeps no limit, because one value would be wrong for some of them.
 */
async function keepLimit({ settings, log }: Service, job: QueuedJob): Promise<void> {
  if (job.partitions.length > 1) return
  // A submit filter may forbid changes. The job then gets the default limit at another site.
  await setLimitAsOwner(settings, job, job.limitMinutes).catch((error: unknown) =>
    log(`job ${nameOf(job)} keeps its time limit as it is: ${messageOf(error)}`),
  )
}

async function quote(
  automatic: Automatic,
  round: Round,
  user: string,
  job: QueuedJob,
): Promise<number> {
  const { market, sites, records, log } = automatic.service
  const slotsFor = (count: number): Promise<number> => {
    round.requestsLeft -= quoteRequests
    return market.slots(user, job, count, sites)
  }
  // The quote does not know of the jobs that have been moved and not yet submitted.
  const moved = [...records.moves].filter(({ uid }) => uid === job.uid).length
  const count = Math.min(requestsPerRoundMax, Math.floor(round.cores / job.cores))
  let slots = 0
  try {
    // The user's funds may cover only some of the jobs.
    slots = (await slotsFor(moved + count)) || (count > 1 ? await slotsFor(moved + 1) : 0)
  } catch (error) {
    log(`job ${job.arrayId} of ${user} gets no quote: ${messageOf(error)}`)
  }
  if (slots === 0) pause(automatic, 'quote', kindOf(job))
  return Math.max(0, slots - moved)
}
