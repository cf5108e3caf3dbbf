// Verifies that a log is consistent with every head that was ever published for it (I9): the
// checkpoints of its other exports, and the heads that other sites recorded in their own logs.
//
// A restore loses entries and recovers them in another order, so a head of an earlier epoch that
// does not match is only a note. The statements themselves are compared elsewhere.

import { fromHex, sameBytes } from '../../base/crypto.ts'
import { conflict } from '../../rules/audit/audited-log.ts'
import type { Finding, LogSummary } from '../../rules/audit/replay.ts'
import { logOrigin } from '../../rules/ledger/statement.ts'
import type { LogFiles } from './log-files.ts'
import type { LogHead } from './log-head.ts'
import type { OpenLog } from './open-logs.ts'
import { openTreeFiles } from './tree-files.ts'

interface KnownHead {
  readonly origin: string
  readonly size: number
  readonly root: Uint8Array
  /** The entry in another site's log that recorded the head; undefined for a signed checkpoint. */
  readonly by: { readonly log: LogSummary; readonly index: number } | undefined
}

interface VerifiedLog {
  readonly files: LogFiles
  readonly summary: LogSummary
}

export interface HeadsReport {
  readonly findings: readonly Finding[]
  readonly notes: readonly string[]
  /** The number of heads that were compared. */
  readonly compared: number
  /** The given heads that are part of their site's newest export. */
  readonly confirmed: ReadonlySet<LogHead>
}

/** `logs` contains the newest export of each site; `heads` contains the heads of all exports. */
export async function checkKnownHeads(
  logs: readonly VerifiedLog[],
  heads: readonly LogHead[],
  signal?: AbortSignal,
): Promise<HeadsReport> {
  const known: KnownHead[] = heads.map(({ checkpoint }) => ({
    origin: checkpoint.origin,
    size: checkpoint.size,
    root: checkpoint.rootHash,
    by: undefined,
  }))
  for (const { summary: log } of logs) {
    for (const { origin, size, root, index } of log.headsSaid) {
      known.push({ origin, size, root: fromHex(root) ?? new Uint8Array(), by: { log, index } })
    }
  }
  const findings: Finding[] = []
  const notes = new Set<string>()
  const matching = new Set<KnownHead>()
  let compared = 0
  for (const { files, summary } of logs) {
    const tree = openTreeFiles(files, summary.size)
    const { site, federation, epoch } = summary
    const origins = Array.from({ length: epoch }, (_, at) => logOrigin(site, federation, at + 1))
    let newest: KnownHead | undefined
    for (const head of known) {
      if (!origins.includes(head.origin) || head.size === 0) continue
      signal?.throwIfAborted()
      const root = head.size > summary.size ? undefined : await tree.rootAt(head.size)
      if (root) compared += 1
      if (root && sameBytes(root, head.root)) matching.add(head)
      else if (head.origin !== origins.at(-1)) notes.add(restoredNote(head))
      else if (root) findings.push(fork(head, summary))
      else if (head.size > (newest ?? summary).size) newest = head
    }
    if (newest)
      notes.add(`${sourceOf(newest)} a newer head of ${site}, with ${newest.size} entries`)
  }
  const confirmed = new Set(heads.filter((_, at) => matching.has(known[at]!)))
  return { findings, notes: [...notes], compared, confirmed }
}

/** A new epoch does not excuse two exports of an earlier one that contradict each other. */
export async function checkPastEpochs(
  all: readonly OpenLog[],
  newest: readonly OpenLog[],
): Promise<Finding[]> {
  const findings: Finding[] = []
  const byOrigin = Map.groupBy(all, ({ head }) => head.checkpoint.origin)
  for (const { head } of newest) byOrigin.delete(head.checkpoint.origin)
  for (const logs of byOrigin.values()) {
    const [longest, ...others] = logs.toSorted(
      (a, b) => b.head.checkpoint.size - a.head.checkpoint.size,
    )
    const tree = openTreeFiles(longest!.files, longest!.head.checkpoint.size)
    for (const { head } of others) {
      const { origin, size, rootHash } = head.checkpoint
      const root = await tree.rootAt(size)
      if (root && !sameBytes(root, rootHash))
        findings.push(fork({ origin, size, root, by: undefined }, head))
    }
  }
  return findings
}

function sourceOf({ by }: KnownHead): string {
  return by ? `${by.log.site} has seen` : 'another export has'
}

function restoredNote(head: KnownHead): string {
  return `${sourceOf(head)} a head of ${head.origin} whose last entries were lost in a restore`
}

function fork({ origin, size, by }: KnownHead, log: Pick<LogSummary, 'site'>): Finding {
  if (!by) {
    const detail = `fork detected: another signed checkpoint of ${size} entries has a different root`
    return { site: log.site, index: undefined, rule: 'I9', detail }
  }
  // A recorded head has no signature of the log that it describes.
  const what = `entry ${by.index} of ${by.log.site} records a head of ${origin} with ${size} entries that does not match that log`
  return conflict('I9', [by.log.site, log.site], what)
}
