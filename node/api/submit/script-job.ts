// Converts a script and options that a program has submitted into an unsigned job [API-1], with
// the parsers, defaults and warnings of `gridnode submit`.
//
// Invariant: an option is applied or rejected, never ignored.

import { posix } from 'node:path'
import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { timeText } from '../../../protocol/base/iso-time.ts'
import { nearest } from '../../../protocol/base/nearest.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import { formatDirectiveError, type DirectiveError } from '../../../protocol/scripts/directives.ts'
import { epochMsOf, fixedZone, timeConstraints } from '../../../protocol/scripts/job-times.ts'
import type { InputOption, JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { flagNames, optionSpellings } from '../../../protocol/scripts/options/option-table.ts'
import { needsClient } from '../../../protocol/scripts/options/table/entry.ts'
import { promptErrors, promptsOf } from '../../../protocol/scripts/site-templates.ts'
import {
  repeatable,
  supportedOptions,
  unsupportedOptions,
} from '../../http/openapi/script-options.ts'
import type { GivenOption, ScriptRequest } from '../../http/openapi/script-request.ts'
import {
  dataOptionOf,
  parseScript,
  scriptNotes,
  unsignedJob,
  withSelection,
  type DraftContext,
} from './job-draft.ts'

export interface ScriptContext extends DraftContext {
  readonly nowEpochMs: number
  /** The paths of the job's input files and directories. */
  readonly inputPaths: readonly string[]
}

export interface ScriptJob {
  /** Without inputs and nonce. */
  readonly document: JobDocument
  readonly constraints: JobChange
  readonly options: JobOptions
  readonly notes: NonNullable<SubmitResponse['notes']>
}

const errorsShownMax = 20
/** A script for a scheduler usually expects the files of the directory that it is submitted in. */
const noInputsNote = { code: 'no_inputs', text: 'no input files are sent; add them to "files"' }

/** The refusal is a message for the user. */
export function readScriptJob(
  { script, args = [], options = [] }: Pick<ScriptRequest, 'script' | 'args' | 'options'>,
  context: ScriptContext,
): Outcome<ScriptJob, string> {
  if (script.includes('\0')) return refuse('script: expected text; send a program in "files"')
  const rejected = rejectedOption(options)
  if (rejected !== undefined) return refuse(rejected)
  const { read, layers, errors } = parseScript({ script, options }, context)
  const [error] = errors
  if (error) return refuse(`options.${error.name}: ${error.detail}`)
  const [prompt] = Object.entries(promptErrors(promptsOf(script), options))
  if (prompt) return refuse(prompt.join(': '))
  if (!read.ok) return refuse(errorsText(read.refusal.faults))
  const directives = read.value
  const placed = withSelection(layers.merged, context.home)
  if (!placed.ok) return refuse(errorsText(placed.refusal))
  const { merged } = placed.value
  const problem = inputProblem(merged, context.inputPaths)
  if (problem !== undefined) return refuse(problem)
  const clock = { nowEpochMs: context.nowEpochMs, zone: fixedZone(0) }
  const times = timeConstraints(merged, clock)
  if (!times.ok) {
    return refuse(`--${times.refusal.option}: ${timeText(times.refusal.epochMs)} is in the past`)
  }
  const beginEpochMs = merged.begin && epochMsOf(merged.begin, clock)
  const parsed = { directives, ...placed.value }
  const job = unsignedJob({ script, args, fallbackName: 'script', beginEpochMs }, context, parsed)
  if (!job.ok) return job
  const notes = scriptNotes(script, parsed).map(({ line, ...note }) => ({
    ...note,
    ...(line > 0 && { line }),
  }))
  const hasFiles = context.inputPaths.length > 0 || (merged.outputs ?? merged.dependencies)
  const noInputs = directives.dialect && !hasFiles ? [noInputsNote] : []
  const constraints = { ...job.value.constraints, ...times.value }
  return ok({
    document: job.value.document,
    constraints,
    options: merged,
    notes: [...notes, ...noInputs],
  })
}

function errorsText(faults: readonly DirectiveError[]): string {
  const more = faults.length > errorsShownMax ? [`and ${faults.length - errorsShownMax} more`] : []
  const shown = faults.slice(0, errorsShownMax).map(formatDirectiveError)
  return `script: ${[...shown, ...more].join('\n')}`
}

/** Applies the restrictions that only the API has. */
function rejectedOption(options: readonly GivenOption[]): string | undefined {
  const seen = new Set<string>()
  for (const { name: typed, value, isFlag } of options) {
    const name = optionSpellings.get(typed)?.option ?? typed
    const bad = (problem: string): string => `options.${typed}: ${problem}`
    if (!supportedOptions.includes(name)) return bad(whyRejected(name))
    if (seen.has(name) && !repeatable.has(name)) return bad(`${name} takes only one value`)
    seen.add(name)
    if (isFlag && !flagNames.includes(name)) return bad(`expected a string, got ${value}`)
    if (name === 'env' && !value.includes('=')) {
      return bad('expected NAME=VALUE, because the site cannot read your environment')
    }
  }
  return undefined
}

function whyRejected(name: string): string {
  const alternative = unsupportedOptions.get(name)
  if (alternative !== undefined) return `not supported by the API: ${alternative}`
  const near = nearest(name.replace(/^-+/, ''), supportedOptions)
  return near === undefined
    ? `unknown option; expected one of ${supportedOptions.toSorted(compareBytes).join(', ')}`
    : `unknown option; did you mean ${near}?`
}

/** Checks the inputs that the script or the site's defaults declare. */
function inputProblem(options: JobOptions, paths: readonly string[]): string | undefined {
  const unsupported = dataOptionOf(options)
  if (unsupported !== undefined) return `${unsupported} is not supported by the API: ${needsClient}`
  const sent = new Set([''])
  for (const path of paths) {
    for (let one = path; one !== '.' && !sent.has(one); one = posix.dirname(one)) sent.add(one)
  }
  const missing = options.inputs?.map(pathInJob).find((name) => !sent.has(name))
  return missing && `the job declares the input ${missing} with --in, but "files" does not have it`
}

/** Returns where `gridnode submit` would place an input; '' is the job's directory. */
function pathInJob({ path, name }: InputOption): string {
  const plain = posix.normalize(name ?? path).replace(/\/+$/, '')
  if (plain === '.') return ''
  return posix.isAbsolute(plain) || plain.startsWith('..') ? posix.basename(plain) : plain
}
