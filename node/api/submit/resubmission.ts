// Converts an earlier job to a console draft for resubmission: its script, and the options that the
// script does not set. Settings that cannot be expressed as console options are listed.

import type { Dependent, ResubmissionResponse, DraftJob } from '../../../protocol/api/drafts.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { parseRanges } from '../../../protocol/base/ranges.ts'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { documentNow, type ConstrainedJob } from '../../../protocol/machine/model/current-job.ts'
import { constraintFields } from '../../../protocol/rules/jobs/constraints.ts'
import { decodeVariables } from '../../../protocol/rules/jobs/job-variables.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import { arrayVariables } from '../../../protocol/scripts/array-variables.ts'
import {
  isLayoutVariable,
  layoutVariables,
} from '../../../protocol/scripts/options/layout-variables.ts'
import { entriesOf, optionTable } from '../../../protocol/scripts/options/option-table.ts'
import { get, viewOf } from '../../loop/tables.ts'

/** The script that `gridnode submit -- COMMAND` submits. */
const commandScript = '#!/bin/sh\nexec "$@"\n'

type Field = keyof ConstrainedJob
type Options = ResubmissionResponse['options']

const storedOptions = entriesOf(optionTable).flatMap(([name, { stored }]) =>
  stored ? [{ name, ...stored }] : [],
)
/** Settings that were specific to the earlier submission, or that the console has no option for. */
const omittedFields: readonly (readonly [label: string, field: Field])[] = [
  ...storedOptions.flatMap((one) => ('omitted' in one ? [[one.omitted, one.field] as const] : [])),
  ['start and sites of the rental', 'rental'],
  ['rerun setting', 'rerun'],
  ['signal before the time limit', 'signal'],
  ['umask and resource limits', 'process'],
  ['node requests', 'chunks'],
  ['output file names', 'streams'],
  ['working directory', 'seen_at'],
  ['scheduler environment variables', 'dialect'],
]
/** A multi-node job takes these from its script or from `layoutOptions`. */
const sizes: readonly Field[] = ['cores', 'memory_mib', 'gpus']

/** Returns the owner's changes to a job. A value of 0 removes a constraint. */
export function alteredIn(changed: JobChange): Partial<ConstrainedJob> {
  return Object.fromEntries(
    Object.entries(changed).filter(([name, value]) => !(name in constraintFields) || value !== 0),
  )
}

/** Returns the changes from `job alter`. Constraints and the terms of a plan come with a submission. */
export function alteredOptions(job: ConstrainedJob, changed: JobChange): Options {
  const ofPlan = changed.whole === undefined ? [] : ['sites', 'budget']
  return optionsOf(
    job,
    (field) => field in changed && !(field in constraintFields) && !ofPlan.includes(field),
  )
}

/** Returns `--after` with job ids, because the names in the command may now select other jobs. */
export function dependencyOptions({ after, after_any: isAny }: ConstrainedJob): Options {
  if (!after) return []
  const parts = after.map(({ kind, job, delay_seconds: delay }) =>
    kind === 'singleton' ? kind : `${kind}:${job}${delay ? `+${Math.ceil(delay / 60)}` : ''}`,
  )
  return [{ name: 'after', value: parts.join(isAny ? '?' : ',') || 'none' }]
}

/** Returns the jobs of `user` that wait for `parent`. */
export function dependentsOf(
  tables: Tables,
  { parent, user }: { readonly parent: string; readonly user: string },
): Dependent[] {
  const view = viewOf(tables)
  return (get(tables, 'children', parent)?.jobs ?? []).flatMap((job) => {
    const child = get(tables, 'jobs', job)?.parked.length ? documentNow(view, job) : undefined
    const after = child?.user === user ? (child.after ?? []) : []
    return after.some((one) => one.job === parent) ? { job, after } : []
  })
}

/**
 * @param scripted the job that the script alone would produce; undefined if it cannot be parsed
 * @param copied the fields that the client copies from the job itself
 */
export function resubmissionDraft(
  job: ConstrainedJob,
  scripted: DraftJob | undefined,
  copied: readonly Field[] = [],
): Omit<ResubmissionResponse, 'inputs' | 'inputsGone'> {
  const fromScript = { ...scripted?.document, ...scripted?.wishes }
  const differsFromScript = (field: Field): boolean =>
    !(job.chunks && sizes.includes(field)) && !isSame(job[field], fromScript[field])
  const layout =
    differsFromScript('chunks') || differsFromScript('dialect') ? layoutOptions(job) : []
  const { named, inherited } = decodeVariables(job)
  // The new job derives these variables from its own request, which may differ.
  const environment = [...named].flatMap(([name, value]) =>
    isLayoutVariable(name) ? [] : { name, value },
  )
  const options = [...optionsOf({ ...job, environment }, differsFromScript), ...layout]
  // The script's dependencies and times may now resolve differently than they did then.
  const retained = new Set([
    ...Object.keys(scripted?.moments ?? {}),
    ...copied,
    ...(layout.length > 0 ? ['chunks', 'dialect'] : []),
    ...(fromScript['after'] === undefined ? [] : ['after']),
  ])
  const leftOut = omittedFields
    .filter(([, field]) => isSet(job[field]) && differsFromScript(field) && !retained.has(field))
    .map(([label]) => label)
  if (inherited.size > 0 && !copied.includes('environment')) leftOut.push("the shell's variables")
  if (job.as_owner?.in_place && job.inputs === '') leftOut.push('the files that it used in place')
  const args = job.args.map(quotedWord).join(' ')
  const tasks = parseRanges(job.tasks, { last: limits.taskNumberMax })!
  const subsetOptions = arrayVariables(job.dialect, tasks).flatMap(([name, value]) =>
    job.array === 0 || named.has(name) ? [] : { name: 'env', value: `${name}=${value}` },
  )
  const rest = {
    options,
    ...(job.platform && differsFromScript('platform') && { platform: job.platform }),
    ...(subsetOptions.length > 0 && { subsetOptions }),
    ...(leftOut.length > 0 && { leftOut }),
  }
  return job.script === commandScript
    ? { script: `#!/bin/sh\n${args}\n`, args: '', ...rest }
    : { script: job.script, args, ...rest }
}

function optionsOf(job: ConstrainedJob, isWanted: (field: Field) => boolean): Options {
  return storedOptions
    .flatMap((one) =>
      'text' in one && isWanted(one.field)
        ? [one.text(job)].flat().map((value) => ({ name: one.name, value }))
        : [],
    )
    .filter(({ value }) => value !== '')
}

/** Returns no options for a job whose nodes differ from each other. */
function layoutOptions({ chunks = [], environment }: ConstrainedJob): Options {
  const [only, ...others] = chunks
  if (others.length > 0) return []
  const processes = environment.find(({ name }) => name === layoutVariables.processes)?.value
  const values = {
    ...(only && {
      nodes: only.nodes,
      cores: only.cores,
      memory: `${only.memory_mib}MiB`,
      gpus: only.gpus,
    }),
    'ntasks-per-node': Math.floor(Number(processes ?? 0) / (only?.nodes ?? 1)),
  }
  return Object.entries(values).flatMap(([name, value]) =>
    value ? { name, value: String(value) } : [],
  )
}

function isSet(value: ConstrainedJob[Field]): boolean {
  return value !== undefined && !(Array.isArray(value) && value.length === 0)
}

function isSame(one: unknown, other: unknown): boolean {
  const text = (value: unknown): string =>
    JSON.stringify(value, (_, part: unknown) => (typeof part === 'bigint' ? String(part) : part)) ??
    ''
  return text(one) === text(other)
}
