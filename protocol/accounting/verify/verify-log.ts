// Verifies one exported ledger using only its files. Recomputes every tile, verifies every entry
// with the key that is valid at its index, replays it through the ledger rules, and compares the
// root with the signed checkpoint.
//
// Invariant: only a few entry bundles and the accounts are in memory, regardless of the log size.

import { fromHex, sameBytes, toHex } from '../../base/crypto.ts'
import { fromUtf8 } from '../../base/encoding.ts'
import type { Sid, SiteName } from '../../base/ids.ts'
import { verifyNote } from '../../base/note.ts'
import type { Documents } from '../../rules/audit/documents.ts'
import type { Records } from '../../rules/audit/replay-tables.ts'
import {
  openReplay,
  type Finding,
  type Invariant,
  type LogSummary,
  type Replay,
} from '../../rules/audit/replay.ts'
import { checkNow } from '../../rules/ledger/entry.ts'
import { exportTimeName, readExportTime, type ExportTime } from '../../rules/ledger/export-time.ts'
import { logOrigin } from '../../rules/ledger/statement.ts'
import type { Settled } from '../history-types.ts'
import { noPayments, settledBy, type Payments } from '../settlements.ts'
import { bundlesOf, type Bundle } from './bundles.ts'
import { creditedHold, creditNoteFindings } from './credit-notes.ts'
import { openDecisions } from './governance.ts'
import { lineEndHint, type LogFiles } from './log-files.ts'
import type { LogHead } from './log-head.ts'
import type { OpenLog } from './open-logs.ts'
import { findStart } from './pruned-log.ts'
import type { ReadEntry, SignaturesAhead } from './signatures-ahead.ts'
import { openTileCheck } from './tile-check.ts'

export interface LogResult extends OpenLog {
  readonly findings: readonly Finding[]
  /** The number of findings beyond `findingsMax`. */
  readonly findingsMore: number
  /** Undefined if the first entries are not a valid start of a log. */
  readonly summary: LogSummary | undefined
  /** The site has not signed which decisions it had at this checkpoint. */
  readonly mayOmitDecisions?: boolean
  readonly exported?: ExportTime | undefined
  /** The payments whose reference an earlier one has. */
  readonly repeatedPayments?: readonly Settled[]
}

/** Storage for the records of a replay. */
export interface Spill {
  /** For `ReplayOptions`. Tables without dead records are plain maps. */
  recordsOf(table: string, isDead: ((value: unknown) => boolean) | undefined): Records
  close(): void
}

interface LogOptions {
  readonly signatures: SignaturesAhead
  /** The maximum number of bundles that may await signature verification. */
  readonly bundlesAhead: number
  /** By default all records stay in memory. */
  readonly openSpill?: () => Spill
  /** Maximum number of findings to report. The rest are only counted. */
  readonly findingsMax?: number
  readonly documents?: Documents
  readonly onProgress?: (entries: number) => void
  readonly signal?: AbortSignal
}

const defaultFindingsMax = 1_000

export async function verifyLog(log: OpenLog, options: LogOptions): Promise<LogResult> {
  const { files, head } = log
  const { site, checkpoint } = head
  const { findingsMax = defaultFindingsMax } = options
  const findings: Finding[] = []
  let more = 0
  /** The first entry that differs from its tile. Mismatches higher in the tree are consequences. */
  let changed: number | undefined
  const found = (...faults: readonly Finding[]): void => {
    for (const fault of faults) {
      if (findings.length < findingsMax) findings.push(fault)
      else more += 1
    }
  }
  const fault: Fault = (rule, index, detail) => {
    const cause = index === undefined ? changed : undefined
    found({ site, index, rule, detail, ...(cause !== undefined && { cause }) })
  }
  const compareTiles = async (at: { readonly end: boolean }): Promise<void> => {
    for (const { index, detail } of await tiles.compare(at)) {
      changed ??= index
      fault('I1', index, detail)
    }
  }
  const start = await findStart(files, site, checkpoint.size, options.signal)
  const tiles = openTileCheck(files, start.kind === 'snapshot' ? start.open : [])
  if (start.kind === 'snapshot') {
    for (const { rule, index, detail } of start.faults) fault(rule, index, detail)
    if (start.book.records.length === 0) {
      return { ...log, findings, findingsMore: more, summary: undefined }
    }
    options.signatures.learn(start.book)
  }
  const decisions = openDecisions(log, (detail) => fault('I14', undefined, detail))
  const spill = options.openSpill?.()
  try {
    let entry: ReadEntry | undefined
    let done = start.bundle
    const holds = new Set<Sid>()
    const [payments, repeatedPayments] = [noPayments(), [] as Settled[]]
    const replay = openReplay(
      site,
      (sealed, verifier) => (entry?.check ?? checkNow)(sealed, verifier),
      {
        onNode: (node) => tiles.node(node),
        decisions: decisions.ballots,
        ...(spill && { recordsOf: spill.recordsOf.bind(spill) }),
        ...(options.documents && { documents: options.documents }),
        ...(start.kind === 'snapshot' && { from: start.book }),
      },
    )
    if (start.kind === 'snapshot') {
      for await (const record of start.holdsAndContracts()) replay.load(record)
    }
    for await (const bundle of readAhead(files, checkpoint.size, start.bundle, options)) {
      if (!('entries' in bundle)) {
        fault('I1', bundle.index, bundle.detail)
        break
      }
      for (entry of bundle.entries) {
        if (done++ >= start.index) found(...replay.take(entry.bytes, entry.read))
        const credited = creditedHold(site, entry.read)
        if (credited) holds.add(credited)
        repeatedPayments.push(...repeatedIn(payments, done - 1, entry.read))
      }
      await compareTiles({ end: false })
      options.onProgress?.(done)
    }
    // The partial tiles of a shorter tree do not exist.
    if (done === checkpoint.size) await compareTiles({ end: true })
    const summary = replay.summary()
    const isSigned = checkHead(head, replay, summary, fault)
    const exported = summary && isSigned ? checkExportTime(log, summary, fault) : undefined
    const mayOmitDecisions = !!summary && decisions.check({ ...summary, exported }) === 'unproven'
    if (summary && holds.size > 0 && findings.length === 0) {
      const search = { holds, terms: spill?.recordsOf('terms', () => true), signal: options.signal }
      for await (const finding of creditNoteFindings(files, summary, search)) found(finding)
    }
    return {
      ...log,
      findings,
      findingsMore: more,
      summary,
      mayOmitDecisions,
      exported,
      repeatedPayments,
    }
  } finally {
    spill?.close()
  }
}

