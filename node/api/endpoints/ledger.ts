// Local API endpoints for the ledger: its entries, the items that await operator action, and the
// statements that an operator issues.

import { entryRow } from '../../../protocol/api/entry-row.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { jobWordPattern } from '../../../protocol/base/decimal-id.ts'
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
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import {
  grantNamePattern,
  isStatementKind,
  witnessesMax,
} from '../../../protocol/rules/ledger/statement.ts'
import { creditsText } from '../../../protocol/scripts/options/table/entry.ts'
import {
  atMost,
  count,
  json,
  noParams,
  optional as orNone,
  query,
  required,
} from '../../http/params.ts'
import { refused, type ApiRefusal } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { get, sorted } from '../../loop/tables.ts'
import { exportLedger } from '../../store/ledger-export.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { jobDocuments } from '../../views/jobs/job-documents.ts'
import { federationView } from '../../views/site/federation-view.ts'
import { openRows } from '../../views/site/open-items.ts'
import { evidenceRows, ledgerSummary } from '../../views/site/site-view.ts'
import { entryProof } from '../ledger/entry-proof.ts'
import { withCharge } from '../ledger/find-charge.ts'
import { previewStatements } from '../ledger/ledger-draft.ts'
import { digestOf, pairOf, prune, receiptOf, snapshot } from '../ledger/ledger-maintenance.ts'
import { ledgerNotes, notesIn } from '../ledger/ledger-notes.ts'
import { holdWalk, searchEntries } from '../ledger/ledger-search.ts'
import { ledgerTar } from '../ledger/ledger-tar.ts'
import { siteLogFile } from '../ledger/site-log.ts'
import { endpoint } from './endpoint.ts'
import { draftShape, operatorRequest, operatorShape } from './operator-schema.ts'
import { issueForOperator } from './relations.ts'

