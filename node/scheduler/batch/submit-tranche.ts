// Turns a submission into a scheduler job: validates it against the scheduler's limits, persists
// the tranche, reserves the resources of a rental, and builds the job script and the submit command.

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { cpuFeatureNamed } from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import { clock } from '../../system/clock.ts'
import type { Capacity } from '../capacity.ts'
import type { ApptainerMode, Submission, SubmitRefusal } from '../driver.ts'
import { checkImage } from '../processes/image-command.ts'
import { checkSeenAt } from '../processes/sandbox.ts'
import { usesSudo } from '../processes/switch-account.ts'
import { checkSubmission } from '../tranche-store.ts'
import { writeControlFiles } from './control.ts'
import type { BatchCommand, JobRequest, JobScript } from './dialect.ts'
import { batchScript } from './job-script.ts'
import {
  capacityFor,
  checkPolicy,
  checkGpuSlices,
  eligibleQueues,
  queuesOf,
  schedulerGpuModel,
  withCoresForGpus,
  withoutMemory,
} from './limits.ts'
import { packedRequest, tasksPerJobOf } from './packing/request.ts'
import { packedScript } from './packing/script.ts'
import { needsReservation, type Reservations } from './rentals/reservations.ts'
import { rentalTiming, utc } from './rentals/timing.ts'
import { submitJob } from './submit.ts'
import { batchTasks } from './task-state.ts'
import { persistTranche, type Scheduler, type Session, type Tranche } from './tranches.ts'

export interface SubmitConfig {
  /**
   * Whether jobs can use bubblewrap on every compute node. Default: false. If so, a task can see
   * its directory at the path from which it was submitted.
   */
  readonly bubblewrap?: boolean
  /** Apptainer does that instead. */
  readonly apptainer?: ApptainerMode
  /** Delay between SIGTERM and SIGKILL when the walltime expires. Default: 10. */
  readonly graceSeconds?: number
  /**
   * Time after its start during which an array job starts additional tasks of the array. It is
   * added to the time limit requested from the scheduler. Default: 0.
   */
  readonly worklifeSeconds?: number
}

/** The parts of the driver that one submission uses. */
export interface SubmitParts {
  readonly scheduler: Scheduler
  readonly session: Session
  readonly config: SubmitConfig
  /** Undefined if the dialect creates no reservations. */
  readonly reservations: Reservations | undefined
  readonly hintPath: string
  /** Returns the ID of the submission's job. */
  readonly find: () => Promise<string | undefined>
  readonly readCapacity: () => Promise<Capacity>
  /** Removes the tranche and its reservation. */
  readonly discard: () => Promise<void>
}

/** @throws SchedulerFailure if the outcome of the submission is unknown */
export async function submitTranche(
  parts: SubmitParts,
  submission: Submission,
  signal: AbortSignal,
): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>> {
  const { scheduler, session, find } = parts
  const { dialect } = scheduler
  const problem =
    checkSubmission(submission) ?? checkView(parts, submission) ?? checkRental(parts, submission)
  if (problem) return refuse({ reason: 'refused', words: problem, isFinal: true })
  const known = session.tranches.get(submission.tag)
  if (known) {
    const localId = await find()
    if (localId !== undefined) return ok({ localId })
  }
  const seen = session.capacity ?? (await parts.readCapacity())
  const capacity = capacityFor(submission, seen)
  const rejected = refusalOf(dialect, submission, capacity)
  if (rejected) {
    // An earlier attempt may have created a reservation.
    if (known && needsReservation(submission)) await parts.discard()
    return refuse(rejected)
  }
  const headroomSeconds = headroomOf(submission, capacity, dialect.queue)
  const { gateSeconds = 0 } = submission
  if (gateSeconds > headroomSeconds) {
    const words = `a sibling needs a time limit of ${gateSeconds} seconds more than its walltime`
    return refuse({ reason: 'tooLarge', words, isFinal: true })
  }
  const tasksPerJob = tasksPerJobOf(
    submission,
    eligibleQueues(submission, capacity, dialect.queue) ??
      queuesOf(submission, capacity, dialect.queue),
  )
  const tranche: Tranche = known ?? {
    sequence: ++session.sequence,
    submission,
    tasks: batchTasks(submission),
    jobId: undefined,
    ...(tasksPerJob > 1 && { packing: { tasksPerJob, jobRows: new Map() } }),
    worklifeSeconds:
      sharesJobs(submission) && tasksPerJob === 1
        ? Math.min(parts.config.worklifeSeconds ?? 0, headroomSeconds)
        : 0,
    hasIdleJobs: false,
  }
  persistTranche(session, tranche, undefined)
  session.tranches.set(submission.tag, tranche)
  const script = await scriptOf(parts, tranche, capacity, signal)
  const plain = withLongerLimit(
    packedRequest(
      inSchedulerTerms(submission, capacity, dialect.queue),
      tranche.packing?.tasksPerJob ?? 1,
    ),
    tranche.worklifeSeconds + gateSeconds,
  )
  const request = await withRental(parts, plain, headroomSeconds, signal)
  const outcome = request.ok
    ? await submitJob(
        scheduler,
        { ...commandsOf(scheduler, request.value, script), tasks: tranche.tasks, find },
        signal,
      )
    : request
  if (!outcome.ok) {
    await parts.discard()
    return outcome
  }
  persistTranche(session, tranche, outcome.value.jobId)
  return ok({ localId: outcome.value.jobId })
}

