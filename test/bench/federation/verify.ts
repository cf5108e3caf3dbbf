// Measures `gridnode audit verify` against the independent Go verifier. Both run as processes on the same
// export and use all cores. The time includes their startup.

import { execFileSync } from 'node:child_process'
import type { Context } from '../../harness.ts'
import { buildGoVerifier, goMissing } from '../../verifiers/go-verifier.ts'
import { writeLogs } from '../ledger-log.ts'
import { paired, rateFigure, seconds, type Figure } from '../results.ts'

const entriesMax = Number(process.env['GRIDNODE_BENCH_ENTRIES'] ?? 70_000)
const rounds = Number(process.env['GRIDNODE_BENCH_ROUNDS'] ?? 3)

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  if (goMissing().length > 0) {
    console.log(`verify: skipped, Go is not installed (${goMissing().join(', ')})`)
    return []
  }
  const go = await buildGoVerifier()
  const { host, entries } = writeLogs(ctx.tmp(), entriesMax)
  // Each verifier exits with 0 only if it has accepted the whole ledger.
  const rate = async (verifier: string, command: string): Promise<number> =>
    entries / (await seconds(() => void execFileSync(verifier, [command, host])))
  const pairs = await paired(
    rounds,
    () => rate(program, 'verify'),
    () => rate(go, 'log'),
  )
  const name = `verify ${entries.toLocaleString('en')} entries (goal: 1.0)`
  return [rateFigure(name, 'Go verifier', 'entries/s', pairs)]
}
