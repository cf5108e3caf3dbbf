// [HOST-21] Finds the results to which a plain run may have given attributes that do not travel: an ACL,
// a group or a special mode bit.

import type { Stats } from 'node:fs'
import type { FileUses } from '../../protocol/rules/jobs/data/file-uses.ts'
import { modeFlags, numberedParts } from '../../protocol/rules/jobs/data/lookups.ts'
import {
  directoryModeOf,
  fileModeOf,
  lostBitsOf,
  setgidBit,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { ancestorsOf, treePathOf } from '../../protocol/rules/jobs/roots.ts'
import { aclEntries, aclOf, aclTags, attributeNamesOf } from '../base/file-modes.ts'
import { attempt } from '../submit/local-paths.ts'
import { layoutOf } from '../submit/share/share.ts'
import { hasDeleted } from './check/validation/verdict.ts'
import type { Origin } from './entry-origins.ts'
import { isForeign } from './foreign-files.ts'
import type { Merge } from './merge-state.ts'
import { localPath, statusOf } from './result-paths.ts'
import { fileOf } from './tree-entries.ts'

/** A new entry, and the mode that the task has set or asked for. */
interface Copy extends Pick<Origin, 'location' | 'flags'> {
  readonly mode: number
  readonly isSet: boolean
  /** The bits of that mode which the entry gets here. */
  readonly kept: number
  readonly heritage: Heritage
}

/** Returns a test of whether a result may have got such attributes along with the mode of an input. */
export function openCopyTest(merge: Merge, uses: FileUses): (path: string, copy: Copy) => boolean {
  const layout = layoutOf(merge.share)
  const inputOf = (location: string): Input | [] => {
    const status = uses.has(location, 'opened', 'listed') && attempt(() => statusOf(location))
    if (!status || status.isSymbolicLink()) return []
    let acl: string | undefined
    const readAcl = (): string => (acl ??= namedEntries(aclOf(location, 'access')))
    return { status, isSent: merge.sent.has(treePathOf(layout, location) ?? ''), readAcl }
  }
  let opened: Input[] | undefined
  let byMode: Map<number, Input[]> | undefined
  let inLayers: Map<number, Input[]> | undefined
  let byDigest: Map<string, unknown[]> | undefined
  return (path, { location: source, flags, mode, isSet, kept, heritage }) => {
    const [file, location] = [fileOf(merge.returned.get(path)), localPath(merge.share, path)]
    opened ??= uses.paths.flatMap(inputOf)
    byMode ??= Map.groupBy(opened, ({ status }) =>
      (status.isFile() ? fileModeOf : directoryModeOf)(status.mode),
    )
    const inputs = (byMode.get(mode) ?? []).filter(
      ({ status, isSent }) =>
        status.isFile() === !!file && (isSent || status.size === file?.sizeBytes),
    )
    if (inputs.some(({ status }) => lostBitsOf(status.mode) & (isSet ? 0o7777 : 0o1777)))
      return true
    // [HOST-22] At a host, everyone may read the files of a layer, and at most the owner may write.
    if (inputs.length === 0 && file?.sizeBytes && (mode & 0o466) === 0o444) {
      inLayers ??= Map.groupBy(
        opened.filter(({ status, isSent }) => !isSent && status.isFile()),
        ({ status }) => status.size,
      )
      const sources = inLayers.get(file.sizeBytes) ?? []
      if (sources.some(({ status }) => (status.mode ^ mode) & kept)) return true
    }
    if (inputs.length > 0 || !(flags & modeFlags.replacesAcl))
      return isSet && mayBeCopy(flags, heritage, inputs, merge.local(path)?.status)
    if (namedEntries(heritage.acl) === '') return false
    // A file from /tmp would lack the inherited ACL, but not a result, as after `sed -i` or `cp -p`.
    if (source !== location) return !uses.has(location, 'deleted')
    byDigest ??= Map.groupBy(merge.tree.files, ({ digest }) => digest)
    return (byDigest.get(file?.digest ?? '')?.length ?? 0) < 2
  }
}

/** `chmod 755` may clear the bits that a host's copy lacks, and `chmod g+w` would keep them. */
export function changedSpecialModes({ share, sent, local, tree }: Merge, uses: FileUses): string[] {
  const setgid = new Set(tree.directoryModes?.flatMap((one) => (one.isSetgid ? one.path : [])))
  const layout = layoutOf(share)
  return uses.paths.flatMap((line) => {
    const [bits, location] = numberedParts(line)
    const path = bits & modeFlags.isSet && uses.has(line, 'mode') && treePathOf(layout, location)
    const status = path && sent.has(path) && attempt(() => local(path))?.status
    if (!status || (status.isFile() && hasDeleted(uses, location))) return []
    const hasLostSetgid = status.isDirectory() && status.mode & setgidBit && !setgid.has(path)
    return lostBitsOf(status.mode) || hasLostSetgid ? path : []
  })
}

/** Returns the directories in which the task has created an entry after it removed their setgid bit. */
export function filledWithoutSetgid(uses: FileUses): Set<string> {
  const cleared = new Map<string, number>()
  for (const line of uses.paths) {
    const [bits, location] = numberedParts(line)
    if (bits & modeFlags.clearsSetgid && uses.has(line, 'mode'))
      cleared.getOrInsert(location, uses.positionOf(line, 'mode'))
  }
  const isEarlier = (directory: string, path: string): boolean =>
    (cleared.get(directory) ?? Infinity) < uses.positionOf(path, 'created', 'written', 'appended')
  const paths = cleared.size > 0 ? uses.paths : []
  return new Set(paths.flatMap((path) => ancestorsOf(path).filter((one) => isEarlier(one, path))))
}

/** What a new entry gets from its directory. */
export interface Heritage {
  readonly acl: Buffer
  readonly gid: number | undefined
  readonly isSetgid: boolean
}

interface Input {
  readonly status: Stats
  readonly isSent: boolean
  readAcl(): string
}

export function hasAttributes(location: string): boolean {
  const names = attributeNamesOf(location) ?? []
  return isForeign({ location }) || names.some((name) => /^(user\.|system\.posix_acl)/.test(name))
}

export function heritageOf(location: string): Heritage {
  const parent = ancestorsOf(location).findLast((one) => attempt(() => statusOf(one))) ?? '/'
  const status = statusOf(parent)!
  const isSetgid = (status.mode & setgidBit) !== 0
  return {
    acl: aclOf(parent, 'default'),
    gid: isSetgid ? status.gid : process.getegid?.(),
    isSetgid,
  }
}

export function isSameHeritage(first: Heritage, second: Heritage): boolean {
  return first.gid === second.gid && first.acl.equals(second.acl)
}

/** A moved directory is created again. */
export function keepsAcl(directory: string, { acl }: Heritage): boolean {
  return (
    aclOf(directory, 'default').equals(acl) &&
    namedEntries(aclOf(directory, 'access')) === namedEntries(acl)
  )
}

/**
 * `cp -p` and `sed -i` pass on the ACL and the group of an input with its mode.
 *
 * @param inputs those that the task has opened, and that have the mode of the result
 * @param replaced keeps its group
 */
function mayBeCopy(
  flags: number,
  { acl, gid }: Heritage,
  inputs: readonly Input[],
  replaced: Stats | undefined,
): boolean {
  const [inherited, replacesAcl] = [namedEntries(acl), (flags & modeFlags.replacesAcl) !== 0]
  const groups = process.getgroups?.() ?? []
  return inputs.some(({ status, readAcl }) => {
    const acl = readAcl()
    const isGroupRelevant = ((status.mode >> 3) ^ status.mode) & 0o6
    const hasOtherGroup = status.gid !== (replaced?.gid ?? gid) && groups.includes(status.gid)
    return (acl !== inherited && (acl !== '' || replacesAcl)) || (isGroupRelevant && hasOtherGroup)
  })
}

/** Describes the entries of an ACL that the mode does not show. */
function namedEntries(acl: Buffer): string {
  const [{ owner, mask, others }, entries] = [aclTags, aclEntries(acl)]
  if (!entries.some(({ tag }) => tag === mask)) return ''
  return JSON.stringify(entries.filter(({ tag }) => ![owner, mask, others].includes(tag)))
}
