// Issues a site's periodic statements: daily, the stored heads of other logs and the digest of
// local work; monthly, a snapshot. Prunes old entries at an operator's request.

import { sha256Hex, toHex } from '../../base/crypto.ts'
import { compareBytes, type Hash, type SiteName } from '../../base/ids.ts'
import { append, emptyFrontier, root } from '../../base/merkle.ts'
import { dayMs } from '../../base/units.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import { dayOf, digestSalt, formatDigestRecord } from '../../rules/ledger/digest.ts'
import { issueStatement } from '../../rules/ledger/ledger.ts'
import { everybody, headsMax, type Statement } from '../../rules/ledger/statement.ts'
import { openHead, pairKey, type Reconciled } from '../../rules/ledger/tables.ts'
import { isWritingSnapshot, whyNoPublicStatements } from '../links/readiness.ts'
import type { EventOf } from '../model/events.ts'
import type { HostTranche } from '../model/host-records.ts'
import { dayKey, digestKey, snapshotKey, type IssuedSnapshot } from '../model/log-records.ts'
import { answer, count, setTimer, type Turn } from '../model/turn.ts'
import { archiveLedger } from './archiving.ts'
import { isCutOff } from './credit-limits.ts'
import { takeSnapshot } from './snapshots.ts'
import { purgeUsage } from './usage-months.ts'

const soonMs = 60_000
const headStatementsMax = 4
const snapshotEveryMs = 30 * dayMs
/**
 * Maximum number of records per day. Further tasks are only counted, not included in the digest.
 */
const digestRecordsMax = 1_000_000

export function onStarted(turn: Turn): void {
  const { view, now } = turn
  const due = view.get('timers', 'day/own')
  if (due === undefined) setTimer(turn, 'day/own', nextDay(turn))
  else if (due < now + soonMs) setTimer(turn, 'day/own', now + soonMs)
  const pruned = view.get('pruned', 'own')
  if (pruned && !pruned.isDone) turn.effects.push({ kind: 'dropEntries', below: pruned.below })
  archiveLedger(turn)
}

/** Returns the next midnight UTC plus a site-specific offset of up to 30 minutes. */
function nextDay({ self, now }: Turn): number {
  const offset = Number.parseInt(sha256Hex(self.site).slice(0, 6), 16) % 1_800_000
  return (dayOf(now) + 1) * dayMs + offset
}

/**
 * [DAY-1] Issues the daily statements, or retries later if the site is in quarantine or its peers
 * may still reveal that its ledger is out of date ([DELIVER-8]).
 */
export function onDay(turn: Turn): void {
  const { view, now } = turn
  if (whyNoPublicStatements(turn) || isWritingSnapshot(turn))
    return setTimer(turn, 'day/own', now + soonMs)
  setTimer(turn, 'day/own', nextDay(turn))
  issueDigests(turn)
  issueHeads(turn)
  const newest = newestSnapshot(turn)
  if (
    newest ? Math.abs(now - newest.epochMs) >= snapshotEveryMs : openHead(view).frontier.size > 256
  ) {
    takeSnapshot(turn, [])
  }
  purgeUsage(turn)
  archiveLedger(turn)
}

/** Adds the record of a finished local task to today's Merkle tree. */
export function gatherLocal(turn: Turn, tranche: HostTranche, task: TaskReport): void {
  const { view, now } = turn
  if (tranche.hold !== '' || task.started_ms === 0) return
  const contract = view.get('hostContracts', tranche.contract)
  const known = view.get('hostJobs', tranche.contract)
  if (!contract || !known) return
  const day = dayOf(now)
  const { frontier } = view.get('digestDay', dayKey(day)) ?? { frontier: emptyFrontier }
  if (frontier.size >= digestRecordsMax) return count(turn, 'digest_full')
  const line = formatDigestRecord({
    job: known.job,
    user: known.document.user,
    task: task.task,
    cores: contract.cores,
    core_s: task.core_s,
    gib_s: task.gib_s,
    started_ms: task.started_ms,
    ended_ms: task.ended_ms,
    how: task.how,
    exit_code: task.exit_code,
    salt: digestSalt(tranche.salt, task.task),
  })
  view.put('digestRecords', digestKey(day, frontier.size), line)
  const { frontier: grown } = append(frontier, Buffer.from(line))
  view.put('digestDay', dayKey(day), { day, frontier: grown })
}

