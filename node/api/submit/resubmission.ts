// Converts an earlier job to a console draft for resubmission: its script, and the options that the
// script does not set. Settings that cannot be expressed as console options are listed.

import type { ResubmissionResponse, DraftJob } from '../../../protocol/api/drafts.ts'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { ConstrainedJob } from '../../../protocol/machine/model/current-job.ts'
import { constraintFields } from '../../../protocol/rules/jobs/constraints.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import { entriesOf, optionTable } from '../../../protocol/scripts/options/option-table.ts'

/** The script that `gridnode submit -- COMMAND` submits. */
const commandScript = '#!/bin/sh\nexec "$@"\n'

type Field = keyof ConstrainedJob

const storedOptions = entriesOf(optionTable).flatMap(([name, { stored }]) =>
  stored ? [{ name, ...stored }] : [],
)
/** Settings that were specific to the earlier submission, or that the console has no option for. */
const omittedFields: readonly (readonly [label: string, field: Field])[] = [
  ...storedOptions.flatMap((one) => ('omitted' in one ? [[one.omitted, one.field] as const] : [])),
  ['start and sites of the rental', 'rental'],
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
  const options = storedOptions
    .flatMap((one) =>
      'text' in one && differsFromScript(one.field)
        ? [one.text(job)].flat().map((value) => ({ name: one.name, value }))
        : [],
    )
    .filter(({ value }) => value !== '')
  // The script's dependencies and times may now resolve differently than they did then.
  const inScript = new Set([
    ...Object.keys(scripted?.moments ?? {}),
    ...(fromScript['after'] === undefined ? [] : ['after']),
  ])
  const leftOut = omittedFields
    .filter(([, field]) => isSet(job[field]) && differsFromScript(field) && !inScript.has(field))
    .map(([label]) => label)
  const args = job.args.map(quotedWord).join(' ')
  const rest = { options, ...(leftOut.length > 0 && { leftOut }) }
  return job.script === commandScript
    ? { script: `#!/bin/sh\n${args}\n`, args: '', ...rest }
    : { script: job.script, args, ...rest }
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
