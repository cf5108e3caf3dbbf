// Determines whether any known site could run a job if it were idle and reachable, and otherwise
// what the owner must change. The job stays pending either way, because a site may join or grow.

import { clip } from '../../base/clip.ts'
import { formatCredits } from '../../base/units.ts'
import { missingContainerProgram } from '../../rules/jobs/container-program.ts'
import { providedCount } from '../../rules/jobs/data/data-needs.ts'
import { offeredGpuModels, requiredGpuModel, withGpuModel } from '../../rules/jobs/gpu-model.ts'
import { checkResourceCombination, checkResources, needsOf } from '../../rules/jobs/needs.ts'
import { platformLimitText } from '../../rules/jobs/platform/job-platform.ts'
import { compileRequirement, type Requirement } from '../../rules/jobs/requirements.ts'
import {
  shortfallOf,
  sizeObstacle,
  type Shortfall,
  type SizeReason,
} from '../../rules/jobs/shortfall.ts'
import type { StayCause } from '../../rules/jobs/stay-reasons.ts'
import type { Obstacle, ObstacleReason } from '../../rules/jobs/wait-reason.ts'
import type { Candidate } from '../../rules/market/announce.ts'
import { gapAdvice, recordGapOf } from '../../rules/market/host-gaps.ts'
import { isBuyerOnly, offerResources, pricesOf } from '../../rules/market/offer.ts'
import { isCutOff, remainingPeers } from '../ledger/credit-limits.ts'
import { isFrozen } from '../ledger/evidence.ts'
import { protocolGaps, type ProtocolGap } from '../links/protocols.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { Job } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { costObstacle } from './cost-obstacle.ts'
import { documentOf } from './records.ts'
import { candidateOf, isAllowed } from './shortlist.ts'
import { allowanceObstacle, fullAllowance } from './users/allowances.ts'
import { budgetName, tokenLimit } from './users/token-budgets.ts'
import { isBudgetFinal } from './users/tokens.ts'

/** Why one site cannot run the job. For equal reasons, the higher `merit` is the closer match. */
interface Miss {
  readonly reason: ObstacleReason
  readonly merit: bigint
  readonly candidate: Candidate
  /** Present if it is more specific than `reason`. */
  readonly cause?: StayCause | undefined
  /** @param site `site`, or a qualified form such as `allowed site` */
  explain(site: string, alike: readonly Miss[]): Obstacle
}

/** The later a site's reason appears in this list, the closer the site is to running the job. */
const nearness: readonly ObstacleReason[] = [
  'account',
  'ability',
  'gpu_model',
  'requirements',
  'licences',
  'gpus',
  'nodes',
  'cores',
  'memory',
  'walltime',
  'unapproved',
  'credit',
  'allowance',
  'budget',
]

const stayCauses: Readonly<Record<ObstacleReason, StayCause>> = {
  placement: { code: 'no_host' },
  account: { code: 'export_rule' },
  unapproved: { code: 'unapproved' },
  ability: { code: 'host_ability' },
  gpu_model: { code: 'gpu' },
  requirements: { code: 'no_host' },
  licences: { code: 'job_option', subject: '--licenses' },
  gpus: { code: 'gpu' },
  nodes: { code: 'size', subject: 'nodes' },
  cores: { code: 'size', subject: 'cores' },
  memory: { code: 'size', subject: 'memory' },
  walltime: { code: 'time_limit' },
  credit: { code: 'credit' },
  allowance: { code: 'allowance' },
  budget: { code: 'budget' },
}

/** Attributes that change with a site's load: a requirement on them may be met later. */
const volatile = /\b(\w+_free|tasks_queued|tasks_running|factor_permille|price_\w+|reputation\w*)\b/

/**
 * [JOB-16] Returns undefined if a site could run the job, or if no allowed site has a known offer.
 */
export function obstacleOf(turn: Turn, job: Job): Obstacle | undefined {
  return obstacleFor(turn, documentOf(turn, job.id), job)
}