const anyIndex = { min: 0, max: Number.MAX_SAFE_INTEGER }
const directory = text({ bytesMax: 4_096, pattern: /^\// })
const epochMs = integer({ min: 0, max: 8_640_000_000_000_000 })
const matching = (pattern: RegExp) => (input: string) => (pattern.test(input) ? input : undefined)

export const ledgerEndpoints = [
  endpoint(
    'GET /v1/ledger',
    { socket: 'user', browser: 'login', remote: 'user' },
    noParams,
    async ({ tables, self }) => ok(ledgerSummary(tables, self.site)),
  ),

  endpoint(
    'GET /v1/ledger/entries',
    { socket: 'user', browser: 'login', remote: 'user' },
    query({
      from: count({ ...anyIndex, otherwise: 0 }),
      limit: count({ min: 1, max: 1_000, otherwise: 100 }),
    }),
    async ({ store }, { from, limit }) => {
      const notes = await notesIn(store, from, from + limit)
      return ok(notes.map(({ index, note }) => entryRow(index, note)))
    },
  ),

  /** Returns the newest entries before `until`, filtered by kind, site or credit hold. */
  endpoint(
    'GET /v1/view/ledger',
    { socket: 'user', browser: 'login', remote: 'user' },
    query({
      kind: orNone('with a statement kind', (input) =>
        isStatementKind(input) ? input : undefined,
      ),
      site: orNone('with a site name', parseSiteName),
      hold: orNone('with 4 to 64 hexadecimal digits', matching(/^[0-9a-f]{4,64}$/)),
      until: count({ ...anyIndex, otherwise: undefined }),
      limit: count({ min: 1, max: 100, otherwise: 50 }),
    }),
    async (log, params) => ok(await searchEntries(log, params)),
  ),

  /** Returns all entries about the same credit hold as this entry. */
  endpoint(
    'GET /v1/view/ledger/hold',
    { socket: 'user', browser: 'login', remote: 'user' },
    query({ entry: count({ ...anyIndex, otherwise: 0 }) }),
    async (log, { entry }) => ok(await holdWalk(log, entry)),
  ),

  /** Returns the proofs with which a browser verifies an entry independently. */
  endpoint(
    'GET /v1/view/ledger/proof',
    { socket: 'user', browser: 'login', remote: 'user' },
    query({ entry: count({ ...anyIndex, otherwise: 0 }) }),
    async (node, { entry }) => entryProof(node, entry),
  ),

  /** Returns the files of an export as a tar archive. */
  endpoint(
    'GET /v1/view/ledger/export',
    { socket: 'user', browser: 'login', remote: 'user' },
    noParams,
    async (node) => ok({ sizeBytes: undefined, bytes: ledgerTar(node) }),
  ),

  /**
   * Streams up to `limit` entries in order, starting at `from` and ending at the newest entry at
   * the time of the request.
   */
  endpoint(
    'GET /v1/ledger/notes',
    { socket: 'user', browser: 'login', remote: 'user' },
    query({
      from: count({ ...anyIndex, otherwise: 0 }),
      limit: count({ min: 1, max: Number.MAX_SAFE_INTEGER, otherwise: Number.MAX_SAFE_INTEGER }),
    }),
    async ({ tables, store }, { from, limit }, { signal }) => {
      const below = get(tables, 'pruned', 'own')?.below ?? 0
      if (from < below) {
        return refused(
          'conflict',
          `entries below ${below} were pruned from this ledger; start at ${below}, or read an ` +
            'export that contains them',
        )
      }
      const size = get(tables, 'ledgerHead', 'head')?.frontier.size ?? 0
      return ok(ledgerNotes(store, { from, size: Math.min(size, from + limit) }, signal))
    },
  ),

  /** Returns the proof that a statement of this site is in its recipient's log. */
  endpoint(
    'GET /v1/ledger/receipt',
    { socket: 'user', browser: 'login', remote: 'user' },
    query({
      entry: required(
        "with a statement's sid or the index of its entry",
        matching(/^([0-9a-f]{64}|0|[1-9][0-9]{0,15})$/),
      ),
    }),
    async (node, { entry }) => receiptOf(node, entry),
  ),

  /** Returns one day's digest of local work, as published on the ledger. */
  endpoint(
    'GET /v1/ledger/digest',
    { socket: 'admin', browser: 'none', remote: 'admin' },
    query({
      day: required('with the number of days since 1970', (day) =>
        /^(0|[1-9][0-9]{0,7})$/.test(day) ? Number(day) : undefined,
      ),
    }),
    async (node, { day }) => digestOf(node, day),
  ),

  /** Returns the private documents of a job that are stored at this site. */
  endpoint(
    'GET /v1/ledger/documents',
    { socket: 'admin', browser: 'none', remote: 'admin' },
    query({
      job: required('with a number, or 4 to 12 hexadecimal digits', matching(jobWordPattern)),
    }),
    async ({ tables, store }, { job }) => jobDocuments(tables, store, job),
  ),

  endpoint(
    'POST /v1/ledger/snapshot',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'admin',
      log: () => ['ledger', 'snapshot'],
    },
    json(record({})),
    async (node) => snapshot(node),
  ),

  /** `retention_seconds` must be at least the configured retention. */
  endpoint(
    'POST /v1/ledger/prune',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'local',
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
    async (node, params) => prune(node, params),
  ),

  /** `directory` must be new or contain an earlier export of this ledger. */
  endpoint(
    'POST /v1/ledger/export',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'local',
      log: ({ directory }) => ['ledger', 'export', directory],
    },
    json(record({ directory })),
    async ({ liveLog, store, logKey, snapshots }, params) => {
      try {
        const signed = await liveLog.exportHead()
        const exported = await exportLedger(store, logKey, params.directory, { signed, snapshots })
        const rootHash = toHex(root(signed.head.frontier))
        return ok({ ...params, entries: exported.size, rootHash })
      } catch (error) {
        return refused('conflict', messageOf(error))
      }
    },
  ),

  /** Returns the starting point for a light audit of that site. */
  endpoint(
    'GET /v1/sites/:site/pair',
    { socket: 'user', browser: 'login', remote: 'user' },
    noParams,
    async ({ tables, self }, { site }) => pairOf(tables, self.site, site),
  ),

  /** Returns a file of that site's Merkle log, read live from its daemon. */
  endpoint(
    'GET /v1/sites/:site/log',
    { socket: 'user', browser: 'login', remote: 'user' },
    query({
      // The limit exceeds the longest tile name.
      path: required('with checkpoint or a tlog-tiles path', atMost(128)),
    }),
    async (node, params, { signal }) => siteLogFile(node, { ...params, signal }),
  ),

  endpoint(
    'GET /v1/federation',
    { socket: 'user', browser: 'login', remote: 'user' },
    noParams,
    async ({ tables, self }) => ok(federationView(tables, self.site)),
  ),

  /** Allowed only at the founder. */
  endpoint(
    'POST /v1/federation/policy',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'admin',
      log: ({ witnesses, quorum }) => ['federation', 'policy', '--quorum', quorum, ...witnesses],
    },
    json(
      record({
        witnesses: list(siteName(), { max: witnessesMax }),
        quorum: integer({ min: 0, max: witnessesMax }),
        authorities: list(siteName(), { max: witnessesMax }),
      }),
    ),
    async ({ loop, watchers }, policy) =>
      issuedSid(await watchers.requestIssue(loop, { kind: 'policyRequested', policy })),
  ),

  /** Allowed only at a site that the policy names as an authority. */
  endpoint(
    'POST /v1/federation/grants',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'admin',
      log: ({ grantee, name, amount }) => [
        'federation',
        'grant',
        grantee,
        name,
        creditsText(amount),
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
    async ({ loop, watchers }, grant) =>
      issuedSid(await watchers.requestIssue(loop, { kind: 'grantRequested', grant })),
  ),

  /** Lists evidence of misbehavior, oldest first. */
  endpoint(
    'GET /v1/evidence',
    { socket: 'user', browser: 'login', remote: 'user' },
    noParams,
    async ({ tables }) => ok(evidenceRows(tables)),
  ),

  endpoint(
    'GET /v1/evidence/:hash',
    { socket: 'user', browser: 'login', remote: 'user' },
    noParams,
    async ({ tables }, { hash: id }) => {
      const stored = sorted(tables, 'evidence').find(([, { doc }]) => doc === id)?.[1]
      return stored
        ? ok({ id, document: stored.document })
        : refused('not_found', `evidence ${id} not found; run 'gridnode audit evidence'`)
    },
  ),

  /** Lists the items that await operator action, overdue ones first. */
  endpoint(
    'GET /v1/ledger/open',
    { socket: 'user', browser: 'auditor', remote: 'user' },
    noParams,
    async ({ tables, self }) => ok(openRows(tables, self.site, clock.now())),
  ),

  /**
   * Issues a statement for the operator. Repeating a request issues nothing new. A `conflict`
   * response suggests an alternative.
   */
  endpoint(
    'POST /v1/ledger/word',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: (params) => statementArgs(params),
    },
    json(operatorShape),
    async (node, params) => {
      const asked = await withCharge(node, operatorRequest(params))
      return asked.ok ? issueForOperator(node, asked.value) : asked
    },
  ),

  /**
   * Previews the statements that `POST /v1/ledger/word` or a credit change would issue now. Nothing
   * is issued or signed with the site's key.
   */
  endpoint(
    'POST /v1/view/ledger/draft',
    { socket: 'user', browser: 'admin', remote: 'admin' },
    json(draftShape),
    async (node, params) => {
      if (params.verb === 'credit')
        return previewStatements(node, { kind: 'creditRequested', ...params }, clock.now())
      const asked = await withCharge(node, operatorRequest(params))
      if (!asked.ok) return asked
      return previewStatements(node, { kind: 'operatorRequested', asked: asked.value }, clock.now())
    },
  ),

  /** Sets the maximum amount that `site` may owe this site. */
  endpoint(
    'POST /v1/credit',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ site, limit }) => ['ledger', 'credit', site, creditsText(limit)],
    },
    json(record({ site: siteName(), limit: amount() })),
    async ({ tables, self, loop, watchers }, { site, limit }) => {
      const response = await watchers.request(loop, { kind: 'creditRequested', site, limit })
      if (response.kind !== 'done') return refusalOf(response)
      const sid = get(tables, 'ledgerDirections', `${self.site}>${site}`)?.sid
      return sid ? ok({ sid }) : refused('internal', 'the statement is not on the ledger')
    },
  ),
]

/** Returns the arguments of the `gridnode billing ledger` command that issues this statement. */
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
    ...[amount, contested].filter((one) => one !== undefined).map(creditsText),
    ...(reason === undefined ? [] : ['--reason', reason]),
    ...(reference === undefined ? [] : ['--reference', reference]),
  ]
}

/** Extracts the sid from the response to a request that issues a statement. */
function issuedSid(response: MachineResponse): Outcome<{ readonly sid: Hash }, ApiRefusal> {
  const sid = response.kind === 'done' ? parseHash(response.detail) : undefined
  return sid ? ok({ sid }) : refusalOf(response)
}
