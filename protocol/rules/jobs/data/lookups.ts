// [MISS-1] Defines the record of a task's lookups, from which its owner determines whether the task
// needed a file that was not sent. The record is a claim of the host, and grants it nothing.

import { limits } from '../../../base/limits.ts'
import { integer, oneOf, optional, record, text, type Shaped } from '../../../base/shape.ts'
import { checkOptions } from '../job-facts.ts'
import type { JobDocument } from '../job.ts'
import { commitReasons } from '../task-reason.ts'
import { dataDirectory } from './data-list.ts'

export const lookupsPath = `${dataDirectory}/lookups`
/** [MISS-11] This input has the order of the home's directories. The recorder has the same name. */
export const listingOrderName = '.gridnode-order'
/** [HOST-9] This input directory has compiled locales. `record.sh` has the same name. */
export const localesName = '.gridnode-locales'
/** [OUTSIDE-4] This file in `.gridnode` lets a task connect. The recorder has the same name. */
export const approvalName = 'record-approved'
export const listingOrderBytesMax = 16 * 1024 * 1024
/** These allow several lines for each of the 100,000 files of a tree. */
export const lookupsBytesMax = 64 * 1024 * 1024
export const lookupsMax = 750_000
const pathLengthMax = 4_096

/** A record has the first occurrence of each kind and path, in order. Of a listing, it has the last. */
export const lookupKinds = [
  /** `/`: the record has every kind of use. `/space`: it would have `exhausted`. `/modes`: also `mode` and `moved`. */
  'full',
  /** `/`: the record has reached a limit, or lacks a process. */
  'incomplete',
  /** `/EPOCH_MS`, by the node's clock: the following reads and listings were not earlier. */
  'time',
  /** The task's HOME. */
  'home',
  /** Where a task with the option `moved` started. */
  'directory',
  /** `/MILLISECONDS`: an estimate of the elapsed time that recording has added. */
  'cost',

  /** A path was not found. */
  'missing',
  /** The task tried to read, run or move such a file. */
  'needed',
  /** A directory was read: by a program, by a shell, or in Python's search for modules. */
  'listed',
  'globbed',
  'imported',
  /** [MISS-11] Its listings have shown this entry, of which only the name was sent. */
  'unsent',
  /** [SUPPLY-3] The task was stopped, because it needed the content of this private input. */
  'withheld',
  /** [MISS-13] The task has opened its own output file, and got what it had written in this run. */
  'streamed',
  /** A write failed, or a mode denied it. */
  'unwritable',
  'denied',
  /** `SOURCE//TARGET`: a rename or a link failed, because the paths are on different mounts. */
  'crossed',
  /** `/`: the task's file system or quota had no space at some time. */
  'exhausted',
  /** `/`: a program could not attach to another, because the recorder had. Or a setuid program. */
  'traced',
  /** This program died of an illegal instruction. */
  'illegal',
  /** [MISS-12] `/NAME` or `/NUMBER`: a foreign or unknown system call succeeded. */
  'foreign',
  /** [HOST-19] `/ERRNO/PATH`: a call failed with an error that describes the host. */
  'faulted',
  /** [HOST-20] `/SIGNAL/NAME`: a process died of a signal that the task did not send. */
  'killed',
  /** [OUTSIDE-1] `/PEER`: the task was stopped before it reached this outside peer. */
  'blocked',
  /** `/PEER`: a connection to a socket of its node was refused, because the socket was not the task's. */
  'unanswered',
  /** [PORT-4] `/PEER`: the task has connected to a port that its owner forwards. */
  'forwarded',
  /** [OUTSIDE-4] `/PEER`: the task waits before its first connection, or has made it. */
  'connecting',
  'connected',
  /**
   * [HOST-12] The task used an attribute of this file that does not travel. Or this program does.
   * `FILE/user.` means that the task listed the extended attributes.
   */
  'attribute',
  /** [HOST-13] A shell has found that it may write to this path. */
  'permitted',
  /** [HOST-21] `/BITS/PATH`: an entry was created with these permissions, unless `modeFlags` say otherwise. */
  'mode',
  /** `SOURCE//TARGET`: a rename or a link succeeded. */
  'moved',
  /** `LINK//PROGRAM`: the task has run a program through this link of the system. */
  'resolved',

  // The paths of the following kinds have no links or dots.
  /** The task read, ran, renamed or linked a file whose content it had not replaced before. */
  'opened',
  /** The task queried the status of such a file by its name, or of a directory that it had not created. */
  'examined',
  /** A file was created for writing without truncation. That counts as `opened`, unless it was then `emptied`, as by `sort -o`. */
  'overlaid',
  'emptied',
  /** A file was opened only for appending. */
  'appended',
  /** A file or link was created or changed in any other way. */
  'written',
  /** An entry was created by a call that fails if it exists. For a directory: by `mkdir` without `-p`. */
  'claimed',
  /** A directory was created. If by `mkdir -p`, it is also `ensured`, as is a file that `rm -f` deleted. */
  'created',
  'ensured',
  'locked',
  /** An entry was removed, renamed with all below it, or replaced by a rename. */
  'deleted',
] as const