function repeatedIn(payments: Payments, index: number, read: ReadEntry['read']): Settled[] {
  if ('reason' in read || read.statement.kind !== 'settle') return []
  const { sid, statement } = read
  const said = { index, sid, at: statement.at, kind: statement.kind, by: statement.from }
  const settled = settledBy(payments, statement, { said, isAtRest: false })
  return settled?.repeats === undefined ? [] : [settled]
}

type ReadBundle =
  | { readonly entries: readonly ReadEntry[] }
  | Extract<Bundle, { readonly kind: 'unreadable' }>

/** Yields the bundles in order, while the signatures of later bundles are being verified. */
async function* readAhead(
  files: LogFiles,
  size: number,
  from: number,
  { signatures, bundlesAhead, signal }: LogOptions,
): AsyncGenerator<ReadBundle, undefined> {
  const ahead: Promise<ReadBundle>[] = []
  for await (const bundle of bundlesOf(files, size, from)) {
    signal?.throwIfAborted()
    if (bundle.kind === 'unreadable') {
      ahead.push(Promise.resolve(bundle))
      break
    }
    const read = signatures.read(bundle).then((entries) => ({ entries }))
    // A failure is thrown when this bundle is reached, unless an earlier one aborts the run.
    read.catch(() => undefined)
    ahead.push(read)
    if (ahead.length > bundlesAhead) yield await (ahead.shift() as Promise<ReadBundle>)
  }
  for (const bundle of ahead) yield await bundle
}

type Fault = (rule: Invariant, index: number | undefined, detail: string) => void

/**
 * Verifies that the checkpoint covers exactly these entries, and is signed with the log key that
 * they declare. Returns whether that signature is valid.
 */
function checkHead(
  head: LogHead,
  replay: Replay,
  summary: LogSummary | undefined,
  fault: Fault,
): boolean {
  const { checkpoint, note } = head
  const { size, root } = replay.head()
  if (size === checkpoint.size && !sameBytes(root, checkpoint.rootHash)) {
    fault(
      'I1',
      undefined,
      `the root of the entries is ${toHex(root)}, but the checkpoint has ` +
        toHex(checkpoint.rootHash),
    )
  }
  if (!summary) return false
  const origin = logOrigin(summary.site, summary.federation, summary.epoch)
  if (origin !== checkpoint.origin) {
    fault(
      'I1',
      undefined,
      `the entries belong to ${origin}, but the checkpoint is for ` + checkpoint.origin,
    )
  }
  const publicKey = fromHex(summary.logKey) ?? new Uint8Array()
  if (verifyNote(note, { name: origin, publicKey })) return true
  fault('I1', undefined, 'the checkpoint is not signed with the log key declared in the genesis')
  return false
}

/** [AUDIT-2] An older version that extends an export leaves an outdated file, which is ignored. */
function checkExportTime(
  { exportTime, head: { checkpoint } }: OpenLog,
  { logKey }: LogSummary,
  fault: Fault,
): ExportTime | undefined {
  if (!exportTime) return undefined
  const { origin, size, rootHash } = checkpoint
  const publicKey = fromHex(logKey) ?? new Uint8Array()
  const time = readExportTime(fromUtf8(exportTime) ?? '', { name: origin, publicKey })
  if (!time)
    fault(
      'I1',
      undefined,
      `the file \`${exportTimeName}\` is not signed with the log key${lineEndHint(exportTime)}`,
    )
  else if (time.entries > size) {
    fault(
      'I1',
      undefined,
      `the export is truncated, or was partly copied: it has ${size} of the ${time.entries} entries that the site signed`,
    )
  } else if (time.entries === size) {
    if (time.root === toHex(rootHash)) return time
    fault(
      'I9',
      undefined,
      `fork detected: the file \`${exportTimeName}\` has a different root for ${size} entries`,
    )
  }
  return undefined
}

/** Creates a finding for a log whose head could not be read. */
export function headFinding(detail: string): Finding {
  return { site: '' as SiteName, index: undefined, rule: 'I1', detail }
}
