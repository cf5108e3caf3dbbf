// Reads the heads of all logs before any is verified, because live ledgers and exports that are
// being extended change meanwhile.

import type { AuditedLog } from '../../rules/audit/audited-log.ts'
import { decisionsHeadBytesMax, decisionsHeadName } from '../../rules/ledger/decisions-head.ts'
import { decisionsBytesMax, decisionsName } from '../../rules/ledger/decisions.ts'
import { exportTimeBytesMax, exportTimeName } from '../../rules/ledger/export-time.ts'
import type { LogFiles } from './log-files.ts'
import { readHead, type LogHead } from './log-head.ts'

export interface OpenLog {
  readonly files: LogFiles
  readonly head: LogHead
  /** The contents of the files `exported`, `decided` and `decisions`. */
  readonly exportTime: Uint8Array | undefined
  readonly decided: Uint8Array | undefined
  readonly decisions: Uint8Array | undefined
  readonly reads: AuditedLog['reads']
}

interface Unopened {
  readonly kind: 'unusable' | 'broken'
  readonly path: string
  readonly detail: string
}

export async function openLogs(
  inputs: readonly LogFiles[],
): Promise<{ readonly logs: readonly OpenLog[]; readonly unopened: readonly Unopened[] }> {
  const logs: OpenLog[] = []
  const unopened: Unopened[] = []
  for (const files of inputs) {
    // An export writes these files in the opposite order.
    const exportTime = files.isLive
      ? undefined
      : await files.read(exportTimeName, exportTimeBytesMax)
    const result = await readHead(files)
    if (result.kind !== 'head') {
      unopened.push({ ...result, path: files.name })
      continue
    }
    const decided = await files.read(decisionsHeadName, decisionsHeadBytesMax)
    const decisions = await files.read(decisionsName, decisionsBytesMax)
    const reads = files.isLive ? { first: logs.length, last: logs.length } : undefined
    logs.push({ files, head: result.head, exportTime, decided, decisions, reads })
  }
  // A head that is still the same must cover all that the other sites have received.
  for (const [first, log] of logs.slice(0, -1).entries()) {
    const again = log.reads && (await readHead(log.files))
    if (again?.kind !== 'head' || again.head.note.text !== log.head.note.text) continue
    logs[first] = { ...log, reads: { first, last: logs.length } }
  }
  return { logs, unopened }
}
