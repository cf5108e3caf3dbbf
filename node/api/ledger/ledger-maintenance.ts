// Handles the ledger API requests other than reading entries: receipts, digests of local work,
// snapshots, pruning, and the starting point of a light audit.

import type {
  DigestResponse,
  PairResponse,
  PruneResponse,
  ReceiptResponse,
  SnapshotResponse,
} from '../../../protocol/api/ledger.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { parseHash, type SiteName } from '../../../protocol/base/ids.ts'
import { append, emptyFrontier, inclusionProof, root } from '../../../protocol/base/merkle.ts'
import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { awaitsOurClose, isRecovering } from '../../../protocol/machine/links/readiness.ts'
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import {
  dayKey,
  digestKey,
  type StoredReceipt,
} from '../../../protocol/machine/model/log-records.ts'
import { logOrigin, parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { entryKey, numberKey, openHead, pairKey } from '../../../protocol/rules/ledger/tables.ts'
import { refused, type ApiRefusal, type ApiRefused, type Reply } from '../../http/refusal.ts'
import { examinePrune } from '../../ledger/prune.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { Store } from '../../store/level.ts'
import { clock } from '../../system/clock.ts'
import { messageOf, Problem } from '../../system/failure.ts'
import { orTimeout } from '../../system/waiting.ts'
import type { Services } from '../services.ts'

export async function receiptOf(
  { store, tables, self }: Pick<Services, 'store' | 'tables' | 'self'>,
  entry: string,
): Reply<ReceiptResponse> {
  const named = await entryNamed(store, self.site, entry)
  if (!named) {
    return refused(
      'not_found',
      parseHash(entry)
        ? `no receipt for statement ${entry.slice(0, 16)}; specify the index of its entry to ` +
            'see whether one is expected'
        : `ledger entry ${entry} not found; run 'gridnode billing ledger entries'`,
    )
  }
  const { note, receipt } = named
  const parsed = parseStatement(note)
  if (!parsed.ok || parsed.value.statement.kind === 'federation') {
    return refused('not_found', `entry ${entry} is not a statement to another site`)
  }
  const { statement, sid } = parsed.value
  const stored = receipt ?? ((await store.get('receipts', sid)) as StoredReceipt | undefined)
  if (!stored) {
    const isOurs = statement.from === self.site && statement.to !== '*'
    const isPending = [...(tables.get('receiptsWanted')?.values() ?? [])].some(
      (one) => (one as { readonly sid: string }).sid === sid,
    )
    return refused(
      'not_found',
      !isOurs
        ? 'receipts exist only for statements from this site to another site'
        : isPending
          ? `${statement.to} has not sent its receipt yet; the request will be retried`
          : `a ${statement.kind} statement moves no credits, so no receipt is requested for it`,
    )
  }
  const { from, to, e, n } = statement
  const index = await store.get('ledgerNumbers', numberKey(from, to, { e, n }))
  return ok({
    sid,
    index: Number(index),
    kind: statement.kind,
    site: stored.peer,
    siteIndex: stored.index,
    note,
    proof: stored.proof,
  })
}

/** Finds an entry by index, or by the sid of a statement whose receipt is stored here. */
async function entryNamed(
  store: Pick<Store, 'get'>,
  site: SiteName,
  entry: string,
): Promise<{ readonly note: string; readonly receipt?: StoredReceipt } | undefined> {
  if (!parseHash(entry)) {
    const note = await store.get('ledgerEntries', entryKey(Number(entry)))
    return typeof note === 'string' ? { note } : undefined
  }
  const receipt = (await store.get('receipts', entry)) as StoredReceipt | undefined
  if (!receipt) return undefined
  const { peer, e, n } = receipt
  const index = await store.get('ledgerNumbers', numberKey(site, peer, { e, n }))
  const note = await store.get('ledgerEntries', entryKey(Number(index)))
  return typeof note === 'string' ? { note, receipt } : undefined
}

export async function digestOf({ store, tables }: Services, day: number): Reply<DigestResponse> {
  const digest = get(tables, 'digests', dayKey(day))
  if (!digest) {
    const open = get(tables, 'digestDay', dayKey(day))
    return refused(
      'not_found',
      open
        ? `the digest of that day has not been published yet; ${open.frontier.size} local ` +
            'tasks have finished on it so far'
        : 'no local task finished on that day, or its records have expired',
    )
  }
  const records: string[] = []
  let frontier = emptyFrontier
  const nodes = new Map<string, Uint8Array>()
  const [first, end] = [digestKey(day, 0), digestKey(day, digest.count)]
  for await (const [, line] of store.range('digestRecords', first, end)) {
    const grown = append(frontier, Buffer.from(String(line)))
    for (const { level, index, hash } of grown.nodes) nodes.set(`${level}/${index}`, hash)
    frontier = grown.frontier
    records.push(String(line))
  }
  if (toHex(root(frontier)) !== digest.root) {
    return refused(
      'conflict',
      'the records of that day do not match the published digest: some are no longer stored',
    )
  }
  const nodeAt = (level: number, index: number): Uint8Array => nodes.get(`${level}/${index}`)!
  return ok({
    day,
    sid: digest.sid,
    count: digest.count,
    root: digest.root,
    records: records.map((record, index) => ({
      record,
      proof: inclusionProof(index, records.length, nodeAt).map(toHex),
    })),
  })
}

function unexpectedResponse(response: MachineResponse): ApiRefused {
  return refused(
    'conflict',
    response.kind === 'refused' ? response.detail : 'unexpected response from the daemon',
  )
}

/** Shorter than the timeout of a request, whose advice to try again would cause a second pause. */
const snapshotWaitMs = 540_000

export async function snapshot(
  {
    watchers,
    loop,
  }: Pick<Services, 'watchers'> & { readonly loop: Pick<Services['loop'], 'push'> },
  waitMs = snapshotWaitMs,
): Reply<SnapshotResponse> {
  const issued = watchers.requestIssue(loop, { kind: 'snapshotRequested' })
  const response = await orTimeout(issued, waitMs)
  if (!response) {
    return refused(
      'timeout',
      "the snapshot is still being written, and the daemon's log will report the result; do not " +
        'request another',
    )
  }
  if (response.kind !== 'snapshot') return unexpectedResponse(response)
  const { sid, size, state } = response
  return ok({ sid, size, state })
}

export async function prune(
  parts: Services,
  params: {
    readonly below: number
    readonly mirrors: readonly string[]
    readonly retention_seconds?: number
  },
): Reply<PruneResponse> {
  const { store, snapshots, loop, watchers, retentionSeconds: minSeconds } = parts
  const { below, mirrors, retention_seconds: retentionSeconds = minSeconds } = params
  if (retentionSeconds < minSeconds) {
    return refused(
      'conflict',
      `the configured retention is ${minSeconds} s (ledger.retention); request at least that, or ` +
        'change the config and restart the daemon',
    )
  }
  try {
    const prunable = await examinePrune(store, snapshots, {
      below,
      mirrors,
      retentionMs: retentionSeconds * 1_000,
      nowEpochMs: clock.provenNow(),
    })
    const response = await watchers.request(loop, { kind: 'pruneRequested', ...prunable })
    if (response.kind === 'done') return ok({ below: Number(response.detail) })
    return unexpectedResponse(response)
  } catch (error) {
    if (error instanceof Problem) return refused('conflict', messageOf(error))
    throw error
  }
}

export function pairOf(
  tables: Tables,
  own: SiteName,
  site: SiteName,
): Outcome<PairResponse, ApiRefusal> {
  const view = viewOf(tables)
  const member = view.get('ledgerMembers', site)
  if (!member || site === own) {
    return refused('not_found', `${site} is not another site of this federation`)
  }
  const { federation, frontier } = openHead(view)
  const origin = logOrigin(site, federation, member.epoch)
  const head = view.get('heads', origin)
  const agreed = view.get('ledgerReconciled', pairKey(own, site))
  const pruned = view.get('pruned', 'own')
  const recovering = [
    ...(isRecovering(view, site) ? [own] : []),
    ...(awaitsOurClose(view, site) ? [site] : []),
  ]
  return ok({
    site,
    origin,
    logKey: member.keys.log,
    ...(head && { head: { size: head.size, root: head.root } }),
    ...(agreed && { reconciled: { sid: agreed.sid, index: agreed.index } }),
    ...(pruned && { prunedBelow: pruned.below }),
    ...(recovering.length > 0 && { recovering }),
    entries: frontier.size,
  })
}
