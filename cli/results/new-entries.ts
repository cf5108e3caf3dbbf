// [HOST-21] Gives each entry that a task has created the permissions of a plain run. A host knows no
// groups, and of a default ACL at most its effect on the mode. Where that leaves a doubt about who may
// read or write a result, it cannot be applied.

import { dirname } from 'node:path'
import { modeFlags } from '../../protocol/rules/jobs/data/lookups.ts'
import { setgidBit } from '../../protocol/rules/jobs/file-attributes.ts'
import { treePathOf } from '../../protocol/rules/jobs/roots.ts'
import {
  ownUmask,
  permittedIn,
  requestedMode,
  resultMode,
  setMode,
  setUserAttributes,
  userAttributesOf,
} from '../base/file-modes.ts'
import { layoutOf } from '../submit/share/share.ts'
import {
  changedSpecialModes,
  filledWithoutSetgid,
  hasAttributes,
  heritageOf,
  isSameHeritage,
  keepsAcl,
  openCopyTest,
  type Heritage,
} from './carried-attributes.ts'
import type { Downloads } from './download-results.ts'
import { openOrigins, type Origin } from './entry-origins.ts'
import { isHarmlessAt, reasonLines, tryPath, type Merge } from './merge-state.ts'
import type { Step } from './plan-merge.ts'
import { localPath, safePath, statusOf, treeParentsOf } from './result-paths.ts'
import { fileOf, type Entry } from './tree-entries.ts'

export interface NewEntry {
  readonly mode: number
  /** The record shows that the task has not carried the attributes of another file over to it. */
  readonly isFresh: boolean
}

export interface NewEntries {
  /** Returns undefined if the entry at this tree path is one that was sent. */
  at(path: string): NewEntry | undefined
  /** After `check`: the sent files that the task has both moved and changed, by their new paths. */
  readonly movedFrom: ReadonlyMap<string, string>
  /** Notes the doubts. Call this before any step is applied. */
  check(steps: readonly Step[]): Promise<void>
  /** Gives moved entries the extended attributes that `check` has read, and removes inherited setgid bits. */
  restoreAttributes(): void
}

const doubts = {
  mode: 'its mode may derive from one that the default ACL here would have changed',
  copy: 'it may have got the ACL, group or mode of an input here',
  place: 'it was created in a directory that has another default ACL or group here',
  special: 'the task has changed its mode without seeing all of it',
  setgid: 'the task has removed its setgid bit, and then created entries in it',
  move: 'the task has moved it, and it would lose its owner, ACL or extended attributes',
}

/** @param own the paths that count as sent, although the task has created them */
export function openNewEntries(
  merge: Merge,
  downloads: Downloads,
  own: ReadonlySet<string>,
): NewEntries {
  const { share, returned, record } = merge
  const uses = merge.uses?.has('/modes', 'full') ? merge.uses : undefined
  const originAt = uses && openOrigins(uses)
  const layout = layoutOf(share)
  const mask = record.umask ?? ownUmask()
  const sentAt = (location: string): Entry | undefined => {
    const path = treePathOf(layout, location)
    return path === undefined || own.has(path) ? undefined : merge.sent.get(path)
  }
  const movedFrom = new Map<string, string>()
  const attributes = new Map<string, ReadonlyMap<string, Buffer>>()
  const withoutSetgid = new Set<string>()
  const filled = uses && filledWithoutSetgid(uses)
  const permittedAt = openPermitted(downloads)
  const isCopy = uses && openCopyTest(merge, uses)
  const heritages = new Map<string, Heritage>()
  const heritageAt = (location: string): Heritage =>
    heritages.getOrInsertComputed(dirname(location), () => heritageOf(location))

  const judge = (path: string): (NewEntry & { doubt?: string }) | { doubt?: string } => {
    const entry = returned.get(path)
    if (!entry || entry.kind === 'link') return {}
    const location = localPath(share, path)
    const result = fileOf(entry) ?? { ...entry, executable: true }
    let origin: Origin | undefined = originAt?.(location)
    const sent = origin?.requested === undefined && sentAt(origin?.location ?? location)
    if (sent && sent.kind === entry.kind) {
      const isChanged = fileOf(sent)?.digest !== fileOf(entry)?.digest
      if (!origin || origin.location === location) return {}
      if (!isChanged) attributes.set(path, userAttributesOf(origin.location))
      if (entry.kind === 'directory')
        return keepsAcl(origin.location, heritageAt(location)) ? {} : { doubt: doubts.copy }
      // A further name is linked once both are in place.
      if (!isChanged || fileOf(entry)!.linkGroup) return {}
      if (!origin.isPathReused) {
        movedFrom.set(path, treePathOf(layout, origin.location)!)
        // The result is in place before it gets the inode, and must not lack these meanwhile.
        return hasAttributes(origin.location) ? { doubt: doubts.move } : {}
      }
      origin = originAt!(origin.location)
    }
    const [left, permitted] = [resultMode(result), permittedAt(path)]
    if (!origin) {
      const mode = permitted === undefined ? left : requestedMode(result, mask) & permitted
      return { mode, isFresh: false }
    }
    const { mode, isSet, given, isUsual, isInDoubt } = modeOf(origin, {
      isDirectory: entry.kind === 'directory',
      left,
      mask,
      permitted,
    })
    const heritage = heritageAt(location)
    const kept = isSet ? 0o777 : (permitted ?? ~mask & 0o777)
    const copy = { ...origin, mode: given, isSet, kept, heritage }
    const losesSetgid = heritage.isSetgid && (origin.flags & modeFlags.clearsSetgid) !== 0
    if (losesSetgid) withoutSetgid.add(path)
    const isFilled = filled!.has(location) || filled!.has(origin.location)
    const doubt =
      (isInDoubt && doubts.mode) ||
      (losesSetgid && isFilled && doubts.setgid) ||
      (!isSameHeritage(heritageAt(origin.location), heritage) && doubts.place) ||
      ((isSet || !isUsual) && isCopy!(path, copy) && doubts.copy)
    return { mode, isFresh: !isSet, ...(doubt && { doubt }) }
  }
  const known = new Map<string, ReturnType<typeof judge>>()
  return {
    movedFrom,
    at(path) {
      const judged = known.getOrInsertComputed(path, judge)
      return 'mode' in judged ? judged : undefined
    },
    restoreAttributes: () => restoreAttributes(merge, attributes, withoutSetgid),
    async check(steps) {
      const found = new Map<string, string>()
      for (const path of pathsToJudge(merge, steps)) {
        const { doubt } =
          (await tryPath(merge.unapplied, path, () => known.getOrInsertComputed(path, judge))) ?? {}
        if (doubt && !isHarmlessAt(merge, path)) found.set(path, doubt)
      }
      // A file that displaces another version is copied, even if the task has only moved it.
      for (const { path, aside } of steps) {
        const from = aside && originAt?.(localPath(share, path)).location
        if (from && from !== localPath(share, path) && sentAt(from) && hasAttributes(from))
          found.set(path, doubts.move)
      }
      for (const path of uses ? changedSpecialModes(merge, uses) : [])
        found.set(path, doubts.special)
      merge.notes.push(...reasonLines(merge, found))
    },
  }
}

