// Reads a job's script or command and merges its directives with the command-line options, for
// `submit`, `quote` and `explain`.

import { basename, dirname, resolve } from 'node:path'
import { readAtMost, type BoundedRead } from '../../node/system/bounded-read.ts'
import { limits } from '../../protocol/base/limits.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import {
  formatDirectiveError,
  noDirectives,
  readDirectives,
  type Directives,
  type DirectivesRefusal,
} from '../../protocol/scripts/directives.ts'
import { withInterpreter } from '../../protocol/scripts/interpreter.ts'
import {
  optionLayers,
  readGivenOptions,
  type GivenOptions,
  type OptionLayers,
} from '../../protocol/scripts/option-layers.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { optionSpellings } from '../../protocol/scripts/options/option-table.ts'
import type { DirectiveError } from '../../protocol/scripts/options/parser-state.ts'
import { splitWords } from '../../protocol/scripts/options/script-lines.ts'
import { promptErrors, promptsOf } from '../../protocol/scripts/site-templates.ts'
import { directorySeen } from '../../protocol/scripts/work-directory.ts'
import type { Arguments } from '../base/arguments.ts'
import type { Context } from '../base/command.ts'
import { failure, usageFailure } from '../base/failure.ts'
import { orUsageFailure } from './job-request.ts'
import { withNodeSize } from './node-size.ts'
import { scriptText, type ScriptSource, type ScriptText } from './script-text.ts'
import { siteDefaults } from './site-defaults.ts'
import { withSiteNames } from './site-names.ts'
import { siteTemplate } from './site-template.ts'

export interface Work {
  readonly script: string
  /** See script-text.ts. */
  readonly isUtf8: boolean
  readonly args: readonly string[]
  readonly fallbackName: string
  /** Base directory of relative input paths in the script. */
  readonly scriptDirectory: string
  readonly directives: Directives
  /** Absent for a command or a template. */
  readonly source?: ScriptSource
}

/** Thrown if a script has invalid directives. The caller adds the context. */
export class ScriptRefused extends Error {
  override name = 'ScriptRefused'
  readonly file: string
  readonly script: string
  readonly faults: readonly DirectiveError[]
  readonly understood: Directives | undefined

  constructor(file: string, script: string, { faults, understood }: DirectivesRefusal) {
    super(`${file} has ${faults.length} errors`)
    this.file = file
    this.script = script
    this.faults = faults
    this.understood = understood
  }
}

/**
 * @param known the script, if it has already been read
 * @throws ScriptRefused, or a usage failure
 */
export async function readWork(
  context: Context,
  command = 'submit',
  known?: ScriptText,
): Promise<Work> {
  const { args, terminal } = context
  const template = args.value('template')
  const found = template === undefined ? undefined : await siteTemplate(context, template)
  const [file, ...scriptArgs] = found ? [found.file, ...args.words] : args.words
  if (args.rest !== undefined) {
    const [program] = args.rest
    if (program === undefined) throw usageFailure('expected a command after --')
    if (template !== undefined) {
      throw usageFailure('--template and a command after -- are mutually exclusive')
    }
    return {
      script: '#!/bin/sh\nexec "$@"\n',
      isUtf8: true,
      args: args.rest,
      fallbackName: basename(program),
      scriptDirectory: terminal.cwd,
      directives: noDirectives,
    }
  }
  if (file === undefined) {
    throw usageFailure("expected a script, or a command after --. See 'gridnode help submit'.")
  }
  const fromStdin = file === '-'
  const { text: script, isUtf8 } =
    found?.text === undefined
      ? (known ?? readScript(file, fromStdin ? 0 : resolve(terminal.cwd, file), command))
      : { text: found.text, isUtf8: true }
  const { dialect, overrides } = commandLineOptions(args)
  const directives = await withNodeSize(context, (node) =>
    readDirectives(script, { dialect, overrides, node }),
  )
  for (const [name, error] of Object.entries(promptErrors(promptsOf(script), args.given))) {
    throw usageFailure(`${name}: ${error}`)
  }
  if (!directives.ok) throw new ScriptRefused(file, script, directives.refusal)
  const own = splitWords(directives.value.switches.scriptArguments ?? '', { comments: false })
  if (!own) throw usageFailure(`${file}: -F: unterminated quote`)
  return {
    script: withInterpreter(script, directives.value),
    isUtf8,
    args: [...own, ...scriptArgs],
    fallbackName: fromStdin ? 'stdin' : basename(file),
    scriptDirectory:
      fromStdin || template !== undefined ? terminal.cwd : dirname(resolve(terminal.cwd, file)),
    directives: directives.value,
    ...(!found && {
      source: { text: script, isUtf8, path: fromStdin ? undefined : resolve(terminal.cwd, file) },
    }),
  }
}

/** Like `readWork`, but reports invalid directives as a usage failure. */
export function readWorkOrFail(
  context: Context,
  command?: string,
  known?: ScriptText,
): Promise<Work> {
  return readWork(context, command, known).catch((error: unknown) => {
    throw error instanceof ScriptRefused ? usageFailure(refusedText(error)) : error
  })
}

/** Formats the first errors of a rejected script. */
export function refusedText({ file, faults: all }: ScriptRefused): string {
  const faults = all.slice(0, 20).map((error) => `  ${formatDirectiveError(error)}`)
  const more = all.length - faults.length
  if (more > 0) faults.push(`  and ${more} more`)
  return `${file} was not submitted:\n${faults.join('\n')}`
}

export function readScript(shown: string, source: string | number, command: string): ScriptText {
  let read: BoundedRead
  try {
    read = readAtMost(source, limits.scriptBytes)
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    if (code === 'ENOENT') {
      throw usageFailure(`script ${shown} not found; to run a command, use: ${command} -- ${shown}`)
    }
    if (code === 'EISDIR') throw usageFailure(`${shown} is a directory, expected a script`)
    throw failure('no_script', `cannot read script ${shown}: ${message}`)
  }
  if ('tooLarge' in read) {
    throw usageFailure(
      `script ${shown} is too large (${read.tooLarge}, limit ` +
        `${formatBytes(limits.scriptBytes)}); pass data with --in`,
    )
  }
  const script = scriptText(read.bytes)
  if (script) return script
  throw usageFailure(
    `${shown} is not a text file. To run a program, use: ${command} --in ${shown} -- ` +
      `./${basename(shown)}`,
  )
}

/** Returns the path under which a task sees its working directory; see `directorySeen`. */
export function taskDirectory({ workDirectory }: JobOptions, cwd: string): string | undefined {
  return orUsageFailure(directorySeen(workDirectory, cwd))
}

export async function mergedOptions(
  context: Context,
  directives: Directives,
): Promise<OptionLayers> {
  const commandLine = commandLineOptions(context.args).overrides
  const site = await siteDefaults(context)
  return withSiteNames(context, optionLayers({ site, script: directives.options, commandLine }))
}

export function commandLineOptions({ given }: Pick<Arguments, 'given'>): GivenOptions {
  const read = readGivenOptions(
    given.filter(({ name }) => name === 'dialect' || optionSpellings.has(name)),
  )
  for (const { name, detail } of read.errors) throw usageFailure(`--${name}: ${detail}`)
  return read
}

/** Number of characters shown on each side of an error in an expression. */
const excerptCharacters = 60

/**
 * Validates --require and --rank, loading the compiler only if needed. The daemon validates them
 * again.
 */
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
