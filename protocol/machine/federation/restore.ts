// Prepares the records of a site for a new epoch, after its database was restored from a backup or
// its keys were stolen. The ledger goes on; work under way is ended. The node does not run
// meanwhile. Invariant: nothing here issues a statement to a peer. What is open between two ledgers
// stays open until the peers were heard (recovery.ts).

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
import { taskKey, type CoreTables } from '../model/tables.ts'

/** More would not fit into a statement. Those left out are only not mentioned. */
const closesMax = 96

type Sealed = Outcome<{ readonly note: string }, LedgerRefusal>

/** The genesis of the next epoch, signed by the root key, with our counters for all peers. */
export function sealEpoch(
  view: View<CoreTables>,
  root: Signer,
  said: { readonly keys: SiteKeys; readonly at: number },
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
  // If the clock was set back, the times of the sequence must still not fall.
  const at = Math.max(said.at, directionOf(view, site, everybody).at)
  const after = { epoch, genesis, closes }
  return sealGenesis(root, { keys: said.keys, at, fed: federation, site, after })
}

/** A `key` statement with new keys. The old ones stay valid for earlier statements. */
export function sealRotation(
  view: View<CoreTables>,
  root: Signer,
  said: { readonly statement: string; readonly witness: string; readonly at: number },
): Sealed {
  const { site, epoch } = openHead(view)
  const last = peersOf(view).flatMap((peer): LastNumber[] => {
    const { e, n } = directionOf(view, site, peer)
    return e === epoch && n > 0 ? [{ site: peer, n }] : []
  })
  return sealKeys(view, root, { ...said, last })
}

function peersOf(view: View<CoreTables>): SiteName[] {
  const { site } = openHead(view)
  return [...view.entries('members')]
    .map(([name]) => name as SiteName)
    .filter((name) => name !== site)
    .sort(compareBytes)
}

/**
 * Logs a genesis or a change of keys of our own: the next one, or one that this database has lost.
 * A known one changes nothing.
 */
export function takeRenewal(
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

/** Ends all work in this database, and deletes records that are no longer true. */
export function endWork(
  view: View<CoreTables>,
  { now, keepResultsMs }: { now: number; keepResultsMs: number },
): Ended {
  const jobs = endJobs(view, { now, keepResultsMs })
  endChecks(view)
  const tranches = endHosting(view)
  for (const table of lost) clear(view, table)
  for (const [name] of Array.from(view.entries('timers'))) {
    if (!/^(forget|invite|key)\//.test(name)) view.remove('timers', name)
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
  'the site was put back to an earlier state while this job was under way; results ' +
  'that had arrived are kept: submit the rest again'

function endJobs(
  view: View<CoreTables>,
  { now, keepResultsMs }: { now: number; keepResultsMs: number },
): number {
  let count = 0
  for (const [id, job] of Array.from(view.entries('jobs'))) {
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

/** Fails the placed tasks that are not over. Tasks that were never placed have no record. */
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

/** Holds that wait for a proof count as tranches of their contracts, and are taken off again. */
function endChecks(view: View<CoreTables>): void {
  for (const [, { contract: id }] of view.entries('holdChecks')) {
    const contract = view.get('hostContracts', id)
    if (!contract) continue
    view.put('hostContracts', id, { ...contract, tranches: contract.tranches - 1 })
  }
}

/** The next start stops hosted work and deletes its files. Its holds are ended with their homes. */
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
