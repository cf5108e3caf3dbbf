// Reads a submission for the home's own scheduler. The scheduler validates it, so what gridnode
// cannot interpret only keeps the job from other sites.

import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { readAtMost } from '../../../node/system/bounded-read.ts'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import {
  readArguments,
  readDirectives,
  type Directives,
} from '../../../protocol/scripts/directives.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { nativeKeys } from '../../../protocol/scripts/options/option-table.ts'
import { gridDirective } from '../../../protocol/scripts/options/script-lines.ts'
import { requestedDirectory } from '../../../protocol/scripts/work-directory.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, usageFailure } from '../../base/failure.ts'
import { commandClient, requireOwnProcess } from '../../base/served-command.ts'
import type { Terminal } from '../../base/terminal.ts'
import { attempt } from '../../submit/local-paths.ts'
import { scriptText, type ScriptText } from '../../submit/script-text.ts'
import { scriptRecord, type Invocation } from '../../submit/submission-record.ts'
import { readBatchScript, type BatchScript } from '../script.ts'

export interface NativeReading extends Disposable {
  /** The arguments and the input for the scheduler's command. */
  readonly args: readonly string[]
  readonly input: Uint8Array | undefined
  /** The number of arguments that are options. */
  readonly optionCount: number
  readonly script: string
  /** What gridnode has understood. */
  readonly directives: Pick<Directives, 'options' | 'switches'>
  readonly name: string
  /** The absolute path at which the job starts. */
  readonly directory: string
  /** The job as another site would get it, or why it cannot be read. */
  readonly portable: BatchScript | CommandFailure
  /** [NATIVE-17] The job requests unlimited time, so it is portable only from the scheduler's queue. */
  readonly unlimited?: CommandFailure
  readonly invocation: Invocation
  /** Messages that apply only to a job that the scheduler does not get. */
  readonly notes: string
}

/** Above Slurm's default of max_script_size. */
const scriptBytesMax = 16 * 1024 * 1024

export async function readNative(
  context: Context,
  dialect: Dialect,
  given: readonly string[],
  piped?: Uint8Array,
): Promise<NativeReading> {
  const { terminal } = context
  const line = readArguments(dialect, given)
  const parsed = line.ok ? line.value : line.refusal.understood
  const [operand] = parsed?.operands ?? []
  const isCommand = parsed?.switches.wrap !== undefined || parsed?.switches.command === true
  // After an unknown option it is not known where the script comes from.
  const isPiped = line.ok && operand === undefined && !isCommand
  const path = operand === undefined || isCommand ? undefined : resolve(terminal.cwd, operand)
  // Only a regular file has the same content for the command server as for its caller.
  if (commandClient() && (isPiped || (path && !attempt(() => statSync(path).isFile()))))
    requireOwnProcess()
  const bytes = isPiped ? (piped ?? readScript(0)) : path && attempt(() => readScript(path))
  const script = bytes ? scriptText(bytes) : undefined
  const optionCount = given.length - (parsed?.operands.length ?? given.length)
  // A pipe such as <(generate) can be read only once.
  const copy = path && bytes && !statSync(path).isFile() ? copyOf(path, bytes) : undefined
  let notes = ''
  const err = { ...terminal.err, write: async (text: unknown) => void (notes += String(text)) }
  const read = (overrides: JobOptions) =>
    readPortable(
      { ...context, terminal: { ...terminal, err } },
      { dialect, given, script, overrides, isReadable: script !== undefined || !(isPiped || copy) },
    )
  const first = await read({})
  const limited = first instanceof CommandFailure && (await read({ walltimeSeconds: 1 }))
  const isUnlimited = limited !== false && !(limited instanceof CommandFailure)
  const portable = isUnlimited ? withoutLimit(limited) : first
  const isRefused = portable instanceof CommandFailure
  const text = script?.text ?? (isRefused ? '' : portable.job.script)
  const directives = isRefused ? understood(dialect, given, text) : portable.directives
  if (directives.switches.wait) requireOwnProcess()
  return {
    args: copy ? given.with(optionCount, copy) : given,
    input: isPiped ? (bytes as Uint8Array) : undefined,
    optionCount,
    script: text,
    directives,
    directory: requestedDirectory(directives.options.workDirectory ?? '.', terminal.cwd),
    name: isRefused ? basename(operand ?? (isCommand ? 'wrap' : 'job')) : portable.job.fallbackName,
    portable,
    ...(isUnlimited && first instanceof CommandFailure && { unlimited: first }),
    invocation: {
      command: { kind: 'batch', dialect, args: given },
      given: [],
      script: scriptRecord(script && { ...script, path: copy ? undefined : path }),
    },
    notes,
    [Symbol.dispose]: () => {
      if (copy) rmSync(join(copy, '..'), { recursive: true })
    },
  }
}

function withoutLimit(read: BatchScript): BatchScript {
  const without = <Part extends { readonly options: JobOptions }>(part: Part): Part => {
    const { walltimeSeconds: _, ...options } = part.options
    return { ...part, options }
  }
  return { ...read, job: without(read.job), directives: without(read.directives) }
}

function readScript(source: string | number): Uint8Array {
  const read = readAtMost(source, scriptBytesMax)
  if ('bytes' in read) return read.bytes
  throw usageFailure(`the script has ${read.tooLarge}; the limit is 16 MiB`)
}

function copyOf(path: string, bytes: Uint8Array): string {
  const copy = join(mkdtempSync(join(tmpdir(), 'gridnode-')), basename(path))
  writeFileSync(copy, bytes, { mode: 0o600 })
  return copy
}

async function readPortable(
  context: Context & { readonly terminal: Terminal },
  {
    dialect,
    given,
    script,
    overrides,
    isReadable,
  }: {
    readonly dialect: Dialect
    readonly given: readonly string[]
    readonly script: ScriptText | undefined
    readonly overrides: JobOptions
    readonly isReadable: boolean
  },
): Promise<NativeReading['portable']> {
  if (!isReadable) return usageFailure('the script is not a text file')
  try {
    return await readBatchScript(context, dialect, given, undefined, { script, overrides })
  } catch (error) {
    if (error instanceof CommandFailure) return error
    throw error
  }
}

export function understood(
  dialect: Dialect,
  args: readonly string[],
  script: string,
): NativeReading['directives'] {
  const read = readDirectives(script || '#!/bin/sh\n', { dialect, args })
  return (read.ok ? read.value : read.refusal.understood) ?? { options: {}, switches: {} }
}

const travelOptions = new Set<string>(nativeKeys('travel'))

/**
 * Returns whether the job has gridnode options that the scheduler's command would ignore.
 *
 * @param defaults the options of the site and of $GRIDNODE_BATCH_OPTIONS
 */
export function hasOwnOptions(script: string, defaults: JobOptions): boolean {
  if (nativeKeys('host').some((name) => defaults[name] !== undefined)) return true
  const options = gridOptions(script)
  if (!options) return true
  const hasSource = options.inputs?.some(({ source, name }) => (source ?? name) !== undefined)
  return hasSource === true || Object.keys(options).some((name) => !travelOptions.has(name))
}

/** Returns the options of the #GRID lines, or undefined if one is invalid. */
export function gridOptions(script: string): JobOptions | undefined {
  if (!script.split('\n').some((line) => gridDirective(line) !== undefined)) return {}
  // Removing only the scheduler's directives keeps each #GRID line where it is, valid or not.
  const read = readDirectives(`#!/bin/sh\n${script.replaceAll(/^#(SBATCH|PBS|BSUB|\$).*/gm, '#')}`)
  return read.ok ? read.value.options : undefined
}
