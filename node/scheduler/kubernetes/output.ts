// Converts the Jobs and pods that kubectl lists to rows of the batch engine. Pure.

import type { BatchRow } from '../batch/dialect.ts'
import { parseIndexes } from '../batch/indexes.ts'
import { claimedElsewhereCode, jobNameOf, tagOfName } from '../batch/job-script.ts'
import { containerName, indexLabel, startSecondsMax, tagLabel } from './manifest.ts'
import { noScriptCode, sharedProcessesCode } from './pod-script.ts'
import {
  condition,
  entry,
  field,
  longField,
  outputOption,
  parseLines,
  type Line,
} from './template.ts'

function container(...paths: readonly string[]): string {
  const fields = paths.map((path) => field(`.state.${path}`)).join('')
  return `{{range .status.containerStatuses}}{{if eq .name "${containerName}"}}${fields}{{end}}{{end}}`
}

const kinds = {
  Job: {
    name: field('.metadata.name'),
    suspended: field('.spec.suspend'),
    completed: longField('.status.completedIndexes'),
    failed: longField('.status.failedIndexes'),
    failure: condition('Failed', 'True', field('.reason')),
  },
  Pod: {
    tag: entry('.metadata.labels', tagLabel),
    index: entry('.metadata.labels', indexLabel),
    created: field('.metadata.creationTimestamp'),
    /** The end of the grace period, if the pod is being deleted. */
    deleted: field('.metadata.deletionTimestamp'),
    phase: field('.status.phase'),
    reason: field('.status.reason'),
    message: field('.status.message'),
    /** When the kubelet accepted the pod. */
    accepted: field('.status.startTime'),
    unscheduled: condition('PodScheduled', 'False', field('.message')),
    disruption: condition('DisruptionTarget', 'True', field('.reason')),
    state: container('waiting.reason', 'terminated.reason'),
    detail: container('waiting.message', 'terminated.message'),
    started: container('running.startedAt', 'terminated.startedAt'),
    finished: container('terminated.finishedAt'),
    exitCode: container('terminated.exitCode'),
  },
}
type Job = Line<typeof kinds.Job>
type Pod = Line<typeof kinds.Pod>

export const rowsOption = outputOption(kinds)

/** The reason for which the API server last refused to create a pod of a Job. */
export interface PodRefusal {
  readonly message: string
  readonly sinceEpochMs: number
}

export interface RowContext {
  readonly nowEpochMs: number
  /** Time for which an error may keep a pod from starting. */
  readonly startTimeoutMs: number
  /** By Job name. */
  readonly refusals?: ReadonlyMap<string, PodRefusal>
}

/** Time after its grace period at which a pod that still runs is on a node that has failed. */
const overdueMs = 300_000
/** Time after its container has exited for which a pod may lack its final phase. */
const settleMs = 60_000

const podGone =
  'Kubernetes removed the pod: it was evicted, preempted or deleted, or its node failed'

/** Returns undefined if the text is not the output of `rowsOption`. */
export function parseRows(text: string, context: RowContext): BatchRow[] | undefined {
  const lines = parseLines(text, kinds)
  if (!lines) return undefined
  const pods = Map.groupBy(lines.Pod, ({ tag }) => jobNameOf(tag))
  const jobs = new Map(lines.Job.map((job) => [job.name, job]))
  const rows: BatchRow[] = []
  // The pods of a deleted Job remain until they have terminated.
  for (const name of new Set([...jobs.keys(), ...pods.keys()])) {
    const tag = tagOfName(name)
    if (tag === undefined) continue
    const own = rowsOfJob(tag, { job: jobs.get(name), pods: pods.get(name) ?? [] }, context)
    if (!own) return undefined
    for (const row of own) rows.push(row)
  }
  return rows
}

type State = Pick<BatchRow, 'phase'> & Partial<BatchRow>

const delayed = (reason: string): State => ({ phase: 'queued', reason, isDelayed: true })

