// Serves the local API for the log beside its entries: receipts, digests of local work, private
// documents, snapshots, pruning, and where a light audit begins.

import { toHex } from '../../../protocol/base/crypto.ts'
import { parseHash, type SiteName } from '../../../protocol/base/ids.ts'
import { append, emptyFrontier, inclusionProof, root } from '../../../protocol/base/merkle.ts'
import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Answer } from '../../../protocol/machine/model/effects.ts'
import { dayKey, digestKey, type KeptReceipt } from '../../../protocol/machine/model/log-records.ts'
import { logOrigin, parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { entryKey, numberKey, openHead, pairKey } from '../../../protocol/rules/ledger/tables.ts'
import type {
  DigestResponse,
  PairResponse,
  PruneResponse,
  ReceiptResponse,
  SnapshotResponse,
} from '../../http/api/ledger.ts'
import { refused, type ApiRefusal, type ApiRefused, type Reply } from '../../http/refusal.ts'
import { examinePrune } from '../../ledger/prune.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { Store } from '../../store/level.ts'
import { clock } from '../../system/clock.ts'
import { messageOf, Problem } from '../../system/failure.ts'
import type { Services } from '../services.ts'

export async function receiptOf(
  { store, tables, self }: Pick<Services, 'store' | 'tables' | 'self'>,
  entry: string,
): Reply<ReceiptResponse> {
  const named = await entryNamed(store, entry)
  if (!named) {
    return refused(
      'not_found',
      parseHash(entry)
        ? `no receipt for statement ${entry.slice(0, 16)} is here; name the index of its entry to ` +
            'see whether it is wanted'
        : `there is no entry ${entry} here; see gridnode ledger entries`,
    )
  }
  const { note, receipt } = named
  const parsed = parseStatement(note)
  if (!parsed.ok || parsed.value.statement.kind === 'federation') {
    return refused('not_found', `entry ${entry} is no statement to another site`)
  }
  const { statement, sid } = parsed.value
  const kept = receipt ?? ((await store.get('receipts', sid)) as KeptReceipt | undefined)
  if (!kept) {
    const isOurs = statement.from === self.site && statement.to !== '*'
    const isWanted = [...(tables.get('receiptsWanted')?.values() ?? [])].some(
      (one) => (one as { readonly sid: string }).sid === sid,
    )
    return refused(
      'not_found',
      !isOurs
        ? 'receipts are kept of what this site said to another one'
        : isWanted
          ? `${statement.to} has not given its receipt yet; it is asked for again`
          : `a ${statement.kind} moves nothing: no receipt is asked for it`,
    )
  }
  const { from, to, e, n } = statement
  const index = await store.get('ledgerNumbers', numberKey(from, to, { e, n }))
  return ok({
    sid,
    index: Number(index),
    kind: statement.kind,
    site: kept.peer,
    siteIndex: kept.index,
    note,
    proof: kept.proof,
  })
}

/** By index, or by the sid of a statement whose receipt is here. */
async function entryNamed(
  store: Pick<Store, 'get'>,
  entry: string,
): Promise<{ readonly note: string; readonly receipt?: KeptReceipt } | undefined> {
  if (!parseHash(entry)) {
    const note = await store.get('ledgerEntries', entryKey(Number(entry)))
    return typeof note === 'string' ? { note } : undefined
  }
  const receipt = (await store.get('receipts', entry)) as KeptReceipt | undefined
  const site = await ownSite(store)
  if (!receipt || site === undefined) return undefined
  const { peer, e, n } = receipt
  const index = await store.get('ledgerNumbers', numberKey(site, peer, { e, n }))
  const note = await store.get('ledgerEntries', entryKey(Number(index)))
  return typeof note === 'string' ? { note, receipt } : undefined
}

async function ownSite(store: Pick<Store, 'get'>): Promise<SiteName | undefined> {
  const head = (await store.get('ledgerHead', 'head')) as { readonly site: SiteName } | undefined
  return head?.site
}

export async function digestOf({ store, tables }: Services, day: number): Reply<DigestResponse> {
  const said = get(tables, 'digests', dayKey(day))
  if (!said) {
    const open = get(tables, 'digestDay', dayKey(day))
    return refused(
      'not_found',
      open
        ? `the day is not over, or not said yet; ${open.frontier.size} local tasks have ended on it`
        : 'no local task has ended on that day, or its records are no longer kept',
    )
  }
  const records: string[] = []
  let frontier = emptyFrontier
  const nodes = new Map<string, Uint8Array>()
  const [first, end] = [digestKey(day, 0), digestKey(day, said.count)]
  for await (const [, line] of store.range('digestRecords', first, end)) {
    const grown = append(frontier, Buffer.from(String(line)))
    for (const { level, index, hash } of grown.nodes) nodes.set(`${level}/${index}`, hash)
    frontier = grown.frontier
    records.push(String(line))
  }
  if (toHex(root(frontier)) !== said.root) {
    return refused(
      'conflict',
      'the records of that day are not what was said: some are no longer kept',
    )
  }
  const nodeAt = (level: number, index: number): Uint8Array => nodes.get(`${level}/${index}`)!
  return ok({
    day,
    sid: said.sid,
    count: said.count,
    root: said.root,
    records: records.map((record, index) => ({
      record,
      proof: inclusionProof(index, records.length, nodeAt).map(toHex),
    })),
  })
}

function noAnswer(answer: Answer): ApiRefused {
  return refused('conflict', answer.kind === 'refused' ? answer.detail : 'the node gave no answer')
}

export async function snapshot({ watchers, loop }: Services): Reply<SnapshotResponse> {
  const answer = await watchers.askToIssue((request) =>
    loop.push({ kind: 'snapshotRequested', request }),
  )
  if (answer.kind !== 'snapshot') return noAnswer(answer)
  const { sid, size, state } = answer
  return ok({ sid, size, state })
}

export async function prune(
  parts: Services,
  constraint: {
    readonly below: number
    readonly mirrors: readonly string[]
    readonly retention_seconds?: number
  },
): Reply<PruneResponse> {
  const { store, snapshots, loop, watchers, retentionSeconds: least } = parts
  const { below, mirrors, retention_seconds: retentionSeconds = least } = constraint
  if (retentionSeconds < least) {
    return refused(
      'conflict',
      `the config keeps entries for ${least} s (ledger.retention); ask ` +
        'for no less, or change the config and start the node again',
    )
  }
  try {
    const prunable = await examinePrune(store, snapshots, {
      below,
      mirrors,
      retentionMs: retentionSeconds * 1_000,
      nowEpochMs: clock.now(),
    })
    const answer = await watchers.ask((request) =>
      loop.push({ kind: 'pruneRequested', request, ...prunable }),
    )
    if (answer.kind === 'done') return ok({ below: Number(answer.detail) })
    return noAnswer(answer)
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
  return ok({
    site,
    origin,
    logKey: member.keys.log,
    ...(head && { head: { size: head.size, root: head.root } }),
    ...(agreed && { reconciled: { sid: agreed.sid, index: agreed.index } }),
    entries: frontier.size,
  })
}
