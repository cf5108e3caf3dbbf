// Builds the views of jobs that their owners have submitted to the home's scheduler.

import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type {
  NativeCopies,
  NativeJobs,
  NativeWork,
} from '../../../../protocol/api/native/native-jobs.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import {
  addRanges,
  formatRanges,
  rangesValues,
  subtractRanges,
} from '../../../../protocol/base/ranges.ts'
import {
  acceptsCopies,
  acceptsCopyOf,
  allowsCopies,
  copyLimits,
  leastWalltime,
  timeRequestOf,
} from '../../../../protocol/machine/home/copies/eligibility.ts'
import { blockTakers, nextBlock } from '../../../../protocol/machine/home/native/blocks.ts'
import {
  hasFixedInputs,
  nativeRaces,
  snapshotOf,
  tasksAtGate,
} from '../../../../protocol/machine/home/native/copies.ts'
import {
  hasUngatedSlot,
  sitesForCopies,
} from '../../../../protocol/machine/home/native/copy-rounds.ts'
import {
  mayRunAgain,
  unfinishedAway,
} from '../../../../protocol/machine/home/native/native-tasks.ts'
import { needsApproval } from '../../../../protocol/machine/ledger/credit-limits.ts'
import { protocolGaps } from '../../../../protocol/machine/links/protocols.ts'
import { documentNow } from '../../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import type { Turn } from '../../../../protocol/machine/model/turn.ts'
import { excessOf } from '../../../../protocol/rules/market/announce.ts'
import { gapAdvice, recordGapOf } from '../../../../protocol/rules/market/host-gaps.ts'
import { isBuyerOnly } from '../../../../protocol/rules/market/offer.ts'
import { siblingSecondsMax, timeLimitText } from '../../../../protocol/rules/market/sibling-time.ts'
import { jobDefaults } from '../../../../protocol/scripts/job-document.ts'

const readyJobsMax = 256
/** [NATIVE-12] This also bounds the snapshots for which no site takes a copy. */
const copiedJobsMax = copyLimits.perUser / copyLimits.perTask
/** Younger jobs get copies only for free slots, which this many may try at a time. */
const slotJobsMax = 8
/** The time to hold a task and to confirm that. */
const holdMs = 10_000

type Call = Required<Pick<NativeCopies, 'isDue' | 'hasSlot'>> & { readonly atGate?: string }
type View = Turn['view']

const userIfOpen = ({ native, state, user }: Job): string | undefined =>
  native && state.kind !== 'ended' ? user : undefined

export function nativeSummary(view: View, job: Job): Pick<JobSummary, 'native' | 'proxy'> {
  const { native, proxy } = job
  if (proxy) {
    const { id, returnedBecause, isTemporary } = proxy
    const waitsBecause = native && whyNoCopies(view, job)
    const queuedAt = nativeRaces(job).flatMap(({ copies }) => copies.map(({ host }) => host))
    const arrayTask = view.get('jobNotes', job.id)?.document.array_task
    return {
      proxy: {
        id: String(id),
        ...(arrayTask !== undefined && { arrayTask }),
        ...(native?.away.length === 0 && { isAtHome: true }),
        ...(native?.idAtHosts && { idAtHosts: native.idAtHosts }),
        ...(queuedAt.length > 0 && { queuedAt }),
        ...(waitsBecause !== undefined && { waitsBecause }),
        ...(returnedBecause !== undefined && { returnedBecause }),
        ...(isTemporary && { isTemporary }),
      },
    }
  }
  if (!native) return {}
  const { id, scheduler, away, idAtHosts, isTranslated, taskIndices } = native
  const staysBecause = native.staysBecause ?? whyNoCopies(view, job)
  return {
    native: {
      id: String(id),
      scheduler,
      away: formatRanges(away),
      ...(idAtHosts && { idAtHosts }),
      ...(isTranslated && { isTranslated }),
      ...(taskIndices !== undefined && { isByPosition: true }),
      ...(staysBecause !== undefined && { staysBecause }),
    },
  }
}

