// Waits until all tasks of a job have finished and their results are copied back.

import type { Context } from '../base/command.ts'
import { openFollower } from '../results/follow-streams.ts'
import { requireRecord } from '../results/lost-records.ts'
import { openRecords } from '../results/records.ts'
import { agentMayRun } from '../results/start-agent.ts'
import { findLines, hasEnded, type Line } from './rows.ts'

const firstMs = 250
const lastMs = 5_000

/**
 * Returns the highest exit code of the tasks of a job that this process has submitted. An
 * unsuccessful task without one counts as 1.
 */
export async function waitForJob(
  context: Context,
  id: string,
  onLines: (lines: readonly Line[]) => Promise<void> = async () => {},
): Promise<number> {
  const { terminal } = context
  context.client().awaitJob()
  const follower = agentMayRun(terminal) ? undefined : openFollower(context, openRecords(terminal))
  for (let pauseMs = firstMs; ; pauseMs = Math.min(lastMs, pauseMs * 1.5)) {
    const { lines, unknown } = await findLines(context, { ids: [id], state: 'all' })
    if (unknown.length > 0) return 1
    await onLines(lines)
    if (lines.length > 0 && lines.every(hasEnded)) {
      return Math.max(...lines.map(exitOf))
    }
    const { row, record } = lines[0] ?? {}
    if (row?.copyBack && !record) await requireRecord(context, openRecords(terminal), row)
    follower?.track([...new Set(lines.map(({ row }) => row))])
    await follower?.poll()
    await terminal.sleep(pauseMs)
  }
}

function exitOf({ state, exitCode }: Line): number {
  return state === 'done' ? 0 : exitCode === 0 ? 1 : exitCode
}