function issueDigests(turn: Turn): void {
  const { view, self, now } = turn
  const over = [...view.entries('digestDay')]
    .map(([, one]) => one)
    .filter(({ day }) => day < dayOf(now))
    .toSorted((a, b) => a.day - b.day)
  for (const { day, frontier } of over) {
    const digest = { day, count: frontier.size, root: toHex(root(frontier)) as Hash }
    const issued = issueStatement(view, self.signer, {
      kind: 'digest',
      to: everybody,
      at: now,
      ...digest,
    })
    if (!issued.ok) return count(turn, `digest_refused_${issued.refusal.reason}`)
    view.remove('digestDay', dayKey(day))
    view.put('digests', dayKey(day), {
      sid: issued.value.sid,
      count: digest.count,
      root: digest.root,
    })
  }
}

/**
 * Commits to the stored heads of other logs. If there are too many, the selection rotates daily.
 */
function issueHeads(turn: Turn): void {
  const { view, self, now } = turn
  const today = dayOf(now)
  if (view.get('daysSaid', 'heads') === today) return
  const all = [...view.entries('heads')]
    .map(([, { origin, size, root: hash }]) => ({ origin, size, root: hash }))
    .toSorted((a, b) => compareBytes(a.origin, b.origin))
  if (all.length === 0) return
  const limit = headStatementsMax * headsMax
  const first = all.length > limit ? (today * limit) % all.length : 0
  const rotated = [...all.slice(first), ...all.slice(0, first)].slice(0, limit)
  for (let at = 0; at < rotated.length; at += headsMax) {
    const issued = issueStatement(view, self.signer, {
      kind: 'heads',
      to: everybody,
      at: now,
      heads: rotated.slice(at, at + headsMax),
    })
    if (!issued.ok) return count(turn, `heads_refused_${issued.refusal.reason}`)
  }
  view.put('daysSaid', 'heads', today)
}

function newestSnapshot({ view }: Turn): IssuedSnapshot | undefined {
  return [...view.entries('snapshots')]
    .map(([, one]) => one)
    .toSorted((a, b) => b.index - a.index)[0]
}

/** The daemon has already checked what only it can see: the mirrors and the age of the entries. */
export function onPruneRequested(turn: Turn, event: EventOf<'pruneRequested'>): void {
  const { view, now } = turn
  const { request, below } = event
  const obstacle = pruneObstacle(turn, event)
  if (obstacle !== undefined) {
    return answer(turn, request, { kind: 'refused', code: 'conflict', detail: obstacle })
  }
  const before = view.get('pruned', 'own')?.below ?? 0
  if (below > before) {
    view.put('pruned', 'own', { below, epochMs: now, isDone: false })
    turn.effects.push({ kind: 'dropEntries', below })
  }
  answer(turn, request, { kind: 'done', detail: String(Math.max(below, before)) })
}

/** Returns the other party of an entry in the log of `site`, unless the two have reconciled it. */
export function unreconciledPeer(
  entry: { readonly site: SiteName; readonly index: number; readonly statement: Statement },
  reconciled: (pair: string) => Reconciled | undefined,
): SiteName | undefined {
  const { site, index, statement } = entry
  if (statement.kind === 'federation' || statement.to === everybody) return undefined
  const peer = statement.from === site ? statement.to : statement.from
  return peer !== site && index > (reconciled(pairKey(site, peer))?.index ?? -1) ? peer : undefined
}

/** [DAY-2] Returns why these entries cannot be pruned, or undefined if they can. */
function pruneObstacle(
  { view, self }: Turn,
  {
    below,
    snapshot,
    sites,
  }: {
    readonly below: number
    readonly snapshot: number
    readonly sites: readonly SiteName[]
  },
): string | undefined {
  const snapshotRecord = view.get('snapshots', snapshotKey(snapshot))
  if (!snapshotRecord || snapshot < below) {
    return `no snapshot exists at or above entry ${below}; create one with gridnode billing ledger snapshot`
  }
  for (const site of sites) {
    const agreed = view.get('ledgerReconciled', pairKey(self.site, site))
    if (isCutOff(view, site) || (agreed && agreed.index >= below)) continue
    return (
      `entries below ${below} include unreconciled statements with ${site}, and the two ` +
      `${agreed ? `last reconciled at entry ${agreed.index}` : 'have never reconciled'}. ` +
      'Connected sites reconcile within an hour of their last statement. If the site has left, ' +
      `run: gridnode sites federation retire ${site}`
    )
  }
  return undefined
}

export function onEntriesDropped({ view }: Turn, { below }: EventOf<'entriesDropped'>): void {
  const pruned = view.get('pruned', 'own')
  if (pruned?.below === below) view.put('pruned', 'own', { ...pruned, isDone: true })
}
