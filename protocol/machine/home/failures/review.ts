// Decides whether the quick failures of a series are the fault of the job or of their place, and
// then fails the undecided tasks or places them again [FAIL-3].
//
// Invariant: the timer `doubt/own` is set while a task is undecided or a place is suspected, and
// neither lasts longer than `undecidedMsMax`.

import type { SiteName } from '../../../base/ids.ts'
import { rangesValues } from '../../../base/ranges.ts'
import { clampMicrocredits, minuteMs } from '../../../base/units.ts'
import { avoidedMs, placeText, quickMsMax } from '../../../rules/jobs/failures.ts'
import type { StoredOffer } from '../../../rules/market/offer.ts'
import { freeSlots } from '../../../rules/market/round-width.ts'
import type { Place, Series, Streak } from '../../model/failure-records.ts'
import type { HomeTask, Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, type Turn } from '../../model/turn.ts'
import { auctionRequestFor } from '../auction-request.ts'
import { wakeAll } from '../queue/parking.ts'
import { ownTasksLeft, placeAgain } from '../records.ts'
import { conclude } from '../results.ts'
import { countDiscardedRun } from '../run-usage.ts'
import { eligibilityJudge } from '../shortlist.ts'
import { usableSites } from './avoidance.ts'
import { withdrawFaultyHost } from './hosts.ts'
import { clearByWork, convict, leave, noteLoss } from './outcomes.ts'
import {
  isAvoided,
  isComparable,
  isConfined,
  isEvidence,
  isRefuted,
  isSuspicious,
  isWithin,
  placeOf,
  putStreak,
  requestReview,
  singleJobsIn,
  streakAt,
  streaksAround,
  undecidedIn,
  withdrawFailedAt,
} from './series.ts'

const reviewGapMs = 2_000
/** How long a failure waits for the further ones that would make its place suspicious. */
const streakWaitMs = 30_000
/** How long a suspected place waits for a task to start elsewhere. */
const suspectedMsMax = 5 * minuteMs
const undecidedMsMax = 2 * suspectedMsMax
/** A task works if it has run this much longer than twice the longest failure. */
const marginMs = 10_000
const probesMax = 2
/** A series that fails at this many sites and works at none is itself at fault. */
const failingSitesMax = 3

/** A task that is at a host. `node` is known once it runs. */
interface Placed extends Place {
  readonly job: Job
  readonly runsSinceEpochMs: number | undefined
  readonly isQueued: boolean
}

interface Review {
  readonly turn: Turn
  readonly key: string
  /** The job of the latest failure. */
  readonly job: Job
  readonly placed: readonly Placed[]
  /** Whether further tasks can be placed before the undecided ones are decided. */
  readonly hasPending: boolean
  hasProbed?: boolean
}

export function onReviewDue(turn: Turn): void {
  for (const [key, series] of Array.from(turn.view.entries('series'))) {
    if (series.needsReview) reviewSeries(turn, key, series)
  }
}

function reviewSeries(turn: Turn, key: string, series: Series): void {
  const { view, now } = turn
  const job = view.get('jobs', series.job)
  if (!job) {
    for (const task of undecidedOf(turn, key)) fail(turn, task)
    return view.remove('series', key)
  }
  const review = reviewOf(turn, key, job)
  // The verdict on a node depends on the streak of its site.
  const sitesFirst = series.streaks.toSorted((a, b) => Number(!!a.node) - Number(!!b.node))
  for (const streak of sitesFirst) if (streak.tasks > 0) judge(review, streak)
  for (const task of undecidedOf(turn, key)) decide(review, task)
  const isOpen =
    undecidedOf(turn, key).length > 0 ||
    seriesIn(review).streaks.some(({ verdict }) => verdict === 'suspected')
  if (isOpen) requestReview(turn, key, now + reviewGapMs)
  else change(turn, 'series', key, { needsReview: false })
}

function undecidedOf({ view }: Turn, key: string): HomeTask[] {
  return view.having('homeTasks', undecidedIn, key).map(([, task]) => task)
}

function seriesIn({ turn, key }: Review): Series {
  return turn.view.get('series', key)!
}

function reviewOf(turn: Turn, key: string, job: Job): Review {
  const { view } = turn
  const isArray = job.total > 1
  const jobs = isArray
    ? [job]
    : view.having('jobs', singleJobsIn, `placed/${key}`).map(([, j]) => j)
  const hasPending = isArray
    ? job.waiting.length > 0 && ownTasksLeft(turn, job) > 0
    : view.countHaving('jobs', singleJobsIn, `pending/${key}`) > 0
  return { turn, key, job, placed: jobs.flatMap((one) => placedTasks(turn, one)), hasPending }
}

