// Stops calling a host that bids and then declines the credit holds [AWARD-13]. Each such award
// adds an empty contract to both ledgers.

import { compareBytes, type JobId, type SiteName } from '../../../base/ids.ts'
import { timeText } from '../../../base/iso-time.ts'
import { dayMs, minuteMs } from '../../../base/units.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import { allocationNamed } from '../../../rules/jobs/users/allowance.ts'
import { proofMsMax } from '../../../rules/ledger/quorum.ts'
import type { Decline } from '../../model/failure-records.ts'
import type { HomeTranche } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'

const declinesMax = 256
/** Races for capacity or credit cause single declines. */
const toleratedMax = 2

/** @param reason the host's code, optionally followed by a colon and a message */
export function noteDecline(turn: Turn, tranche: HomeTranche, reason: string): void {
  const { view, now } = turn
  const { host, job, contract } = tranche
  const hold = view.get('ledgerHolds', tranche.hold)
  const [code, ...message] = reason.split(': ')
  const isUnexplained = code === 'grant' && message.length === 0
  // The proof has timed out, which is up to the witnesses.
  if (!hold || (isUnexplained && now - hold.askedEpochMs > proofMsMax / 2)) return
  const allocation = code === 'grant' || code === 'ledger' ? allocationOf(turn, tranche) : undefined
  const scope = allocation === undefined ? job : allocationScope(allocation)
  const all = view.get('declines', host) ?? []
  const before = all.find((one) => one.scope === scope)
  if (before && (before.contract === contract || isPaused(turn, before))) return
  const times = (before?.times ?? 0) + 1
  const excess = allocation === undefined ? times - toleratedMax : times
  const doubledMs = excess > 0 ? minuteMs * 2 ** Math.min(11, excess - 1) : 0
  const pauseMs = code === 'ledger' ? dayMs : Math.min(dayMs, doubledMs)
  const cause = message.join(': ') || "its daemon's log has the cause"
  const detail =
    allocation === undefined
      ? `declined ${times} awards in a row: ${reason}`
      : `declined the allocation ${allocation}: ${cause}`
  const last = { scope, contract, times, epochMs: now, pauseMs, detail }
  view.put('declines', host, [...all.filter((one) => one !== before), last].slice(-declinesMax))
}

/** Runs when the host accepts a credit hold. */
export function forgetDeclines(turn: Turn, tranche: HomeTranche): void {
  const all = turn.view.get('declines', tranche.host)
  if (!all) return
  const scopes = [tranche.job, allocationScope(allocationOf(turn, tranche))]
  const others = all.filter(({ scope }) => !scopes.includes(scope))
  if (others.length === 0) turn.view.remove('declines', tranche.host)
  else if (others.length < all.length) turn.view.put('declines', tranche.host, others)
}

/**
 * Ends the pauses whose cause this step may have removed, and returns their hosts. A host that
 * reconnects may have been upgraded or reconfigured.
 */
export function endPauses({ view, self }: Turn): string[] {
  const isForAll =
    (['snapshots', 'ledgerPolicy', 'decisions'] as const).some(
      (one) => view.changes(one).length > 0,
    ) ||
    view
      .changes('ledgerGrants')
      .some(([, before, after]) => !before && after?.grantee === self.site)
  const hosts = isForAll
    ? Array.from(view.entries('declines'), ([host]) => host).sort(compareBytes)
    : view
        .changes('links')
        .flatMap(([host, before, after]) =>
          after && before?.heard !== after.heard && view.get('declines', host) ? [host] : [],
        )
  for (const host of hosts) {
    view.put(
      'declines',
      host,
      view.get('declines', host)!.map((one) => ({ ...one, pauseMs: 0 })),
    )
  }
  return hosts
}

/** Returns why the host is not called for the job at present. */
export function whyPaused(
  turn: Turn,
  host: SiteName,
  job: JobId | undefined,
  document: JobDocument,
): string | undefined {
  const all = turn.view.get('declines', host)
  if (!all) return undefined
  const scopes = [job, allocationScope(allocationNamed(turn.self.people, document))]
  const found = all.find((one) => scopes.includes(one.scope) && isPaused(turn, one))
  return found && `${found.detail}; next attempt by ${timeText(found.epochMs + found.pauseMs)}`
}

function isPaused({ now }: Turn, { epochMs, pauseMs }: Decline): boolean {
  return Math.abs(now - epochMs) < pauseMs
}

function allocationOf({ view }: Turn, { hold }: HomeTranche): string | undefined {
  return view.get('ledgerGrants', view.get('ledgerHolds', hold)?.grant ?? '')?.name
}

function allocationScope(name = ''): string {
  return `allocation/${name}`
}
