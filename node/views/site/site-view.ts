// Builds the user-facing views of the federation and the ledger: offers, peers, balances and
// entries.

import type { EvidenceRow } from '../../../protocol/api/evidence.ts'
import type { OfferRow, PeerRow } from '../../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../../protocol/api/ledger.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { root } from '../../../protocol/base/merkle.ts'
import type { Tables, View } from '../../../protocol/base/tables.ts'
import { formatCredits, formatDuration } from '../../../protocol/base/units.ts'
import { hasOtherLoad } from '../../../protocol/machine/home/copies/eligibility.ts'
import { isFrozen } from '../../../protocol/machine/ledger/evidence.ts'
import { protocolGapOf } from '../../../protocol/machine/links/protocols.ts'
import { mayBeReachable, type LinkContext } from '../../../protocol/machine/links/reach.ts'
import { awaitsOurClose, isRecovering } from '../../../protocol/machine/links/readiness.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { chargeFor } from '../../../protocol/rules/ledger/holds.ts'
import { balanceOf, creditLimit, lastIssued } from '../../../protocol/rules/ledger/ledger.ts'
import { account, ledgerHead } from '../../../protocol/rules/ledger/tables.ts'
import type { StoredOffer } from '../../../protocol/rules/market/offer.ts'
import { namedAttributes } from '../../../protocol/rules/market/offered-facts.ts'
import { get, sorted, viewOf } from '../../loop/tables.ts'
import { clockOffsets } from './clock-offsets.ts'
import { askedCoreHour, priceRows, rentalFields } from './prices-view.ts'

export function offerRow(
  tables: Tables,
  self: LinkContext['self'],
  stored: StoredOffer,
  now: number,
): OfferRow {
  const view = viewOf(tables)
  const { offer } = stored
  const own = offer.site === self.site
  const { reasons = [] } = (own && view.get('capacity', 'own')) || {}
  const attributes = namedAttributes(offer)
  const { modules: _, ...platform } = offer.platform ?? {}
  for (const [name, value] of Object.entries(platform)) attributes[name] = [value].flat().join(' ')
  return {
    site: offer.site,
    own,
    up: mayBeReachable({ view, self, now }, offer.site),
    ...(isFrozen(view, offer.site) && { frozen: true }),
    coresTotal: offer.cores_total,
    coresFree: offer.cores_free,
    memoryMibTotal: offer.memory_mib_total,
    memoryMibFree: offer.memory_mib_free,
    ...(offer.gpus_total && { gpusTotal: offer.gpus_total, gpusFree: offer.gpus_free ?? 0 }),
    ...(offer.licences?.length && { licences: offer.licences }),
    tasksQueued: offer.tasks_queued,
    ...(offer.tasks_queued > 0 && hasOtherLoad({ view }, offer.site) && { contended: true }),
    tasksRunning: offer.tasks_running,
    coresPerTaskMax: offer.cores_per_task_max,
    memoryMibPerTaskMax: offer.memory_mib_per_task_max,
    resultsMibMax: offer.results_mib_max,
    walltimeSecondsMax: offer.walltime_seconds_max,
    ...(offer.guests &&
      offer.guests.from_ms > now && {
        guestsFromEpochMs: offer.guests.from_ms,
      }),
    ...rentalFields(offer),
    ...(offer.largest && {
      largest: offer.largest.map((one) => ({
        cores: one.cores,
        memoryMib: one.memory_mib,
        walltimeSeconds: one.walltime_seconds,
      })),
    }),
    speedPermille: offer.speed_permille,
    rateTask: String(offer.rate_task),
    rateCoreHour: String(offer.rate_core_hour),
    rateGibHour: String(offer.rate_gib_hour),
    factorPermille: offer.factor_permille,
    askedCoreHour: askedCoreHour(offer, self.site, now),
    ...(offer.prices && {
      rateGpuHour: String(offer.prices.rows.at(-1)!.gpu_hour),
      prices: priceRows(offer),
    }),
    ...(offer.data && {
      data: {
        origins: offer.data.from,
        datasets: offer.data.datasets,
        cacheBytesMax: offer.data.cache_bytes,
        images: offer.data.gpu_images ? 'gpu' : offer.abilities?.includes('image') ? 'cpu' : 'none',
      },
    }),
    scheduler: offer.scheduler,
    attributes,
    ...(offer.platform?.modules !== undefined && moduleNames(view, offer.site, own)),
    sequence: offer.sequence,
    expiresInSeconds: Math.max(0, Math.floor((stored.expiresEpochMs - now) / 1000)),
    ...(reasons.length > 0 && { reasons }),
  }
}