/** @param job undefined for a draft, which has not been submitted */
export function obstacleFor(turn: Turn, document: ConstrainedJob, job?: Job): Obstacle | undefined {
  return nearestMiss(turn, document, job)?.obstacle
}

/** [STAY-1] Returns undefined if another site could run the job, or if none has a known offer. */
export function whyNoOtherSite(turn: Turn, document: ConstrainedJob): StayCause | undefined {
  const found = nearestMiss(turn, { ...document, place: 'remote' })
  return found && (found.cause ?? stayCauses[found.obstacle.reason])
}

/** Returns what the owner must change so that another site can run the job. */
export function adviceForOtherSites(turn: Turn, document: ConstrainedJob): string | undefined {
  return obstacleFor(turn, { ...document, place: 'remote' })?.advice
}

function nearestMiss(
  turn: Turn,
  document: ConstrainedJob,
  job?: Job,
): (Pick<Miss, 'cause'> & { readonly obstacle: Obstacle }) | undefined {
  const { view, self, now } = turn
  const avoid: readonly string[] = (job && view.get('jobOrders', job.id)?.avoid) ?? []
  const members = new Set<string>([self.site, ...remainingPeers(view, self.site)])
  const placed = [...members].filter(
    (site) => isAllowed(turn, document, site) && !avoid.includes(site),
  )
  if (placed.length === 0) return { obstacle: noSiteAllowed(members.size) }
  const allowed = placed.filter((site) => runsJobs(turn, site))
  if (allowed.length === 0) return { obstacle: onlyBuyers(placed, placed.length < members.size) }
  const requirement = volatile.test(document.requirements)
    ? undefined
    : compiled(document.requirements)
  const misses: Miss[] = []
  const unknown: string[] = []
  const gaps = protocolGaps(turn).filter(({ site }) => allowed.includes(site))
  for (const site of allowed) {
    if (view.get('otherProtocols', site)) continue
    const cached = view.get('offers', site)
    if (!cached || cached.expiresEpochMs <= now || cached.offer.cores_total === 0)
      unknown.push(site)
    else if (!isFrozen(view, cached.offer.site)) {
      const candidate = candidateOf(turn, document, cached)
      const miss =
        unsuitable(document, requirement, candidate) ??
        unrecorded(document, candidate) ??
        tooSmall(document, candidate) ??
        unapproved(candidate) ??
        unaffordable(turn, document, job, candidate)
      if (!miss) return undefined
      misses.push(miss)
    }
  }
  const rank = ({ reason }: Miss): number => nearness.indexOf(reason)
  const [nearest] = misses.toSorted((a, b) => rank(b) - rank(a) || Number(b.merit - a.merit))
  const [gap] = gaps
  if (!nearest) return gap && upgradeObstacle(gap)
  const alike = misses.filter(({ reason }) => reason === nearest.reason)
  const obstacle = nearest.explain(
    alike.length < misses.length || gap
      ? 'otherwise suitable site'
      : placed.length < members.size
        ? 'allowed site'
        : 'site',
    alike,
  )
  const rest =
    unknown.length === 0
      ? ''
      : ` (no current offer from ${unknown.length === 1 ? unknown[0] : `${unknown.length} sites`})`
  return {
    obstacle: {
      ...obstacle,
      detail: clip(obstacle.detail, 300) + rest + (gap ? `; ${gap.detail}` : ''),
    },
    cause: nearest.cause,
  }
}

function upgradeObstacle({ detail }: ProtocolGap): ReturnType<typeof nearestMiss> {
  return {
    obstacle: {
      reason: 'ability',
      detail: `needs a site with the same protocol number (${detail})`,
      advice: gapAdvice({ reason: 'outdated' }),
    },
    cause: { code: 'host_ability', subject: 'protocol' },
  }
}

