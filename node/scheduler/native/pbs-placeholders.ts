// [NATIVE-4] [NATIVE-16] Keeps PBS from running what has left: it defers a job, and pauses an array.

import { rangesHave } from '../../../protocol/base/ranges.ts'
import { clock } from '../../system/clock.ts'
import { parseIndexes, textAt } from '../pbs/output.ts'
import type { NativeDialect, NativeShell, NativeTarget } from './native-dialect.ts'
import { deferredYear, errorOf, remainingName, status } from './pbs.ts'

/** A copy waits at its gate meanwhile. */
const cycleSecondsMax = 8
const cyclePollMs = 250

export const pbsPlaceholders = {
  defer: (shell, { id }, isDeferred, signal) => defer(shell, String(id), isDeferred, signal),
  // PBS runs no task of an array while others are at other sites.
  throttle: async () => undefined,
  pauses: {
    begin: async (shell, id, signal) =>
      (await defer(shell, `${id}[]`, true, signal)) ?? awaitCycle(shell, signal),
    end: async (shell, away, signal) =>
      (await deleteTasks(shell, away, signal)) ?? defer(shell, `${away.id}[]`, false, signal),
  },
  // [NATIVE-10] To its dependents, an array fails if it is deleted as a whole, and succeeds otherwise.
  async settle(shell, job, signal) {
    const { id, tasks, unsuccessful } = job
    const error = await (tasks && unsuccessful.length === 0
      ? deleteTasks(shell, job, signal)
      : errorOf(shell, ['qdel', tasks ? `${id}[]` : String(id)], signal))
    if (error !== undefined) throw new Error(error)
  },
} satisfies Partial<NativeDialect>

async function deleteTasks(
  shell: NativeShell,
  { id, tasks = [] }: NativeTarget,
  signal: AbortSignal,
): Promise<string | undefined> {
  const queued = async (): Promise<number[]> => {
    const [array] = await status(shell, [], [{ id }], signal)
    const indexes = array && parseIndexes(textAt(array.attributes, remainingName) ?? '-')
    if (indexes === null) throw new Error(`cannot read the pending tasks of job ${id}`)
    return (indexes ?? []).filter((task) => rangesHave(tasks, task))
  }
  // After the deletion of a range, the array counts as begun, and its return starts no cycle.
  for (const task of await queued()) {
    const error = await errorOf(shell, ['qdel', `${id}[${task}]`], signal)
    if (error !== undefined) return error
  }
  const [left] = await queued()
  return left === undefined ? undefined : `qdel has left task ${left}`
}

function defer(shell: NativeShell, name: string, isDeferred: boolean, signal: AbortSignal) {
  const time = `${isDeferred ? deferredYear : '2001'}07010000`
  return errorOf(shell, ['qalter', '-a', time, name], signal)
}

/** The server starts a subjob whatever the state of its array, so a cycle that has begun must end. */
async function awaitCycle(shell: NativeShell, signal: AbortSignal): Promise<string | undefined> {
  for (let waitedMs = 0; waitedMs < cycleSecondsMax * 1_000; waitedMs += cyclePollMs) {
    const { stdout, stderr } = await shell.run({ argv: ['qmgr', '-c', 'list sched'] }, signal)
    const states = [...stdout.matchAll(/^\s*state = (\w+)/gm)]
    if (states.length === 0) return `qmgr does not show the state of the scheduler ${stderr}`.trim()
    if (states.every(([, state]) => state !== 'scheduling')) return undefined
    await clock.sleep(cyclePollMs, signal)
  }
  return `a scheduling cycle has lasted over ${cycleSecondsMax} s, and could still start its tasks`
}
