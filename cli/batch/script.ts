// Reads the input of a submission command as its scheduler does. Command-line options override
// script directives. The script comes from a file or standard input, or is generated from a
// command.

import { existsSync, statSync } from 'node:fs'
import { basename, dirname, isAbsolute, join, resolve } from 'node:path'
import { mayAccess } from '../../node/system/access.ts'
import { readAtMost, type BoundedRead } from '../../node/system/bounded-read.ts'
import { limits } from '../../protocol/base/limits.ts'
import { singleQuoted } from '../../protocol/base/shell-word.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import type { Dialect } from '../../protocol/rules/jobs/job.ts'
import {
  formatDirectiveError,
  readArguments,
  readDirectives,
  type Directives,
} from '../../protocol/scripts/directives.ts'
import { encodingError } from '../../protocol/scripts/encoding-check.ts'
import { overrideJobOptions, type JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { splitWords } from '../../protocol/scripts/options/script-lines.ts'
import { requestedDirectory } from '../../protocol/scripts/work-directory.ts'
import type { Context } from '../base/command.ts'
import { failure, type CommandFailure } from '../base/failure.ts'
import { emptyDirectory, type JobRecord } from '../results/records.ts'
import { sequence } from '../results/stream-files.ts'
import { withNodeSize } from '../submit/node-size.ts'
import { scriptText, type ScriptSource, type ScriptText } from '../submit/script-text.ts'
import { scriptRecord } from '../submit/submission-record.ts'
import type { BatchJob } from './batch-plan.ts'
import { defaultOptions, fallbackOptions, overridingOptions } from './defaults.ts'
import { ignoredNotes } from './ignored-options.ts'

/** A script generated for a client that submits a command instead of a script. */
export interface GeneratedScript {
  readonly script: string
  readonly command: string
  /** These override all other options. */
  readonly options: JobOptions
}

/** What `resubmit` changes when it repeats a command. */
interface Repetition {
  /** Replaces the script's file or the standard input. */
  readonly script?: ScriptText | undefined
  readonly overrides?: JobOptions
}

const submitLineLengthMax = 4_096

export interface BatchScript {
  readonly job: BatchJob
  readonly directives: Directives
}

interface Conventions {
  readonly command: string
  /** The shell for a script without `#!`; undefined if that line is required. */
  readonly shell: string | undefined
  /** The arguments after the options are always a command line. */
  readonly commandLine: boolean
  /** The default name of a job that is read from standard input. */
  readonly stdinName: string
  /** Output files are appended to by default. */
  readonly appends: boolean
  /** Returns the default output file patterns; '' for none. */
  defaultStreams(name: string, array: boolean): { readonly out: string; readonly error: string }
}

/** PBS and TORQUE differ only in the character before the array index in the names of streams. */
const pbsConventions = (separator: string): Conventions => ({
  command: 'qsub',
  shell: '/bin/bash',
  commandLine: false,
  stdinName: 'STDIN',
  appends: false,
  defaultStreams(name, array) {
    const tail = array ? `${separator}^array_index^` : ''
    return { out: `${name}.o${sequence}${tail}`, error: `${name}.e${sequence}${tail}` }
  },
})

const conventionsByDialect: Readonly<Record<Dialect, Conventions>> = {
  slurm: {
    command: 'sbatch',
    shell: undefined,
    commandLine: false,
    stdinName: 'sbatch',
    appends: false,
    defaultStreams(_, array) {
      const out = array ? 'slurm-%A_%a.out' : 'slurm-%j.out'
      return { out, error: out }
    },
  },
  pbs: pbsConventions('.'),
  torque: pbsConventions('-'),
  grid_engine: {
    command: 'qsub',
    shell: '/bin/bash',
    commandLine: false,
    stdinName: 'STDIN',
    appends: true,
    defaultStreams(_, array) {
      const tail = array ? '.$TASK_ID' : ''
      return { out: `$JOB_NAME.o$JOB_ID${tail}`, error: `$JOB_NAME.e$JOB_ID${tail}` }
    },
  },
  lsf: {
    command: 'bsub',
    shell: '/bin/sh',
    commandLine: true,
    stdinName: '',
    appends: false,
    defaultStreams: () => ({ out: '', error: '' }),
  },
}

/** @throws CommandFailure with all errors, in the format of the submission command */
export async function readBatchScript(
  context: Context,
  dialect: Dialect,
  args: readonly string[],
  generated?: GeneratedScript,
  { script, overrides = {} }: Repetition = {},
): Promise<BatchScript> {
  const { terminal } = context
  const conventions = conventionsByDialect[dialect]
  const line = readArguments(dialect, args)
  if (!line.ok) throw refused(conventions.command, line.refusal.faults.map(formatDirectiveError))
  const found = generated
    ? fromGenerated(generated)
    : scriptOf(context, conventions, line.value, script)
  const errors = scriptErrors(conventions, found)
  if (errors.length > 0) throw refused(conventions.command, errors)
  const variables = overridingOptions(dialect, terminal.env)
  const defaults = fallbackOptions(dialect, terminal)
  // The script determines nodes and cores. Defaults must not change them.
  const { cores: _cores, ...defaultValues } = defaultOptions(terminal.env)
  const read = await withNodeSize(context, (node) =>
    readDirectives(found.directives, {
      dialect,
      args,
      variables,
      defaults,
      overrides: { ...defaultValues, ...overrides },
      node,
    }),
  )
  if (!read.ok) throw refused(conventions.command, read.refusal.faults.map(formatDirectiveError))
  const options = overrideJobOptions(read.value.options, generated?.options ?? overrides)
  const name = options.name ?? found.name
  const workDirectory = options.workDirectory ?? '.'
  const directory =
    workDirectory === '/'
      ? emptyDirectory(terminal)
      : requestedDirectory(workDirectory, terminal.cwd)
  if (workDirectory === '/') {
    await terminal.err.write('gridnode: / is not sent; the job runs in an empty directory\n')
  }
  if (!statSync(directory, { throwIfNoEntry: false })?.isDirectory()) {
    throw refused(conventions.command, [`directory ${directory} does not exist`])
  }
  const streams = streamsOf(dialect, options, { name, directory })
  const unwritable = [streams.out, streams.error].find((one) => !isWritable(one))
  if (unwritable !== undefined) {
    throw refused(conventions.command, [
      `cannot create the output file ${unwritable}: permission denied`,
    ])
  }
  // A client with a generated script reports ignored options itself, once for all its jobs.
  const notes = generated ? [] : ignoredNotes(read.value)
  if (notes.length > 0) await terminal.err.write(notes.join(''))
  return {
    directives: read.value,
    job: {
      dialect,
      options: { ...options, name },
      script: withShell(found.script, options.shell, conventions.shell),
      isUtf8: found.isUtf8 ?? true,
      args: found.args,
      fallbackName: name,
      directory,
      ...(workDirectory === '/' && { hasNoDirectory: true }),
      wholeEnvironment: options.wholeEnvironment ?? exportsAll(dialect, read.value),
      streams,
      command: found.path,
      ...(dialect === 'slurm' && !generated && { slurmFields: slurmFieldsOf(args, read.value) }),
      waits: read.value.switches.wait ?? false,
      ...(!generated && {
        invocation: {
          command: { kind: 'batch', dialect, args },
          given: [],
          script: scriptRecord(found.source),
        },
      }),
    },
  }
}

/**
 * Returns whether the entire environment is exported. sbatch and bsub export it unless variables
 * are listed explicitly.
 */
function exportsAll(dialect: Dialect, { settings }: Directives): boolean {
  if (dialect === 'slurm') return !settings.some(({ option }) => /--export\b/.test(option))
  return dialect === 'lsf' && !settings.some(({ option }) => /-env\b/.test(option))
}

/** Copy-back would otherwise retry forever. It creates missing directories. */
function isWritable(pattern: string): boolean {
  if (!isAbsolute(pattern) || /[%$^]/.test(dirname(pattern))) return true
  let path = pattern
  while (!existsSync(path)) path = dirname(path)
  return mayAccess(path, 'write')
}

function slurmFieldsOf(args: readonly string[], { switches: { comment } }: Directives) {
  const submitLine = ['sbatch', ...args].join(' ').slice(0, submitLineLengthMax)
  return { submitLine, ...(comment !== undefined && { comment }) }
}

export function refused(command: string, errors: readonly string[]): CommandFailure {
  const text = errors.map((error) => `${command}: error: ${error}`).join('\n')
  return failure('usage', text)
}

interface FoundScript {
  readonly script: string
  /** Defaults to true; see script-text.ts. */
  readonly isUtf8?: boolean
  /** The text that is scanned for directives. For a command, this is only the `#!` line. */
  readonly directives: string
  readonly args: readonly string[]
  readonly name: string
  /** The script's path; '(null)' for a wrapped command or a piped script. */
  readonly path: string
  readonly source?: ScriptSource
}

function fromGenerated({ script, command }: GeneratedScript): FoundScript {
  return { script, directives: '#!/bin/sh\n', args: [], name: basename(command), path: command }
}

function scriptOf(
  { terminal }: Context,
  conventions: Conventions,
  line: Directives,
  known: ScriptText | undefined,
): FoundScript {
  const { operands, switches } = line
  const none = '(null)'
  if (switches.wrap !== undefined) {
    const generated = `# This script was created by ${conventions.command} --wrap.`
    const script = `#!/bin/sh\n${generated}\n\n${switches.wrap}\n`
    return { script, directives: '#!/bin/sh\n', args: [], name: 'wrap', path: none }
  }
  const [first, ...rest] = operands
  if (first === undefined) {
    const { text: script, isUtf8 } = known ?? readText(conventions, 0, 'stdin')
    const name = conventions.stdinName || script.trim().split('\n', 1)[0]!.slice(0, 120)
    return {
      script,
      isUtf8,
      directives: script,
      args: [],
      name,
      path: none,
      source: { text: script, isUtf8, path: undefined },
    }
  }
  if (conventions.commandLine || (switches.command ?? false)) {
    const whole = conventions.commandLine || rest.length === 0
    const words = [first, ...rest.map(lsfArgument)]
    return {
      script: whole ? `#!/bin/sh\n${words.join(' ')}\n` : '#!/bin/sh\nexec "$@"\n',
      directives: '#!/bin/sh\n',
      args: whole ? [] : operands,
      name: conventions.commandLine ? operands.join(' ').slice(0, 120) : basename(first),
      path: operands.join(' '),
    }
  }
  const path = locate(first, terminal.cwd, terminal.env['PATH'])
  const { text: script, isUtf8 } = known ?? readText(conventions, path, first)
  const own = splitWords(switches.scriptArguments ?? '', { comments: false })
  if (!own) throw refused(conventions.command, ['-F: unterminated quote'])
  const args = [...own, ...rest]
  return {
    script,
    isUtf8,
    directives: script,
    args,
    name: basename(first),
    path,
    source: { text: script, isUtf8, path },
  }
}

/**
 * Quotes an argument as bsub does for the shell. An argument with blanks, quotes or parentheses
 * stays one word. The shell interprets other characters, such as > and *.
 */
function lsfArgument(word: string): string {
  if (word !== '' && !/[\s"'\\()`]/.test(word) && !word.startsWith('$')) return word
  return singleQuoted(word)
}

/** Looks for the script in the submission directory, and then on PATH. */
function locate(word: string, cwd: string, path = ''): string {
  const here = resolve(cwd, word)
  if (existsSync(here) || isAbsolute(word) || word.includes('/')) return here
  return (
    path
      .split(':')
      .filter((one) => one !== '')
      .map((one) => join(one, word))
      .find((one) => existsSync(one)) ?? here
  )
}

function readText(conventions: Conventions, source: string | number, shown: string): ScriptText {
  let read: BoundedRead
  try {
    read = readAtMost(source, limits.scriptBytes)
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    const why = code === 'ENOENT' ? 'no such file or directory' : message
    throw refused(conventions.command, [`Unable to open file ${shown}: ${why}`])
  }
  if ('tooLarge' in read) {
    const limit = `the limit is ${formatBytes(limits.scriptBytes)}`
    throw refused(conventions.command, [`${shown} has ${read.tooLarge}; ${limit}`])
  }
  const script = scriptText(read.bytes)
  if (script) return script
  throw refused(conventions.command, [`${shown} is not a text file`])
}

function scriptErrors(conventions: Conventions, { script, directives }: FoundScript): string[] {
  if (script.trim() === '') return ['Batch script is empty!']
  if (conventions.command === 'sbatch' && directives.includes('\r\n')) {
    return [
      'Batch script contains DOS line breaks (\\r\\n)',
      'instead of expected UNIX line breaks (\\n).',
    ]
  }
  const error = encodingError(directives)
  if (error && !directives.includes('\r\n')) return [error.detail]
  if (conventions.shell === undefined && !script.startsWith('#!')) {
    return [
      'This does not look like a batch script.  The first',
      'line must start with #! followed by the path to an interpreter.',
      'For instance: #!/bin/sh',
    ]
  }
  return []
}

function withShell(script: string, requested: string | undefined, otherwise = '/bin/sh'): string {
  if (requested !== undefined) return `#!${requested}\n${script}`
  return script.startsWith('#!') ? script : `#!${otherwise}\n${script}`
}

export function streamsOf(
  dialect: Dialect,
  options: JobOptions,
  { name, directory }: { readonly name: string; readonly directory: string },
): JobRecord['streams'] {
  const conventions = conventionsByDialect[dialect]
  const isArray = (options.array ?? options.each) !== undefined
  const defaults = conventions.defaultStreams(name, isArray)
  const placed = (path: string | undefined, fallback: string, suffix: string): string => {
    if (path === undefined || path === '') return fallback
    const at = resolve(directory, path.replace(/^[A-Za-z0-9.-]*:(?=\/)/, ''))
    const isDirectory = statSync(at, { throwIfNoEntry: false })?.isDirectory() ?? false
    // LSF has no default file, and creates a directory whose name ends with a slash.
    if (fallback === '' && (isDirectory || path.endsWith('/')))
      return join(path, `%J${isArray ? '.%I' : ''}.${suffix}`)
    return isDirectory ? join(at, basename(fallback)) : path
  }
  const out = placed(options.stdoutPath, defaults.out, 'out')
  const joined = options.joinStreams ?? false
  const together =
    options.stderrPath === undefined &&
    (joined ||
      defaults.error === defaults.out ||
      (options.stdoutPath !== undefined && defaults.error === ''))
  const error = together ? out : placed(options.stderrPath, defaults.error, 'err')
  const { appendStdout = conventions.appends, appendStderr = conventions.appends } = options
  const append = { out: appendStdout, error: appendStderr }
  return { out, error, join: together || joined, ...((append.out || append.error) && { append }) }
}