export const modeFlags = {
  /** The task has changed the mode, as with `chmod`. Only the line of its own directory has the permissions. */
  isSet: 0o1000,
  /** Its thread had seen the mode of a result, and may have derived this one from it. */
  mayBeCopied: 0o2000,
  /** It has set the mode as an ACL. */
  replacesAcl: 0o4000,
  /** It has removed the setgid bit of a directory. */
  clearsSetgid: 0o10000,
}

export interface Lookup {
  readonly kind: (typeof lookupKinds)[number]
  /** Absolute, but not normalized. */
  readonly path: string
}

export const listingKinds: readonly Lookup['kind'][] = ['listed', 'globbed', 'imported']

const controlBytes: Readonly<Record<string, number>> = { t: 9, n: 10, v: 11, f: 12, r: 13 }
const kindsByName = new Map<string, Lookup['kind']>(lookupKinds.map((kind) => [kind, kind]))
const incomplete: Lookup = { kind: 'incomplete', path: '/' }

export type Check = Readonly<Record<(typeof checkOptions)[number], boolean>>

/** [MISS-2] The report of an owner who has checked the lookups of a task. */
export const checkedShape = record({
  task: integer({ min: 0, max: limits.taskNumberMax }),
  /** What the task lacked, as a clause. */
  miss: optional(text({ bytesMax: 500 })),
  /** [MISS-5] 1 if the job's inputs now have it. */
  is_sent: optional(integer({ min: 1, max: 1 })),
  /** [COMMIT-3] How a task whose script has succeeded fails, unless it runs again for `miss`. */
  fails: optional(record({ reason: oneOf(...commitReasons), detail: text({ bytesMax: 500 }) })),
  /** [OUTSIDE-4] 1 if the running task has missed nothing before its first connection. */
  may_connect: optional(integer({ min: 1, max: 1 })),
})
export type Checked = Shaped<typeof checkedShape>

export function checkOf({
  check,
  seen_at: seenAt,
}: Pick<JobDocument, 'check' | 'seen_at'>): Check | undefined {
  if (!check || (seenAt === undefined && !check.includes('moved'))) return undefined
  return Object.fromEntries(checkOptions.map((one) => [one, check.includes(one)])) as Check
}

/** [SUPPLY-6] The host of any other job fetches the offered files with the named ones. */
export function defersOffered(document: Pick<JobDocument, 'check' | 'seen_at'>): boolean {
  return checkOf(document)?.required === true
}

/** Returns the field of a job that requests this check. */
export function checkField(check: Partial<Check>): Required<Pick<JobDocument, 'check'>> {
  return { check: checkOptions.filter((one) => check[one]) }
}

/**
 * Returns where a checkpoint has the record of its runs. A host that merely passes the file on does
 * not change their number, so the gap is noticed.
 */
export function earlierLookupsPath(runs: number): string {
  return `${lookupsPath}-${runs}`
}

/** These inputs are for the recorder, and are no results. */
export function isGeneratedInput(path: string): boolean {
  return path === listingOrderName || path.startsWith(`${localesName}/`)
}

export function isListing(kind: string): boolean {
  return listingKinds.some((one) => one === kind)
}

/** Splits the path of a `crossed`, `moved` or `resolved` lookup. */
export function crossedPaths(path: string): [source: string, target: string] {
  const at = path.indexOf('//')
  return at < 0 ? [path, path] : [path.slice(0, at), path.slice(at + 1)]
}

/** Splits the path of a `faulted`, `killed` or `mode` lookup. */
export function numberedParts(path: string): [number: number, rest: string] {
  const [, digits = '0', rest = path] = /^\/(\d{1,4})(\/.*)$/s.exec(path) ?? []
  return [Number(digits), rest]
}

export function asksForLookups(job: JobDocument): boolean {
  return checkOf(job) !== undefined
}

/** Returns whether a record shows everything that its task did to files. */
export function isComplete(entries: readonly Lookup[]): boolean {
  const has = (wanted: Lookup['kind']): boolean => entries.some(({ kind }) => kind === wanted)
  return has('full') && !has('incomplete')
}

/** Parses lines of a kind and a path with C escapes. Ignores other lines, and an unfinished one. */
export function parseLookups(content: string): Lookup[] {
  const lookups = new Map<string, Lookup>()
  for (const line of content.split('\n').slice(0, -1)) {
    const kind = kindsByName.get(line.slice(0, Math.max(0, line.indexOf(' /'))))
    if (!kind) continue
    if (lookups.size === lookupsMax) return [...lookups.values(), incomplete]
    const path = line.length > 4 * pathLengthMax ? '' : unescaped(line.slice(kind.length + 1))
    const isValid = path !== '' && path.length <= pathLengthMax && !path.includes('\0')
    const lookup = isValid ? { kind, path } : incomplete
    const key = lookup.kind + lookup.path
    if (isListing(lookup.kind)) lookups.delete(key)
    lookups.set(key, lookup)
  }
  const uses = [...lookups.values()].flatMap((one): Lookup | [] => {
    if (one.kind !== 'overlaid') return one.kind === 'emptied' ? [] : one
    return lookups.has(`emptied${one.path}`) ? [] : { kind: 'opened', path: one.path }
  })
  return [...uses, ...(content.length >= lookupsBytesMax ? [incomplete] : [])]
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
