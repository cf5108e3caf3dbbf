// Records the command that submitted a job, so that `resubmit` can repeat it with the current files.
// A command line may contain secrets, so only the user can read the records.

import { mkdirSync, readFileSync, realpathSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkedJson, parseChecked } from '../../node/system/checked-json.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Ranges } from '../../protocol/base/ranges.ts'
import type { Dialect } from '../../protocol/rules/jobs/job.ts'
import { inheritedVariables } from '../../protocol/scripts/job-environment.ts'
import { optionSpellings } from '../../protocol/scripts/options/option-table.ts'
import type { Arguments } from '../base/arguments.ts'
import { makeRoom, stateDirectory } from '../base/state-directory.ts'
import type { Terminal } from '../base/terminal.ts'
import type { PreparedJob } from './prepared-job.ts'
import type { ScriptSource, ScriptText } from './script-text.ts'

export interface Invocation {
  readonly command:
    | ({ readonly kind: 'submit' } & Pick<Arguments, 'words' | 'rest'>)
    | { readonly kind: 'batch'; readonly dialect: Dialect; readonly args: readonly string[] }
  /** The options of `submit`, and those that resubmissions have added. */
  readonly given: Arguments['given']
  readonly script: ScriptRecord | undefined
  /** Set if the job runs only these of the tasks that the command defines. */
  readonly tasks?: Ranges | undefined
}

type ScriptRecord =
  | { readonly kind: 'file'; readonly path: string; readonly hash: string }
  | ({ readonly kind: 'piped' } & ScriptText)

export interface SubmissionRecord extends Invocation {
  readonly directory: string
  /** The variables of the submitter's shell that the job received, or that set its options. */
  readonly variables: Readonly<Record<string, string>>
  readonly eachMatches: readonly string[] | undefined
}

const recordsMax = 5_000
const optionVariable = /^(SBATCH_.*|LSB_DEFAULT.*|PBS_DPREFIX|GRIDNODE_BATCH_OPTIONS)$/

export function recordSubmission(
  terminal: Terminal,
  job: string,
  invocation: Invocation,
  { options, data }: Pick<PreparedJob, 'options' | 'data'>,
): void {
  const { env, cwd } = terminal
  // A task's directory does not last, and the record could become one of its results.
  if (env['GRIDNODE_CONTRACT']) return
  const { sent } = inheritedVariables({ options, env })
  const isUsed = ([name, current]: readonly [string, string | undefined]): boolean =>
    sent.has(name) ||
    (invocation.command.kind === 'batch' && optionVariable.test(name)) ||
    (options.environment ?? []).some(
      (one) => one.name === name && (one.value ?? current) === current,
    )
  const record: SubmissionRecord = {
    ...invocation,
    given: invocation.given.filter(({ name }) => isJobOption(name)),
    directory: cwd,
    variables: Object.fromEntries(Object.entries(env).filter(isUsed)) as Record<string, string>,
    eachMatches: data?.list.each,
  }
  try {
    const directory = stateDirectory(terminal, 'submissions')
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    makeRoom(directory, recordsMax)
    writeFileSync(join(directory, job), checkedJson(record), { mode: 0o600 })
  } catch {
    // The job has been submitted. Without a record, `resubmit` reports that it uses the site's copy.
  }
}

/** Returns undefined if the record is missing or damaged. */
export function submissionRecord(terminal: Terminal, job: string): SubmissionRecord | undefined {
  try {
    const path = join(stateDirectory(terminal, 'submissions'), job)
    return parseChecked<SubmissionRecord>(readFileSync(path, 'utf8'))
  } catch {
    return undefined
  }
}

export function isJobOption(name: string): boolean {
  return optionSpellings.has(name) || name === 'dialect' || name === 'template'
}

export function scriptRecord(source: ScriptSource | undefined): ScriptRecord | undefined {
  if (!source) return undefined
  const { text, isUtf8, path = redirectedFile() } = source
  if (path === undefined || !isLastingFile(path)) return { kind: 'piped', text, isUtf8 }
  return { kind: 'file', path, hash: sha256Hex(text) }
}

/** Returns the file in `bsub < job.sh`. */
function redirectedFile(): string | undefined {
  try {
    return realpathSync.native('/dev/stdin')
  } catch {
    return undefined
  }
}

/** A path such as /dev/fd/63 names another file in the next process. */
function isLastingFile(path: string): boolean {
  return (
    !/^\/(dev\/(fd\/|stdin)|proc\/)/.test(path) &&
    statSync(path, { throwIfNoEntry: false })?.isFile() === true
  )
}