/** Returns the results of these steps and the directories above them, except those that were sent. */
function pathsToJudge({ share, sent, returned }: Merge, steps: readonly Step[]): string[] {
  const paths = steps.flatMap(({ action, path, origin = path }) =>
    action === 'keep' ? [] : [...treeParentsOf(share, origin), origin],
  )
  return [...new Set(paths)].filter(
    (path) => returned.get(path)?.kind !== 'directory' || sent.get(path)?.kind !== 'directory',
  )
}

/** Returns what a default ACL leaves to a new entry at a tree path, if there is one. */
function openPermitted(downloads: Downloads): (path: string) => number | undefined {
  const probes = new Map<string, number | undefined>()
  const parents = new Map<string, number | undefined>()
  return (path) =>
    parents.getOrInsertComputed(dirname(path), () =>
      probes.getOrInsertComputed(downloads.directoryFor(path), permittedIn),
    )
}

function restoreAttributes(
  merge: Merge,
  attributes: ReadonlyMap<string, ReadonlyMap<string, Buffer>>,
  withoutSetgid: ReadonlySet<string>,
): void {
  const placeOf = (path: string): string | undefined =>
    merge.refused.has(path) || merge.unapplied.has(path) ? undefined : safePath(merge.share, path)
  for (const location of [...withoutSetgid].flatMap((path) => placeOf(path) ?? [])) {
    const status = statusOf(location)
    if (status?.isDirectory()) setMode(location, status.mode & 0o7777 & ~setgidBit)
  }
  const lost = new Map<string, string>()
  for (const [path, values] of attributes) {
    const location = values.size > 0 ? placeOf(path) : undefined
    if (location !== undefined && !setUserAttributes(location, values))
      lost.set(path, 'moved without its extended attributes')
  }
  merge.notes.push(...reasonLines(merge, lost))
}

interface Modes {
  readonly isDirectory: boolean
  /** The mode at the host, and the job's umask. */
  readonly left: number
  readonly mask: number
  /** What a default ACL here leaves. */
  readonly permitted: number | undefined
}

function modeOf({ flags, ...origin }: Origin, { isDirectory, left, mask, permitted }: Modes) {
  const usual = isDirectory ? 0o777 : 0o666
  const { requested = usual } = origin
  // A tree adds the owner's permissions.
  const unrequested = left & ~requested & (isDirectory ? 0o077 : 0o377)
  const isSet = (flags & modeFlags.isSet) !== 0 || unrequested !== 0
  const [given, isUsual] = [isSet ? left : requested, requested === usual]
  if (permitted === undefined) return { mode: left, isSet, given, isUsual, isInDoubt: false }
  const isInDoubt =
    ((flags & modeFlags.mayBeCopied) !== 0 &&
      mayDiffer({ given, host: ~mask, home: permitted, isSet })) ||
    // `mkdir -m` changes the mode only if it finds that the kernel has withheld a part.
    (isDirectory && !isSet && (left & ~permitted & (isUsual ? mask : 0o777)) !== 0)
  // A result that is applied despite a doubt must not be more open than either possibility.
  const mode = isSet ? left & (isInDoubt ? permitted | 0o700 : 0o777) : requested & permitted
  return { mode, isSet, given, isUsual, isInDoubt }
}

/**
 * Returns whether a mode that derives from a result's would be another one here. It would differ in the
 * bits that it has taken over: after `chmod +x`, but not after `chmod 600` or `chmod 660`.
 *
 * @param host the permissions that a new entry could have at the host
 * @param home those that it can have here
 */
function mayDiffer(modes: Record<'given' | 'host' | 'home', number> & { isSet: boolean }): boolean {
  const { given, host, home, isSet } = modes
  // At a creation, the ACL removes the surplus in any case.
  const inherited = (host ^ home) & ~(host ^ given) & (isSet ? 0o777 : home)
  return [0o060, 0o006].some((bits) => given & bits && inherited & bits)
}
