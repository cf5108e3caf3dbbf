// Inspects paths of the submitting machine.

import { lstatSync, readlinkSync, statSync, type Stats } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { ancestorsOf } from '../../protocol/rules/jobs/roots.ts'

/** A symbolic link and its destination. Neither path leads through another link. */
export interface PassedLink {
  readonly path: string
  readonly target: string
}

/** As Linux limits the links in one path. */
export const linksFollowedMax = 40

/** Returns undefined if the call throws, as it does for a missing or unreadable file. */
export function attempt<T>(call: () => T): T | undefined {
  try {
    return call()
  } catch {
    return undefined
  }
}

export function statusOf(path: string): Stats | undefined {
  return attempt(() => statSync(path, { throwIfNoEntry: false }))
}

export function existingParent(path: string): string {
  let parent = dirname(path)
  while (parent !== '/' && !statusOf(parent)?.isDirectory()) parent = dirname(parent)
  return parent
}

/** Returns the paths and all their ancestors. */
export function withDirectoriesAbove(paths: Iterable<string>): Set<string> {
  const all = new Set<string>()
  for (const path of paths) {
    for (let at = path; !all.has(at); at = dirname(at)) all.add(at)
  }
  return all
}

/** Resolves an absolute path that may not exist, and lists the links that it leads through. */
export function resolveLinks(path: string): { real: string; links: readonly PassedLink[] } {
  const links: PassedLink[] = []
  let followed = 0
  const follow = (absolute: string): string =>
    absolute.split('/').reduce((parent, name) => {
      const next = join(parent, name)
      if (!isLink(next) || ++followed > linksFollowedMax) return next
      const content = readlinkSync(next)
      const target = follow(content.startsWith('/') ? content : `${parent}/${content}`)
      links.push({ path: next, target })
      return target
    }, '/')
  return { real: resolve(follow(path)), links }
}

let knownLinks: Map<string, boolean> | undefined

/** Runs synchronous work that changes no link, and examines each path only once for it. */
export function withKnownLinks<T>(work: () => T): T {
  const outer = knownLinks
  knownLinks ??= new Map()
  try {
    return work()
  } finally {
    knownLinks = outer
  }
}

export function isLink(path: string): boolean {
  const result =
    knownLinks?.get(path) ??
    attempt(() => lstatSync(path, { throwIfNoEntry: false }))?.isSymbolicLink() ??
    false
  knownLinks?.set(path, result)
  return result
}

export function isOwn(status: { readonly uid: number | bigint } | undefined): boolean {
  return status !== undefined && Number(status.uid) === process.getuid?.()
}

/** Returns whether every user of this machine may read the path. */
export function isWorldReadable(path: string): boolean {
  const modeOf = (one: string): number => statusOf(one || '/')?.mode ?? 0
  return (modeOf(path) & 0o004) !== 0 && ancestorsOf(path).every((one) => modeOf(one) & 0o001)
}
