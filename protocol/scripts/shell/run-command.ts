// Interprets a simple command: expands it, removes wrappers, records it, and passes it to the
// rules for its program.

import { systemDirectories } from '../../rules/jobs/roots.ts'
import { reportArguments, reportOptions } from './argument-uses.ts'
import { filterName, parseArguments, textAt, valuesOf } from './arguments.ts'
import { changeDirectory, runBuiltin, runDeclaration } from './builtins.ts'
import { found, linesOfFiles, outputOf } from './command-output.ts'
import { runTest } from './conditions.ts'
import { activateEnvironment } from './environment-activation.ts'
import { expandWords, joined } from './expand-word.ts'
import { spend, spendSteps, statusOf } from './file-lookup.ts'
import {
  executeFile,
  followArguments,
  runShellText,
  scanDocument,
  sourceFile,
} from './follow-scripts.ts'
import { isInterpreter, runInterpreter } from './interpreters.ts'
import { followProgram } from './literals/follow-literals.ts'
import { reportSoftwareStack } from './module-files.ts'
import { basename, isAbsolute, join } from './posix-path.ts'
import { applyRedirections } from './redirections.ts'
import { absoluteForms, reportPaths } from './report-paths.ts'
import {
  bounded,
  peek,
  setVariable,
  silent,
  subshellOf,
  unknownResult,
  type Result,
  type Scanner,
  type Shell,
  type Streams,
} from './shell-state.ts'
import { hasStartupName } from './startup-files.ts'
import { plainText, type SimpleCommand } from './syntax/shell-syntax.ts'
import {
  compilePattern,
  displayed,
  isFixed,
  matches,
  onlyValue,
  unknown,
  withWildcards,
  type Values,
} from './values.ts'
import { assign, assignedName, assignWord } from './variable-assignment.ts'
import { segmentsOf, unwrap, type Unwrapped } from './wrappers.ts'
import { logProgram, printedLineCount } from './writes/program-writes.ts'
import { logInspection, logWrite, withoutInspections } from './writes/write-log.ts'

const variantsMax = 16
const wrappersMax = 16
/** Their usual definitions only evaluate the output of a program. */
const opaqueFunctions = /^(module|ml|conda|mamba|micromamba|spack)$/
const shellBuiltins = /^(echo|printf|pwd|true|false|kill|exit|return|wait|:)$/
/** Programs that run a command in an environment, after arguments that the scan does not parse. */
const launchers = /^(singularity|apptainer|shifter|ch-run|uv|poetry|pipenv|pixi|nsys|ncu|perf|gdb)$/

export function runSimple(shell: Shell, command: SimpleCommand, inherited: Streams): Result {
  shell.origin = { file: shell.origin.file, line: command.line }
  const { streams, logWrites } = applyRedirections(shell, command.redirections, inherited)
  const start = command.words.findIndex((word) => assignedName(word) === undefined)
  const assignments = start < 0 ? command.words : command.words.slice(0, start)
  const words = command.words.slice(assignments.length)
  if (words.length === 0) {
    for (const word of assignments) assignWord(shell, word, false)
    logWrites(0)
    // `$(<file)` is the contents of the file.
    return { output: assignments.length === 0 ? (streams.input ?? []) : [] }
  }
  const special = runDeclaration(shell, words) ? silent : runTest(shell, words)
  if (special) {
    logWrites(plainText(words[0]) === 'true' ? 0 : undefined)
    return special
  }
  const isMessage = /^(echo|printf)$/.test(plainText(words[0]) ?? '') && !streams.output
  const fields = isMessage
    ? withoutInspections(shell, () => expandWords(shell, words, 'printed'))
    : expandWords(shell, words)
  const hidden = new Map(
    assignments
      .map((word) => assignedName(word) ?? '')
      .map((name) => [name, shell.variables.get(name)]),
  )
  for (const word of assignments) assignWord(shell, word, true)
  const result = runFields(shell, fields, streams, 0)
  logWrites(printedLineCount(fields, streams))
  restore(shell, hidden)
  if (plainText(words[0]) === 'return' && hasStartupName(shell.origin.file))
    return { ...silent, returns: true }
  return streams.output === inherited.output ? result : { succeeds: result.succeeds, output: [] }
}

function restore(shell: Shell, hidden: NonNullable<Shell['hidden']>): void {
  for (const [name, variable] of hidden) {
    if (variable) shell.variables.set(name, variable)
    else shell.variables.delete(name)
  }
}

