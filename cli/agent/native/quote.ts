// [NATIVE-12] Asks the other sites whether a job is worth a snapshot, before any of its files is read.

import type { QuoteResponse } from '../../../protocol/api/quotes.ts'
import type { AdvisedCause } from '../../../protocol/api/stays.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { formatBytes, formatDuration } from '../../../protocol/base/units.ts'
import { arrivesLate } from '../../../protocol/rules/jobs/native/native-job.ts'
import { largeBytesMin } from '../../../protocol/rules/market/locality/staged.ts'
import {
  limitsToTry,
  timeLimitText,
  unstatedSecondsMin,
  type TimeRequest,
} from '../../../protocol/rules/market/sibling-time.ts'
import { staying } from '../../base/failure.ts'
import { openNativeRecords } from '../../batch/native/native-records.ts'
import { reportStay } from '../../jobs/stay-causes.ts'
import type { JobShare } from '../../submit/plan/job-share.ts'
import { sendLayers } from '../../submit/plan/send-layers.ts'
import { offeredBytes } from '../../submit/share/share-draft.ts'
import { quoteSizes, siteDetails } from '../../submit/size-quote.ts'
import { asSubmitted, planJob, type PlannedJob } from './snapshot.ts'
import { isUsableBid, timeRequestOf, type openLimitSearch } from './time-limit.ts'

type Sites = QuoteResponse['sites']

export type Verdict =
  /** `newBytes` estimates what the snapshot has to read. `plan` has the time limit for it. */
  | { readonly kind: 'useful'; readonly newBytes: number; readonly plan: PlannedJob['plan'] }
  | { readonly kind: 'waits'; readonly reason?: string }

/** These refusals pass by themselves, so they are no reason to show to the owner. */
const passingReasons = ['busy', 'too_many_bids', 'scheduler_unknown']
/** For the refusals that a site's offer does not predict. */
const remedies: Readonly<Record<string, string>> = {
  spool: 'send fewer files, or wait until the site has space',
  account: 'ask your administrator for an account at that site',
  unapproved: 'ask your administrator to have the two sites approve each other',
  credit: 'request less time or fewer cores, or ask your administrator for more credit',
}
/** Leaves space for the remedy. */
const detailsBytesMax = 320

/** @throws CommandFailure if the job cannot run at another site */
export async function quoteJob(
  job: PlannedJob,
  search: ReturnType<typeof openLimitSearch>,
): Promise<Verdict> {
  const { work, plan } = job
  const { context, batch } = asSubmitted(job)
  const { terminal } = context
  const planned = await planJob(job)
  const { request, sites, limits, tooLong, fitsGap } = await possibleLimits(job, planned)
  if (tooLong?.isDecisive) return { kind: 'waits', reason: tooLong.text }
  const layers = await sendLayers(context, planned)
  const newBytes = planned.draft.selection.bytes + layers.unpackedBytes
  const seenAt = batch.hasNoDirectory ? undefined : planned.share.root
  const sized = { ...batch, planned, seenAt, tasks: work.ready }
  const {
    document,
    quote,
    sizeBytes,
    seconds: limit,
  } = await search(
    limits,
    sites,
    (walltimeSeconds) =>
      quoteSizes(context, sized, { ...layers, options: { ...layers.options, walltimeSeconds } }),
    fitsGap,
  )
  const shorterLimits = request.isStated ? [] : limits.filter((one) => one < limit)
  const useful = {
    kind: 'useful',
    newBytes,
    plan: { ...withLimit(plan, request, limit), shorterLimits },
  } as const
  // A burst of jobs exceeds the limit on quotes, and a small snapshot costs no more than a quote.
  if (!quote) return newBytes < largeBytesMin ? useful : { kind: 'waits' }
  const { site: home } = await context.client().call('GET /v1/info')
  const others = quote.sites.filter(({ site }) => site !== home)
  const bids = others.filter(isUsableBid)
  if (bids.length === 0) {
    // The owner's own requirement may refer to free cores or prices, which change.
    const mayChange = !!plan.batch.options.requirements?.length || !!quote.unnamed
    const explain = () => reportStay(job.context, work.job, { code: 'no_host' }, document)
    return withoutBids(others, mayChange ? [] : lastingReasons(plan), explain, tooLong?.text)
  }
  // A host may have the layers that were packed before. The round knows that, and decides again.
  const seconds = Math.min(...bids.map(({ transferSeconds = 0 }) => transferSeconds))
  const startBytes = newBytes - offeredBytes(planned.draft)
  const ownSeconds = Math.floor((seconds * startBytes) / Math.max(1, sizeBytes))
  if (!arrivesLate(work, ownSeconds, terminal.nowEpochMs())) return useful
  await reportStay(job.context, work.job, { code: 'slow_transfer' })
  const transfer = `${formatBytes(startBytes)} would take ${formatDuration(ownSeconds)} to transfer`
  const waitSeconds = Math.ceil((work.expectedEpochMs! - terminal.nowEpochMs()) / 60_000) * 60
  const start = `it is expected to start here within ${formatDuration(Math.max(60, waitSeconds))}`
  return { kind: 'waits', reason: `its ${transfer}, and ${start}; with fewer files it could leave` }
}

