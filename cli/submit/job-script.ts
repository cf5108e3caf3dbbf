// Reads the script or command of a job, with its own options and those of the command line, for
// `submit`, `quote` and `explain`.

import { basename, dirname, isAbsolute, resolve } from 'node:path'
import { limits } from '../../protocol/base/limits.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { dialects, type Dialect } from '../../protocol/rules/jobs/job.ts'
import {
  describeFault,
  noDirectives,
  readDirectives,
  type Directives,
  type DirectivesRefusal,
} from '../../protocol/scripts/directives.ts'
import type { WholeOptions } from '../../protocol/scripts/explain-rows.ts'
import { withInterpreter } from '../../protocol/scripts/interpreter.ts'
import {
  joinJobOptions,
  overrideJobOptions,
  type JobOptions,
} from '../../protocol/scripts/options/job-options.ts'
import { ownOptionNames, readOwnOption } from '../../protocol/scripts/options/native-options.ts'
import type { DirectiveFault } from '../../protocol/scripts/options/reading.ts'
import { splitWords } from '../../protocol/scripts/options/script-lines.ts'
import { asksOf, wrongAnswers } from '../../protocol/scripts/site-templates.ts'
import type { Arguments } from '../base/arguments.ts'
import { readAtMost, type BoundedRead } from '../base/bounded-read.ts'
import type { Context } from '../base/command.ts'
import { failure, usageFailure } from '../base/failure.ts'
import { withNodeSize } from './node-size.ts'
import { scriptText, type ScriptText } from './script-text.ts'
import { siteDefaults } from './site-defaults.ts'
import { siteTemplate } from './site-template.ts'

export interface Work {
  readonly script: string
  /** See script-text.ts. */
  readonly isUtf8: boolean
  readonly args: readonly string[]
  readonly fallbackName: string
  /** The directory to which inputs named in the script are relative. */
  readonly scriptDirectory: string
  readonly directives: Directives
}

/** Thrown for the faults of a script. The caller adds the context. */
export class ScriptRefused extends Error {
  override name = 'ScriptRefused'
  readonly file: string
  readonly script: string
  readonly faults: readonly DirectiveFault[]
  readonly understood: Directives | undefined

  constructor(file: string, script: string, { faults, understood }: DirectivesRefusal) {
    super(`${file} has ${faults.length} faults`)
    this.file = file
    this.script = script
    this.faults = faults
    this.understood = understood
  }
}

/** @throws ScriptRefused, and usage failures */
export async function readWork(context: Context): Promise<Work> {
  const { args, terminal } = context
  const template = args.value('template')
  const [file, ...scriptArgs] =
    template === undefined ? args.words : [siteTemplate(context.directory, template), ...args.words]
  if (args.rest !== undefined) {
    const [command] = args.rest
    if (command === undefined) throw usageFailure('expected a command after --')
    if (template !== undefined) {
      throw usageFailure('--template and a command after -- exclude each other')
    }
    return {
      script: '#!/bin/sh\nexec "$@"\n',
      isUtf8: true,
      args: args.rest,
      fallbackName: basename(command),
      scriptDirectory: terminal.cwd,
      directives: noDirectives,
    }
  }
  if (file === undefined) {
    throw usageFailure(
      "expected a script, or a command after --. 'gridnode help submit' shows both.",
    )
  }
  const fromStdin = file === '-'
  const { text: script, isUtf8 } = readScript(file, fromStdin ? 0 : resolve(terminal.cwd, file))
  const directives = await withNodeSize(context, (node) =>
    readDirectives(script, {
      dialect: dialectNamed(args.value('dialect')),
      said: commandLineOptions(args),
      node,
    }),
  )
  for (const [name, fault] of Object.entries(wrongAnswers(asksOf(script), args.given))) {
    throw usageFailure(`${name}: ${fault}`)
  }
  if (!directives.ok) throw new ScriptRefused(file, script, directives.refusal)
  const own = splitWords(directives.value.switches.scriptArguments ?? '', { comments: false })
  if (!own) throw usageFailure(`${file}: -F: a quote is not closed`)
  return {
    script: withInterpreter(script, directives.value),
    isUtf8,
    args: [...own, ...scriptArgs],
    fallbackName: fromStdin ? 'stdin' : basename(file),
    scriptDirectory:
      fromStdin || template !== undefined ? terminal.cwd : dirname(resolve(terminal.cwd, file)),
    directives: directives.value,
  }
}

