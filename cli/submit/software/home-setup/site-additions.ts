// Determines what the home's scheduler adds to a job when it starts, from the text of its prologs
// and the findings of the probe. No prolog is run here, because it may create or remove directories.

import { basename } from 'node:path'
import type {
  Addition,
  ProbedAdditions,
} from '../../../../protocol/rules/jobs/platform/home-facts.ts'
import { scanJob } from '../../../../protocol/scripts/shell/scan-job.ts'
import type { Context } from '../../../base/command.ts'
import { openOwnerScheduler, type OwnerScheduler } from '../../../jobs/native/owner-scheduler.ts'
import { localFiles } from '../../local-files.ts'
import { textOf } from '../file-lookup.ts'

export interface KnownAddition extends Addition {
  /** Whether it replaces a value of the submission. Only a prolog's text shows that. */
  readonly replaces: 'always' | 'never' | 'unknown'
}

export interface SiteAdditions {
  /** [FACT-2] Absent without current findings of the probe. */
  readonly known?: readonly KnownAddition[]
  /** The variables that a prolog sets or unsets. */
  readonly variables: ReadonlySet<string>
  /** A prolog or plugin may set others. */
  readonly maySetOthers: boolean
  /** The text of all prologs, which names the directories that they create. */
  readonly text: string
  /** A prolog or plugin may create others. */
  readonly mayCreateOthers: boolean
  readonly privateDirectories: readonly string[]
}

type JobStart = Awaited<ReturnType<NonNullable<OwnerScheduler['dialect']['jobStart']>>>

interface Prolog {
  readonly text: string
  /** The text shows all that the program does. */
  readonly isComplete: boolean
}

/** Users cannot read the hooks of PBS, or the job starters and wrappers on other nodes. */
const unknownStart: JobStart = {
  exporting: [],
  preparing: [],
  hasPlugins: true,
  privateDirectories: [],
}

/** No digest shows a change of a prolog that is unreadable, or of the programs that it runs. */
const opaqueMsMax = 30 * 86_400_000

/** These run no other program, and print no line that a scheduler would apply. */
const plainCommands = new RegExp(
  '^(\\[\\[?|test|:|true|false|exit|return|set|export|unset|local|cd|umask|ulimit|mkdir|install|' +
    'chmod|chown|chgrp|ln|rm|touch|id|whoami|hostname|date|nproc|expr|basename|dirname|mktemp|logger)$',
)

/** Returns undefined if the site is no cluster. */
export async function siteAdditions(
  context: Context,
  scheduler: string,
  probed?: ProbedAdditions,
): Promise<SiteAdditions | undefined> {
  const { nativeDialectOf } = await import('../../../../node/scheduler/native/observe.ts')
  if (!nativeDialectOf(scheduler)) return undefined
  const { dialect, shell, signal } = await openOwnerScheduler(context, scheduler)
  // This machine may lack the scheduler's commands. Any addition is then possible.
  const start = await dialect.jobStart?.(shell, signal).catch(() => undefined)
  return additionsOf(start ?? unknownStart, probed, context.terminal.nowEpochMs())
}

export function additionsOf(
  start: JobStart,
  probed?: ProbedAdditions,
  nowEpochMs = 0,
): SiteAdditions {
  const exporting = start.exporting.map(readProlog)
  const all = [...exporting, ...start.preparing.map(readProlog)]
  const code = exporting.map(({ text }) => text).join('\n')
  const isOpaque = exporting.some(({ isComplete }) => !isComplete)
  const isCurrent =
    probed !== undefined &&
    probed.digest === start.digest &&
    !(isOpaque && nowEpochMs > probed.epochMs + opaqueMsMax)
  const written = variablesIn(code)
  // The scheduler itself sets TMPDIR, as that of any host does.
  const setsTemporary =
    start.hasPlugins ||
    isOpaque ||
    start.privateDirectories.length > 0 ||
    written.includes('TMPDIR')
  const found = isCurrent
    ? probed.variables.filter(({ name }) => name !== 'TMPDIR' || setsTemporary)
    : []
  return {
    ...(isCurrent && { known: found.flatMap((one) => confirmed(one, code) ?? []) }),
    variables: new Set([...written, ...found.map(({ name }) => name)]),
    maySetOthers: (start.hasPlugins && !isCurrent) || isOpaque,
    text: all.map(({ text }) => text).join('\n'),
    mayCreateOthers: start.hasPlugins || all.some(({ isComplete }) => !isComplete),
    privateDirectories: start.privateDirectories,
  }
}

/** Returns undefined if the prologs' text suggests another value for other jobs than the probe's. */
function confirmed(addition: Addition, code: string): KnownAddition | undefined {
  const { name, kind, value } = addition
  if (kind === 'unknown') return undefined
  const settings = code.split('\n').filter((line) => variablesIn(line).includes(name))
  if (settings.length === 0) return { ...addition, replaces: 'unknown' }
  const reading = new RegExp(`\\$\\{?${name}\\b`)
  const keepsOwn = new RegExp(`\\$\\{${name}:?[-=]|(\\[|\\btest) .*${reading.source}`).test(code)
  const literal = new RegExp(
    `\\b${name}=(\\$\\{${name}:?-)?["']?${RegExp.escape(value)}\\}?(["'\\s;]|\\\\n|$)`,
  )
  // An indented line may be in a branch.
  const isFixed = (line: string): boolean =>
    literal.test(line) && (keepsOwn || /^(echo|printf|export) /.test(line))
  const isSame = {
    constant: settings.every(isFixed),
    scratch:
      settings.length === 1 || settings.every((line) => /JOB_?ID/.test(line) || reading.test(line)),
    task_cpus: settings.every(
      (line) => /CPUS_PER_TASK|=\W{0,2}\$\{?[a-z]/.test(line) || literal.test(line),
    ),
    node_cpus: settings.length === 1 && !/=["']?\d/.test(settings[0]!),
  }[kind]
  return isSame ? { ...addition, replaces: keepsOwn ? 'never' : 'always' } : undefined
}

/** A prolog that exists only on the compute nodes has no text. */
function readProlog(path: string): Prolog {
  const script = textOf(path)
  if (!/^#!.*\b(ba|da|k|z)?sh\b/.test(script)) return { text: script, isComplete: false }
  const scan = scanJob({ script, args: [], directory: '/', env: {}, files: localFiles(() => true) })
  const isPlain = ([program = '', ...args]: readonly string[]): boolean =>
    /^(echo|printf)$/.test(basename(program))
      ? !/^(-\w+ )?((export|unset) +\w*)?[*%]/.test(args.join(' '))
      : plainCommands.test(basename(program))
  return {
    text: scan.scripts.flatMap(({ lines }) => lines.map(({ text }) => text)).join('\n'),
    isComplete: scan.incomplete === undefined && scan.commands.every(({ words }) => isPlain(words)),
  }
}

/** Includes the variables of every branch, and those that the prolog exports only for itself. */
function variablesIn(text: string): string[] {
  const assignment =
    /(?:\b|\\n)(?:export|unset|setenv)\s+["']?(\w+)|\b(?:echo|printf)\s+["']?(\w+)=/g
  return [...text.matchAll(assignment)].map(([, exported, printed]) => (exported ?? printed)!)
}
