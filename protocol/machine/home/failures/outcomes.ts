// Adds the outcomes of finished tasks to the streaks of their series, and defers the verdict on a
// quick failure that may be the fault of its node or site [FAIL-2]. review.ts then decides it.

import { clip } from '../../../base/clip.ts'
import { avoidedMs, placeText, quickMsMax } from '../../../rules/jobs/failures.ts'
import type { TaskReport, Verdict } from '../../../rules/jobs/run.ts'
import type { Place, Series, Streak } from '../../model/failure-records.ts'
import type { HomeTask, Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, sendBehind, setTimer, type Turn } from '../../model/turn.ts'
import { wakeAll } from '../queue/parking.ts'
import { changeJob, closeContract, documentOf, openContracts } from '../records.ts'
import { noteFaultyHost, noteWorkingHost } from './hosts.ts'
import { shortenBar } from './refusers.ts'
import {
  endedStreak,
  isAvoided,
  isComparable,
  isEvidence,
  isRepeatable,
  isSamePlace,
  isSuspicious,
  isWithin,
  noteFailedAt,
  openSeries,
  placeOf,
  putStreak,
  requestReview,
  seriesKey,
  seriesOf,
  singleJobsIn,
  streakAt,
  streaksAround,
  undecidedIn,
  withdrawFailedAt,
} from './series.ts'

type Failure = Extract<Verdict, { kind: 'failed' }>

const repeatsMax = 3
/** A review reads all placed tasks of the series, so failures share one. */
const reviewDelayMs = 200
/** After a restart, the offers of the other sites must arrive first. */
const resumeDelayMs = 15_000

/** Counts a failed task. Returns true if it has become undecided. */
export function deferFailure(turn: Turn, task: HomeTask, { reason, detail }: Failure): boolean {
  const job = turn.view.get('jobs', task.job)
  const isQuick = ranMsOf(task) <= quickMsMax && ['exit_code', 'missing_output'].includes(reason)
  if (!isQuick || job?.state.kind !== 'open' || job.rental || !hasChoice(turn, task)) return false
  const series = countFailure(turn, job, task, detail)
  if (!series) return false
  const streaks = streaksAround(series, placeOf(task))
  if (streaks.some((one) => one.node === undefined && isAvoided(one, turn.now))) {
    leave(turn, job, task.host)
  }
  const isAlone = job.total === 1 && !hasOtherJobs(turn, job)
  const isPlain =
    streaks.every(({ verdict }) => verdict === 'cleared') ||
    (isAlone && !streaks.some((one) => isSuspicious(series, one)))
  if (isPlain) return false
  const key = seriesKey(job)
  requestReview(turn, key, turn.now + reviewDelayMs)
  if (!isRepeatable(turn, task) || (task.failedAt?.length ?? 0) >= repeatsMax) {
    const faulty = streaks.find(({ verdict }) => verdict === 'faulty')
    if (faulty) noteLoss(turn, job.id, faulty, 1)
    return false
  }
  turn.view.put('homeTasks', taskKey(job.id, task.task), {
    ...task,
    state: 'returning',
    detail: `${detail}; checking whether it fails only at ${placeText(placeOf(task))}`,
    undecided: { series: key, epochMs: turn.now, reason, detail },
  })
  return true
}

function ranMsOf({ report }: HomeTask): number {
  return report ? Math.max(0, report.ended_ms - report.started_ms) : 0
}

/** Returns false if the task obviously has no other place. */
function hasChoice(turn: Turn, task: HomeTask): boolean {
  const { place, sites } = documentOf(turn, task.job)
  const mayLeave = place !== 'home' && sites.length !== 1 && turn.view.count('offers') > 1
  return mayLeave || excludableNode(turn, task) !== undefined
}

function excludableNode({ view }: Turn, { host, report }: HomeTask): string | undefined {
  return (view.get('offers', host)?.offer.nodes_total ?? 1) > 1 ? report?.node : undefined
}

