// Finds the script that an interpreter runs: an operand, a module, an option's value, or its input.

import { reportArguments, reportOptions } from './argument-uses.ts'
import { textAt } from './arguments.ts'
import { executeFile, followArguments, runShellText, sourceStartupFiles } from './follow-scripts.ts'
import { followModule, scanCode } from './literals/follow-literals.ts'
import { languageOfProgram, type Language } from './literals/languages.ts'
import { reportPaths } from './report-paths.ts'
import {
  bounded,
  childOf,
  subshellOf,
  unknownResult,
  type Result,
  type Shell,
  type Streams,
} from './shell-state.ts'
import { reportSnakemakeArguments } from './snakemake-job.ts'
import { isFixed, unknown, type Values } from './values.ts'
import { logWrite } from './writes/write-log.ts'

/** For each language, the option whose value is code, and the other options with a value. */
const options: Readonly<Partial<Record<Language, { code?: RegExp; valued?: RegExp }>>> = {
  shell: { code: /^-[a-z]*c[a-z]*$/, valued: /^[-+][a-z]*[oO]$/ },
  python: { code: /^-[a-zA-Z]?c$/, valued: /^-[WX]$/ },
  r: { code: /^-e$/, valued: /^(CMD|-d|-g)$/ },
  perl: { code: /^-[a-z]*[eE]$/, valued: /^-I$/ },
  julia: { code: /^-[eE]$/, valued: /^(-[ptJL]|--threads|--procs)$/ },
  matlab: { code: /^(-r|-batch|--eval)$/, valued: /^-(logfile|sd)$/ },
}

export function isInterpreter(program: string): boolean {
  return languageOfProgram(program) !== undefined
}

export function runInterpreter(
  shell: Shell,
  program: string,
  args: readonly Values[],
  streams: Streams,
): Result {
  const language = languageOfProgram(program) ?? 'shell'
  if (language === 'snakemake' || language === 'make') return runBuildTool(shell, language, args)
  const { code, valued } = options[language] ?? {}
  let at = 0
  for (; at < args.length; at++) {
    const text = textAt(args, at)
    if (code?.test(text) || /^(-|-m|-s|--args|--file=.*)$/.test(text)) break
    if (valued?.test(text)) at++
    else if (!text.startsWith('-')) break
  }
  const text = textAt(args, at)
  // Other options of a shell may follow `-c`.
  while (language === 'shell' && code?.test(text) && /^-\w+$/.test(textAt(args, at + 1))) at++
  const rest = args.slice(at + 2)
  const { line } = shell.origin
  if (language !== 'shell') reportOptions(shell, program, args.slice(0, at))
  else sourceStartupFiles(subshellOf(shell), [program, ...args.slice(0, at + 1).flat()])
  if (language === 'perl' && args.slice(0, at + 1).some(([one = '']) => /^-[a-z0]*i/.test(one))) {
    logWrite(shell, args.slice(at + 1).flat(), 'overwrite')
  }
  if (code?.test(text))
    return runCode(shell, language, { texts: args[at + 1] ?? [], line }, rest, streams)
  if (text === '-m' && language === 'python') {
    const module = textAt(args, at + 1)
    if (module === 'snakemake') return runBuildTool(shell, 'snakemake', rest)
    followModule({ ...shell, args: rest }, module)
    followArguments(shell, module, reportArguments(shell, module, rest, streams))
    return unknownResult
  }
  if (/^(|-|-s|--args)$/.test(text)) {
    const document = streams.document ?? { texts: [(streams.input ?? []).join('\n')], line }
    const name = language === 'shell' ? [[program]] : []
    return runCode(shell, language, document, [...name, ...args.slice(at + 1)], streams)
  }
  const names = (args[at] ?? []).map((name) => name.replace(/^--file=/, ''))
  const files = reportPaths(shell, names, { use: 'run', isPath: names.every(isFixed) })
  const given = args.slice(at + 1)
  const results = files.map((file) => executeFile(shell, file, given, streams, language))
  if (results.length === 0 || results.includes(undefined)) {
    followArguments(shell, program, reportOptions(shell, program, given))
  }
  return { output: bounded(results.flatMap((result) => result?.output ?? unknown)) }
}

function runCode(
  shell: Shell,
  language: Language,
  code: NonNullable<Streams['document']>,
  args: readonly Values[],
  { output }: Streams,
): Result {
  if (language === 'shell') {
    return runShellText(childOf(shell, textAt(args, 0), args.slice(1)), code, { output })
  }
  const start = { ...shell, args, origin: { file: shell.origin.file, line: code.line } }
  for (const text of code.texts) scanCode(start, text, language)
  followArguments(shell, language, reportOptions(shell, language, args))
  return unknownResult
}

function runBuildTool(
  shell: Shell,
  language: 'snakemake' | 'make',
  args: readonly Values[],
): Result {
  const isMake = language === 'make'
  const option = isMake ? /^(-f|--file)$/ : /^(-s|--snakefile)$/
  const given = args.flatMap((values, at) => (option.test(textAt(args, at - 1)) ? values : []))
  const defaults = isMake
    ? ['GNUmakefile', 'makefile', 'Makefile']
    : ['Snakefile', 'workflow/Snakefile']
  const files = reportPaths(shell, given.length > 0 ? given : defaults, { use: 'run' })
  for (const file of files) executeFile(shell, file, [], {}, language)
  const others = isMake ? args : reportSnakemakeArguments(shell, args)
  followArguments(shell, language, reportOptions(shell, language, others))
  return unknownResult
}
