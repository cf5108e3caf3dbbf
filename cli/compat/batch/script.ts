// Reads what a submitting command got, as its scheduler does: options of the command line before
// those of the script, and the script from a file, from standard input, or made from a command.

import { existsSync, statSync } from 'node:fs'
import { basename, isAbsolute, join, resolve } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import {
  describeFault,
  readArguments,
  readDirectives,
  type Directives,
} from '../../../protocol/scripts/directives.ts'
import { encodingFault } from '../../../protocol/scripts/encoding-check.ts'
import {
  overrideJobOptions,
  type JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import { splitWords } from '../../../protocol/scripts/options/script-lines.ts'
import { readAtMost, type BoundedRead } from '../../base/bounded-read.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure } from '../../base/failure.ts'
import { withNodeSize } from '../../submit/node-size.ts'
import { scriptText, type ScriptText } from '../../submit/script-text.ts'
import { defaultOptions, strongerOptions, weakerOptions } from './defaults.ts'
import { ignoredNotes } from './ignored-options.ts'
import { emptyDirectory, type Dialect, type JobRecord } from './records.ts'
import { sequence } from './stream-files.ts'
import type { BatchJob } from './submission.ts'

/** What a client hands in that has a command and no script. */
export interface MadeScript {
  readonly script: string
  readonly command: string
  /** They count over all others. */
  readonly options: JobOptions
}

export interface BatchScript {
  readonly job: BatchJob
  readonly directives: Directives
}

interface Manner {
  readonly command: string
  /** The shell for a script without `#!`. Undefined: the script must have that line. */
  readonly shell: string | undefined
  /** The arguments after the options are always a command line. */
  readonly commandLine: boolean
  /** The name of a job that came by standard input without one. */
  readonly stdinName: string
  /** Output files are appended to unless an option says otherwise. */
  readonly appends: boolean
  /** The default streams; '' for none. */
  defaultStreams(name: string, array: boolean): { readonly out: string; readonly error: string }
}

const manners: Readonly<Record<Dialect, Manner>> = {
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
  pbs: {
    command: 'qsub',
    shell: '/bin/bash',
    commandLine: false,
    stdinName: 'STDIN',
    appends: false,
    defaultStreams(name, array) {
      const tail = array ? '.^array_index^' : ''
      return { out: `${name}.o${sequence}${tail}`, error: `${name}.e${sequence}${tail}` }
    },
  },
  torque: {
    command: 'qsub',
    shell: '/bin/bash',
    commandLine: false,
    stdinName: 'STDIN',
    appends: false,
    defaultStreams(name, array) {
      const tail = array ? '-^array_index^' : ''
      return { out: `${name}.o${sequence}${tail}`, error: `${name}.e${sequence}${tail}` }
    },
  },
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

/** @throws CommandFailure with all faults, in the form of the submitting command */
export async function readBatchScript(
  context: Context,
  dialect: Dialect,
  args: readonly string[],
  made?: MadeScript,
): Promise<BatchScript> {
  const { terminal } = context
  const manner = manners[dialect]
  const line = readArguments(dialect, args)
  if (!line.ok) throw refused(manner.command, line.refusal.faults.map(describeFault))
  const found = made ? scriptMade(made) : scriptOf(context, manner, line.value)
  const faults = faultsOfScript(manner, found)
  if (faults.length > 0) throw refused(manner.command, faults)
  const variables = strongerOptions(dialect, terminal.env)
  const defaults = weakerOptions(dialect, terminal)
  // Nodes and cores come from the script. Weaker options must not change them.
  const { cores: _cores, ...said } = defaultOptions(terminal.env)
  const read = await withNodeSize(context, (node) =>
    readDirectives(found.directives, { dialect, args, variables, defaults, said, node }),
  )
  if (!read.ok) throw refused(manner.command, read.refusal.faults.map(describeFault))
  const options = overrideJobOptions(read.value.options, made?.options ?? {})
  const name = options.name ?? found.name
  const place = options.workDirectory ?? '.'
  const directory = place === '/' ? emptyDirectory(terminal) : resolve(terminal.cwd, place)
  if (place === '/') {
    await terminal.err.write(`gridnode: / is not sent; the job gets an empty directory\n`)
  }
  if (!statSync(directory, { throwIfNoEntry: false })?.isDirectory()) {
    throw refused(manner.command, [`there is no directory ${directory}`])
  }
  // A client with a made script reports them itself, once for all of its jobs.
  const notes = made ? [] : ignoredNotes(read.value)
  if (notes.length > 0) await terminal.err.write(notes.join(''))
  return {
    directives: read.value,
    job: {
      dialect,
      options: { ...options, name },
      script: withShell(found.script, options.shell, manner.shell),
      isUtf8: found.isUtf8 ?? true,
      args: found.args,
      fallbackName: name,
      directory,
      ...(place === '/' && { hasNoDirectory: true }),
      wholeEnvironment: options.wholeEnvironment ?? takesAll(dialect, read.value),
      streams: streamsOf(manner, options, { name, directory }),
      command: found.path,
      waits: read.value.switches.wait ?? false,
    },
  }
}

/** Whether all variables are sent. sbatch and bsub do that unless some are named. */
function takesAll(dialect: Dialect, { settings }: Directives): boolean {
  if (dialect === 'slurm') return !settings.some(({ option }) => /--export\b/.test(option))
  return dialect === 'lsf' && !settings.some(({ option }) => /-env\b/.test(option))
}

export function refused(command: string, faults: readonly string[]): CommandFailure {
  const text = faults.map((fault) => `${command}: error: ${fault}`).join('\n')
  return new CommandFailure(1, 'usage', text)
}

interface FoundScript {
  readonly script: string
  /** True when left out; see script-text.ts. */
  readonly isUtf8?: boolean
  /** The text that is searched for directives. Of a command that is only its first line. */
  readonly directives: string
  readonly args: readonly string[]
  readonly name: string
  /** Its path; '(null)' for a script that was made or piped. */
  readonly path: string
}

function scriptMade({ script, command }: MadeScript): FoundScript {
  return { script, directives: '#!/bin/sh\n', args: [], name: basename(command), path: command }
}

function scriptOf({ terminal }: Context, manner: Manner, line: Directives): FoundScript {
  const { operands, switches } = line
  const none = '(null)'
  if (switches.wrap !== undefined) {
    const made = `# This script was created by ${manner.command} --wrap.`
    const script = `#!/bin/sh\n${made}\n\n${switches.wrap}\n`
    return { script, directives: '#!/bin/sh\n', args: [], name: 'wrap', path: none }
  }
  const [first, ...rest] = operands
  if (first === undefined) {
    const { text: script, isUtf8 } = readText(manner, 0, 'stdin')
    const name = manner.stdinName || script.trim().split('\n', 1)[0]!.slice(0, 120)
    return { script, isUtf8, directives: script, args: [], name, path: none }
  }
  if (manner.commandLine || (switches.command ?? false)) {
    const whole = manner.commandLine || rest.length === 0
    const words = [first, ...rest.map(lsfArgument)]
    return {
      script: whole ? `#!/bin/sh\n${words.join(' ')}\n` : '#!/bin/sh\nexec "$@"\n',
      directives: '#!/bin/sh\n',
      args: whole ? [] : operands,
      name: manner.commandLine ? operands.join(' ').slice(0, 120) : basename(first),
      path: operands.join(' '),
    }
  }
  const path = locate(first, terminal.cwd, terminal.env['PATH'])
  const { text: script, isUtf8 } = readText(manner, path, first)
  const own = splitWords(switches.scriptArguments ?? '', { comments: false })
  if (!own) throw refused(manner.command, ['-F: a quote is not closed'])
  const args = [...own, ...rest]
  return { script, isUtf8, directives: script, args, name: basename(first), path }
}

/**
 * An argument as bsub adds it to the shell's line. With blanks, quotes or parentheses it stays one
 * word. Any other character, such as > and *, is for the shell.
 */
function lsfArgument(word: string): string {
  if (word !== '' && !/[\s"'\\()`]/.test(word) && !word.startsWith('$')) return word
  return `'${word.replaceAll("'", "'\\''")}'`
}

/** Searches in the submitter's directory, or on the path as for a command. */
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

function readText(manner: Manner, source: string | number, shown: string): ScriptText {
  let read: BoundedRead
  try {
    read = readAtMost(source, limits.scriptBytes)
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    const why = code === 'ENOENT' ? 'there is none' : message
    throw refused(manner.command, [`Unable to open file ${shown}: ${why}`])
  }
  if ('tooLarge' in read) {
    const most = `at most ${formatBytes(limits.scriptBytes)} are taken`
    throw refused(manner.command, [`${shown} has ${read.tooLarge}, ${most}`])
  }
  const script = scriptText(read.bytes)
  if (script) return script
  throw refused(manner.command, [`${shown} is no text`])
}

function faultsOfScript(manner: Manner, { script, directives }: FoundScript): string[] {
  if (script.trim() === '') return ['Batch script is empty!']
  if (manner.command === 'sbatch' && directives.includes('\r\n')) {
    return [
      'Batch script contains DOS line breaks (\\r\\n)',
      'instead of expected UNIX line breaks (\\n).',
    ]
  }
  const fault = encodingFault(directives)
  if (fault && !directives.includes('\r\n')) return [fault.detail]
  if (manner.shell === undefined && !script.startsWith('#!')) {
    return [
      'This does not look like a batch script.  The first',
      'line must start with #! followed by the path to an interpreter.',
      'For instance: #!/bin/sh',
    ]
  }
  return []
}

function withShell(script: string, asked: string | undefined, otherwise = '/bin/sh'): string {
  if (asked !== undefined) return `#!${asked}\n${script}`
  return script.startsWith('#!') ? script : `#!${otherwise}\n${script}`
}

function streamsOf(
  manner: Manner,
  options: JobOptions,
  { name, directory }: { readonly name: string; readonly directory: string },
): JobRecord['streams'] {
  const usual = manner.defaultStreams(name, options.array !== undefined)
  const placed = (path: string | undefined, fallback: string): string => {
    if (path === undefined || path === '') return fallback
    const at = resolve(directory, path.replace(/^[A-Za-z0-9.-]*:(?=\/)/, ''))
    const isDirectory = statSync(at, { throwIfNoEntry: false })?.isDirectory() ?? false
    return isDirectory ? join(at, basename(fallback)) : path
  }
  const out = placed(options.stdoutPath, usual.out)
  const joined = options.joinStreams ?? false
  const together =
    options.stderrPath === undefined &&
    (joined ||
      usual.error === usual.out ||
      (options.stdoutPath !== undefined && usual.error === ''))
  const error = together ? out : placed(options.stderrPath, usual.error)
  const { appendStdout = manner.appends, appendStderr = manner.appends } = options
  const append = { out: appendStdout, error: appendStderr }
  return { out, error, join: together || joined, ...((append.out || append.error) && { append }) }
}
