// Determines what the home's scheduler adds to a job when it starts, from the text of its prologs.
// No prolog is run, because it may create or remove directories.

import { basename } from 'node:path'
import { scanJob } from '../../../protocol/scripts/shell/scan-job.ts'
import type { Context } from '../../base/command.ts'
import { openOwnerScheduler, type OwnerScheduler } from '../../jobs/native/owner-scheduler.ts'
import { localFiles } from '../local-files.ts'
import { textOf } from '../software/file-lookup.ts'

export interface SiteAdditions {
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

/** These run no other program, and print no line that a scheduler would apply. */
const plainCommands = new RegExp(
  '^(\\[\\[?|test|:|true|false|exit|return|set|export|unset|local|cd|umask|ulimit|mkdir|install|' +
    'chmod|chown|chgrp|ln|rm|touch|id|whoami|hostname|date|nproc|expr|basename|dirname|mktemp|logger)$',
)

/** Returns undefined if the site is no cluster. */
export async function siteAdditions(
  context: Context,
  scheduler: string,
): Promise<SiteAdditions | undefined> {
  const { nativeDialectOf } = await import('../../../node/scheduler/native/observe.ts')
  if (!nativeDialectOf(scheduler)) return undefined
  const { dialect, shell, signal } = await openOwnerScheduler(context, scheduler)
  // This machine may lack the scheduler's commands. Any addition is then possible.
  const start = await dialect.jobStart?.(shell, signal).catch(() => undefined)
  return additionsOf(start ?? unknownStart)
}

export function additionsOf(start: JobStart): SiteAdditions {
  const exporting = start.exporting.map(readProlog)
  const all = [...exporting, ...start.preparing.map(readProlog)]
  return {
    variables: new Set(exporting.flatMap(({ text }) => variablesIn(text))),
    maySetOthers: start.hasPlugins || exporting.some(({ isComplete }) => !isComplete),
    text: all.map(({ text }) => text).join('\n'),
    mayCreateOthers: start.hasPlugins || all.some(({ isComplete }) => !isComplete),
    privateDirectories: start.privateDirectories,
  }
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
