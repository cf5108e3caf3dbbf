// Prepares a site's records for a new epoch, after a restore from backup or a key compromise. The
// ledger continues, and work in progress is terminated. The daemon is not running at this point.
// Invariant: nothing here issues a statement to a peer. Open items between two ledgers stay open
// until the peers have responded (recovery.ts).

import { compareBytes, type JobId, type SiteName } from '../../base/ids.ts'
import type { Signer } from '../../base/note.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import { emptyRanges, rangesSize } from '../../base/ranges.ts'
import type { View } from '../../base/tables.ts'
import { zeroMicrocredits } from '../../base/units.ts'
import {
  changeKeys,
  directionOf,
  logPublic,
  openEpoch,
  sealGenesis,
  sealKeys,
  type LedgerRefusal,
} from '../../rules/ledger/ledger.ts'
import {
  everybody,
  parseStatement,
  type EpochClose,
  type LastNumber,
  type SiteKeys,
} from '../../rules/ledger/statement.ts'
import { openHead, publicKey } from '../../rules/ledger/tables.ts'
import { skipLostNumbers } from '../home/archive/job-numbers.ts'
import { noteEpochStart } from '../links/epoch-start.ts'
import { taskKey, type CoreTables } from '../model/tables.ts'

/** More would exceed the statement size limit. Further peers are simply not listed. */
const closesMax = 96

type Sealed = Outcome<{ readonly note: string }, LedgerRefusal>

/** Signs the genesis of the next epoch with the root key, including the counters for all peers. */
export function sealEpoch(
  view: View<CoreTables>,
  root: Signer,
  fields: { readonly keys: SiteKeys; readonly at: number },
): Sealed {
  const { site, epoch, federation } = openHead(view)
  const genesis = view.get('ledgerMembers', site)!.genesis
  const closes = peersOf(view)
    .map((peer): EpochClose => ({
      site: peer,
      issued: directionOf(view, site, peer).n,
      received: directionOf(view, peer, site).n,
    }))
    .filter(({ issued, received }) => issued + received > 0)
    .slice(0, closesMax)
  // Timestamps in the sequence must not decrease, even if the clock was set back.
  const at = Math.max(fields.at, directionOf(view, site, everybody).at)
  const after = { epoch, genesis, closes }
  return sealGenesis(root, { keys: fields.keys, at, fed: federation, site, after })
}

/** Signs a `key` statement with new keys. The old keys stay valid for earlier statements. */
export function sealRotation(
  view: View<CoreTables>,
  root: Signer,
  fields: { readonly statement: string; readonly witness: string; readonly at: number },
): Sealed {
  const { site, epoch } = openHead(view)
  const last = peersOf(view).flatMap((peer): LastNumber[] => {
    const { e, n } = directionOf(view, site, peer)
    return e === epoch && n > 0 ? [{ site: peer, n }] : []
  })
  return sealKeys(view, root, { ...fields, last })
}

function peersOf(view: View<CoreTables>): SiteName[] {
  const { site } = openHead(view)
  return [...view.entries('members')]
    .map(([name]) => name as SiteName)
    .filter((name) => name !== site)
    .sort(compareBytes)
}

/**
 * Logs a genesis or key rotation of this site: either the next one, or one that this database has
 * lost. A statement that is already logged has no effect.
 */
export function logRenewal(
  view: View<CoreTables>,
  note: string,
): Outcome<{ readonly epoch: number }, LedgerRefusal> {
  const { site, epoch } = openHead(view)
  const parsed = parseStatement(note)
  if (!parsed.ok) return parsed
  const { statement } = parsed.value
  const isKey = statement.kind === 'key'
  if (isKey || statement.kind === 'genesis') {
    const known = view.get('ledgerPublics', publicKey(site, statement.e, statement.n))
    if (known?.sid === parsed.value.sid) return ok({ epoch: statement.e })
  }
  const logged = !isKey
    ? openEpoch(view, site, note)
    : statement.e < epoch
      ? logPublic(view, site, note)
      : changeKeys(view, site, note)
  if (!logged.ok) return logged
  const own = view.get('members', site)
  if (own) view.put('members', site, { ...own, renewals: [...own.renewals, note] })
  return ok({ epoch: openHead(view).epoch })
}