const modulesListedMax = 100

/** Omits a long list, because one response contains the offers of all sites. */
function moduleNames(
  view: View<CoreTables>,
  site: SiteName,
  own: boolean,
): Pick<OfferRow, 'modules'> {
  const known = own ? view.get('capacity', 'own')?.platform : view.get('moduleLists', site)
  const lines = known?.modules?.lines.split('\n', modulesListedMax + 1).filter(Boolean) ?? []
  if (lines.length === 0 || lines.length > modulesListedMax) return {}
  return { modules: [...new Set(lines.map((line) => line.split(' ')[0]!))] }
}

export function evidenceRows(tables: Tables): EvidenceRow[] {
  const view = viewOf(tables)
  return sorted(tables, 'evidence')
    .map(([, stored]): EvidenceRow => {
      const { doc: id, accused, epoch, proof: kind, what, from, epochMs, sid } = stored
      const frozen = isFrozen(view, accused)
      return { id, accused, epoch, kind, what, from, epochMs, sid, frozen }
    })
    .sort((a, b) => a.epochMs - b.epochMs)
}

/**
 * @param clockAheadMs fallback for a site without a stored offer; with a large clock offset, all of
 * its offers are rejected as out of date
 */
export function peerRows(
  tables: Tables,
  self: LinkContext['self'],
  now: number,
  clockAheadMs: (site: SiteName) => number = () => 0,
): PeerRow[] {
  const view = viewOf(tables)
  const own = self.site
  const claims = claimTroubles(tables)
  const clocks = new Map(clockOffsets(tables, own).map((one) => [one.site, one.aheadMs]))
  const challenged = new Set(
    sorted(tables, 'challenges').flatMap(([, { site, overdue }]) => (overdue ? [site] : [])),
  )
  return sorted(tables, 'members')
    .filter(([site]) => site !== own)
    .map(([name, member]) => {
      const site = name as SiteName
      const stored = get(tables, 'offers', site)
      const problem =
        problemOf('link', get(tables, 'troubles', site)?.detail) ??
        problemOf('epoch', epochBlocker(view, site)) ??
        problemOf('claim', claims.get(site)) ??
        problemOf('protocol', protocolGapOf({ view, self }, site)?.detail) ??
        problemOf('clock', clockTrouble(clocks.get(site) ?? -clockAheadMs(site)))
      const acked = get(tables, 'delivery', site)?.acked ?? 0
      const isReachable = mayBeReachable({ view, self, now }, site)
      const departed = view.get('departed', site)?.kind
      const isClosed =
        departed !== undefined ||
        (!isReachable && view.get('ledgerCredits', `${own}>${site}`)?.limit === 0n)
      return {
        site,
        state: get(tables, 'links', site) ? 'up' : isReachable ? 'idle' : 'down',
        addresses: member.addresses,
        admittedBy: get(tables, 'ledgerAdmissions', site)?.sponsor ?? '',
        ...(stored && { offerAgeSeconds: Math.floor((now - stored.receivedEpochMs) / 1000) }),
        creditGiven: String(creditLimit(view, own, site)),
        creditReceived: String(creditLimit(view, site, own)),
        balance: String(balanceOf(view, own, site)),
        undelivered: lastIssued(view, own, site) - acked,
        ...(challenged.has(site) && { challenged: true as const }),
        ...(isFrozen(view, site) && { frozen: true as const }),
        ...(departed === 'retired' && { retired: true as const }),
        ...(isClosed && { closed: true as const }),
        ...(problem && {
          trouble: problem.reason === 'claim' ? `${problem.text}; ${claimCommand}` : problem.text,
          problem,
        }),
      }
    })
}