function rowsOfJob(
  tag: string,
  { job, pods }: { readonly job: Job | undefined; readonly pods: readonly Pod[] },
  context: RowContext,
): BatchRow[] | undefined {
  const rowOf = (positions: readonly number[] | undefined, state: State): BatchRow => ({
    tag,
    jobId: jobNameOf(tag),
    positions,
    startEpochMs: 0,
    endEpochMs: 0,
    exitCode: undefined,
    reason: '',
    ...state,
  })
  const states = new Map<number, State>()
  for (const pod of pods.toSorted((a, b) => epochMsOf(a.created) - epochMsOf(b.created))) {
    if (!/^\d{1,6}$/.test(pod.index) || !/^(-?\d{1,10})?$/.test(pod.exitCode)) return undefined
    const state = stateOfPod(pod, context)
    const earlier = states.get(Number(pod.index))
    // A replacement does not run a task that an earlier pod has started.
    if (state && !earlier?.startEpochMs) states.set(Number(pod.index), state)
  }
  const rows = [...states].map(([position, state]) => rowOf([position], state))
  if (!job) return rows
  const finished = [
    [job.completed, { phase: 'exited', exitCode: 0 }],
    [job.failed, { phase: 'lost', reason: podGone, yieldsToRecord: true }],
  ] as const
  for (const [text, state] of finished) {
    const indexes = text === '' ? [] : parseIndexes(text)
    if (!indexes) return undefined
    const positions = indexes.filter((index) => !states.has(index))
    if (positions.length > 0) rows.push(rowOf(positions, state))
  }
  return [...rows, rowOf(undefined, stateWithoutPod(job, pods, [...states.values()], context))]
}

/** Returns the state of the indexes for which the Job has not created a pod yet. */
function stateWithoutPod(
  job: Job,
  pods: readonly Pod[],
  others: readonly State[],
  context: RowContext,
): State {
  if (job.failure !== '') {
    const reason = `the Kubernetes Job failed (${job.failure})`
    return { phase: 'lost', reason, yieldsToRecord: true }
  }
  if (job.suspended !== '') {
    return { phase: 'queued', reason: 'the Job is suspended until a queue such as Kueue admits it' }
  }
  // If no pod has ever started, the remaining ones would only wait for the same error.
  const stuck = others.find(({ phase }) => phase === 'stuck')
  if (stuck && !others.some(({ startEpochMs }) => startEpochMs)) return stuck
  const refusal = context.refusals?.get(job.name)
  const hasPods = others.some(({ phase }) => phase === 'queued' || phase === 'running')
  if (!refusal || hasPods) return { phase: 'queued' }
  // An event outlives its cause, so the time counts only since the Job last had a pod.
  const sinceEpochMs = Math.max(
    refusal.sinceEpochMs,
    ...pods.map(({ created, finished }) => epochMsOf(finished || created)),
  )
  // The API has no code that distinguishes a quota that is in use from other refusals.
  const isFinal =
    !refusal.message.includes('exceeded quota') &&
    context.nowEpochMs - sinceEpochMs >= context.startTimeoutMs
  const reason = `Kubernetes refuses to create the pod: ${refusal.message}`
  return isFinal ? { phase: 'stuck', reason } : delayed(reason)
}

/** Returns undefined for a pod that was deleted before it started. Its Job may replace it. */
function stateOfPod(pod: Pod, context: RowContext): State | undefined {
  const startEpochMs = epochMsOf(pod.started)
  const isTerminal = pod.phase === 'Failed' || pod.phase === 'Succeeded'
  const isOverdue = pod.deleted !== '' && context.nowEpochMs > epochMsOf(pod.deleted) + overdueMs
  if (pod.deleted !== '' && startEpochMs === 0) {
    // The container may be running although the kubelet has not reported that yet.
    return isTerminal || isOverdue ? undefined : { phase: 'queued' }
  }
  const endEpochMs = epochMsOf(pod.finished)
  // The kubelet reports why it killed a container only together with the final phase.
  const isSettled = context.nowEpochMs > endEpochMs + settleMs
  if ((endEpochMs > 0 && isSettled) || isTerminal) {
    return { startEpochMs, endEpochMs, ...outcomeOf(pod) }
  }
  if (endEpochMs > 0 && startEpochMs === 0) return { phase: 'queued' }
  if (startEpochMs === 0) return pendingState(pod, context)
  if (isOverdue) {
    const reason = 'the node of the pod stopped responding'
    return { phase: 'lost', startEpochMs, reason, yieldsToRecord: true }
  }
  return { phase: 'running', startEpochMs }
}

const disruptions = new Map([
  ['PreemptionByScheduler', 'the pod was preempted by one of higher priority'],
  ['EvictionByEvictionAPI', 'the pod was evicted, for example to drain its node'],
  ['DeletionByTaintManager', 'the pod was evicted because its node failed or was tainted'],
  ['DeletionByPodGC', 'the node of the pod was removed from the cluster'],
  ['TerminationByKubelet', 'the pod was evicted by its node'],
])

