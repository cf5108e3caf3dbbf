// Measures the peak memory of an audit, for a log of 100,000 entries and one of ten times as many.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { writeLogs } from './ledger-log.ts'
import type { Figure } from './results.ts'

const entriesSmall = 100_000
const entriesLarge = 1_000_000
const auditProgram = join(import.meta.dirname, 'programs', 'audit-log.ts')

interface Audited {
  readonly entries: number
  readonly peakMib: number
}

/** Writes a log and audits it in a separate process, so that only the audit's memory is counted. */
function audit(entries: number): Audited {
  const directory = mkdtempSync(join(tmpdir(), 'gridnode-bench-'))
  try {
    const { host } = writeLogs(directory, entries)
    const ran = spawnSync(process.execPath, [auditProgram, host], { encoding: 'utf8' })
    if (ran.status !== 0) throw new Error(`the audit exited with code ${ran.status}: ${ran.stderr}`)
    return JSON.parse(ran.stdout) as Audited
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Takes minutes, most of them to write the larger log. */
export async function auditMemoryFigures(): Promise<Figure[]> {
  const [small, large] = [audit(entriesSmall), audit(entriesLarge)]
  return [
    {
      name: `peak memory of an audit of ${large.entries.toLocaleString('en')} entries`,
      ours: `${large.peakMib} MiB`,
      peerName: `${small.entries.toLocaleString('en')} entries`,
      peer: `${small.peakMib} MiB`,
      ratio: (small.peakMib / large.peakMib).toFixed(2),
    },
  ]
}
