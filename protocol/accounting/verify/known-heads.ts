// Verifies that a log is consistent with every head that was ever published for it (I9): the
// checkpoints of its other exports, and the heads that other sites recorded in their own logs.
//
// The log of a later epoch continues the earlier one up to its genesis. Heads of the earlier epoch
// beyond that point were lost in a restore. They are reported as notes, not as findings.

import { fromHex, sameBytes } from '../../base/crypto.ts'
import type { Finding, LogSummary } from '../../rules/audit/replay.ts'
import { logOrigin } from '../../rules/ledger/statement.ts'
import type { LogFiles } from './log-files.ts'
import type { LogHead } from './log-head.ts'
import { openTreeFiles } from './tree-files.ts'

interface KnownHead {
  readonly origin: string
  readonly size: number
  readonly root: Uint8Array
  /** The entry in another site's log that recorded the head; undefined for a signed checkpoint. */
  readonly by: { readonly log: LogSummary; readonly index: number } | undefined
}

interface AuditedLog {
  readonly files: LogFiles
  readonly summary: LogSummary
}

interface HeadsReport {
  readonly findings: readonly Finding[]
  readonly notes: readonly string[]
  /** The number of heads that were compared. */
  readonly compared: number
  /** The given heads that are part of their site's newest export. */
  readonly confirmed: ReadonlySet<LogHead>
}

/** `logs` contains the newest export of each site; `heads` contains the heads of all exports. */
export async function checkKnownHeads(
  logs: readonly AuditedLog[],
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
    for (const head of known) {
      const sharedSize = sizeUnder(head.origin, summary)
      if (sharedSize === undefined || head.size === 0) continue
      signal?.throwIfAborted()
      if (head.size > sharedSize) {
        notes.add(beyond(head, summary))
        continue
      }
      const root = await tree.rootAt(head.size)
      if (!root) continue
      compared += 1
      if (sameBytes(root, head.root)) matching.add(head)
      else findings.push(fork(head, summary))
    }
  }
  const confirmed = new Set(heads.filter((_, at) => matching.has(known[at]!)))
  return { findings, notes: [...notes], compared, confirmed }
}

/**
 * Returns the size up to which the log named `origin` is a prefix of this log, or undefined if it
 * is an unrelated log.
 */
function sizeUnder(origin: string, log: LogSummary): number | undefined {
  for (let epoch = 1; epoch <= log.epoch; epoch++) {
    if (origin !== logOrigin(log.site, log.federation, epoch)) continue
    return epoch === log.epoch ? log.size : log.epochsFrom.get(epoch + 1)
  }
  return undefined
}

function beyond({ origin, size, by }: KnownHead, log: LogSummary): string {
  const source = by ? `${by.log.site} has seen` : 'another export has'
  return origin === logOrigin(log.site, log.federation, log.epoch)
    ? `${source} a newer head of ${log.site}, with ${size} entries; export that ledger again`
    : `${source} a head of ${origin} with ${size} entries; the entries beyond the next epoch's ` +
        'genesis were lost in a restore'
}

function fork({ origin, size, by }: KnownHead, log: LogSummary): Finding {
  if (!by) {
    const detail = `fork detected: another signed checkpoint of ${size} entries has a different root`
    return { site: log.site, index: undefined, rule: 'I9', detail }
  }
  const detail =
    `records a head of ${origin} with ${size} entries that does not match that log; the signed ` +
    'checkpoint shows which of the two sites is wrong'
  return { site: by.log.site, index: by.index, rule: 'I9', detail }
}
