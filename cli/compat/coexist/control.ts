// Sends a command that cancels, holds or changes jobs to gridnode, to the site's own scheduler, or
// to both, each for the tasks that it answers for.

import { formatRanges, type Ranges } from '../../../protocol/base/ranges.ts'
import { openNativeRecords } from '../../batch/native/native-records.ts'
import { namedIds } from '../batch/named-ids.ts'
import { askReal, capturing, print, runReal, type Call } from './call.ts'
import { awayOf, narrowed, openLines, sortIds } from './ownership.ts'

export interface Control {
  /** The ids and job names that the arguments name. */
  readonly ids: readonly string[]
  /** Returns the arguments for other ids. */
  argsFor(ids: readonly string[]): readonly string[]
  /**
   * `cancel` and `change` apply to placeholders too. `tasks` must not reach them. Only one side
   * can answer a `report`.
   */
  readonly scope: 'cancel' | 'change' | 'tasks' | 'report'
  /** Formats ids for some tasks of an array in the scheduler's syntax. */
  taskIds(number: string, tasks: Ranges): readonly string[]
  /** Returns the ids of the user's jobs with this name in the scheduler. */
  idsNamed?(name: string): Promise<readonly string[]>
}

export interface Selection {
  /** The only user whose jobs can match, if there is one. */
  readonly user: string | undefined
  /** Returns the numbers of the matching jobs in the scheduler. */
  select(): Promise<readonly string[]>
}

/** Runs a command that names its jobs. */
export async function control(call: Call, rules: Control): Promise<number> {
  const ids = await withoutOwnNames(call, rules)
  const [own, real, placeholders]: [string[], string[], string[]] = [[], [], []]
  for (const one of await sortIds(call, ids)) {
    if (rules.scope === 'change' && one.job !== undefined) keepAtHome(call, one.job)
    if (one.kind === 'own') own.push(one.text)
    else if (one.kind === 'real') real.push(one.text)
    else if (rules.scope === 'report') (one.rest.length === 0 ? own : real).push(one.text)
    else if (rules.scope === 'change' && one.rest.length > 0) {
      // The daemon changes only entire jobs.
      real.push(one.text)
      const tasks = `tasks ${formatRanges(one.away)} of job ${one.number}`
      await print(call, { err: `${call.name}: warning: ${tasks} have left, and are not changed\n` })
    } else if (rules.scope !== 'tasks' && one.isWhole) {
      own.push(one.text)
      placeholders.push(one.text)
    } else {
      own.push(one.isArray ? `${one.number}[${formatRanges(one.away)}]` : one.number)
      if (one.rest.length > 0) real.push(...rules.taskIds(one.number, one.rest))
    }
  }
  if (own.length === 0) return runReal(call, ids === rules.ids ? call.args : rules.argsFor(real))
  // The daemon is first, because the end of a placeholder starts the jobs that depend on it.
  const code = await call.own(call.context, rules.argsFor(own))
  // The scheduler's messages would repeat gridnode's, or report that the job is already cancelled.
  if (code !== 0 && rules.scope === 'cancel') real.push(...placeholders)
  else if (code === 0 && placeholders.length > 0) {
    await askReal(call, call.name, rules.argsFor(placeholders))
  }
  return real.length > 0 ? runReal(call, rules.argsFor(real), code) : code
}

/** Another site would run the job as it was submitted. */
function keepAtHome({ context }: Call, job: string): void {
  const { jobs } = openNativeRecords(context)
  const record = jobs.get(job)
  if (record) jobs.put(job, { ...record, isChanged: true })
}

/** Runs a command that selects its jobs by user, name or queue. */
export async function controlSelected(
  call: Call,
  { user, select }: Selection,
  rules: Omit<Control, 'ids'>,
): Promise<number> {
  const lines = await openLines(call, user)
  if (lines.length === 0) return runReal(call)
  const streams = { out: '', err: '' }
  const context = narrowed(capturing(call.context, streams), (line) =>
    awayOf(call, line.row) ? undefined : line,
  )
  let code: number
  try {
    code = await call.own(context, call.args)
  } finally {
    await print(call, streams)
  }
  const hasAway = lines.some(({ row }) => awayOf(call, row))
  if (!hasAway && streams.out === '') return runReal(call, call.args, code)
  const ids = await select()
  // The scheduler would report an empty selection as an error.
  if (ids.length === 0) return streams.out === '' ? runReal(call, call.args, code) : code
  if (!hasAway) return runReal(call, call.args, code)
  return (await control({ ...call, args: rules.argsFor(ids) }, { ...rules, ids })) || code
}

/** Replaces the names that gridnode knows with the ids that they have on either side. */
async function withoutOwnNames(call: Call, { ids, idsNamed }: Control): Promise<readonly string[]> {
  if (!idsNamed) return ids
  const all = new Set<string>()
  let isChanged = false
  for (const word of ids) {
    const own = await namedIds(call.context, [word])
    const isName = own[0] !== word
    for (const id of isName ? [...own, ...(await idsNamed(word))] : own) all.add(id)
    isChanged ||= isName
  }
  return isChanged ? [...all] : ids
}