/** Returns what keeps a job at its home for the time being. */
function whyNoCopies(view: View, job: Job): string | undefined {
  const { site: home, waitsBecause } = job.native!
  if (!mayLeave(job) || nativeRaces(job).some(({ copies }) => copies.length > 0)) return undefined
  if (waitsBecause !== undefined) return waitsBecause
  const refusal = job.refusedBy?.findLast(({ barredMs }) => barredMs !== undefined)
  if (refusal) return `${refusal.site} could not run it: ${refusal.words}`
  const document = documentNow(view, job.id)!
  const { whole, sites_max: sitesMax, policy } = document
  if (!job.proxy && (whole || sitesMax))
    return 'it limits its number of sites, so it gets no siblings; submit it without that limit'
  if (!job.proxy && policy === 'cheapest' && !job.native!.price?.taskCap) {
    return 'its policy is cheapest, and it costs nothing here; choose another --policy'
  }
  const least = { ...document, walltime_seconds: leastWalltime(view, job) }
  let [reason, longest]: [string | undefined, number] = [undefined, 0]
  for (const [site, { offer }] of view.entries('offers')) {
    if (site === home) continue
    // A forwarded job gets this reason from a quote, and a draining site offers no cores.
    const excess = !job.proxy && offer.cores_per_task_max > 0 && excessOf(least, offer, false)
    const seconds = siblingSecondsMax(offer)
    // [ANNOUNCE-21] The owner of a forwarded job may read only its comment in Slurm.
    const gap = job.proxy && !isBuyerOnly(offer) && recordGapOf(document, offer)
    if (gap) reason ??= `${gap.detail}; ${gapAdvice(gap)}`
    else if (offer.copies !== 1)
      reason ??= 'no other site accepts siblings of waiting jobs; submit it with --sites remote'
    else if (least.walltime_seconds > seconds) {
      const request = mayBeOtherLimit(view, job) ? undefined : timeRequestOf(view, job)
      if (seconds > longest) reason = timeLimitText(request, { site, seconds }, document.dialect)
      longest = Math.max(longest, seconds)
    } else if (excess) reason = `it fits no other site (${site}: ${excess.detail}); request less`
    else if (needsApproval(view, offer.site))
      reason = `this site has not approved ${site}; ask your administrator`
    else return undefined
  }
  return reason ?? protocolGaps({ view, self: { site: home } })[0]?.detail
}

/** [NATIVE-17] A job that states no limit is registered with the default, and not with its scheduler's. */
function mayBeOtherLimit(view: View, { id, native, proxy }: Job): boolean {
  const isDefault = documentNow(view, id)!.walltime_seconds === jobDefaults.walltimeSeconds
  return !proxy && (native!.defaulted?.includes('walltime') ?? isDefault)
}

/** [NATIVE-17] Returns whether no site allows that default. Only the agent can read the actual limit. */
function needsActualLimit(turn: Turn, job: Job): boolean {
  if (!mayBeOtherLimit(turn.view, job) || !allowsCopies(turn, job)) return false
  const sites = Array.from(turn.view.entries('offers'), ([, { offer }]) => offer.site).filter(
    (site) => site !== turn.self.site && acceptsCopies(turn, site),
  )
  return sites.length > 0 && !sites.some((site) => acceptsCopyOf(turn, job, site))
}

/** Returns what a job waits for that only its owner's agent can provide, or ''. */
export function nativeNote({ native, user, state }: Job): string {
  if (!native || state.kind === 'ended') return ''
  const advice = `any gridnode command of ${user} on the login node`
  const [first] = native.commands
  if (first) return `'${first.verb}' has not reached the scheduler yet; it needs ${advice}`
  return native.unseenEpochMs === undefined
    ? ''
    : `the scheduler hides the job from the daemon, so its state is updated by ${advice}`
}

