// Converts an earlier job to a console draft for resubmission: its script, and the options that the
// script does not set. Settings that cannot be expressed as console options are listed.

import type { ResubmissionResponse, DraftJob } from '../../../protocol/api/drafts.ts'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import {
  formatCredits,
  formatDuration,
  parseDurationSeconds,
} from '../../../protocol/base/units.ts'
import type { ConstrainedJob } from '../../../protocol/machine/model/current-job.ts'
import { constraintFields } from '../../../protocol/rules/jobs/constraints.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'

/** The script that `gridnode submit -- COMMAND` submits. */
const commandScript = '#!/bin/sh\nexec "$@"\n'

type Field = keyof ConstrainedJob

const plainFields: readonly (readonly [
  option: string,
  field: Field,
  text: (job: ConstrainedJob) => string,
])[] = [
  ['name', 'name', ({ name }) => name],
  ['cores', 'cores', ({ cores }) => String(cores)],
  ['memory', 'memory_mib', (job) => `${job.memory_mib}MiB`],
  ['gpus', 'gpus', ({ gpus = 0 }) => String(gpus)],
  ['walltime', 'walltime_seconds', (job) => secondsText(job.walltime_seconds)],
  [
    'array',
    'tasks',
    (job) =>
      job.array === 0 ? '' : `${job.tasks}${job.tasks_at_once > 0 ? `%${job.tasks_at_once}` : ''}`,
  ],
  ['budget', 'budget', ({ budget }) => creditsText(budget)],
  ['allocation', 'allocation', ({ allocation = '' }) => allocation],
  [
    'at-most',
    'at_most',
    ({ at_most: max = {} }) =>
      Object.entries(max)
        .map(([name, amount]) => `${name.replace('_', '-')}=${creditsText(amount)}`)
        .join(','),
  ],
  ['policy', 'policy', ({ policy }) => policy],
  ['require', 'requirements', ({ requirements }) => requirements],
  ['rank', 'rank', ({ rank = '' }) => rank],
  ['place', 'place', ({ place }) => place],
  ['sites', 'sites', ({ sites }) => sites.join(',')],
  ['queue', 'queue', ({ queue = '' }) => queue],
  ['project', 'project', ({ project = '' }) => project],
  ['sites-max', 'sites_max', ({ sites_max: max = 0 }) => (max === 0 ? '' : String(max))],
  ['start-within', 'start_within_seconds', (job) => secondsText(job.start_within_seconds)],
  ['priority', 'priority', ({ priority }) => (priority === undefined ? '' : String(priority))],
  [
    'licences',
    'licences',
    ({ licences = [] }) => licences.map(({ name, count }) => `${name}:${count}`).join(','),
  ],
  ['interruptible', 'interruptible', (job) => (job.interruptible === 1 ? 'true' : '')],
  ['notify', 'notify', ({ notify = [] }) => notify.join(',')],
  ['notify-to', 'notify_to', ({ notify_to: address = '' }) => address],
]
/** Settings that were specific to the earlier submission, or that the console has no option for. */
const omittedFields: readonly (readonly [label: string, field: Field])[] = [
  ['dependencies', 'after'],
  ['begin time', 'begin_ms'],
  ['start and sites of the rental', 'rental'],
  ['deadline', 'deadline_ms'],
  ['latest start time', 'start_by_ms'],
  ['handling of late tasks', 'late'],
  ['permission to submit jobs', 'may_submit'],
  ['initial job hold', 'hold'],
  ['rerun setting', 'rerun'],
  ['node requests', 'chunks'],
  ['output file names', 'streams'],
  ['working directory', 'seen_at'],
  ['scheduler environment variables', 'dialect'],
]
/** A multi-node job takes these only from its script. */
const sizes: readonly Field[] = ['cores', 'memory_mib', 'gpus']

/** Returns the owner's changes to a job. A value of 0 removes a constraint. */
export function alteredIn(changed: JobChange): Partial<ConstrainedJob> {
  return Object.fromEntries(
    Object.entries(changed).filter(([name, value]) => !(name in constraintFields) || value !== 0),
  )
}

/** @param scripted the job that the script alone would produce; undefined if it cannot be parsed */
export function resubmissionDraft(
  job: ConstrainedJob,
  scripted: DraftJob | undefined,
): Omit<ResubmissionResponse, 'inputs' | 'inputsGone'> {
  const fromScript = { ...scripted?.document, ...scripted?.wishes }
  const differsFromScript = (field: Field): boolean =>
    !(job.chunks && sizes.includes(field)) && !isSame(job[field], fromScript[field])
  const options = plainFields
    .filter(([, field]) => differsFromScript(field))
    .map(([name, , text]) => ({ name, value: text(job) }))
    .filter(({ value }) => value !== '')
  // The script's dependencies and times may now resolve differently than they did then.
  const inScript = new Set([
    ...Object.keys(scripted?.moments ?? {}),
    ...(fromScript['after'] === undefined ? [] : ['after']),
  ])
  const leftOut = omittedFields
    .filter(([, field]) => isSet(job[field]) && differsFromScript(field) && !inScript.has(field))
    .map(([label]) => label)
  if (differsFromScript('outputs')) {
    options.push(...job.outputs.map((value) => ({ name: 'out', value })))
  }
  if (job.checkpoint && differsFromScript('checkpoint')) {
    options.push(...job.checkpoint.map((value) => ({ name: 'checkpoint', value })))
  }
  if (differsFromScript('environment')) {
    options.push(
      ...job.environment.map(({ name, value }) => ({ name: 'env', value: `${name}=${value}` })),
    )
  }
  const args = job.args.map(quotedWord).join(' ')
  const rest = { options, ...(leftOut.length > 0 && { leftOut }) }
  return job.script === commandScript
    ? { script: `#!/bin/sh\n${args}\n`, args: '', ...rest }
    : { script: job.script, args, ...rest }
}

function isSet(value: ConstrainedJob[Field]): boolean {
  return value !== undefined && !(Array.isArray(value) && value.length === 0)
}

function creditsText(amount: bigint): string {
  return formatCredits(amount).replace(' cr', '')
}

/**
 * Formats a duration as a user would type it, such as `5m`, or in seconds if that would be inexact.
 */
function secondsText(seconds: number): string {
  const text = formatDuration(seconds)
  return parseDurationSeconds(text) === seconds ? text : `${seconds}s`
}

function isSame(one: unknown, other: unknown): boolean {
  const text = (value: unknown): string =>
    JSON.stringify(value, (_, part: unknown) => (typeof part === 'bigint' ? String(part) : part)) ??
    ''
  return text(one) === text(other)
}