/** Includes the tasks whose results are in transit, because their outcome is not counted yet. */
function placedTasks({ view }: Turn, job: Job): Placed[] {
  return job.contracts
    .flatMap((id) => view.get('homeContracts', id)?.tranches ?? [])
    .flatMap((id) =>
      [...rangesValues(view.get('homeTranches', id)?.tasks ?? [])].flatMap((number) => {
        const task = view.get('homeTasks', taskKey(job.id, number))
        const isThere = task && ['queued', 'running', 'returning'].includes(task.state)
        if (!isThere || task.tranche !== id || task.undecided) return []
        const isActive = task.report?.state === 'running' && !task.report.halt
        const runsSinceEpochMs = isActive ? task.runsSinceEpochMs : undefined
        return { ...placeOf(task), job, runsSinceEpochMs, isQueued: task.state === 'queued' }
      }),
    )
}

function judge(review: Review, streak: Streak): void {
  const { turn, key, job, placed } = review
  const { now } = turn
  const series = seriesIn(review)
  if (isRefuted(series)) {
    withdrawFailedAt(turn, job.id)
    if (streak.node === undefined) withdrawFaultyHost(turn, job.user, streak)
    return setVerdict(review, streak, 'cleared')
  }
  if (streak.verdict === 'faulty') return
  const worksMs = 2 * streak.ranMsMax + marginMs
  const works = ({ runsSinceEpochMs = now }: Placed): boolean => now - runsSinceEpochMs >= worksMs
  // A task that started long before the streak may have preceded the fault.
  const here = placed.filter(
    (one) =>
      isWithin(one, streak) &&
      !one.isQueued &&
      (one.runsSinceEpochMs ?? now) >= streak.firstEpochMs - quickMsMax,
  )
  if (here.some(works)) return clearByWork(turn, key, streak)
  if (!isSuspicious(series, streak)) return
  const ageMs = now - streak.firstEpochMs
  const isProven =
    streak.worksElsewhere ||
    hasSucceededElsewhere(review, streak) ||
    placed.some(
      (one) => works(one) && isEvidence(series, streak, one) && isComparable(streak, one.job),
    )
  if (isProven && (here.length === 0 || ageMs >= 2 * worksMs)) {
    const faulty = convict(turn, key, job, streak)
    const undecided = undecidedOf(turn, key).filter((task) => isWithin(placeOf(task), streak))
    const lost = job.total > 1 ? streak.tasks - undecided.length : Number(undecided.length === 0)
    if (lost > 0) noteLoss(turn, job.id, faulty, lost)
  } else if (isProven) setVerdict(review, streak, 'suspected')
  else if (streak.verdict !== 'cleared') {
    seekEvidence(review, streak, { isQuiet: here.length === 0, isOld: ageMs >= 2 * worksMs })
  }
}

/** The contracts of an array also show the successes from before the streak. */
function hasSucceededElsewhere(review: Review, streak: Streak): boolean {
  return review.job.contracts.some((id) => {
    const contract = review.turn.view.get('homeContracts', id)
    return !!contract?.ran.tasks && isEvidence(seriesIn(review), streak, { site: contract.host })
  })
}

/** [FAIL-2] Sends the next tasks to another place or, if there are none, a failed one. */
function seekEvidence(
  review: Review,
  streak: Streak,
  { isQuiet, isOld }: Readonly<Record<'isQuiet' | 'isOld', boolean>>,
): void {
  const { turn, key, placed, hasPending } = review
  const series = seriesIn(review)
  if (streak.verdict === 'suspected' && turn.now >= streak.untilEpochMs) {
    return setVerdict(review, streak, 'cleared')
  }
  const isWitness = (one: Placed): boolean => !isWithin(one, streak)
  if (series.refuted > series.confirmed || !hasAlternative(review, streak)) {
    // Tasks that have just started may still show that one of the failing places works.
    const isOver = isOld || placed.length === 0 || series.refuted > 0
    return setVerdict(review, streak, isOver ? 'cleared' : 'open')
  }
  setVerdict(review, streak, 'suspected')
  if (hasPending || !isQuiet || placed.some(isWitness) || review.hasProbed) return
  const probe = undecidedOf(turn, key).findLast((task) => isWithin(placeOf(task), streak))
  if (probe && series.probes < probesMax) {
    change(turn, 'series', key, { probes: series.probes + 1 })
    review.hasProbed = true
    repeat(turn, probe, streak)
  }
  // The next single job can still be the witness for jobs that are not repeatable.
  else if (probe || review.job.total > 1) setVerdict(review, streak, 'cleared')
}