function hasOtherJobs({ view }: Turn, job: Job): boolean {
  const jobs = (state: string): number =>
    view.countHaving('jobs', singleJobsIn, `${state}/${seriesKey(job)}`)
  return jobs('pending') + jobs('placed') > 1
}

function countFailure(turn: Turn, job: Job, task: HomeTask, detail: string): Series | undefined {
  const series = openSeries(turn, job)
  if (!series) return undefined
  const key = seriesKey(job)
  const { host: site, contract, failedAt = [] } = task
  const node = excludableNode(turn, task)
  const add = (place: Place): Streak => {
    const known = currentStreak(turn, job, streakAt(series, place) ?? place)
    const ranMsMax = Math.max(known.ranMsMax, ranMsOf(task))
    const latest = { lastEpochMs: turn.now, detail: clip(detail, 200), contract }
    return { ...known, ...latest, ranMsMax, tasks: known.tasks + 1 }
  }
  const atSite = add({ site })
  // A task that returns to its node shows that the host cannot exclude that node.
  const isBack = failedAt.some((one) => isSamePlace(one, { site, node }))
  const isOneNode = !isBack && (atSite.tasks === 1 || atSite.onlyNode === node)
  putStreak(turn, key, { ...atSite, onlyNode: isOneNode ? node : undefined })
  if (node !== undefined) putStreak(turn, key, add({ site, node }))
  if (failedAt.length > 0 && failedAt.every((one) => one.site !== site)) {
    change(turn, 'series', key, { refuted: series.refuted + 1 })
  }
  return turn.view.get('series', key)
}

/** Returns the streak that a failure continues: an empty one, if the last has ended or expired. */
function currentStreak(turn: Turn, job: Job, known: Streak | Place): Streak {
  const { view, now } = turn
  const earlier = 'verdict' in known ? known : undefined
  const hasExpired = earlier?.verdict === 'faulty' || earlier?.verdict === 'cleared'
  if (earlier && earlier.tasks > 0 && !(hasExpired && earlier.untilEpochMs <= now)) return earlier
  const { site, node } = known
  const hasRun = job.contracts.some((id) => {
    const contract = view.get('homeContracts', id)
    return contract?.host === site && contract.ran.tasks > 0
  })
  return {
    site,
    ...(node !== undefined && { node }),
    tasks: 0,
    firstEpochMs: now,
    lastEpochMs: now,
    submittedEpochMs: job.submittedEpochMs,
    ranMsMax: 0,
    detail: '',
    contract: '',
    hasWorked: earlier ? earlier.hasWorked === true : hasRun && node === undefined,
    verdict: 'open',
    untilEpochMs: 0,
    times: earlier?.times ?? 0,
  }
}

/** Ends the streaks at the task's place, and counts it as evidence against the others. */
export function noteSuccess(turn: Turn, task: HomeTask): void {
  const { view, now } = turn
  const job = view.get('jobs', task.job)
  if (!job) return
  const place = placeOf(task)
  const startedEpochMs = now - ranMsOf(task)
  noteWorkingHost(turn, task.host, startedEpochMs)
  shortenBar(turn, job, task.host)
  proveSetupFailures(turn, job, task)
  const series = seriesOf(turn, job)
  // A task that started long before a streak may have preceded the fault.
  const isOutdated = (one: Streak): boolean =>
    one.tasks > 0 && startedEpochMs < one.firstEpochMs - quickMsMax
  if (!streaksAround(series, place).some(isOutdated)) withdrawFailedAt(turn, job.id, place)
  if (!series) return
  const key = seriesKey(job)
  for (const streak of series.streaks.filter(({ tasks }) => tasks > 0)) {
    if (isWithin(place, streak)) {
      if (!isOutdated(streak)) clearByWork(turn, key, streak)
    } else if (!streak.worksElsewhere && isEvidence(series, streak, place)) {
      if (isComparable(streak, job)) putStreak(turn, key, { ...streak, worksElsewhere: true })
    }
  }
  if (task.failedAt) change(turn, 'series', key, { confirmed: series.confirmed + 1, probes: 0 })
  if (series.needsReview) requestReview(turn, key, now + reviewDelayMs)
}