function runFields(
  shell: Shell,
  fields: readonly Values[],
  streams: Streams,
  depth: number,
): Result {
  const [programs = [], ...args] = fields
  if (depth > wrappersMax || !spend(shell.scanner.lookup, 'words', depth && fields.length)) {
    return unknownResult
  }
  if (programs.length !== 1) {
    const results = programs.map((one) => runFields(shell, [[one], ...args], streams, depth + 1))
    return { output: bounded(results.flatMap(({ output }) => output)) }
  }
  const word = textAt(fields, 0)
  const program = filterName(basename(word))
  if (shell.functions.has(word) && !opaqueFunctions.test(word))
    return call(shell, word, args, streams)
  const called = functionsMatching(shell, word)
  if (called.length > 0) return runFields(shell, [called, ...args], streams, depth + 1)
  const segments = segmentsOf(program, args).flatMap((segment) => unwrap(program, segment) ?? [])
  if (segments.length > 0) {
    reportPaths(shell, programFiles(shell, word), { use: 'run', isPath: true })
    const results = segments.map((one) => runWrapped(shell, program, one, streams, depth + 1))
    return results[0] ?? silent
  }
  recordCommand(shell, shell.scanner.commands, fields)
  const result = runBuiltin(shell, fields, streams) ?? runEvaluation(shell, word, args, streams)
  return result ?? runProgram(shell, fields, streams, depth)
}

/** Returns the functions that a word such as `step_$SLURM_ARRAY_TASK_ID` may name. */
function functionsMatching({ functions, scanner }: Shell, word: string): Values {
  if (isFixed(word) || !/^\w[^/]{0,64}$/.test(word)) return []
  const names = [...functions.keys()]
  if (!spendSteps(scanner.lookup, names.join('').length * word.length)) return []
  const pattern = compilePattern(word)
  return names.filter((name) => matches(pattern, name))
}

function call(shell: Shell, name: string, args: readonly Values[], streams: Streams): Result {
  const { visited } = shell.scanner
  const definition = shell.functions.get(name)
  const key = `function ${name}`
  if (!definition || visited.has(key)) return unknownResult
  const caller = { args: shell.args, hidden: shell.hidden, origin: shell.origin }
  const hidden: Shell['hidden'] = new Map()
  Object.assign(shell, { args, hidden, origin: { file: definition.file, line: 1 } })
  visited.add(key)
  const { output } = shell.scanner.run(shell, definition.body, streams)
  visited.delete(key)
  restore(shell, hidden)
  Object.assign(shell, caller)
  return { output }
}

function runEvaluation(
  shell: Shell,
  word: string,
  args: readonly Values[],
  streams: Streams,
): Result | undefined {
  const { line } = shell.origin
  if (word === 'eval') return runShellText(shell, { texts: joined(args, ' '), line }, streams)
  if (word === 'trap') {
    runShellText(subshellOf(shell), { texts: args[0] ?? [], line }, {})
    return silent
  }
  if (word !== 'source' && word !== '.') return undefined
  const [names = [], ...rest] = args
  const files = names.flatMap((name) => {
    const onPath = name.includes('/') ? [] : onSearchPath(shell, name, 0o444)
    return onPath.length > 0 ? onPath : name
  })
  const paths = reportPaths(shell, files, { use: 'run', isPath: files.join().includes('/') })
  logInspection(shell, files)
  reportSoftwareStack(shell, files)
  activateEnvironment(shell, [[word], ...args])
  if (!sourceFile(shell, paths, rest)) reportOptions(shell, word, rest)
  return silent
}

function runProgram(
  shell: Shell,
  fields: readonly Values[],
  streams: Streams,
  depth: number,
): Result {
  const word = textAt(fields, 0)
  const args = fields.slice(1)
  const program = filterName(basename(word))
  const files = reportPaths(shell, programFiles(shell, word), { use: 'run', isPath: isFixed(word) })
  if (isInterpreter(program)) return runInterpreter(shell, program, args, streams)
  if (program === 'find') return runFind(shell, args, depth)
  activateEnvironment(shell, fields)
  const results = files.map((file) => executeFile(shell, file, args, streams))
  if (results.length > 0 && results.every((result) => result !== undefined)) {
    return { output: bounded(results.flatMap(({ output }) => output)) }
  }
  for (const file of files) followProgram(shell, file)
  logProgram(shell, program, args, streams)
  // A here-document for these is a comment.
  if (word === ':' || word === 'true') return silent
  const start = innerCommandStart(shell, program, args)
  const own = args.slice(0, start)
  followArguments(shell, program, reportArguments(shell, program, own, streams))
  if (start < args.length) {
    const inner = subshellOf(shell)
    activateEnvironment(inner, [[program], ['activate'], ...own.slice(1)])
    return runFields(inner, args.slice(start), streams, depth + 1)
  }
  const isCopied = program === 'cat' && streams.output !== 'file'
  if (isCopied && streams.document)
    return { output: streams.input ?? [], document: streams.document }
  scanDocument(shell, program === 'tee' ? { ...streams, outputFiles: args.flat() } : streams)
  const isCaptured = streams.output === 'pipe' || streams.output === 'substitution'
  return isCaptured ? { output: bounded(outputOf(shell, program, args, streams)) } : silent
}