/** [JOB-17] Returns why the job can never run, if all the sites that it names are retired. */
export function whyRetired({ view }: Turn, { sites }: ConstrainedJob): string | undefined {
  if (sites.length === 0 || !sites.every((site) => isCutOff(view, site))) return undefined
  const which = `${sites.join(', ')}, which ${sites.length === 1 ? 'has' : 'have'} been retired`
  return clip(`the job can run only at ${which} from the federation; change --sites`, 500)
}

/** [ALLOW-10] Returns why the allowance can never cover a task in any period. */
export function overAllowance(turn: Turn, document: ConstrainedJob): string | undefined {
  const allowance = fullAllowance(turn, document)
  const least = allowance === undefined ? undefined : leastCapAbove(turn, document, allowance)
  const obstacle = least === undefined ? undefined : allowanceObstacle(turn, document, least)
  return obstacle && `the job ${obstacle.detail}; ${obstacle.advice}`
}

/** [TOKEN-7] Returns why the job's token or parent can never pay for another task. */
export function overFinalBudget(turn: Turn, job: Job): string | undefined {
  const document = documentOf(turn, job.id)
  const token = turn.view.get('keys', document.key)?.token
  if (!token || !isBudgetFinal(turn, document.key)) return undefined
  // Placed tasks may still finish at no cost.
  const limit = tokenLimit(turn.view, document.key)!
  const least = leastCapAbove(turn, document, limit)
  if (least === undefined) return undefined
  return (
    `one task needs up to ${formatCredits(least)}, but ${budgetName(token)} has ` +
    `${formatCredits(limit)} left, and ${token.parent ? 'that job' : 'the token'} has ended`
  )
}

/**
 * Returns the cap of the cheapest task if it exceeds `limit` at every site. Returns undefined while
 * a site's offer is unknown, or if its price may drop enough with load or time of day.
 */
function leastCapAbove(turn: Turn, document: ConstrainedJob, limit: bigint): bigint | undefined {
  const { view, self, now } = turn
  const requirement = volatile.test(document.requirements)
    ? undefined
    : compiled(document.requirements)
  let least: bigint | undefined
  for (const site of [self.site, ...remainingPeers(view, self.site)]) {
    if (!isAllowed(turn, document, site) || !runsJobs(turn, site)) continue
    const cached = view.get('offers', site)
    if (!cached || cached.expiresEpochMs <= now || cached.offer.cores_total === 0) return undefined
    const idle = { ...cached.offer, cores_free: cached.offer.cores_total }
    const offer = { ...idle, factor_permille: Math.min(idle.factor_permille, 1_000) }
    const candidate = candidateOf(turn, document, { ...cached, offer })
    if (unsuitable(document, requirement, candidate) ?? tooSmall(document, candidate)) continue
    if (candidate.taskCap <= limit || pricesOf(offer).rows.some((row) => row.hours))
      return undefined
    if (least === undefined || candidate.taskCap < least) least = candidate.taskCap
  }
  return least
}

/** [BUY-1] A site without a known offer may run jobs. */
function runsJobs({ self, view }: Turn, site: string): boolean {
  return !isBuyerOnly(site === self.site ? self : view.get('offers', site)?.offer)
}

function onlyBuyers(sites: readonly string[], isRestricted: boolean): Obstacle {
  const where = sites.length === 1 ? `${sites[0]}, which has` : 'sites that have'
  return {
    reason: 'placement',
    detail: `can run only at ${where} no scheduler`,
    advice: isRestricted ? 'change --sites' : 'wait until a site with a scheduler joins',
  }
}

function noSiteAllowed(members: number): Obstacle {
  const detail =
    members === 1 ? 'excludes this site, and the federation has no other' : 'excludes every site'
  return { reason: 'placement', detail, advice: 'change --sites' }
}

function compiled(text: string): Requirement | undefined {
  const requirement = text === '' ? undefined : compileRequirement(text)
  return requirement?.ok ? requirement.value : undefined
}