function hasAlternative(review: Review, streak: Streak): boolean {
  const { turn, job, placed } = review
  const series = seriesIn(review)
  if (streak.node !== undefined) return isConfined(series, streak)
  const isFailing = (site: SiteName): boolean => {
    const there = streakAt(series, { site })
    return there !== undefined && (isAvoided(there, turn.now) || isSuspicious(series, there))
  }
  const failing = series.streaks.filter(({ site, node }) => node === undefined && isFailing(site))
  if (failing.length >= failingSitesMax) return false
  const request = auctionRequestFor(turn, job)
  const budgetLeft = clampMicrocredits(request.budgetLeft + job.reserved)
  const judgeSite = eligibilityJudge(turn, { ...request, budgetLeft })
  // The owner of a single job is probably waiting for its error message.
  const mayQueue = job.total > 1 || streak.verdict === 'suspected'
  const isEligible = (stored: StoredOffer): boolean => {
    const candidate = judgeSite(stored)?.candidate
    return candidate !== undefined && (mayQueue || freeSlots(request.document, candidate) > 0)
  }
  const sites = [...placed.map(({ site }) => site), ...usableSites(turn, job, isEligible)]
  return [...new Set(sites)].some((site) => !isFailing(site))
}

function setVerdict(
  { turn, key, job }: Review,
  { site, node }: Place,
  verdict: Exclude<Streak['verdict'], 'faulty'>,
): void {
  const streak = streakAt(turn.view.get('series', key), { site, node })!
  if (streak.verdict === verdict) return
  const periodMs = { open: 0, suspected: suspectedMsMax, cleared: avoidedMs(1) }[verdict]
  putStreak(turn, key, { ...streak, verdict, untilEpochMs: turn.now + periodMs })
  if (verdict === 'suspected' && node === undefined) leave(turn, job, site)
  wakeAll(turn)
}

function decide(review: Review, task: HomeTask): void {
  const { turn, key, placed, hasPending } = review
  const series = seriesIn(review)
  const streaks = streaksAround(series, placeOf(task))
  const faulty = streaks.find(({ verdict }) => verdict === 'faulty')
  const isOpen = turn.view.get('jobs', task.job)?.state.kind === 'open'
  if (faulty && isOpen) {
    noteLoss(turn, task.job, faulty, 1)
    return repeat(turn, task, faulty)
  }
  const waitedMs = turn.now - task.undecided!.epochMs
  const expectsMore = hasPending || review.hasProbed || placed.some((one) => one.site === task.host)
  const isPending = (streak: Streak): boolean =>
    streak.tasks > 0 &&
    streak.verdict !== 'cleared' &&
    (isSuspicious(series, streak) || (expectsMore && waitedMs < streakWaitMs))
  if (isOpen && waitedMs < undecidedMsMax && streaks.some(isPending)) return
  const isOwn = streaks.every(({ tasks }) => tasks === 0)
  const isRefutation = task.failedAt?.some(({ site }) => site === task.host)
  change(turn, 'series', key, {
    ownFailures: series.ownFailures + Number(isOwn),
    refuted: series.refuted + Number(isRefutation === true),
  })
  fail(turn, task)
}

function fail(turn: Turn, { undecided, ...task }: HomeTask): void {
  const { reason, detail } = undecided!
  conclude(turn, task, { kind: 'failed', reason, detail })
  turn.toPlace.add(task.job)
}

/** [FAIL-4] Discards the results of the failed run, which is charged but is not an attempt. */
function repeat(turn: Turn, { undecided, ...task }: HomeTask, at: Place): void {
  const failedAt = [...(task.failedAt ?? []), placeOf(task)]
  turn.view.put('homeTasks', taskKey(task.job, task.task), { ...task, failedAt })
  count(turn, 'tasks_repeated')
  countDiscardedRun(turn, task)
  const why = `failed quickly at ${placeText(at)}: ${undecided!.detail}`
  placeAgain(turn, task.job, [[task.task, task.task]], why, { isAttempt: false })
  turn.toPlace.add(task.job)
}