/** Forwarded jobs are listed separately, because only the agent on the proxy machine can move them. */
export function nativeJobsOf(
  turn: Turn,
  user: string,
  isOwn: (job: JobId) => boolean,
  areForwarded = false,
): Omit<NativeJobs, 'scheduler'> {
  const jobs = turn.view
    .having('jobs', userIfOpen, user)
    .map(([, job]) => job)
    .filter(({ id, proxy }) => (proxy !== undefined) === areForwarded && isOwn(id))
    .toSorted((a, b) => a.submittedEpochMs - b.submittedEpochMs)
  const ready = new Set(jobs.filter(mayLeave).slice(0, readyJobsMax))
  const work = jobs.filter((job) => {
    const { commands, away, unseenEpochMs } = job.native!
    return (
      ready.has(job) ||
      job.races !== undefined ||
      commands.length > 0 ||
      away.length > 0 ||
      unseenEpochMs !== undefined
    )
  })
  const left = { queue: copiedJobsMax, slot: slotJobsMax, ungated: 1 }
  const callFor = (job: Job): Call => {
    const mayQuote = ready.has(job) && left.queue > 0
    // One at a time, because the offer does not show the slots that the others are taking.
    if (ready.has(job) && left.ungated > 0 && hasUngatedSlot(turn, job)) {
      if (job.native!.waitsBecause === undefined) left.ungated--
      return { isDue: true, hasSlot: true, ...(snapshotOf(job) && { atGate: '0' }) }
    }
    const called = ready.has(job) && left.queue + left.slot > 0 ? sitesForCopies(turn, job) : []
    const hasSlot = called.some((one) => one.hasSlot)
    const mayQueue = left.queue > 0 && (called.length > 0 || nativeRaces(job).length > 0)
    if (mayQueue) left.queue--
    else if (hasSlot) left.slot--
    // [FORWARD-4] If no offer fits a forwarded job, only a quote can tell its owner why.
    const needsQuote =
      mayQuote &&
      called.length === 0 &&
      !job.native!.snapshots &&
      (areForwarded || needsActualLimit(turn, job))
    if (needsQuote && job.native!.waitsBecause === undefined) left.queue--
    return { isDue: hasSlot || needsQuote || (mayQueue && called.length > 0), hasSlot }
  }
  return {
    open: jobs.map(({ id }) => id),
    work: work.map((job) => workOf(turn, job, callFor(job))),
  }
}

function mayLeave({ native, state }: Job): boolean {
  return state.kind === 'open' && native!.ready.length > 0 && native!.staysBecause === undefined
}

function copiesOf(turn: Turn, job: Job, call: Call): NativeCopies {
  const { view } = turn
  const [races, snapshot] = [nativeRaces(job), snapshotOf(job)]
  const copies = races.flatMap((race) => race.copies)
  const { cores } = view.get('jobNotes', job.id)!.document
  const [gapEndsEpochMs] = copies
    .filter(({ host }) => (view.get('offers', host)?.offer.cores_idle ?? 0) >= cores)
    .flatMap(({ expectedEpochMs }) => expectedEpochMs ?? [])
    .sort((a, b) => a - b)
  const holdable = addRanges(tasksAtGate(turn, job, holdMs), nextBlock(turn, job))
  const hosts = [...copies, ...blockTakers(turn, job)]
  return {
    ...(snapshot && { snapshot }),
    ...(gapEndsEpochMs !== undefined && { gapEndsEpochMs }),
    isQueued: copies.length > 0,
    atGate: job.native!.commands.length > 0 ? '' : formatRanges(holdable),
    ...call,
    isChecked:
      call.atGate === undefined &&
      hosts.every(({ host }) => view.get('offers', host)?.offer.data?.full_lookups) &&
      races.every(({ task }) => mayRunAgain(turn, view.get('homeTasks', taskKey(job.id, task))!)),
  }
}

function workOf(turn: Turn, job: Job, call: Call): NativeWork {
  const { id, here, ready, away, commands, unseenEpochMs, taskIndices } = job.native!
  const { fence = 0, expectedEpochMs } = job.native!
  const isRunning = (task: number): boolean =>
    turn.view.get('homeTasks', taskKey(job.id, task))!.state === 'running'
  const nativeRunning = [...rangesValues(subtractRanges(here, ready))].filter(isRunning).length
  return {
    job: job.id,
    id,
    user: job.user,
    array: turn.view.get('jobNotes', job.id)!.document.array === 1,
    ...(taskIndices !== undefined && { taskIndices }),
    submittedEpochMs: job.submittedEpochMs,
    here: formatRanges(here),
    ready: mayLeave(job) ? formatRanges(ready) : '',
    away: formatRanges(away),
    running: nativeRunning,
    unfinishedAway: unfinishedAway(job),
    progressEpochMs: job.lastProgressEpochMs,
    ...(expectedEpochMs !== undefined && { expectedEpochMs }),
    fence,
    copies: copiesOf(turn, job, call),
    isSent: hasFixedInputs(turn, job),
    isHidden: unseenEpochMs !== undefined,
    commands,
  }
}
