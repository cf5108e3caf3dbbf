// [SOFT-6] Decides whether a task that had its home's software used anything else in its place.

import { basename } from 'node:path'
import type { Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { withheldDirectory } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { sends } from '../../submit/home-software/collect-layers.ts'
import { resolveLinks, statusOf } from '../../submit/local-paths.ts'
import { isUnder } from '../../submit/share/share-draft.ts'
import { isHarmless } from './harmless-paths.ts'
import { isLackOfSystem, isSiteSoftware, nodeFiles, replacedCommands } from './system-files.ts'
import type { TaskView } from './task-view.ts'

/** Lmod works without its caches, and every shell looks for these. */
const optionalFiles = /\/(spiderT[^/]*|timestamp|system\.txt|glibc-hwcaps)$/

/** Returns the miss, `none`, or undefined if the other rules decide. */
export function softwareMiss({ kind, path }: Lookup, view: TaskView): Lookup | 'none' | undefined {
  const { record, rules, seen, startedEpochMs = Infinity } = view
  const { software } = record.snapshot ?? {}
  if (!software || (kind !== 'missing' && kind !== 'opened') || nodeFiles.test(path))
    return undefined
  if (isInside(path, withheldDirectory)) return { kind, path: path.slice(withheldDirectory.length) }
  const status = statusOf(path)
  if (!status) return undefined
  const real = kind === 'opened' ? path : resolveLinks(path).real
  if (software.probed.includes(real) || isUnder(real, software.ofHost)) return 'none'
  const layer = software.layers.find((one) => sends(one, real))
  const isSystem = systemDirectories.test(real)
  const isOfSite =
    isUnder(real, software.trees) || (kind === 'missing' && !isSystem && isSiteSoftware(real, view))
  const isOfJob = isUnder(real, [
    record.root,
    rules.home,
    ...(record.directories ?? []),
    ...view.layers,
  ])
  if (!layer && (isOfJob || !isOfSite)) return undefined
  if (
    isHarmless(real, rules.home) ||
    optionalFiles.test(real) ||
    replacedCommands.test(basename(path))
  )
    return 'none'
  if (layer && status.ctimeMs >= layer.listedEpochMs && (status.isFile() || kind === 'missing'))
    return status.ctimeMs < startedEpochMs ? { kind: 'read', path: real } : 'none'
  // The host has a file of its own at this path.
  if (kind === 'opened')
    return layer || isSystem || !status.isFile() ? 'none' : { kind: 'missing', path: real }
  const counts = status.isFile() || (!seen.has(path) && isLackOfSystem(path, view))
  return counts ? { kind, path: real } : 'none'
}
