// [MISS-1] Defines the record of a task's lookups, from which its owner determines whether the task
// needed a file that was not sent. The record is a claim of the host, and grants it nothing.

import type { JobDocument } from '../job.ts'
import { dataDirectory } from './data-list.ts'

/** A job with this variable asks its host for the record. Released hosts merely set it. */
export const lookupsVariable = 'GRIDNODE_RECORD_LOOKUPS'
export const lookupsPath = `${dataDirectory}/lookups`
export const lookupsBytesMax = 2 * 1024 * 1024
const lookupsMax = 20_000
const pathLengthMax = 4_096

/**
 * `missing`: a path was not found. `listed`: a directory was read. `imported`: it was read in the way
 * in which Python searches for modules. `created`: a directory was created.
 * `unwritable`: a write failed. `traced`: a program could not attach to another, because
 * the recorder had. `incomplete`: the record has reached a limit. The last two have the path `/`.
 */
export const lookupKinds = [
  'missing',
  'listed',
  'imported',
  'created',
  'unwritable',
  'traced',
  'incomplete',
] as const

export interface Lookup {
  readonly kind: (typeof lookupKinds)[number]
  /** Absolute, but not normalized. */
  readonly path: string
}

const controlBytes: Readonly<Record<string, number>> = { t: 9, n: 10, v: 11, f: 12, r: 13 }
const incomplete: Lookup = { kind: 'incomplete', path: '/' }

export function asksForLookups({ environment, seen_at: seenAt }: JobDocument): boolean {
  return seenAt !== undefined && environment.some(({ name }) => name === lookupsVariable)
}

/** Parses lines of a kind and a path with C escapes. Ignores other lines, and an unfinished one. */
export function parseLookups(text: string): Lookup[] {
  const lookups = new Map<string, Lookup>()
  for (const line of text.split('\n').slice(0, -1)) {
    const kind = lookupKinds.find((one) => line.startsWith(`${one} /`))
    if (!kind || line.length > 4 * pathLengthMax) continue
    if (lookups.size === lookupsMax) return [...lookups.values(), incomplete]
    const path = unescaped(line.slice(kind.length + 1))
    if (path.length <= pathLengthMax && !path.includes('\0'))
      lookups.set(kind + path, { kind, path })
  }
  return [...lookups.values(), ...(text.length >= lookupsBytesMax ? [incomplete] : [])]
}

function unescaped(text: string): string {
  if (!text.includes('\\')) return text
  const bytes = Array.from(text.matchAll(/\\([0-7]{1,3})|\\(.)|./gs), ([plain, octal, letter]) => {
    if (octal !== undefined) return Number.parseInt(octal, 8)
    return letter === undefined
      ? plain.charCodeAt(0)
      : (controlBytes[letter] ?? letter.charCodeAt(0))
  })
  return new TextDecoder().decode(Uint8Array.from(bytes))
}