export interface Ended {
  readonly jobs: number
  readonly tranches: number
}

/** Terminates all work in this database and deletes records that are no longer valid. */
export function endWork(
  view: View<CoreTables>,
  { now, keepResultsMs }: { now: number; keepResultsMs: number },
): Ended {
  const jobs = endJobs(view, { now, keepResultsMs })
  skipLostNumbers(view, now)
  noteEpochStart(view, now)
  endChecks(view)
  const tranches = endHosting(view)
  for (const table of lost) clear(view, table)
  for (const [name] of Array.from(view.entries('timers'))) {
    if (!/^(forget|invite|key|retain)\//.test(name)) view.remove('timers', name)
  }
  return { jobs, tranches }
}

const lost = [
  'homeContracts',
  'homeTranches',
  'auctions',
  'auctionKeys',
  'openBids',
  'troubles',
  'quarantine',
  'proofsOwed',
  'holdChecks',
  'exposed',
  'reconciles',
  'trancheOrders',
  'hostOrders',
  'children',
  'pulsesHeard',
  'pulsesAnswered',
] as const

function clear(view: View<CoreTables>, table: (typeof lost)[number]): void {
  for (const [key] of Array.from(view.entries(table))) view.remove(table, key)
}

const restored =
  'the site was restored to an earlier state while this job was active; results already ' +
  'received are retained; resubmit the remaining tasks'

function endJobs(
  view: View<CoreTables>,
  { now, keepResultsMs }: { now: number; keepResultsMs: number },
): number {
  let count = 0
  for (const [id, { races: _, ...job }] of Array.from(view.entries('jobs'))) {
    if (job.state.kind === 'ended') {
      view.put('jobs', id, { ...job, contracts: [], reserved: zeroMicrocredits })
      continue
    }
    count++
    const failed = failTasks(view, job.id)
    const cancelled = job.total - job.done - failed.before - failed.now - job.cancelled
    view.put('jobs', id, {
      ...job,
      waiting: emptyRanges,
      parked: emptyRanges,
      failed: failed.before + failed.now,
      cancelled: job.cancelled + cancelled,
      reserved: zeroMicrocredits,
      contracts: [],
      state: { kind: 'ended', how: 'failed', epochMs: now },
      note: restored,
    })
    view.put('timers', `forget/${id}`, now + keepResultsMs)
  }
  return count
}

/** Fails all placed tasks that have not finished. Tasks that were never placed have no record. */
function failTasks(
  view: View<CoreTables>,
  job: JobId,
): { readonly before: number; readonly now: number } {
  let [before, now] = [0, 0]
  for (const [, task] of Array.from(view.entries('homeTasks'))) {
    if (task.job !== job) continue
    if (task.state === 'failed') before++
    if (['done', 'failed', 'cancelled'].includes(task.state)) continue
    now++
    const { report, ...rest } = task
    view.put('homeTasks', taskKey(job, task.task), {
      ...rest,
      ...(report && { report: { ...report, tree: '' } }),
      state: 'failed',
      reason: 'home_restored',
      detail: restored,
    })
  }
  return { before, now }
}

/**
 * Credit holds awaiting a proof are included in their contract's tranche count, so subtract them.
 */
function endChecks(view: View<CoreTables>): void {
  for (const [, { contract: id }] of view.entries('holdChecks')) {
    const contract = view.get('hostContracts', id)
    if (!contract) continue
    view.put('hostContracts', id, { ...contract, tranches: contract.tranches - 1 })
  }
}

/**
 * Marks hosted work to be stopped and deleted at the next startup. Its credit holds are settled
 * later.
 */
function endHosting(view: View<CoreTables>): number {
  let count = 0
  for (const [id, tranche] of Array.from(view.entries('hostTranches'))) {
    if (tranche.phase === 'settled') continue
    count += rangesSize(tranche.tasks) > 0 || tranche.open > 0 ? 1 : 0
    view.put('hostTranches', id, { ...tranche, phase: 'settled', directive: 'lapsed' })
  }
  for (const [id, contract] of Array.from(view.entries('hostContracts'))) {
    if (contract.tranches > 0) view.put('hostContracts', id, { ...contract, open: false })
    else {
      view.remove('hostContracts', id)
      view.remove('hostJobs', id)
    }
  }
  return count
}
