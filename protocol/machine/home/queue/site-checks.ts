// Lists the checks that exclude a site from a job's rounds, whether it is called directly or by
// gossip [ANNOUNCE-14].

import type { SiteName } from '../../../base/ids.ts'
import { microcredits, microcreditsMax } from '../../../base/units.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import { compileRequirement } from '../../../rules/jobs/requirements.ts'
import {
  ineligibilityOf,
  unapprovedSite,
  unmetRequirement,
  type Candidate,
  type Ineligibility,
  type IneligibleReason,
} from '../../../rules/market/announce.ts'
import type { StoredOffer } from '../../../rules/market/offer.ts'
import { needsApproval } from '../../ledger/credit-limits.ts'
import { isFrozen } from '../../ledger/evidence.ts'
import type { Turn } from '../../model/turn.ts'
import type { AuctionRequest } from '../auction-request.ts'
import { whyPaused } from '../failures/declines.ts'
import { whyNoRentals } from '../rentals/sites.ts'

/** A site under evaluation. Only one that has responded to a gossiped call may lack an offer. */
interface Subject {
  readonly turn: Turn
  readonly auctionRequest: AuctionRequest
  readonly compiled: ReturnType<typeof compileRequirement> | undefined
  readonly site: SiteName
  readonly cached: StoredOffer | undefined
  readonly candidate: Candidate | undefined
  /** Whether the export rules allow the site. */
  readonly mayGo: boolean
  readonly hasResponded?: true
}

/** The exclusions of direct and gossiped calls alike, in the order in which they are reported. */
const siteChecks = [
  whyFrozen,
  whyMovedAway,
  whyNotRentable,
  whyUndecidable,
  whyUnfit,
  whyNotExported,
  whyUnapproved,
  whyDeclining,
]

/** Reasons that follow from the job's request. Others may have changed since the cached offer. */
const ruledOutByJob: ReadonlySet<IneligibleReason> = new Set([
  'placement',
  'cores',
  'memory',
  'walltime',
  'requirements',
  'budget',
])

export function requirementOf({ requirements }: JobDocument): Subject['compiled'] {
  return requirements === '' ? undefined : compileRequirement(requirements)
}

export function firstExclusion(subject: Subject): Ineligibility | undefined {
  for (const check of siteChecks) {
    const why = check(subject)
    if (why) return why
  }
  return undefined
}

function whyFrozen({ turn, site }: Subject): Ineligibility | undefined {
  const detail = "there is proof that it misbehaved; run 'gridnode audit evidence'"
  return isFrozen(turn.view, site) ? { reason: 'frozen', detail } : undefined
}

function whyMovedAway({ auctionRequest, site }: Subject): Ineligibility | undefined {
  const detail = 'the owner moved the job away from this site'
  return auctionRequest.avoid.includes(site) ? { reason: 'placement', detail } : undefined
}

function whyDeclining({ turn, auctionRequest, site }: Subject): Ineligibility | undefined {
  const detail = whyPaused(turn, site, auctionRequest.job?.id, auctionRequest.document)
  return detail === undefined ? undefined : { reason: 'declined', detail }
}

function whyNotRentable({ turn, auctionRequest, cached }: Subject): Ineligibility | undefined {
  const { document: job } = auctionRequest
  return job.rental && cached && whyNoRentals(turn, cached.offer)
}

/** [PLATFORM-5] A bidder checks neither requirements nor the platform, so they need its offer. */
function whyUndecidable({ auctionRequest, compiled, cached }: Subject): Ineligibility | undefined {
  if (compiled?.ok === false) return { reason: 'requirements', detail: compiled.refusal.detail }
  if (cached || !(compiled ?? auctionRequest.document.platform)) return undefined
  return { reason: 'requirements', detail: "the site's offer has not arrived" }
}

function whyUnfit(subject: Subject): Ineligibility | undefined {
  const { auctionRequest, compiled, candidate, hasResponded } = subject
  if (!candidate) return undefined
  const { document } = auctionRequest
  const requirement = compiled?.ok ? compiled.value : undefined
  // The bids for a rental are needed to report its cost and what is left.
  const budgetLeft = document.rental ? microcredits(microcreditsMax) : auctionRequest.budgetLeft
  if (!hasResponded) return ineligibilityOf(document, requirement, budgetLeft, candidate)
  // Only the first reason is reported, so a missing link would hide those of the job.
  const why =
    unmetRequirement(document, requirement, candidate) ??
    ineligibilityOf(document, undefined, budgetLeft, { ...candidate, up: true, apart: undefined })
  return why && ruledOutByJob.has(why.reason) ? why : undefined
}

/** [ACCOUNT-2] The export rules also apply to a site whose offer is unknown. */
function whyNotExported({ mayGo }: Subject): Ineligibility | undefined {
  return mayGo ? undefined : { reason: 'account', detail: "excluded by the home's export rules" }
}

/** [STANDING-1] A member that joins during a gossiped round may respond to it. */
function whyUnapproved({ turn, site }: Subject): Ineligibility | undefined {
  return needsApproval(turn.view, site) ? unapprovedSite : undefined
}
