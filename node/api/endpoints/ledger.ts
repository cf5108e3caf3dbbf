// The endpoints of the local API for the ledger: what it holds, what waits for its operator, and
// what he has it say.

import { toHex } from '../../../protocol/base/crypto.ts'
import { parseHash, parseSiteName, type Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { root } from '../../../protocol/base/merkle.ts'
import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import {
  amount,
  integer,
  list,
  optional,
  record,
  siteName,
  text,
} from '../../../protocol/base/shape.ts'
import type { Answer } from '../../../protocol/machine/model/effects.ts'
import {
  grantNamePattern,
  isStatementKind,
  witnessesMax,
} from '../../../protocol/rules/ledger/statement.ts'
import { entryKey } from '../../../protocol/rules/ledger/tables.ts'
import type { EvidenceDocument, EvidenceRow, FederationResponse } from '../../http/api/jobs.ts'
import type {
  DigestResponse,
  DocumentsResponse,
  DraftedResponse,
  EntriesPage,
  EntryProof,
  ExportResponse,
  LedgerEntryRow,
  LedgerNote,
  LedgerSummary,
  OpenRow,
  PairResponse,
  PruneResponse,
  ReceiptResponse,
  SnapshotResponse,
  SpokenResponse,
} from '../../http/api/ledger.ts'
import type { FileStream } from '../../http/endpoint.ts'
import {
  atMost,
  count,
  json,
  noParams,
  optional as orNone,
  query,
  required,
} from '../../http/params.ts'
import { refused, type ApiRefusal, type Reply } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { get, sorted } from '../../loop/tables.ts'
import { exportLedger } from '../../store/ledger-export.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { jobDocuments } from '../../views/jobs/job-documents.ts'
import { federationView } from '../../views/site/federation-view.ts'
import { openRows } from '../../views/site/open-items.ts'
import { entryRow, evidenceRows, ledgerSummary } from '../../views/site/site-view.ts'
import { creditsArg } from '../admin-log.ts'
import { entryProof } from '../ledger/entry-proof.ts'
import { draftedWord } from '../ledger/ledger-draft.ts'
import { digestOf, pairOf, prune, receiptOf, snapshot } from '../ledger/ledger-maintenance.ts'
import { ledgerNotes } from '../ledger/ledger-notes.ts'
import { holdWalk, searchEntries } from '../ledger/ledger-search.ts'
import { ledgerTar } from '../ledger/ledger-tar.ts'
import { siteLogFile } from '../ledger/site-log.ts'
import { endpoint } from './endpoint.ts'
import { draftShape, operatorRequest, operatorShape } from './operator-schema.ts'

const anyIndex = { min: 0, max: Number.MAX_SAFE_INTEGER }
const directory = text({ bytesMax: 4_096, pattern: /^\// })
const epochMs = integer({ min: 0, max: 8_640_000_000_000_000 })
const matching = (pattern: RegExp) => (came: string) => (pattern.test(came) ? came : undefined)

export const ledgerEndpoints = [
  endpoint(
    'GET /v1/ledger',
    { socket: 'user', browser: 'login' },
    noParams,
    async ({ tables, self }): Reply<LedgerSummary> => ok(ledgerSummary(tables, self.site)),
  ),

  endpoint(
    'GET /v1/ledger/entries',
    { socket: 'user', browser: 'login' },
    query({
      from: count({ ...anyIndex, otherwise: 0 }),
      limit: count({ min: 1, max: 1_000, otherwise: 100 }),
    }),
    async ({ store }, { from, limit }): Reply<readonly LedgerEntryRow[]> => {
      const rows = []
      for await (const [key, note] of store.range(
        'ledgerEntries',
        entryKey(from),
        entryKey(from + limit),
      )) {
        rows.push(entryRow(Number(key), note as string))
      }
      return ok(rows)
    },
  ),

  /** The newest entries before `until`, of a kind, with a site or of a hold. */
  endpoint(
    'GET /v1/view/ledger',
    { socket: 'user', browser: 'login' },
    query({
      kind: orNone('with a kind of statement', (came) =>
        isStatementKind(came) ? came : undefined,
      ),
      site: orNone('with the name of a site', parseSiteName),
      hold: orNone('with 4 to 64 of 0-9 and a-f', matching(/^[0-9a-f]{4,64}$/)),
      until: count({ ...anyIndex, otherwise: undefined }),
      limit: count({ min: 1, max: 100, otherwise: 50 }),
    }),
    async (log, asked): Reply<EntriesPage> => ok(await searchEntries(log, asked)),
  ),

  /** All entries about the hold that this one is about. */
  endpoint(
    'GET /v1/view/ledger/hold',
    { socket: 'user', browser: 'login' },
    query({
      entry: count({ ...anyIndex, otherwise: 0 }),
    }),
    async (log, { entry }): Reply<readonly LedgerEntryRow[]> => ok(await holdWalk(log, entry)),
  ),

  /** For a browser that checks an entry by itself. */
  endpoint(
    'GET /v1/view/ledger/proof',
    { socket: 'user', browser: 'login' },
    query({
      entry: count({ ...anyIndex, otherwise: 0 }),
    }),
    async (node, { entry }): Reply<EntryProof> => entryProof(node, entry),
  ),

  /** A tar archive with the files of an export. */
  endpoint(
    'GET /v1/view/ledger/export',
    { socket: 'user', browser: 'login' },
    noParams,
    async (node): Reply<FileStream> => ok({ sizeBytes: undefined, bytes: ledgerTar(node) }),
  ),

  /** All entries from this index on, or so many, in order, up to the newest of that moment. */
  endpoint(
    'GET /v1/ledger/notes',
    { socket: 'user', browser: 'login' },
    query({
      from: count({ ...anyIndex, otherwise: 0 }),
      limit: count({ min: 1, max: Number.MAX_SAFE_INTEGER, otherwise: Number.MAX_SAFE_INTEGER }),
    }),
    async ({ tables, store }, { from, limit }, { signal }): Reply<AsyncIterable<LedgerNote>> => {
      const below = get(tables, 'pruned', 'own')?.below ?? 0
      if (from < below) {
        return refused(
          'conflict',
          `entries below ${below} were dropped from this ledger; ` +
            `read from ${below} on, or an export that has them`,
        )
      }
      const size = get(tables, 'ledgerHead', 'head')?.frontier.size ?? 0
      return ok(ledgerNotes(store, { from, size: Math.min(size, from + limit) }, signal))
    },
  ),

  /** That a statement of ours stands in its addressee's log. */
  endpoint(
    'GET /v1/ledger/receipt',
    { socket: 'user', browser: 'login' },
    query({
      entry: required(
        "with a statement's sid or the index of its entry",
        matching(/^([0-9a-f]{64}|0|[1-9][0-9]{0,15})$/),
      ),
    }),
    async (node, { entry }): Reply<ReceiptResponse> => receiptOf(node, entry),
  ),

  /** Our local work of a day, as it was said on the ledger. */
  endpoint(
    'GET /v1/ledger/digest',
    { socket: 'admin', browser: 'none' },
    query({
      day: required('with days since 1970', (day) =>
        /^(0|[1-9][0-9]{0,7})$/.test(day) ? Number(day) : undefined,
      ),
    }),
    async (node, { day }): Reply<DigestResponse> => digestOf(node, day),
  ),

  /** Private documents of a job, as far as they are here. */
  endpoint(
    'GET /v1/ledger/documents',
    { socket: 'admin', browser: 'none' },
    query({
      job: required('with 4 to 12 of 0-9 and a-f', matching(/^[0-9a-f]{4,12}$/)),
    }),
    async ({ tables, store }, { job }): Reply<DocumentsResponse> =>
      jobDocuments(tables, store, job),
  ),

  endpoint(
    'POST /v1/ledger/snapshot',
    {
      socket: 'admin',
      browser: 'none',
      log: () => ['ledger', 'snapshot'],
    },
    json(record({})),
    async (node): Reply<SnapshotResponse> => snapshot(node),
  ),

  /** `retention_seconds`: no less than the config's. */
  endpoint(
    'POST /v1/ledger/prune',
    {
      socket: 'admin',
      browser: 'none',
      log: ({ below }) => ['ledger', 'prune', '--below', below],
    },
    json(
      record({
        below: integer(anyIndex),
        mirrors: list(directory, { max: 16 }),
        retention_seconds: optional(integer(anyIndex)),
      }),
      16 * limits.statementBytes,
    ),
    async (node, asked): Reply<PruneResponse> => prune(node, asked),
  ),

  /** `directory`: new, or an older export of this ledger. */
  endpoint(
    'POST /v1/ledger/export',
    {
      socket: 'admin',
      browser: 'none',
      log: ({ directory }) => ['ledger', 'export', directory],
    },
    json(record({ directory })),
    async ({ liveLog, store, logKey, snapshots }, asked): Reply<ExportResponse> => {
      try {
        const signed = await liveLog.checkpoint()
        const exported = await exportLedger(store, logKey, asked.directory, { signed, snapshots })
        const rootHash = toHex(root(signed.head.frontier))
        return ok({ ...asked, entries: exported.size, rootHash })
      } catch (error) {
        return refused('conflict', messageOf(error))
      }
    },
  ),

  /** What a light audit of that site begins with. */
  endpoint(
    'GET /v1/sites/:site/pair',
    { socket: 'user', browser: 'login' },
    noParams,
    async ({ tables, self }, { site }): Reply<PairResponse> => pairOf(tables, self.site, site),
  ),

  /** A file of that site's log, read live from its node. */
  endpoint(
    'GET /v1/sites/:site/log',
    { socket: 'user', browser: 'login' },
    query({
      // More than the longest name of a tile.
      path: required('with checkpoint, or a tile as tlog-tiles names it', atMost(128)),
    }),
    async (node, asked, { signal }): Reply<FileStream> => siteLogFile(node, { ...asked, signal }),
  ),

  endpoint(
    'GET /v1/federation',
    { socket: 'user', browser: 'login' },
    noParams,
    async ({ tables, self }): Reply<FederationResponse> => ok(federationView(tables, self.site)),
  ),

  /** At the founder only. */
  endpoint(
    'POST /v1/federation/policy',
    {
      socket: 'admin',
      browser: 'none',
      log: ({ witnesses, quorum }) => ['federation', 'policy', '--quorum', quorum, ...witnesses],
    },
    json(
      record({
        witnesses: list(siteName(), { max: witnessesMax }),
        quorum: integer({ min: 0, max: witnessesMax }),
        authorities: list(siteName(), { max: witnessesMax }),
      }),
    ),
    async ({ loop, watchers }, policy): Reply<{ readonly sid: Hash }> =>
      issuedSid(
        await watchers.askToIssue((request) =>
          loop.push({ kind: 'policyRequested', request, policy }),
        ),
      ),
  ),

  /** At an authority of the policy only. */
  endpoint(
    'POST /v1/federation/grants',
    {
      socket: 'admin',
      browser: 'none',
      log: ({ grantee, name, amount }) => [
        'federation',
        'grant',
        grantee,
        name,
        creditsArg(amount),
      ],
    },
    json(
      record({
        grantee: siteName(),
        name: text({ bytesMax: 63, pattern: grantNamePattern }),
        amount: amount(),
        starts: epochMs,
        until: epochMs,
      }),
    ),
    async ({ loop, watchers }, grant): Reply<{ readonly sid: Hash }> =>
      issuedSid(
        await watchers.askToIssue((request) =>
          loop.push({ kind: 'grantRequested', request, grant }),
        ),
      ),
  ),

  /** Proofs of lies, oldest first. */
  endpoint(
    'GET /v1/evidence',
    { socket: 'user', browser: 'login' },
    noParams,
    async ({ tables }): Reply<readonly EvidenceRow[]> => ok(evidenceRows(tables)),
  ),

  endpoint(
    'GET /v1/evidence/:hash',
    { socket: 'user', browser: 'login' },
    noParams,
    async ({ tables }, { hash: id }): Reply<EvidenceDocument> => {
      const kept = sorted(tables, 'evidence').find(([, { doc }]) => doc === id)?.[1]
      return kept
        ? ok({ id, document: kept.document })
        : refused('not_found', `no evidence ${id} is kept here; see gridnode evidence`)
    },
  ),

  /** What waits for the operator, past due first. */
  endpoint(
    'GET /v1/ledger/open',
    { socket: 'user', browser: 'auditor' },
    noParams,
    async ({ tables, self }): Reply<readonly OpenRow[]> =>
      ok(openRows(tables, self.site, clock.now())),
  ),

  /** The same request again says nothing new; `conflict` with what to do instead. */
  endpoint(
    'POST /v1/ledger/word',
    {
      socket: 'admin',
      browser: 'admin',
      log: (params) => statementArgs(params),
    },
    json(operatorShape),
    async ({ loop, watchers }, asked): Reply<SpokenResponse> => {
      const answer = await watchers.ask((request) =>
        loop.push({ kind: 'operatorRequested', request, asked: operatorRequest(asked) }),
      )
      if (answer.kind !== 'spoken') return refusalOf(answer)
      const { sids, detail, note, left } = answer
      return ok({ sids, detail, note, left })
    },
  ),

  /** What `POST /v1/ledger/word`, or a credit, would say now. Nothing is said or signed. */
  endpoint(
    'POST /v1/view/ledger/draft',
    { socket: 'user', browser: 'admin' },
    json(draftShape),
    async ({ tables, self }, asked): Reply<DraftedResponse> =>
      draftedWord(
        { tables, self },
        asked.verb === 'credit'
          ? { kind: 'creditRequested', ...asked }
          : { kind: 'operatorRequested', asked: operatorRequest(asked) },
        clock.now(),
      ),
  ),

  /** The most that `site` may owe us, from now on. */
  endpoint(
    'POST /v1/credit',
    {
      socket: 'admin',
      browser: 'admin',
      log: ({ site, limit }) => ['ledger', 'credit', site, creditsArg(limit)],
    },
    json(record({ site: siteName(), limit: amount() })),
    async ({ tables, self, loop, watchers }, { site, limit }): Reply<{ readonly sid: Hash }> => {
      const answer = await watchers.ask((request) =>
        loop.push({ kind: 'creditRequested', request, site, limit }),
      )
      if (answer.kind !== 'done') return refusalOf(answer)
      const sid = get(tables, 'ledgerDirections', `${self.site}>${site}`)?.sid
      return sid ? ok({ sid }) : refused('internal', 'the statement is not on the ledger')
    },
  ),
]

/** Returns the arguments of the `gridnode ledger` command that issues this statement. */
function statementArgs({
  verb,
  hold,
  site,
  settle,
  amount,
  contested,
  reason,
  reference,
}: {
  readonly verb: string
  readonly hold?: string
  readonly site?: string
  readonly settle?: string
  readonly amount?: bigint
  readonly contested?: bigint
  readonly reason?: string
  readonly reference?: string
}): readonly string[] {
  return [
    'ledger',
    verb.replace('_', ' '),
    ...[hold, settle].flatMap((sid) => (sid ? [sid.slice(0, 12)] : [])),
    ...(site === undefined ? [] : [site]),
    ...[amount, contested].filter((one) => one !== undefined).map(creditsArg),
    ...(reason === undefined ? [] : ['--reason', reason]),
    ...(reference === undefined ? [] : ['--reference', reference]),
  ]
}

/** The answer to a request for a statement: its sid. */
function issuedSid(answer: Answer): Outcome<{ readonly sid: Hash }, ApiRefusal> {
  const sid = answer.kind === 'done' ? parseHash(answer.detail) : undefined
  return sid ? ok({ sid }) : refusalOf(answer)
}