function isMet(requirement: Requirement | undefined, { attributes }: Candidate): boolean {
  const met = requirement?.(attributes)
  return met === undefined || (met.ok && met.value)
}

/** [ANNOUNCE-21] Only the site's administrator can fix this. */
function unrecorded(job: ConstrainedJob, candidate: Candidate): Miss | undefined {
  const gap = recordGapOf(job, candidate.offer, candidate.own)
  if (!gap) return undefined
  const reason = 'requirements'
  const explain: Miss['explain'] = (sites) => ({
    reason,
    detail: `needs a feature that no ${sites} has (${gap.detail})`,
    advice: gapAdvice(gap),
  })
  const cause = { code: 'host_ability', subject: 'recorder' } as const
  return { reason, merit: 0n, candidate, explain, cause }
}

/** Checks for mismatches that a smaller request would not fix. */
function unsuitable(
  document: ConstrainedJob,
  requirement: Requirement | undefined,
  candidate: Candidate,
): Miss | undefined {
  const miss = (
    reason: ObstacleReason,
    explain: Miss['explain'],
    cause?: StayCause,
    merit = 0,
  ): Miss => ({
    reason,
    cause,
    merit: BigInt(merit),
    candidate,
    explain,
  })
  if (!candidate.mayGo) {
    return miss('account', () => ({
      reason: 'account',
      detail: `may not leave this site under its export rules for ${document.user}`,
      advice: 'allow it to run at this site, or ask your administrator',
    }))
  }
  const site = offerResources(candidate.offer)
  const { abilities = [], data } = needsOf(document, candidate.own) ?? {}
  const missing = abilities.find((ability) => !site.abilities.includes(ability))
  if (missing === 'gpus' || missing === 'nodes') {
    const sizes = { ...site, gpusTotal: 0, nodesTotal: 1, walltimeSecondsMax: 0 }
    return miss(
      'ability',
      (sites) => sizeObstacle(shortfallOf(missing, document, sizes), document, sites),
      stayCauses[missing],
    )
  }
  const needs = { abilities, gpus: 0, licences: [], ...(data && { data }) }
  const able = checkResources({ cores: 0, memory_mib: 0, needs }, site)
  if (!able.ok) {
    const provided = data && site.data ? providedCount(data, site.data) : 0
    const explain: Miss['explain'] = (sites) => ({
      reason: 'ability',
      detail: `needs a feature that no ${sites} has (${candidate.offer.site}: ${
        able.refusal.detail
      })`,
      advice:
        missing === 'seen_at'
          ? 'use gridnode submit with --in or --no-share, or ask the site to enable bubblewrap or Apptainer'
          : missing === 'roots'
            ? "ask a site to enable bubblewrap or Apptainer, or send only the job's directory with --no-share and GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off"
            : missing === 'image'
              ? 'ask a site to enable data.images, or run the job without --image'
              : data && (missing === undefined || missing === 'data')
                ? 'change its inputs or image; gridnode sites SITE lists what a site provides'
                : 'remove that request',
    })
    return miss('ability', explain, { code: 'host_ability', subject: missing }, provided)
  }
  if (isMet(requirement, candidate)) {
    const { mismatch, offer } = candidate
    if (!mismatch || mismatch.kind === 'pending') return undefined
    if (document.platform?.oversized && !candidate.own) {
      const detail = `cannot leave its home: ${platformLimitText}`
      const advice = 'load fewer modules, or let it run at its home'
      return miss(
        'requirements',
        () => ({ reason: 'requirements', detail, advice }),
        mismatch.cause,
      )
    }
    return miss(
      'requirements',
      (sites) => ({
        reason: 'requirements',
        detail: `needs software or a CPU that no ${sites} has (${offer.site}: ${mismatch.detail})`,
        advice:
          mismatch.cause?.code === 'cpu'
            ? 'allow other sites, or use programs that are built for their CPUs'
            : 'allow other sites, or submit it without that dependency',
      }),
      mismatch.cause,
    )
  }
  const model = requiredGpuModel(document.requirements)
  if (model !== undefined && !isMet(compiled(withGpuModel(undefined, model)), candidate)) {
    return miss('gpu_model', (sites, alike) => modelObstacle(model, sites, alike), {
      code: 'gpu',
      subject: model,
    })
  }
  const program = missingContainerProgram(document.requirements, candidate.attributes)
  if (program !== undefined) {
    return miss(
      'requirements',
      (sites) => ({
        reason: 'requirements',
        detail: `runs ${program}, which no ${sites} provides`,
        advice: 'pass the image with --image instead, or ask a site to install the program',
      }),
      { code: 'host_ability', subject: program },
    )
  }
  return miss('requirements', (sites) => ({
    reason: 'requirements',
    detail: `has a requirement that no ${sites} meets: ${document.requirements}`,
    advice: "change the requirement; gridnode sites SITE lists a site's attributes",
  }))
}