function problemOf(
  reason: NonNullable<PeerRow['problem']>['reason'],
  text: string | undefined,
): PeerRow['problem'] {
  return text === undefined ? undefined : { reason, text }
}

const clockOffMsMax = 5_000

function clockTrouble(oursAheadMs: number): string | undefined {
  if (Math.abs(oursAheadMs) <= clockOffMsMax) return undefined
  const seconds = Math.round(Math.abs(oursAheadMs) / 1_000)
  return (
    `its clock is ${formatDuration(seconds)} ${oursAheadMs > 0 ? 'behind' : 'ahead of'} this ` +
    "site's clock; correct the one that is wrong"
  )
}

/**
 * Returns why no work is started with a site: one of the two ledgers is starting a new epoch, and
 * they do not agree yet.
 */
function epochBlocker(view: View<CoreTables>, site: SiteName): string | undefined {
  if (view.get('departed', site)) return undefined
  if (isRecovering(view, site)) {
    return (
      'the local ledger has started a new epoch; no work is started with this site until it ' +
      'has returned its copies of our statements and closed the old epoch'
    )
  }
  return awaitsOurClose(view, site)
    ? 'its ledger is starting a new epoch; no work is started with it until both ledgers agree'
    : undefined
}

/** The command that lists the claims awaiting a response. */
export const claimCommand = 'gridnode billing ledger open'

/**
 * Returns, for each site, a claim that was not accepted because the site's reports do not support
 * it.
 */
function claimTroubles(tables: Tables): Map<SiteName, string> {
  const troubles = new Map<SiteName, string>()
  const view = viewOf(tables)
  for (const [, { host, hold: sid, trouble, state, reported }] of view.entries('homeTranches')) {
    if (trouble === '' || state.kind === 'settled') continue
    const hold = sid === '' ? undefined : view.get('ledgerHolds', sid)
    // While tasks are running, `reported` does not include all reported usage.
    const message =
      hold?.claimedFinal !== 1
        ? trouble
        : `it claims ${formatCredits(hold.asks)}, but has reported work worth ` +
          `${formatCredits(chargeFor(view, hold, reported))}`
    troubles.set(host, message)
  }
  return troubles
}

export function ledgerSummary(tables: Tables, own: SiteName): LedgerSummary {
  const view = viewOf(tables)
  const head = ledgerHead(view)
  const pairs = sorted(tables, 'members')
    .filter(([site]) => site !== own)
    .map(([name]) => {
      const site = name as SiteName
      const [ours, theirs] = [account(view, own, site), account(view, site, own)]
      return {
        site,
        balance: String(balanceOf(view, own, site)),
        weOweLimit: String(creditLimit(view, site, own)),
        theyOweLimit: String(creditLimit(view, own, site)),
        heldByUs: String(ours.held),
        heldByThem: String(theirs.held),
        claimedByThem: String(theirs.claimed),
        claimedByUs: String(ours.claimed),
      }
    })
  return {
    site: own,
    federation: head?.federation ?? '',
    federationName: head?.federationName ?? '',
    entries: head?.frontier.size ?? 0,
    rootHash: head ? toHex(root(head.frontier)) : '',
    pairs,
  }
}

/**
 * Returns the members that, after `ledger recover`, have not yet returned the statements missing
 * from this ledger.
 */
export function sitesPendingRecovery(tables: Tables, self: SiteName): SiteName[] {
  return sorted(tables, 'members')
    .map(([name]) => name as SiteName)
    .filter((name) => name !== self && isRecovering(viewOf(tables), name))
    .filter((name) => !get(tables, 'departed', name))
}
