// What an earlier job was, as the web console is told to hand it in again: its script, and the
// options that do not stand in the script. What cannot be an option there is named.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import {
  formatCredits,
  formatDuration,
  parseDurationSeconds,
} from '../../../protocol/base/units.ts'
import type { WishedJob } from '../../../protocol/machine/model/current-job.ts'
import { constraintFields } from '../../../protocol/rules/jobs/constraints.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import type { AgainResponse, DraftJob } from '../../http/api/drafts.ts'

/** What `gridnode submit -- COMMAND` hands in. */
const ofCommand = '#!/bin/sh\nexec "$@"\n'

type Field = keyof WishedJob

const plainFields: readonly (readonly [
  option: string,
  field: Field,
  text: (job: WishedJob) => string,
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
    ({ at_most: most = {} }) =>
      Object.entries(most)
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
  ['sites-max', 'sites_max', ({ sites_max: most = 0 }) => (most === 0 ? '' : String(most))],
  ['start-within', 'start_within_seconds', (job) => secondsText(job.start_within_seconds)],
  ['priority', 'priority', ({ priority }) => (priority === undefined ? '' : String(priority))],
  [
    'licences',
    'licences',
    ({ licences = [] }) => licences.map(({ name, count }) => `${name}:${count}`).join(','),
  ],
  ['notify', 'notify', ({ notify = [] }) => notify.join(',')],
  ['notify-to', 'notify_to', ({ notify_to: address = '' }) => address],
]
/** Of another time, or of a command that the page does not have. */
const leftOutFields: readonly (readonly [words: string, field: Field])[] = [
  ['the jobs that it waited for', 'after'],
  ['when it was to begin', 'begin_ms'],
  ['its deadline', 'deadline_ms'],
  ['by when it was to start', 'start_by_ms'],
  ['what becomes of late tasks', 'late'],
  ['that it is held at first', 'hold'],
  ['whether tasks run again', 'rerun'],
  ['its nodes', 'chunks'],
  ['the files of its output', 'streams'],
  ['the directory that it sees', 'seen_at'],
  ['the variables of its scheduler', 'dialect'],
]
/** A job of several nodes has these from its script alone. */
const sizes: readonly Field[] = ['cores', 'memory_mib', 'gpus']

/** What an owner has altered; 0 takes a wish back. */
export function alteredIn(changed: JobChange): Partial<WishedJob> {
  return Object.fromEntries(
    Object.entries(changed).filter(([name, value]) => !(name in constraintFields) || value !== 0),
  )
}

/** @param scripted what the script alone would be; undefined when it cannot be read */
export function jobAgain(
  job: WishedJob,
  scripted: DraftJob | undefined,
): Omit<AgainResponse, 'inputs' | 'inputsGone'> {
  const said = { ...scripted?.document, ...scripted?.wishes }
  const isSaid = (field: Field): boolean =>
    !(job.chunks && sizes.includes(field)) && !isSame(job[field], said[field])
  const options = plainFields
    .filter(([, field]) => isSaid(field))
    .map(([name, , text]) => ({ name, value: text(job) }))
    .filter(({ value }) => value !== '')
  // A script may name other jobs and times by now than it did then.
  const inScript = new Set([
    ...Object.keys(scripted?.moments ?? {}),
    ...(said['after'] === undefined ? [] : ['after']),
  ])
  const leftOut = leftOutFields
    .filter(([, field]) => isThere(job[field]) && isSaid(field) && !inScript.has(field))
    .map(([words]) => words)
  if (isSaid('outputs')) {
    options.push(...job.outputs.map((value) => ({ name: 'out', value })))
  }
  if (isSaid('environment')) {
    options.push(
      ...job.environment.map(({ name, value }) => ({ name: 'env', value: `${name}=${value}` })),
    )
  }
  const args = job.args.map(quotedWord).join(' ')
  const rest = { options, ...(leftOut.length > 0 && { leftOut }) }
  return job.script === ofCommand
    ? { script: `#!/bin/sh\n${args}\n`, args: '', ...rest }
    : { script: job.script, args, ...rest }
}

function isThere(value: WishedJob[Field]): boolean {
  return value !== undefined && !(Array.isArray(value) && value.length === 0)
}

function creditsText(amount: bigint): string {
  return formatCredits(amount).replace(' cr', '')
}

/** `5m`, as one would type it, if that is all of it. */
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