function modelObstacle(model: string, site: string, alike: readonly Miss[]): Obstacle {
  const models = [
    ...new Set(alike.flatMap(({ candidate }) => offeredGpuModels(candidate.attributes))),
  ].slice(0, 8)
  const known =
    models.length === 0
      ? `no ${site} publishes a GPU model`
      : `the available models are ${models.join(', ')}`
  return {
    reason: 'gpu_model',
    detail: `needs GPU model ${model}; ${known}`,
    advice: `request ${models.length === 0 ? '' : 'one of these, or '}GPUs without a model`,
  }
}

function tooSmall(document: ConstrainedJob, candidate: Candidate): Miss | undefined {
  const { offer } = candidate
  // A site that currently accepts no work publishes no task limits, so use its totals.
  const site = {
    ...offerResources(offer),
    coresPerTaskMax: offer.cores_per_task_max || offer.cores_total,
    memoryMibPerTaskMax: offer.memory_mib_per_task_max || offer.memory_mib_total,
    walltimeSecondsMax: offer.walltime_seconds_max || document.walltime_seconds,
  }
  const task = { ...document, needs: needsOf(document, candidate.own) }
  const sized = (reason: SizeReason): Miss => {
    const shortfall: Shortfall = shortfallOf(reason, document, site)
    const explain = (sites: string): Obstacle => sizeObstacle(shortfall, document, sites)
    return { reason, merit: BigInt(shortfall.most), candidate, explain }
  }
  const lack = checkResources(task, site)
  if (!lack.ok) {
    const { reason, detail } = lack.refusal
    if (reason !== 'ability' && reason !== 'licences') return sized(reason)
    return {
      reason,
      merit: 0n,
      candidate,
      explain: (sites) => ({
        reason,
        detail: `needs more licenses than any ${sites} has (${offer.site}: ${detail})`,
        advice: 'request fewer licenses',
      }),
    }
  }
  const misfit = checkResourceCombination(task, site)
  if (!misfit.ok) return sized(misfit.refusal.reason)
  return document.walltime_seconds > site.walltimeSecondsMax ? sized('walltime') : undefined
}

/** [STANDING-1] */
function unapproved(candidate: Candidate): Miss | undefined {
  if (!candidate.isUnapproved) return undefined
  const [reason, { site }] = ['unapproved' as const, candidate.offer]
  const explain: Miss['explain'] = () => ({
    reason,
    detail: `could run at ${site}, which this site's administrator has not approved`,
    advice: `ask your administrator to run 'gridnode sites federation approve ${site}'`,
  })
  return { reason, merit: 0n, candidate, explain, cause: { code: reason, subject: site } }
}

function unaffordable(
  turn: Turn,
  document: ConstrainedJob,
  job: Job | undefined,
  candidate: Candidate,
): Miss | undefined {
  const obstacle = costObstacle(turn, document, job, candidate)
  const merit = -candidate.taskCap
  return obstacle && { reason: obstacle.reason, merit, candidate, explain: () => obstacle }
}
