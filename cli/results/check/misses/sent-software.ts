// [SOFT-6] Decides whether a task that had its home's software used anything else in its place.

import type { Stats } from 'node:fs'
import { basename } from 'node:path'
import {
  inspectedBytesMax,
  isCredentialName,
  isLicenseName,
  mustNotLeave,
} from '../../../../node/packing/private-files.ts'
import { mayAccess } from '../../../../node/system/access.ts'
import { containerPrograms } from '../../../../protocol/rules/jobs/container-program.ts'
import { listingKinds, type Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import {
  systemLayerPath,
  unloadedDirectory,
  withheldDirectory,
} from '../../../../protocol/rules/jobs/platform/home-software.ts'
import { ancestorsOf, isInside, systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import { isOwn, resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import { isHarmless } from '../../../submit/share/harmless-paths.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { textOf } from '../../../submit/software/file-lookup.ts'
import { schedulerCommands } from '../../../submit/software/search.ts'
import { sends } from '../../../submit/software/site-layers/collect-layers.ts'
import type { SoftwareSnapshot } from '../../../submit/software/site-layers/sent-software.ts'
import { noticedBy } from './listings.ts'
import { isLackOfSystem, isSiteSoftware, nodeFiles, replacedCommands } from './system-files.ts'
import type { TaskView } from './task-view.ts'

type Layer = SoftwareSnapshot['layers'][number]

/** Lmod works without its caches, and the loader without optimized libraries. */
const optionalFiles = /\/(spiderT[^/]*|timestamp|system\.txt|glibc-hwcaps)$/
const entriesMax = 200_000
const changeTimes = new WeakMap<TaskView, Map<string, number>>()

/** `read`: the task may have used a file that changed after it was sent. */
export interface SoftwareMiss {
  readonly kind: Lookup['kind'] | 'read'
  readonly path: string
}

/** Returns the miss, `none`, or undefined if the other rules decide. */
export function softwareMiss(
  { kind, path }: Lookup,
  view: TaskView,
): SoftwareMiss | 'none' | undefined {
  const { record, rules, seen, startedEpochMs = Infinity } = view
  const { software } = record.snapshot ?? {}
  const isListing = listingKinds.includes(kind)
  const isUse = kind === 'opened' || kind === 'examined' || isListing
  if (software && isUse && isInChangedDirectory(path, software, view)) return { kind: 'read', path }
  if (!software || !(kind === 'missing' || kind === 'opened' || isListing)) return undefined
  // The host has created this link as it is here.
  if (kind === 'opened' && record.snapshot!.links?.includes(path)) return 'none'
  if (isInside(path, unloadedDirectory)) return { kind, path }
  if (path.startsWith(`${withheldDirectory}/`))
    return { kind, path: path.slice(withheldDirectory.length) }
  const status = nodeFiles.test(path) ? undefined : statusOf(path)
  if (!status) return undefined
  const real = kind === 'opened' ? path : resolveLinks(path).real
  if (software.probed.includes(real)) return 'none'
  if (isUnder(real, software.ofHost))
    return kind === 'missing' && status.isFile() && !isReplaced(path, view)
      ? { kind, path: real }
      : 'none'
  const layer = software.layers.find((one) => sends(one, real))
  const isSystem = systemDirectories.test(real)
  const isCopy = layer || (isSystem && software.layers.some((one) => one.path === systemLayerPath))
  if (kind === 'opened' && isCopy && grantsPrivileges(status)) return { kind: 'traced', path }
  const isOfSite =
    isUnder(real, software.trees) || (kind === 'missing' && !isSystem && isSiteSoftware(real, view))
  const own = [record.root, rules.home, ...(record.directories ?? []), ...view.layers]
  if (!layer && (isUnder(real, own) || !isOfSite)) return undefined
  if (isOptional(real, view) || replacedCommands.test(basename(path))) return 'none'
  if (isListing)
    return (
      (!isUnder(real, software.probed) && absentEntry({ kind, path: real }, layer, view)) || 'none'
    )
  if (layer && status.ctimeMs >= layer.listedEpochMs && (status.isFile() || kind === 'missing'))
    return status.ctimeMs < startedEpochMs ? { kind: 'read', path: real } : 'none'
  // The host has a file of its own at this path.
  if (kind === 'opened')
    return layer || isSystem || !status.isFile() ? 'none' : { kind: 'missing', path: real }
  const counts = status.isFile() || (!seen.has(path) && isLackOfSystem(path, view))
  return counts ? { kind, path: real } : 'none'
}

/** An entry was added, removed or replaced on the way to the path. Modulefiles are added every day. */
function isInChangedDirectory(path: string, software: SoftwareSnapshot, view: TaskView): boolean {
  const layer = software.layers.find((one) => sends(one, path))
  if (!layer || isUnder(path, software.probed) || isOptional(path, view)) return false
  const known = changeTimes.getOrInsertComputed(view, () => new Map())
  return ancestorsOf(`${path}/`).some((one) => {
    if (!isInside(one, layer.path)) return false
    const changedEpochMs = known.getOrInsertComputed(one, () => statusOf(one)?.ctimeMs ?? 0)
    return (
      changedEpochMs >= layer.listedEpochMs && changedEpochMs < (view.startedEpochMs ?? Infinity)
    )
  })
}

/** [HOST-6] A layer lacks the setuid and setgid bits, so the recorder cannot notice them. */
function grantsPrivileges(status: Stats): boolean {
  const isSetuid = (status.mode & 0o4000) !== 0 && !isOwn(status)
  const isSetgid = (status.mode & 0o2010) === 0o2010 && status.gid !== process.getegid?.()
  return status.isFile() && (isSetuid || isSetgid)
}

function isOptional(path: string, { rules }: TaskView): boolean {
  return isHarmless(path, rules.home) || optionalFiles.test(path)
}

/** The scheduler's directory may have other programs, which the host does not replace. */
function isReplaced(path: string, { openedNames }: TaskView): boolean {
  const name = basename(path)
  if (!/\/s?bin\/[^/]+$/.test(path)) return openedNames.has(name) || path.includes('/etc/')
  return schedulerCommands.test(name) || containerPrograms.some((one) => one === name)
}

/** Finds an entry that the task would have noticed here. Outside a layer, it had only the ways to the layers. */
function absentEntry(
  listing: Lookup,
  layer: Layer | undefined,
  view: TaskView,
): SoftwareMiss | undefined {
  const { seen, startedEpochMs = Infinity } = view
  const notices = noticedBy(listing)
  for (const { name } of readableEntries(listing.path, entriesMax)) {
    const path = `${listing.path}/${name}`
    const status = !seen.has(path) && !isOptional(path, view) && notices(path) && statusOf(path)
    if (!status) continue
    const createdMs = status.birthtimeMs || status.ctimeMs
    if (createdMs >= startedEpochMs) continue
    if (layer && createdMs >= layer.listedEpochMs) return { kind: 'read', path }
    const isRestricted = !(status.mode & 0o004) && mayAccess(path, 'read')
    // Python lists many directories, but looks only for modules.
    const isPrivate = (): boolean =>
      isCredentialName(path) ||
      isLicenseName(path) ||
      (listing.kind === 'globbed' &&
        status.size <= inspectedBytesMax &&
        mustNotLeave(path.slice(layer!.path.lastIndexOf('/')), Buffer.from(textOf(path))))
    if (!layer || isRestricted || (listing.kind !== 'imported' && isPrivate()))
      return { ...listing, path }
  }
  return undefined
}