/** Returns the position of the command that `conda run` or a container runtime runs. */
function innerCommandStart(shell: Shell, program: string, args: readonly Values[]): number {
  let at = -1
  if (/^(conda|mamba|micromamba)$/.test(program) && textAt(args, 0) === 'run') {
    for (at = 1; textAt(args, at).startsWith('-'); at++) {
      if (/^(-[npr]|--name|--prefix|--cwd|--root-prefix)$/.test(textAt(args, at))) at++
    }
  } else if (program === unknown && /^\.{0,2}\/[^.]*(\.(x|exe|out))?$/.test(textAt(args, 0))) {
    // An unknown word before a program is a launcher, or empty.
    const paths = absoluteForms(shell, textAt(args, 0))
    if (paths.some((path) => hasPermission(shell, path, 0o111))) at = 0
  } else if (program === unknown || launchers.test(program)) {
    at = args.findIndex(([text = '']) => isInterpreter(text.replace(/^[^=:]*\/bin\//, '')))
  }
  return at < 0 ? args.length : at
}

function runWrapped(
  outer: Shell,
  program: string,
  { options, command }: Unwrapped,
  streams: Streams,
  depth: number,
): Result {
  recordCommand(outer, outer.scanner.wrappers, [[program], ...options])
  const isBuiltin = program === 'command' || program === 'builtin'
  const shell = isBuiltin ? outer : subshellOf(outer)
  const directory = /^(--chdir|--?wdir|-wd)$/
  const others = options.filter((values, at) => {
    const [, key = '', rest] = /^([\w-]+)=([^]*)/.exec(textAt(options, at)) ?? []
    const after = values.map((value) => value.slice(key.length + 1))
    if (directory.test(textAt(options, at - 1))) changeDirectory(shell, [values])
    else if (directory.test(key)) changeDirectory(shell, [after])
    else if (rest !== undefined && /^\w/.test(key)) assign(shell, key, [after], true)
    else return true
    return false
  })
  if (program !== 'stdbuf') {
    followArguments(shell, 'cat', reportOptions(shell, program, others))
  }
  if (program === 'xargs' || program === 'parallel') {
    return runForEach(shell, program, { options, command }, streams, depth)
  }
  if (program === 'flock' && /^(-c|--command)$/.test(textAt(options, options.length - 1))) {
    return runFields(shell, [['sh'], ['-c'], ...command], streams, depth)
  }
  return runFields(shell, command, streams, depth)
}

/** Runs the command of `xargs` or `parallel` once, on the set of all its inputs. */
function runForEach(
  shell: Shell,
  program: string,
  { options, command }: Unwrapped,
  streams: Streams,
  depth: number,
): Result {
  const parsed = parseArguments(options, '-a -I --arg-file')
  const lists = valuesOf(parsed, '-a', '--arg-file')
  const groups: { isFiles: boolean; values: string[] }[] = []
  const template = command.filter((values) => {
    const isMark = /^::::?\+?$/.test(values[0] ?? '')
    if (isMark) groups.push({ isFiles: values[0]?.startsWith('::::') === true, values: [] })
    else groups.at(-1)?.values.push(...values)
    return groups.length === 0
  })
  const sources = groups.map(({ isFiles, values }) => {
    if (isFiles) reportPaths(shell, values, { use: 'read' })
    return isFiles ? linesOfFiles(shell, values) : values
  })
  const piped = lists.length > 0 ? linesOfFiles(shell, lists) : (streams.input ?? [unknown])
  const inputs = bounded(sources.length > 0 ? sources.flat() : piped)
  if (inputs.length === 0) return silent
  const own = { output: streams.output }
  const { line } = shell.origin
  if (program === 'xargs') {
    const [mark] = valuesOf(parsed, '-I')
    const words = template.length > 0 ? template : [['echo']]
    const fields = mark ? substituted(words, mark, inputs) : [...words, inputs]
    return runFields(shell, fields, own, depth)
  }
  if (template.length === 0) return runShellText(shell, { texts: inputs, line }, own)
  // Shell parameters have the same effects as the replacement strings of GNU Parallel.
  shell.args = sources.length > 1 ? sources.map(bounded) : [inputs]
  setVariable(shell, 'PARALLEL_INPUT', [inputs])
  const texts = joined(template, ' ').map((text) => {
    const replaced = text.replace(/\{(\d?)(\/\/|\/?\.?)\}/g, (_, number: string, form: string) => {
      const name = number || 'PARALLEL_INPUT'
      const stem = form.endsWith('.') ? `\${${name}%.*}` : `\${${name}}`
      return form.startsWith('/') ? `$(${form === '//' ? 'dirname' : 'basename'} ${stem})` : stem
    })
    return replaced === text ? `${text} "$@"` : replaced
  })
  return runShellText(shell, { texts, line }, own)
}

function substituted(fields: readonly Values[], mark: string, inputs: Values): readonly Values[] {
  return fields.map((values) => {
    const [text = ''] = values
    if (!text.includes(mark) || text.length > 4096) return values
    return inputs.map((input) => text.split(mark, 16).join(input))
  })
}

function runFind(shell: Shell, all: readonly Values[], depth: number): Result {
  const args = all.slice(/^-[HLP]$/.test(textAt(all, 0)) ? 1 : 0)
  const count = args.findIndex(([text = '']) => /^[-(!]/.test(text))
  const tests = count < 0 ? [] : args.slice(count)
  const tops = count === 0 ? ['.'] : args.slice(0, args.length - tests.length).flat()
  const has = (test: string): number => tests.findIndex(([text]) => text === test)
  const exec = tests.findIndex(([text]) => text === '-exec' || text === '-execdir')
  const matched = tops.flatMap((top) => found(shell, top, tests))
  const output = bounded(matched)
  const use = has('-delete') < 0 ? 'read' : 'write'
  reportPaths(shell, tops, { use: has('-name') < 0 ? use : 'parent', isListed: true })
  if (has('-name') >= 0) reportPaths(shell, matched, { use, isListed: true })
  if (use === 'write' || textAt(tests, exec + 1) === 'rm') {
    // The job may have created files that match.
    const name = withWildcards(has('-name') < 0 ? '*' : textAt(tests, has('-name') + 1))
    logWrite(shell, [...tops.map((top) => `${top}/${name}`), ...output], 'replace')
  }
  if (exec >= 0 && output.length > 0) {
    const command = tests.slice(exec + 1).filter(([text]) => text !== ';' && text !== '+')
    runFields(subshellOf(shell), substituted(command, '{}', output), {}, depth + 1)
  }
  return { output }
}

function programFiles(shell: Shell, word: string): Values {
  if (word.includes('/')) return [word]
  if (!isFixed(word) || shellBuiltins.test(word) || opaqueFunctions.test(word)) return []
  const onPath = onSearchPath(shell, word, 0o111)
  if (onPath.length > 0) return onPath.filter((path) => !systemDirectories.test(path))
  // `srun` and `mpirun` also search the working directory.
  return absoluteForms(shell, word).filter((path) => hasPermission(shell, path, 0o111))
}

function hasPermission({ scanner }: Shell, path: string, mode: number): boolean {
  const status = statusOf(scanner.lookup, path)
  return status !== undefined && status.isFile() && (status.mode & mode) !== 0
}

/** Returns the first file with this name and one of these permissions, for each possible PATH. */
function onSearchPath(shell: Shell, name: string, mode: number): Values {
  const isMatch = (path: string): boolean => hasPermission(shell, path, mode)
  return peek(shell, 'PATH')
    .slice(0, variantsMax)
    .flatMap((path) => {
      for (const entry of path.split(':', 256)) {
        const file = join(entry, name)
        const match = (isAbsolute(file) ? [file] : absoluteForms(shell, file)).find(isMatch)
        if (match !== undefined) return match
      }
      return []
    })
}

function recordCommand(
  { scanner, origin, directory }: Shell,
  commands: Scanner['commands'],
  fields: readonly Values[],
): void {
  const count = fields.reduce((most, values) => Math.max(most, values.length), 1)
  for (let at = 0; at < Math.min(count, variantsMax); at++) {
    const words = fields.map((values) => displayed(values[at % values.length] ?? ''))
    const command = {
      ...origin,
      words,
      directory: onlyValue(directory),
      isConditional: scanner.isConditional,
    }
    const key = JSON.stringify(command)
    if (!commands.has(key) && spend(scanner.lookup, 'commands')) {
      commands.set(key, command)
    }
  }
}
