// [MISS-1] Defines the record of a task's lookups, from which its owner determines whether the task
// needed a file that was not sent. The record is a claim of the host, and grants it nothing.

import { limits } from '../../../base/limits.ts'
import { integer, optional, record, text, type Shaped } from '../../../base/shape.ts'
import type { JobDocument } from '../job.ts'
import { dataDirectory } from './data-list.ts'

/** A job with this variable asks its host for the record. Released hosts merely set it. */
export const lookupsVariable = 'GRIDNODE_RECORD_LOOKUPS'
export const lookupsPath = `${dataDirectory}/lookups`
/** [MISS-5] A task with this input runs without the recorder. `record.sh` has the same name. */
export const unrecordedName = '.gridnode-unrecorded'
export const lookupsBytesMax = 2 * 1024 * 1024
const lookupsMax = 20_000
const pathLengthMax = 4_096

/**
 * `missing`: a path was not found. `listed`: a directory was read. `imported`: it was read in the way
 * in which Python searches for modules. `created`: a directory was created.
 * `unwritable`: a write failed. `traced`: a program could not attach to another, because
 * the recorder had. `incomplete`: the record has reached a limit. The last two have the path `/`.
 * `home`: the task's HOME. `updated`: a file was read, and then rewritten. `claimed`: a directory was
 * created by a command that fails if it exists. `globbed`: a directory was read, probably by a shell.
 * `read`: a file with a watched name was opened for reading. `denied`: a write failed because of a mode.
 * `appended`: a file that the task has not read was opened for appending. `rewritten`: `/NAME`, if a
 * file with the name of such a file was also changed in another way. `directory`: where a task with
 * the option `moved` started.
 */
export const lookupKinds = [
  'missing',
  'listed',
  'imported',
  'created',
  'unwritable',
  'traced',
  'incomplete',
  'home',
  'updated',
  'claimed',
  'globbed',
  'read',
  'denied',
  'appended',
  'rewritten',
  'directory',
] as const

export interface Lookup {
  readonly kind: (typeof lookupKinds)[number]
  /** Absolute, but not normalized. */
  readonly path: string
}

const controlBytes: Readonly<Record<string, number>> = { t: 9, n: 10, v: 11, f: 12, r: 13 }
const incomplete: Lookup = { kind: 'incomplete', path: '/' }

/** The value of `lookupsVariable` lists the options that are set. */
export interface Check {
  /** Tasks at the job's home are recorded too. */
  readonly home: boolean
  /** [MISS-2] The owner's agent checks each task before its outcome is decided. */
  readonly waits: boolean
  /** [MISS-6] The job uses only sites that record, and those that it names. */
  readonly required: boolean
  /** [EARLY-5] A task that has missed a file fails, because it must not run again. */
  readonly fails: boolean
  /** The job has no `seen_at`, so its record names the directory that the host has chosen. */
  readonly moved?: boolean
}

const checkOptions = ['home', 'waits', 'required', 'fails', 'moved'] as const

/** [MISS-2] The report of an owner who has checked the lookups of a task. */
export const checkedShape = record({
  task: integer({ min: 0, max: limits.taskNumberMax }),
  /** What the task lacked, as a clause. */
  miss: optional(text({ bytesMax: 500 })),
  /** [MISS-5] 1 if the job's inputs now have it. */
  is_sent: optional(integer({ min: 1, max: 1 })),
  /** 1 if this is no report, and the owner needs more time for the job's tasks. */
  is_delayed: optional(integer({ min: 1, max: 1 })),
})
export type Checked = Shaped<typeof checkedShape>

export function checkOf(job: Pick<JobDocument, 'environment' | 'seen_at'>): Check | undefined {
  const words = job.environment.find(({ name }) => name === lookupsVariable)?.value.split(',')
  if (!words || (job.seen_at === undefined && !words.includes('moved'))) return undefined
  const [home = false, waits = false, required = false, fails = false] = checkOptions.map((one) =>
    words.includes(one),
  )
  return { home, waits, required, fails }
}

export function checkVariable(check: Check): { readonly name: string; readonly value: string } {
  return { name: lookupsVariable, value: ['1', ...checkOptions.filter((one) => check[one])].join() }
}

/** [NATIVE-14] Returns undefined if a file's name cannot be watched. `reduce.awk` has the same rule. */
export function watchedNameOf(name: string): string | undefined {
  return /^[\w.+=@:-]{1,60}$/.test(name) ? name.replaceAll(/\d+/g, '0') : undefined
}

/** Adds the names of the files whose reading is recorded, if the variables ask for a record. */
export function withWatchedNames<
  Variable extends { readonly name: string; readonly value?: string },
>(variables: readonly Variable[], names: readonly string[]): Variable[] {
  return variables.map((one) =>
    one.name === lookupsVariable ? { ...one, value: [one.value, ...names].join(',/') } : one,
  )
}

export function asksForLookups(job: JobDocument): boolean {
  return checkOf(job) !== undefined
}

/** [INHERIT-7] Returns the absolute paths of the files to which the task has only appended. */
export function appendedPaths(entries: readonly Lookup[]): ReadonlySet<string> {
  const pathsOf = (wanted: Lookup['kind']): string[] =>
    entries.flatMap(({ kind, path }) => (kind === wanted ? path : []))
  if (pathsOf('incomplete').length > 0) return new Set()
  const rewritten = new Set(pathsOf('rewritten'))
  return new Set(
    pathsOf('appended').filter((path) => !rewritten.has(path.slice(path.lastIndexOf('/')))),
  )
}

/** Parses lines of a kind and a path with C escapes. Ignores other lines, and an unfinished one. */
export function parseLookups(content: string): Lookup[] {
  const lookups = new Map<string, Lookup>()
  for (const line of content.split('\n').slice(0, -1)) {
    const kind = lookupKinds.find((one) => line.startsWith(`${one} /`))
    if (!kind || line.length > 4 * pathLengthMax) continue
    if (lookups.size === lookupsMax) return [...lookups.values(), incomplete]
    const path = unescaped(line.slice(kind.length + 1))
    if (path.length <= pathLengthMax && !path.includes('\0'))
      lookups.set(kind + path, { kind, path })
  }
  return [...lookups.values(), ...(content.length >= lookupsBytesMax ? [incomplete] : [])]
}

function unescaped(content: string): string {
  if (!content.includes('\\')) return content
  const bytes = Array.from(
    content.matchAll(/\\([0-7]{1,3})|\\(.)|./gs),
    ([plain, octal, letter]) => {
      if (octal !== undefined) return Number.parseInt(octal, 8)
      return letter === undefined
        ? plain.charCodeAt(0)
        : (controlBytes[letter] ?? letter.charCodeAt(0))
    },
  )
  return new TextDecoder().decode(Uint8Array.from(bytes))
}
