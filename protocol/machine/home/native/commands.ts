// [NATIVE-3] Queues control commands for the tasks in the home's scheduler. The daemon has no right
// to control them, so the owner's agent executes the commands.

import type { JobId, TrancheId } from '../../../base/ids.ts'
import {
  commonRanges,
  formatRanges,
  rangesOf,
  rangesValues,
  type Ranges,
} from '../../../base/ranges.ts'
import type { NativeUpdate } from '../../../rules/jobs/native/native-job.ts'
import type { JobRequest } from '../../../rules/jobs/request.ts'
import type { CommandDelivery, ControlCommand, HostVerb } from '../../model/control-records.ts'
import type { Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { noteDelivery } from '../task-control.ts'
import { changeNative } from './native-tasks.ts'

const noTranche = '' as TrancheId

/** Returns those of the tasks that the scheduler has in one of these states. */
export function nativeTasksIn(
  turn: Turn,
  id: JobId,
  tasks: Ranges,
  states: readonly string[],
): Ranges {
  const here = commonRanges(turn.view.get('jobs', id)?.native?.here ?? [], tasks)
  const isSelected = (task: number): boolean =>
    states.includes(turn.view.get('homeTasks', taskKey(id, task))!.state)
  return rangesOf([...rangesValues(here)].filter(isSelected))
}

/** Returns no delivery if `tasks` is empty. */
export function queueCommand(
  turn: Turn,
  id: JobId,
  tasks: Ranges,
  { verb, signal = '' }: { readonly verb: HostVerb } & Partial<Pick<ControlCommand, 'signal'>>,
): CommandDelivery[] {
  const { native, proxy } = turn.view.get('jobs', id) ?? {}
  if (!native || proxy || tasks.length === 0) return []
  const one = { n: native.lastCommand + 1, verb, signal, tasks: formatRanges(tasks) }
  changeNative(turn, id, { commands: [...native.commands, one], lastCommand: one.n })
  const host = turn.self.site
  return [{ tranche: noTranche, n: one.n, host, tasks: one.tasks, state: 'sent', words: '' }]
}

/** The scheduler has its own copy of the job's other settings. */
const alterable = new Set(
  'budget at_most sites_max notify notify_to inputs inputs_bytes'.split(' '),
)

/** Returns why a request cannot apply to the tasks in the home's scheduler, if it cannot. */
export function whyNativeUnchanged(
  { native, proxy }: Job,
  { verb, change = {} }: JobRequest,
): string | undefined {
  if (!native || native.here.length === 0) return undefined
  const where = `the job is in the scheduler of its home, as job ${native.id}`
  if (verb === 'move') return `${where}; cancel it, and resubmit it with --sites`
  const isFixed =
    verb === 'alter'
      ? Object.keys(change).some((name) => !alterable.has(name))
      : proxy && ['hold', 'release', 'requeue'].includes(verb)
  return isFixed ? `${where}; change it with that scheduler's command` : undefined
}

export function noteExecuted(
  turn: Turn,
  id: JobId,
  { n, error }: NonNullable<NativeUpdate['executed']>,
): void {
  const job = turn.view.get('jobs', id)!
  const { commands } = job.native!
  const command = commands.find((one) => one.n === n)
  if (!command) return
  const state = error === undefined ? 'done' : 'refused'
  noteDelivery(turn, id, { tranche: noTranche, n, state, words: error ?? '' })
  // Nothing else would end a job that is being cancelled, so that command is repeated.
  if (error !== undefined && command.verb === 'cancel' && job.state.kind === 'cancelling') return
  changeNative(turn, id, { commands: commands.filter((one) => one !== command) })
}

/** Discards the commands of a job that has no task in the scheduler any more. */
export function dropCommands(turn: Turn, id: JobId): void {
  const { here, commands } = turn.view.get('jobs', id)!.native!
  if (here.length > 0 || commands.length === 0) return
  for (const { n, verb } of commands) {
    const outcome =
      verb === 'cancel'
        ? ({ state: 'done', words: '' } as const)
        : ({ state: 'void', words: 'the tasks had already finished' } as const)
    noteDelivery(turn, id, { tranche: noTranche, n, ...outcome })
  }
  changeNative(turn, id, { commands: [] })
}