function checkView({ config, scheduler }: SubmitParts, submission: Submission): string | undefined {
  const { seenAt } = submission
  if (submission.image) return checkImage(submission)
  if (seenAt === undefined) return undefined
  return config.bubblewrap || submission.apptainer || scheduler.dialect.containers
    ? checkSeenAt(seenAt)
    : 'cannot mount the task directory at the submission path: scheduler.bubblewrap is not set, nor scheduler.apptainer'
}

function checkRental(
  { scheduler: { dialect }, reservations }: SubmitParts,
  submission: Submission,
): string | undefined {
  if (submission.startsEpochMs === undefined) return undefined
  if (!dialect.defersJobs) return `rentals are not supported on ${dialect.title}`
  if (reservations || !needsReservation(submission)) return undefined
  return `rentals on ${dialect.title} require a queue in a price row with job_type = "rentals"`
}

/** Multi-node tasks, interruptible tasks and the machines of a rental each have their own job. */
export function sharesJobs({
  tasks,
  resources,
  startsEpochMs,
  noticeSeconds,
}: Submission): boolean {
  // A job that was selected for preemption must not start another task.
  if (noticeSeconds !== undefined) return false
  return tasks.length > 1 && (resources.chunks ?? []).length === 0 && startsEpochMs === undefined
}

/** Returns the seconds by which the time limit of the submission's queues exceeds its walltime. */
function headroomOf(submission: Submission, capacity: Capacity, byDefault?: string): number {
  const fitting = eligibleQueues(submission, capacity, byDefault)
  const queues = fitting ?? queuesOf(submission, capacity, byDefault)
  const limits = queues.map((queue) => queue.walltimeSecondsMax)
  // A job that is submitted to several queues must satisfy the limits of each.
  const longest = fitting ? Math.min(...limits) : Math.max(0, ...limits)
  return Math.max(0, longest - submission.resources.walltimeSeconds)
}

/** Applies the route, and selects the queues and the scheduler's names for GPUs and CPU features. */
function inSchedulerTerms(
  submission: Submission,
  capacity: Capacity,
  byDefault?: string,
): JobRequest {
  const { route } = capacity
  const queues = eligibleQueues(submission, capacity, byDefault)
  const queue = queues?.map(({ name }) => name).join(',') ?? submission.queue ?? route?.queue
  const chargeAccount = submission.chargeAccount ?? route?.account
  const omitsMemory =
    route?.memory === 'none' ||
    (queues ?? queuesOf(submission, capacity, byDefault)).some((one) => one.lacksMemory)
  const raised = withCoresForGpus(submission.resources, route?.coresPerGpu)
  const resources = omitsMemory ? withoutMemory(raised) : raised
  const { gpuModel, features: required = [], ...others } = resources
  const model = schedulerGpuModel(gpuModel ?? route?.gpuModel, capacity.gpuModels)
  const { nodeFeatures = [] } = capacity
  const features = required.flatMap((one) => {
    const accepted = one.split('|')
    return (
      nodeFeatures.filter((own) => accepted.includes(cpuFeatureNamed(own) ?? '')).join('|') || []
    )
  })
  return {
    ...submission,
    resources: {
      ...others,
      ...(model !== undefined && { gpuModel: model }),
      ...(features.length > 0 && { features }),
    },
    ...(queue !== undefined && { queue }),
    ...(chargeAccount !== undefined && { chargeAccount }),
    ...(route && { route }),
  }
}

/** Most schedulers would accept a job that exceeds their limits and leave it pending indefinitely. */
function refusalOf(
  dialect: Scheduler['dialect'],
  submission: Submission,
  capacity: Capacity,
): SubmitRefusal | undefined {
  return (
    dialect.refuse?.(submission, capacity) ??
    checkGpuSlices(submission, capacity) ??
    checkPolicy(submission, capacity, dialect.queue)
  )
}

