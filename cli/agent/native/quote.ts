// [NATIVE-12] Asks the other sites whether a job is worth a snapshot, before any of its files is read.

import type { QuoteResponse } from '../../../protocol/api/quotes.ts'
import { formatBytes, formatDuration } from '../../../protocol/base/units.ts'
import { arrivesLate } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import { largeBytesMin } from '../../../protocol/rules/market/locality/staged.ts'
import { staying } from '../../base/failure.ts'
import { reportStay } from '../../jobs/stay-causes.ts'
import { sendLayers } from '../../submit/plan/send-layers.ts'
import { quoteSizes, siteDetails } from '../../submit/size-quote.ts'
import { asSubmitted, planJob, type PlannedJob } from './snapshot.ts'

type Sites = QuoteResponse['sites']

export type Verdict =
  /** `newBytes` estimates what the snapshot has to read. */
  | { readonly kind: 'useful'; readonly newBytes: number }
  | { readonly kind: 'waits'; readonly reason?: string }

/** These refusals pass by themselves, so they are no reason to show to the owner. */
const passingReasons = ['busy', 'too_many_bids', 'scheduler_unknown']

/** @throws CommandFailure if the job cannot run at another site */
export async function quoteJob(job: PlannedJob): Promise<Verdict> {
  const { work, plan } = job
  const { context, batch } = asSubmitted(job)
  const { terminal } = context
  const planned = await planJob(job)
  const layers = await sendLayers(context, planned)
  const newBytes = planned.draft.selection.bytes + layers.unpackedBytes
  const seenAt = batch.hasNoDirectory ? undefined : planned.share.root
  const sized = { ...batch, planned, seenAt, tasks: work.ready }
  const { document, quote, sizeBytes } = await quoteSizes(context, sized, layers)
  // A burst of jobs exceeds the limit on quotes, and a small snapshot costs no more than a quote.
  if (!quote) return newBytes < largeBytesMin ? { kind: 'useful', newBytes } : { kind: 'waits' }
  const { site: home } = await context.client().call('GET /v1/info')
  const others = quote.sites.filter(({ site }) => site !== home)
  const bids = others.filter(({ verdict, reason }) => verdict === 'bid' && reason === undefined)
  if (bids.length === 0) {
    // The owner's own requirement may refer to free cores or prices, which change.
    const mayChange = !!plan.batch.options.requirements?.length || !!quote.unnamed
    const explain = () => reportStay(job.context, work.job, { code: 'no_host' }, document)
    return withoutBids(others, mayChange ? [] : lastingReasons(plan), explain)
  }
  // A host may have the layers that were packed before. The round knows that, and decides again.
  const seconds = Math.min(...bids.map(({ transferSeconds = 0 }) => transferSeconds))
  const ownSeconds = Math.floor((seconds * newBytes) / Math.max(1, sizeBytes))
  if (!arrivesLate(work, ownSeconds, terminal.nowEpochMs())) return { kind: 'useful', newBytes }
  await reportStay(job.context, work.job, { code: 'slow_transfer' })
  const transfer = `${formatBytes(newBytes)} would take ${formatDuration(ownSeconds)} to transfer`
  return { kind: 'waits', reason: `its ${transfer}, and it is expected to start here before that` }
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
  explain: () => Promise<StayCause>,
): Promise<Verdict> {
  const responses = others.filter(({ verdict }) => verdict !== 'silent')
  const isPassing = ({ reason = '' }: Sites[number]): boolean => passingReasons.includes(reason)
  if (responses.length === 0 || responses.some(isPassing)) return { kind: 'waits' }
  const reason = `no other site can run it${siteDetails(responses)}`
  const cause = await explain()
  if (others.every((one) => one.verdict === 'unfit' && lasting.includes(one.reason ?? '')))
    throw staying(cause, reason)
  return { kind: 'waits', reason }
}
