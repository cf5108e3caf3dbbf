// Observes and controls users' own HTCondor jobs, all of which gridnode has translated.
//
// The jobs of a cluster are numbered from 0, so each has its task's index in an attribute, and
// commands select them by constraint. The schedd evaluates a constraint and acts in one step.

import type { Ranges } from '../../../protocol/base/ranges.ts'
import { awaitingEpochMs } from '../../../protocol/rules/jobs/native/native-job.ts'
import { clock } from '../../system/clock.ts'
import { failed, unreadable } from '../batch/shell.ts'
import {
  jobAttributes,
  parseAds,
  progressOf,
  startsAttribute,
  type Ad,
} from '../htcondor/output.ts'
import { startsMax } from '../htcondor/submit-lines.ts'
import {
  cancelPlaceholders,
  nativeRowOf,
  type ListedRow,
  type NativeDialect,
  type NativeShell,
  type NativeTarget,
} from './native-dialect.ts'

export const taskAttribute = 'GridnodeTask'
/** The job does not start before this time, in seconds. */
export const beginAttribute = 'GridnodeBegin'

const attributes = [jobAttributes, 'Owner', 'LastRejMatchTime', taskAttribute, beginAttribute]
const format = ['-attributes', attributes.join(','), '-json']
/** HTCondor evaluates an expression recursively, and limits the depth. */
const rangesPerCall = 200
const deferredSeconds = 365 * 86_400
/** The last is what condor_qedit prints. */
const noMatch = /couldn't find|no jobs|not found|failed to set attribute .* by constraint/i

export const htcondorNative: NativeDialect = {
  environment: { LC_ALL: 'C' },
  async list(shell, _jobs, signal) {
    const selection = ['-allusers', '-constraint', `${taskAttribute} =!= undefined`]
    const text = await shell.output(['condor_q', ...selection, ...format], signal)
    return htcondorListed(text, clock.now())
  },
  async history(shell, jobs, signal) {
    const selection = ['-constraint', `member(ClusterId, {${jobs.map(({ id }) => id).join(',')}})`]
    const result = await shell.run({ argv: ['condor_history', ...selection, ...format] }, signal)
    return result.code === 0 ? htcondorListed(result.stdout, clock.now()) : []
  },
  async control(shell, command, signal) {
    if (command.verb === 'signal') return 'HTCondor cannot send a signal to a job'
    // States 1, 2, 5 and 7 are idle, running, held and suspended. A hold would kill a running job.
    const [program, condition] = (
      {
        cancel: ['condor_rm', 'JobStatus != 3 && JobStatus != 4'],
        hold: ['condor_hold', 'JobStatus == 1'],
        release: ['condor_release', 'JobStatus == 5'],
        requeue: ['condor_vacate_job', 'JobStatus == 2'],
        suspend: ['condor_suspend', 'JobStatus == 2'],
        resume: ['condor_continue', 'JobStatus == 7'],
      } as const
    )[command.verb]
    // Otherwise the job's own policy could remove it.
    const notAllowed =
      command.verb === 'requeue'
        ? await edit(shell, command, [startsAttribute, String(startsMax)], signal)
        : undefined
    const argvOf = (tasks: string): string[] => [program, '-constraint', `${tasks} && ${condition}`]
    return notAllowed ?? errorOf(shell, constraintsOf(command).map(argvOf), signal)
  },
  defer(shell, target, isDeferred, signal) {
    const begin = isDeferred ? Math.floor(clock.now() / 1_000) + deferredSeconds : 0
    return edit(shell, target, [beginAttribute, String(begin)], signal)
  },
  settle: cancelPlaceholders,
}

function constraintsOf({ id, tasks }: NativeTarget): string[] {
  const job = `ClusterId == ${id} && ${taskAttribute} =!= undefined`
  if (!tasks) return [job]
  const anyOf = (ranges: Ranges): string =>
    ranges
      .map(([first, last]) => `${taskAttribute} >= ${first} && ${taskAttribute} <= ${last}`)
      .join(' || ')
  const groups = Map.groupBy(tasks, (_, at) => Math.floor(at / rangesPerCall))
  return [...groups.values()].map((group) => `${job} && (${anyOf(group)})`)
}

function edit(
  shell: NativeShell,
  target: NativeTarget,
  setting: readonly [name: string, value: string],
  signal: AbortSignal,
): Promise<string | undefined> {
  const argvOf = (tasks: string): string[] => ['condor_qedit', '-constraint', tasks, ...setting]
  return errorOf(shell, constraintsOf(target).map(argvOf), signal)
}

async function errorOf(
  shell: NativeShell,
  commands: readonly (readonly string[])[],
  signal: AbortSignal,
): Promise<string | undefined> {
  for (const argv of commands) {
    const result = await shell.run({ argv }, signal)
    if (result.code === 0 || noMatch.test(result.stdout + result.stderr)) continue
    const failure = failed(argv[0]!, result)
    if (failure.code === 'unreachable') throw failure
    return failure.message
  }
  return undefined
}

/** Parses the JSON of condor_q or condor_history. Any user can set the attributes to any value. */
export function htcondorListed(text: string, nowEpochMs: number): ListedRow[] {
  const ads = parseAds(text)
  if (!ads) throw unreadable('HTCondor', text)
  // The negotiator tries only the first of several equal jobs.
  const unmatched = new Set(ads.filter(wasRejected).map((ad) => ad['ClusterId']))
  return ads.flatMap((ad) => {
    const { ClusterId: id, Owner: user, [taskAttribute]: task, [beginAttribute]: begin } = ad
    const progress = progressOf(ad)
    if (!progress || !isIndex(id) || !isIndex(task) || typeof user !== 'string') return []
    const isEarly = progress.phase === 'queued' && isIndex(begin) && begin * 1_000 > nowEpochMs
    const row = isEarly
      ? nativeRowOf(
          { ...progress, reason: begin * 1_000 === awaitingEpochMs ? 'Dependency' : 'BeginTime' },
          String(task),
          'blocked',
        )
      : nativeRowOf(progress, String(task), unmatched.has(id) ? 'ready' : 'new')
    return { id, user, row }
  })
}

function wasRejected(ad: Ad): boolean {
  return ad['JobStatus'] === 1 && ad['LastRejMatchTime'] !== undefined
}

function isIndex(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
