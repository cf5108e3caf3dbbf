// Follows the scripts that a job runs or sources, and the shell text that it evaluates. Installed
// software and its setup are not followed, because they describe a site and not the job.

import { markTruncated, spend } from './file-lookup.ts'
import { followData, followedText, scanCode, scanData } from './literals/follow-literals.ts'
import { languageOfName, languageOfText, type Language } from './literals/languages.ts'
import { basename } from './posix-path.ts'
import { reportPaths } from './report-paths.ts'
import type { ScriptLine } from './scan-result.ts'
import {
  bounded,
  childOf,
  joinBranches,
  setVariable,
  subshellOf,
  unknownResult,
  type Result,
  type Shell,
  type Streams,
} from './shell-state.ts'
import { hasStartupName, startupFilesOf } from './startup-files.ts'
import { parseShell } from './syntax/parse-shell.ts'
import { unknown, type Values } from './values.ts'

const bytesMax = { full: 4 * 1024 * 1024, brief: 128 * 1024 }
const siteSetup = /\/(profile\.d\/[^/]+|init\/(ba|z|t?c)?sh|spack\/setup-env\.c?sh)$/
/** Programs that treat a script as data. */
const fileTools = /^(cat|cp|mv|ln|rsync|scp|install|sed|awk|grep|head|tail|diff|wc|tar|md5sum|git)$/

/** Scans a whole script, and returns the result if it is a shell script. */
export function scanProgramText(
  shell: Shell,
  file: string,
  text: string,
  given?: Language,
  streams: Streams = {},
): Result | undefined {
  const language = given ?? languageOfText(text) ?? languageOfName(file) ?? 'shell'
  const { scripts, lookup } = shell.scanner
  const scriptBytesMax = lookup.isBrief ? bytesMax.brief : bytesMax.full
  if (text.length > scriptBytesMax)
    markTruncated(lookup, `a script of more than ${scriptBytesMax} bytes`)
  const script = text.slice(0, scriptBytesMax)
  shell.origin = { file, line: 1 }
  if (language !== 'shell') {
    scanCode(shell, script, language)
    return undefined
  }
  if (!scripts.has(file)) scripts.set(file, commandLines(script))
  const [, interpreter] = /^#!\s*(?:\S*\/env\s+(?:-S\s*)?)?(.*)/.exec(script) ?? []
  if (interpreter && !given) sourceStartupFiles(shell, interpreter.split(/\s+/))
  return runShellText(shell, { texts: [script], line: 1 }, streams)
}

/** @param words a shell and its options */
export function sourceStartupFiles(shell: Shell, words: readonly string[]): void {
  for (const file of startupFilesOf(shell, words))
    sourceFile(shell, reportPaths(shell, [file], { use: 'run', isPath: true }), [])
}

/** Interprets each possible text as an alternative. `line` is the number of its first line. */
export function runShellText(
  shell: Shell,
  { texts, line }: NonNullable<Streams['document']>,
  streams: Streams,
): Result {
  const { scanner, origin } = shell
  const branches = texts.map(() => (texts.length === 1 ? shell : subshellOf(shell)))
  const output = branches.flatMap((branch, at) => {
    const text = texts[at] ?? ''
    if (text === unknown || !spend(scanner.lookup, 'words', text.length >> 6)) return unknown
    const { body, isTooDeep } = parseShell(text, line)
    if (isTooDeep) markTruncated(scanner.lookup, 'too many nested constructs in a script')
    return scanner.run(branch, body, streams).output
  })
  if (branches.length > 1) joinBranches(shell, branches)
  shell.origin = origin
  return { output: bounded(output) }
}

/** Returns the result if the file is a shell script, whose commands show how it uses `args`. */
export function executeFile(
  shell: Shell,
  file: string,
  args: readonly Values[],
  { input, output }: Streams,
  language?: Language,
): Result | undefined {
  return whileFollowing(shell, file, args, (text) =>
    scanProgramText(childOf(shell, file, args), file, text, language, { input, output }),
  )
}

/** Returns whether it followed a file, whose commands then show how it uses `args`. */
export function sourceFile(shell: Shell, files: Values, args: readonly Values[]): boolean {
  let isFollowed = false
  const caller = { origin: shell.origin, args: shell.args }
  const branches = files.map((file) => {
    const branch = files.length === 1 ? shell : subshellOf(shell)
    if (args.length > 0) branch.args = args
    // Such a file usually returns early unless its shell is interactive.
    if (hasStartupName(file)) {
      setVariable(branch, '-', [['hB']])
      setVariable(branch, 'PS1', [['']])
    }
    const follow = (text: string): Result | undefined =>
      scanProgramText(branch, file, text, 'shell')
    if (whileFollowing(shell, file, args, follow)) isFollowed = true
    return branch
  })
  if (branches.length > 1) joinBranches(shell, branches)
  shell.origin = caller.origin
  if (args.length > 0) shell.args = caller.args
  return isFollowed
}

/** Follows the scripts and the small data files among the arguments of a program. */
export function followArguments(shell: Shell, program: string, paths: readonly string[]): void {
  for (const path of paths.slice(0, 256)) {
    const language = languageOfName(path)
    const isRun = !fileTools.test(program)
    // A script that is copied to a scratch directory usually runs there.
    if (language && (isRun || (language !== 'shell' && /^(cp|rsync|ln)$/.test(program)))) {
      executeFile(shell, path, language === 'shell' ? [[unknown]] : [], {})
    }
  }
  followData(shell, paths)
}

/** Scans a here-document that a program reads, or that is written to a file. */
export function scanDocument(shell: Shell, { document, outputFiles = [] }: Streams): void {
  if (!document) return
  const start = { ...shell, origin: { file: shell.origin.file, line: document.line } }
  const named = languageOfName(basename(outputFiles[0] ?? ''))
  const [first = ''] = document.texts
  const isJob = /^#(SBATCH|PBS|BSUB|\$) /m.test(first)
  const language = languageOfText(first) ?? (isJob ? 'shell' : named)
  if (language === 'shell') {
    runShellText(childOf(start, unknown, [[unknown]]), document, {})
    return
  }
  for (const text of document.texts) {
    if (language) scanCode(start, text, language)
    else scanData(start, text)
  }
}

function whileFollowing(
  shell: Shell,
  file: string,
  args: readonly Values[],
  follow: (text: string) => Result | undefined,
): Result | undefined {
  const { visited } = shell.scanner
  // A script may run itself with other arguments, as Nextflow's wrapper does.
  const key = `script ${file} ${args.length}`
  if (visited.has(key)) return unknownResult
  const text = siteSetup.test(file) ? undefined : followedText(shell, file)
  if (text === undefined) return undefined
  visited.add(key)
  const result = follow(text)
  visited.delete(key)
  return result
}

function commandLines(script: string): readonly ScriptLine[] {
  return script.split('\n').flatMap((whole, at) => {
    const text = whole.replace(/(^|\s)#.*/, '')
    return text.trim() === '' ? [] : { line: at + 1, text }
  })
}