/** [NATIVE-17] @throws CommandFailure if the job has nowhere else to wait for a site that allows its limit */
async function possibleLimits({ context, work, plan }: PlannedJob, { options, policy }: JobShare) {
  const { forwarded, batch } = plan
  const request = timeRequestOf(context, plan, options)
  // [FORWARD-4] The other jobs can also leave without a gate, so only their quote can tell.
  const needsGate = !forwarded || (forwarded.hasHome && !options.sites?.length)
  const sites = (policy.siblingLimits ?? []).filter(({ isUngated }) => !(isUngated && needsGate))
  const { secondsMax = Infinity } = openNativeRecords(context).snapshots.get(work.job) ?? {}
  const all = limitsToTry(request, sites)
  const limits = all.filter((one) => one <= secondsMax || one === all.at(-1))
  if (limits.length > 0) return { request, sites, limits, fitsGap: secondsMax < Infinity }
  const [longest] = sites.toSorted((a, b) => b.seconds - a.seconds)
  const text = longest && timeLimitText(request, longest, batch.dialect)
  const seconds =
    request.isStated || !request.mayReturn
      ? request.seconds
      : Math.min(request.seconds, unstatedSecondsMin)
  const isDecisive = seconds === Infinity || (needsGate && text !== undefined)
  const reason = text ?? 'it has no time limit, and cannot be requeued; request one'
  if (isDecisive && forwarded?.hasHome === false) throw staying('time_limit', reason)
  if (isDecisive) await reportStay(context, work.job, { code: 'time_limit' })
  const tooLong = isDecisive || text ? { text: reason, isDecisive } : undefined
  return { request, sites, limits: [seconds], tooLong }
}

function withLimit(
  plan: PlannedJob['plan'],
  { seconds, isStated }: TimeRequest,
  walltimeSeconds: number,
): PlannedJob['plan'] {
  if (isStated && walltimeSeconds === seconds) return plan
  const { batch, unstatedLimit } = plan
  return {
    ...plan,
    batch: { ...batch, options: { ...batch.options, walltimeSeconds } },
    isShortened: walltimeSeconds < seconds || unstatedLimit?.isGuess === true,
  }
}

/** A job that has only the overflow partition would otherwise wait for good. One that is too large does. */
function lastingReasons({ forwarded }: PlannedJob['plan']): string[] {
  const more = [
    'placement',
    'memory',
    'ability',
    'nodes',
    'gpus',
    'licences',
    'walltime',
    'budget',
    'account',
  ]
  return ['requirements', ...(forwarded?.hasHome === false ? more : [])]
}

async function withoutBids(
  others: Sites,
  lasting: readonly string[],
  explain: () => Promise<AdvisedCause>,
  tooLong: string | undefined,
): Promise<Verdict> {
  const responses = others.filter(({ verdict }) => verdict !== 'silent')
  const isPassing = ({ reason = '' }: Sites[number]): boolean => passingReasons.includes(reason)
  if (responses.length === 0 || responses.some(isPassing)) return { kind: 'waits' }
  const { advice, ...cause } = await explain()
  const remedy = advice ?? responses.map((one) => remedies[one.reason ?? '']).find(Boolean)
  const details = clip(siteDetails(responses), detailsBytesMax)
  const isTooLong = tooLong && responses.every(({ reason }) => reason === 'walltime')
  const reason = isTooLong
    ? tooLong
    : `no other site can run it${details}; ${remedy ?? 'the sites will be asked again'}`
  if (others.every((one) => one.verdict === 'unfit' && lasting.includes(one.reason ?? '')))
    throw staying(cause, remedy ? reason : `no other site can run it${details}`)
  return { kind: 'waits', reason }
}
