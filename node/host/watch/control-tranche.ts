// Passes cancellations and control commands for the tasks of a tranche to the scheduler.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { parseRanges, rangesValues, type Ranges } from '../../../protocol/base/ranges.ts'
import { approvalName } from '../../../protocol/rules/jobs/data/lookups.ts'
import { get } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { waitingName } from '../lookups/read-record.ts'
import type { HostParts } from '../tranche-work.ts'

const cancelTimeoutMs = 60_000

export async function cancelTranche(
  parts: HostParts,
  { tranche: id, tasks }: { readonly tranche: TrancheId; readonly tasks: Ranges | undefined },
  signal: AbortSignal,
): Promise<void> {
  const deadline = AbortSignal.any([signal, clock.deadline(cancelTimeoutMs)])
  try {
    await parts.driver.cancel(id, tasks ? [...rangesValues(tasks)] : 'all', deadline)
  } catch (error) {
    // The state machine repeats the request until the tasks are observed to have finished.
    if (!signal.aborted) {
      parts.logger.warn('cancellation failed', { tranche: id, error: messageOf(error) })
    }
  }
}

/** Executes the first pending control command of a tranche. */
export async function controlTranche(
  parts: HostParts,
  id: TrancheId,
  n: number,
  signal: AbortSignal,
): Promise<void> {
  const command = get(parts.loop.tables, 'hostOrders', id)?.open[0]
  if (command?.n !== n) return
  const deadline = AbortSignal.any([signal, clock.deadline(cancelTimeoutMs)])
  const tasks = [...rangesValues(parseRanges(command.tasks, { last: limits.taskNumberMax }) ?? [])]
  const ids = { tranche: id, n }
  try {
    if (command.verb === 'cancel' || command.verb === 'requeue') {
      await parts.driver.cancel(id, tasks, deadline)
      return parts.loop.push({ kind: 'commandDone', ...ids, words: '' })
    }
    if (command.verb === 'connect') {
      const { workspace } = parts
      for (const task of tasks)
        for (const name of [approvalName, waitingName])
          await workspace.replaceOwnFile(workspace.directory(id, task), name, '')
      return parts.loop.push({ kind: 'commandDone', ...ids, words: '' })
    }
    const action =
      command.verb === 'signal'
        ? { kind: command.verb, name: command.signal }
        : { kind: command.verb }
    const done = await parts.driver.control(id, tasks, action, deadline)
    const words = done.ok ? '' : `${done.refusal.reason}: ${done.refusal.words}`
    parts.loop.push({ kind: 'commandDone', ...ids, words })
  } catch (error) {
    if (signal.aborted) return
    const detail = messageOf(error)
    parts.logger.warn('control command failed', { ...ids, verb: command.verb, error: detail })
    parts.loop.push({ kind: 'commandFailed', ...ids, detail })
  }
}
