// Decides which single files the tasks of a job share as read-only layers, instead of getting copies.

import { dirname } from 'node:path'
import { mayAccess } from '../../../node/system/access.ts'
import { isInside, layersMax } from '../../../protocol/rules/jobs/roots.ts'
import { statusOf } from '../local-paths.ts'
import type { UsedPath } from '../share/path-uses.ts'
import { isListed, isUnder, type Draft } from '../share/share-draft.ts'
import { addDataLayer } from './plan-layers.ts'

/** Leaves layers for the large files that the job names later. */
const smallLayersMax = 32
/** Leaves layers for the directories of other users, which cannot be copied instead. */
const fileLayersMax = layersMax - 16
const sharedBytesMin = 2 ** 20
/** Programs only read the files that users keep in such directories. */
const referenceDirectories = /\/(refs?|references?|genomes?|db|databases?)\//i

/** Returns whether tasks can share a file of the user. A program may replace any other argument. */
export function isShared(draft: Draft, { path, uses, certainty, isChanged }: UsedPath): boolean {
  if (uses.has('write') || draft.selection.files.has(path) || draft.supply?.privacyOf(path))
    return false
  // A read-only file can still be renamed or removed.
  if (!mayAccess(path, 'write') && !(isChanged && mayAccess(dirname(path), 'write'))) return true
  if (draft.listed.some((one) => one.isReadOnly && isInside(path, one.path))) return true
  if (isChanged || certainty !== 'named' || isListed(draft, path)) return false
  const isLarge = (statusOf(path)?.size ?? 0) >= sharedBytesMin
  return referenceDirectories.test(path) || (draft.isArray && isLarge)
}

/** The cache is open to the host's users who learn a name, so restricted files are copied instead. */
export function addFileLayer(
  { draft, queue }: { readonly draft: Draft; readonly queue: UsedPath[] },
  path: string,
): boolean {
  const isSmall = (statusOf(path)?.size ?? 0) < sharedBytesMin
  if (draft.isConfined || isUnder(path, draft.noExport)) return false
  if (draft.layers.length >= (isSmall ? smallLayersMax : fileLayersMax)) return false
  return addDataLayer(draft, path, queue) === 'added'
}