/** The first faults, for people. */
export function refusedText({ file, faults: all }: ScriptRefused): string {
  const faults = all.slice(0, 20).map((fault) => `  ${describeFault(fault)}`)
  const more = all.length - faults.length
  if (more > 0) faults.push(`  and ${more} more`)
  return `${file} was not submitted:\n${faults.join('\n')}`
}

export function dialectNamed(word: string | undefined): Dialect | undefined {
  if (word === undefined) return undefined
  const dialect = dialects.find((one) => one === word)
  if (dialect) return dialect
  throw usageFailure(`--dialect: expected one of ${dialects.join(', ')}, got '${word}'`)
}

function readScript(shown: string, source: string | number): ScriptText {
  let read: BoundedRead
  try {
    read = readAtMost(source, limits.scriptBytes)
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    if (code === 'ENOENT') {
      throw usageFailure(`there is no script ${shown}; to run a command write: submit -- ${shown}`)
    }
    if (code === 'EISDIR') throw usageFailure(`${shown} is a directory, expected a script`)
    throw failure('no_script', `the script ${shown} cannot be read: ${message}`)
  }
  if ('tooLarge' in read) {
    throw usageFailure(
      `the script ${shown} has ${read.tooLarge}, at most ` +
        `${formatBytes(limits.scriptBytes)} are taken; bring data with --in`,
    )
  }
  const script = scriptText(read.bytes)
  if (script) return script
  throw usageFailure(
    `${shown} is no text. To run a program: submit --in ${shown} -- ./${basename(shown)}`,
  )
}

/**
 * The path that a task sees as its directory; undefined: where its host puts it. A script that asks
 * for the directory it was submitted from finds its files there. Any other absolute path is shown
 * to the task under that name, if the host can do that.
 */
export function directorySeen(asked: string | undefined, cwd: string): string | undefined {
  if (asked === undefined) return undefined
  const named = asked.replace(/^\$\{?PWD\}?/, cwd)
  if (resolve(cwd, named) === resolve(cwd)) return undefined
  if (isAbsolute(named)) return resolve(named)
  throw usageFailure(
    `the working directory ${asked} is not honoured: a task starts in a ` +
      'directory of its own; bring files with --in, and change the directory in the script',
  )
}

export function wholeOptions(context: Context, directives: Directives): WholeOptions {
  const commandLine = commandLineOptions(context.args)
  const site = siteDefaults(context.directory)
  const scripted = overrideJobOptions(site, directives.options)
  return { site, commandLine, merged: overrideJobOptions(scripted, commandLine) }
}

function commandLineOptions(args: Arguments): JobOptions {
  const found: JobOptions[] = []
  for (const name of ownOptionNames) {
    for (const text of args.list(name)) {
      const read = readOwnOption(name, text)!
      if (!read.ok) throw usageFailure(`--${name}: ${read.refusal.detail}`)
      found.push(read.value)
    }
  }
  if (args.flag('hold')) found.push({ hold: true })
  return joinJobOptions(found)
}

/** Shown on each side of the fault in an expression. */
const excerptCharacters = 60

/** Loaded only for a job with an expression. The node checks it again. */
export async function checkExpressions({ requirements, rank }: JobOptions): Promise<void> {
  if (requirements === undefined && rank === undefined) return
  const language = await import('../../protocol/rules/jobs/requirements.ts')
  const check = (
    option: string,
    text: string,
    compile: typeof language.compileRank | typeof language.compileRequirement,
  ): void => {
    const compiled = compile(text)
    if (compiled.ok) return
    const { position, detail } = compiled.refusal
    const from = Math.max(0, position - excerptCharacters)
    const to = position + excerptCharacters
    const before = from > 0 ? '...' : ''
    const excerpt =
      before + text.slice(from, to).replaceAll('\n', ' ') + (to < text.length ? '...' : '')
    const mark = `${' '.repeat(before.length + position - from)}^`
    throw usageFailure(`--${option}: ${detail}\n  ${excerpt}\n  ${mark}`)
  }
  if (requirements !== undefined) check('require', requirements, language.compileRequirement)
  if (rank !== undefined) check('rank', rank, language.compileRank)
}