function outcomeOf(pod: Pod): State {
  const exitCode = Number(pod.exitCode)
  const lost = (reason: string): State => ({ phase: 'lost', reason, yieldsToRecord: true })
  if (pod.state === 'OOMKilled' && exitCode !== 0) {
    return { phase: 'memory', reason: 'the task exceeded its memory limit (OOMKilled)' }
  }
  if (pod.state === 'StartError' || pod.state === 'ContainerCannotRun') {
    return lost(`the container cannot start; its image must contain /bin/sh: ${pod.detail}`)
  }
  if (pod.reason === 'DeadlineExceeded' && epochMsOf(pod.started) > 0) return { phase: 'walltime' }
  if (pod.disruption !== '' || pod.reason === 'Evicted') {
    const what = disruptions.get(pod.disruption) ?? 'the pod was evicted'
    return lost(withDetail(what, pod.message))
  }
  if (pod.reason !== '') {
    return lost(withDetail(`the node rejected or ended the pod (${pod.reason})`, pod.message))
  }
  if (pod.deleted !== '' || pod.finished === '') return lost(podGone)
  if (pod.state === 'Unknown' || pod.state === 'ContainerStatusUnknown') {
    return lost('the node of the pod was restarted or lost its container')
  }
  if (exitCode < 0 || exitCode > 255) return lost('the container runtime reported no exit code')
  if (exitCode === claimedElsewhereCode) {
    return lost('Kubernetes interrupted the task and replaced its pod; a task never runs twice')
  }
  if (exitCode === noScriptCode) {
    return lost(
      "the pod does not see the daemon's files; the administrator must check that " +
        'scheduler.volume_path is the root of scheduler.volume',
    )
  }
  if (exitCode === sharedProcessesCode) {
    return lost('the pod shares its process namespace, which gridnode does not support')
  }
  return { phase: 'exited', exitCode }
}

const pullErrors = new Set([
  'ErrImagePull',
  'ImagePullBackOff',
  'ImageInspectError',
  'RegistryUnavailable',
  'SignatureValidationFailed',
])
/** The kubelet would retry these too, but the result cannot change. */
const finalPullErrors = new Set(['InvalidImageName', 'ErrImageNeverPull'])
const preparing = new Set(['', 'ContainerCreating', 'PodInitializing'])

function pendingState(pod: Pod, { nowEpochMs, startTimeoutMs }: RowContext): State {
  if (pod.unscheduled !== '') {
    return delayed(`no node can run the pod now: ${pod.unscheduled}`)
  }
  if (pod.accepted === '') return { phase: 'queued' }
  const waitedMs = nowEpochMs - epochMsOf(pod.accepted)
  if (preparing.has(pod.state)) {
    return waitedMs < startSecondsMax * 1_000
      ? { phase: 'queued', reason: 'the node is pulling the image and mounting the volume' }
      : { phase: 'stuck', reason: 'the node did not pull the image or mount the volume in time' }
  }
  const isFinal = finalPullErrors.has(pod.state)
  const what = isFinal || pullErrors.has(pod.state) ? 'pull the image' : 'create the container'
  const reason = withDetail(`cannot ${what} (${pod.state})`, pod.detail)
  return isFinal || waitedMs >= startTimeoutMs ? { phase: 'stuck', reason } : delayed(reason)
}

function withDetail(what: string, detail: string): string {
  const text = detail.replaceAll(/\s+/g, ' ').trim()
  return text === '' ? what : `${what}: ${text}`
}

/** Returns 0 for an absent time. A container that failed to start has the time 1970-01-01. */
function epochMsOf(time: string): number {
  return Math.max(0, Date.parse(time) || 0)
}

const eventKinds = {
  Event: {
    job: field('.involvedObject.name'),
    time: field('.lastTimestamp'),
    message: field('.message'),
  },
}
export const eventsOption = outputOption(eventKinds)

/** Returns the latest message of each of the driver's Jobs, by name. */
export function parseEvents(text: string): Map<string, string> | undefined {
  const events = parseLines(text, eventKinds)?.Event
  if (!events) return undefined
  return new Map(
    events
      .filter(({ job }) => tagOfName(job) !== undefined)
      .toSorted((a, b) => epochMsOf(a.time) - epochMsOf(b.time))
      .map(({ job, message }) => [job, message.replace(/^Error creating: /, '')]),
  )
}