export function clearByWork(turn: Turn, key: string, streak: Streak): void {
  putStreak(turn, key, endedStreak(streak))
  if (isAvoided(streak, turn.now)) wakeAll(turn)
}

/** [FAIL-3] Records that a place is at fault, and notifies its host. */
export function convict(turn: Turn, key: string, job: Job, suspect: Streak): Streak {
  const times = suspect.times + 1
  const untilEpochMs = turn.now + avoidedMs(times)
  const streak: Streak = { ...suspect, verdict: 'faulty', hasWorked: false, times, untilEpochMs }
  const { site, node, tasks, detail, contract } = streak
  putStreak(turn, key, streak)
  count(turn, node === undefined ? 'faulty_sites' : 'faulty_nodes')
  if (node === undefined) {
    noteFaultyHost(turn, job.user, streak)
    leave(turn, job, site)
  }
  if (contract === '') return streak
  change(turn, 'homeContracts', contract, { open: false })
  const finding = { user: job.user, ...(node !== undefined && { node }), tasks, detail }
  sendBehind(turn, site, { kind: 'contract_closed', contract, finding })
  return streak
}

/** Sends no further tasks of the job to the site. */
export function leave(turn: Turn, job: Job, site: string): void {
  for (const contract of openContracts(turn, job)) {
    if (contract.host === site) closeContract(turn, contract)
  }
  turn.toPlace.add(job.id)
}

/** Records in the job that `tasks` of its tasks have failed at a faulty place. */
export function noteLoss(turn: Turn, id: Job['id'], streak: Streak, tasks: number): void {
  const { site, node, detail, untilEpochMs } = streak
  noteFailedAt(turn, id, { site, ...(node !== undefined && { node }), tasks, detail, untilEpochMs })
}

/** [FAIL-10] Records that the command of a task did not start. */
export function noteSetupFailure(turn: Turn, task: HomeTask, report: TaskReport): void {
  const isAtSite = report.how === 'refused'
  const place = isAtSite ? { site: task.host } : placeOf({ ...task, report })
  const failure = { tasks: 1, detail: clip(report.detail, 300), untilEpochMs: 0, isSetup: true }
  noteFailedAt(turn, task.job, { ...place, ...failure, isUnproven: isAtSite })
}

/** A job that starts nowhere, for example because its image is damaged, counts against no host. */
function proveSetupFailures(turn: Turn, job: Job, { host }: HomeTask): void {
  const proven = job.failsAt?.filter(({ isUnproven, site }) => isUnproven && site !== host) ?? []
  if (proven.length === 0) return
  const failsAt = job.failsAt!.map((one) =>
    proven.includes(one) ? { ...one, isUnproven: false } : one,
  )
  changeJob(turn, job.id, { failsAt })
  for (const { site, tasks, detail } of proven) {
    const series = openSeries(turn, job)
    const streak = currentStreak(turn, job, streakAt(series, { site }) ?? { site })
    if (!series || streak.verdict === 'faulty') continue
    convict(turn, seriesKey(job), job, {
      ...streak,
      tasks,
      detail,
      contract: '',
      onlyNode: undefined,
    })
  }
}

/** Rebuilds the streaks of the undecided tasks at startup. */
export function resumeFailures(turn: Turn): void {
  const tasks: HomeTask[] = []
  for (const [, task] of turn.view.entries('homeTasks')) if (undecidedIn(task)) tasks.push(task)
  for (const task of tasks) {
    const job = turn.view.get('jobs', task.job)!
    // The job may have been renamed.
    const undecided = { ...task.undecided!, series: seriesKey(job) }
    change(turn, 'homeTasks', taskKey(job.id, task.task), { undecided })
    countFailure(turn, job, task, undecided.detail)
    change(turn, 'series', seriesKey(job), { needsReview: true })
  }
  if (tasks.length > 0) setTimer(turn, 'doubt/own', turn.now + resumeDelayMs)
}