/** Returns the command that would submit a script, or undefined if the job could never run. */
export function submitCommandOf(
  dialect: Scheduler['dialect'],
  submission: Submission,
  seen: Capacity,
): readonly string[] | undefined {
  const capacity = capacityFor(submission, seen)
  if (refusalOf(dialect, submission, capacity)) return undefined
  const request = inSchedulerTerms(submission, capacity, dialect.queue)
  return dialect.submit(request, { text: '', path: '' }).argv
}

/** Returns the command that `submitTranche` would run for a single task, with an empty script. */
export function commandToTest(
  scheduler: Scheduler,
  submission: Submission,
  seen: Capacity,
): Outcome<BatchCommand, SubmitRefusal> {
  const { dialect } = scheduler
  const capacity = capacityFor(submission, seen)
  const rejected = refusalOf(dialect, submission, capacity)
  if (rejected) return refuse(rejected)
  const request = inSchedulerTerms(submission, capacity, dialect.queue)
  return ok(commandOf(scheduler, request, { text: '#!/bin/sh\n', path: '' }))
}

function withLongerLimit(submission: JobRequest, seconds: number): JobRequest {
  const { resources } = submission
  const walltimeSeconds = resources.walltimeSeconds + seconds
  return { ...submission, resources: { ...resources, walltimeSeconds } }
}

/** Adds the early start of a rental, and its reservation. Returns other submissions unchanged. */
async function withRental(
  { reservations }: SubmitParts,
  submission: Submission,
  headroomSeconds: number,
  signal: AbortSignal,
): Promise<Outcome<JobRequest, SubmitRefusal>> {
  const { startsEpochMs, resources } = submission
  if (startsEpochMs === undefined) return ok(submission)
  const { walltimeSeconds } = resources
  const nowEpochMs = clock.now()
  const timing = rentalTiming({ startsEpochMs, walltimeSeconds, headroomSeconds, nowEpochMs })
  const request = withLongerLimit(submission, timing.leadSeconds)
  if (!reservations || !needsReservation(submission)) {
    const { beginsEpochMs } = timing
    return ok({ ...request, ...(beginsEpochMs !== undefined && { beginsEpochMs }) })
  }
  const reserved = await reservations.reserve(submission, timing, signal)
  if (!reserved.ok) return reserved
  const { id, queue } = reserved.value
  return ok({ ...request, reservationId: id, ...(queue !== undefined && { queue }) })
}

/** [FAIL-11] The excluded nodes may be the only ones that fit, or may no longer exist. */
function commandsOf(
  scheduler: Scheduler,
  request: JobRequest,
  script: JobScript,
): { readonly command: BatchCommand; readonly fallback: BatchCommand | undefined } {
  const { excludedNodes, ...resources } = request.resources
  return {
    command: commandOf(scheduler, request, script),
    fallback: excludedNodes && commandOf(scheduler, { ...request, resources }, script),
  }
}

function commandOf({ dialect }: Scheduler, request: JobRequest, script: JobScript): BatchCommand {
  const environment = {
    ...dialect.submitEnvironment,
    ...(request.beginsEpochMs !== undefined && utc),
  }
  return { environment, ...dialect.submit(request, script), account: request.account }
}

async function scriptOf(
  { scheduler: { dialect, shell }, config, hintPath }: SubmitParts,
  { submission, tasks, worklifeSeconds, packing }: Tranche,
  capacity: Capacity,
  signal: AbortSignal,
): Promise<JobScript> {
  // [SPARE-3] The script cannot tell a preemption from the scheduler's other signals.
  const graceSeconds = submission.noticeSeconds ?? config.graceSeconds ?? 10
  if (!dialect.script) {
    const params = { submission: inSchedulerTerms(submission, capacity), graceSeconds, capacity }
    return { text: await dialect.containers!.prepare(shell, params, signal), path: '' }
  }
  const options = {
    graceSeconds,
    hintPath,
    worklifeSeconds,
    timeZone: process.env['TZ'],
    isReadByGroup: usesSudo(),
  }
  const { memoryEnforced } = dialect.abilities
  const text = packing
    ? packedScript(submission, dialect.script, {
        ...options,
        tasksPerJob: packing.tasksPerJob,
        memoryEnforced,
      })
    : batchScript(submission, dialect.script, options)
  const base = tasks[0]?.base ?? ''
  if (dialect.scriptFile) {
    await writeControlFiles(shell, [base], { ending: 'sh', text }, submission.account, signal)
  }
  return { text, path: `${base}.sh` }
}
