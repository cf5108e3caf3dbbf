// [MISS-3] Decides whether a change or a test of a path would have had another result at the home.

import { dirname } from 'node:path'
import { mayAccess } from '../../../../node/system/access.ts'
import { crossedPaths } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { ancestorsOf, isInside } from '../../../../protocol/rules/jobs/roots.ts'
import { attributeNamesOf } from '../../../base/file-modes.ts'
import { isOwn, statusOf } from '../../../submit/local-paths.ts'
import { isHarmless, isUpkeep } from '../../../submit/share/harmless-paths.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import type { TaskView } from './task-view.ts'

/** [HOST-5] A program may try a write before it creates the directory. Copy-back judges what it has made. */
export function isRefusedOnlyThere(path: string, view: TaskView): boolean {
  const { record, rules, layers } = view
  if (isMade(path, view) || isHarmless(path, rules.home)) return false
  const layer = layers.findLast((one) => isInside(path, one))
  const isSoftware = layer !== undefined && !record.snapshot?.dataLayers?.includes(layer)
  if (isSoftware && isUpkeep(path.slice(layer.length))) return false
  return mayAccess(statusOf(path) ? path : dirname(path), 'write')
}

/** [ROOT-5] The hidden directories of the host's account are writable, and their files stay there. */
export function strandedWrites({ inOtherHome, pathsOf, rules }: TaskView): string[] {
  return inOtherHome
    .filter(({ kind }) => kind === 'written' || kind === 'appended')
    .map(({ path }) => path)
    .filter((path) => path.startsWith(`${rules.home}/.`) && !isHarmless(path, rules.home))
    .filter((path) => !pathsOf('deleted').has(path))
}

/** [HOST-13] A task owns the copies of its inputs, and may write to all their directories. */
export function isPermittedOnlyThere(path: string, view: TaskView): boolean {
  const isSent = view.seen.has(path) && isJobFile(path, view)
  return isSent && !!statusOf(path) && !mayAccess(path, 'write')
}

/** [HOST-1] Programs that can do without the call copy the file instead. */
export function crossesOnlyThere(both: string, view: TaskView): boolean {
  const [source, target] = crossedPaths(both)
  if (isMade(target, view) || !isUnder(source, placesOf(view)) || !isJobFile(target, view))
    return false
  const [from, to] = [source, dirname(target)].map((path) =>
    [path, ...ancestorsOf(path).toReversed()].map((one) => statusOf(one)).find(Boolean),
  )
  // Most systems let only those link a file who may write to it.
  const isPermitted = !statusOf(source) || isOwn(from) || mayAccess(source, 'write')
  return from?.dev === to?.dev && isPermitted
}

/** [HOST-12] Returns the file whose attribute a task has used, unless it has listed none that exist. */
export function attributedFile(named: string, view: TaskView): string | undefined {
  const path = named.replace(/\/user\.$/, '')
  return isJobFile(path, view) && (path === named || mayHaveUserAttributes(path)) ? path : undefined
}

/** Node cannot list them, so any file may have some if the addon is missing. */
export function mayHaveUserAttributes(path: string): boolean {
  return attributeNamesOf(path)?.some((name) => name.startsWith('user.')) ?? true
}

function isMade(path: string, { pathsOf }: TaskView): boolean {
  return (['created', 'written', 'appended'] as const).some((kind) => pathsOf(kind).has(path))
}

function placesOf({ record, layers }: TaskView): string[] {
  return [record.root, ...(record.directories ?? []), ...layers]
}

function isJobFile(path: string, view: TaskView): boolean {
  return isUnder(path, placesOf(view)) && !isHarmless(path, view.rules.home)
}
