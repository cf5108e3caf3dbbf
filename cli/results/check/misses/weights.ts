// [MISS-3] Decides when a path counts that exists here, and that a task did not find or could not write.

import { dirname } from 'node:path'
import { addon } from '../../../../node/system/addon.ts'
import { crossedPaths } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { isHomeCache } from '../../../../protocol/rules/jobs/data/outside-writes.ts'
import { ancestorsOf, isInside } from '../../../../protocol/rules/jobs/roots.ts'
import { isOwn, mayAccess, statusOf } from '../../../submit/local-paths.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { accessTimePrograms } from './access-times.ts'
import { isContainer, isHarmless, isUpkeep } from './harmless-paths.ts'
import { isSiteSoftware } from './system-files.ts'
import { wasAvailable, type TaskView } from './task-view.ts'

/** When the path counts: `always`, if the task `failed`, if a command was `not_found`, or `never`. */
export type Weight = 'always' | 'failed' | 'not_found' | 'never'

/** These belong to the submitter's system, which is no reference for a job without a home. */
const accountSetup =
  /^\/(R|perl5|\.(R|ssh|netrc|curlrc|wgetrc|gitconfig|pip|ipython|parallel|conda|mamba|fonts[^/]*|local\/(lib(64)?|share\/fonts)|config\/(git|go|pip|fontconfig)))(\/|$)/

export function weightOf(path: string, view: TaskView): Weight {
  const { record, rules, layers, mayRunInPlace } = view
  const { home } = rules
  if (isHarmless(path, home) || (path.startsWith(`${home}/.`) && isContainer(path, home)))
    return 'never'
  // Every host probes these directories. The files that it seeks there are lookups of their own.
  if (record.snapshot?.searched.includes(path)) return 'not_found'
  if (isHomeOfJobAccount(path, view)) return 'never'
  if (isUnder(path, record.snapshot?.dataLayers ?? [])) return 'always'
  // An installation lacks only its package cache, its other environments and its logins.
  if (isUnder(path, layers)) return 'failed'
  if (isHomeCache(home, path) && isRefilled(path, view)) return 'failed'
  if (mayRunInPlace) return 'always'
  if (isSiteSoftware(path, view)) return statusOf(path)?.isFile() ? 'failed' : 'not_found'
  return isInside(path, home) && accountSetup.test(path.slice(home.length)) ? 'failed' : 'always'
}

/** zsh examines the directory of the host's account, and this site may have an account of that name. */
function isHomeOfJobAccount(path: string, { rules, pathsOf }: TaskView): boolean {
  const isOfOther = dirname(path) === dirname(rules.home) && !isOwn(statusOf(path))
  return isOfOther && [...pathsOf('opened')].some((one) => /\/bin\/zsh[^/]*$/.test(one))
}

/** The task has created the cache again, so it did not depend on the copy here. */
function isRefilled(path: string, { pathsOf }: TaskView): boolean {
  if (pathsOf('created').has(path) || pathsOf('written').has(path)) return true
  // Only a full record lists the written files.
  return (
    pathsOf('full').size === 0 &&
    ancestorsOf(path).some((one) => pathsOf('created').has(one) && !one.endsWith('/.cache'))
  )
}

/**
 * [HOST-5] A write counts if it would have succeeded here.
 *
 * @param isRefused false if the program may only have asked whether it could write
 */
export function weightOfWrite(
  path: string,
  view: TaskView,
  { isRefused }: { isRefused: boolean },
): Weight {
  const { pathsOf, mayRunInPlace, record, rules, layers, seen } = view
  const [parent, created] = [dirname(path), pathsOf('created')]
  const isWritable = mayAccess(statusOf(path) ? path : parent, 'write')
  if (!isWritable || weightOf(path, view) === 'never' || created.has(path)) return 'never'
  if (mayRunInPlace && isUnder(path, record.snapshot?.dataLayers ?? [])) return 'always'
  if (!mayRunInPlace && isUnder(path, record.snapshot?.readOnly ?? [])) return 'failed'
  // A program may try a write before it creates the directory.
  if (created.has(parent) || isHomeCache(rules.home, path)) return 'failed'
  const layer = layers.findLast((one) => isInside(path, one))
  if (layer !== undefined)
    return isRefused && !isUpkeep(path.slice(layer.length)) ? 'always' : 'failed'
  const mayBeTest = !isRefused && (seen.has(parent) || !wasAvailable(parent, view))
  const isSetting = !mayRunInPlace && path.includes('/.')
  return mayBeTest || isSetting || weightOf(parent, view) !== 'always' ? 'failed' : 'always'
}

/** [HOST-1] Programs that can do without the call copy the file instead. */
export function weightOfCrossing(both: string, view: TaskView): Weight {
  const { pathsOf, record, layers } = view
  const [source, target] = crossedPaths(both)
  const own = [record.root, ...(record.directories ?? []), ...layers]
  const isCopied = pathsOf('written').has(target) || pathsOf('created').has(target)
  if (isCopied || ![source, target].every((one) => isUnder(one, own))) return 'never'
  const [from, to] = [source, dirname(target)].map((path) =>
    [path, ...ancestorsOf(path).toReversed()].map((one) => statusOf(one)).find(Boolean),
  )
  // Most systems let only those link a file who may write to it.
  const isPermitted = !statusOf(source) || isOwn(from) || mayAccess(source, 'write')
  const isHarmlessTarget =
    weightOf(target, view) === 'never' || isHomeCache(view.rules.home, target)
  return from?.dev === to?.dev && isPermitted && !isHarmlessTarget ? 'always' : 'never'
}

/** The recorder has the same names. */
export const attributePrograms = /\/(tar|setfacl|chgrp|newgrp)$/

/** The recorder appends it to the path of a file whose extended attributes a task has listed. */
export const userAttributePrefix = 'user.'

/** Node cannot list them, so any file may have some if the addon is missing. */
export function mayHaveUserAttributes(path: string): boolean {
  const names = addon()?.listAttributes(Buffer.from(`${path}\0`))
  if (names === undefined) return true
  return `\0${names.toString()}`.includes(`\0${userAttributePrefix}`)
}

/** [HOST-12] No other site has the attributes either, so only a run at the home would differ. */
export function weightOfAttribute(path: string, view: TaskView): Weight {
  const counts =
    isJobFile(path, view) || attributePrograms.test(path) || accessTimePrograms.test(path)
  return mayReturn(view) && counts ? 'always' : 'never'
}

/** [HOST-13] A task owns the copies of its inputs, and may write to all their directories. */
export function weightOfPermission(path: string, view: TaskView): Weight {
  const isSent = mayReturn(view) && view.seen.has(path) && isJobFile(path, view)
  return isSent && statusOf(path) && !mayAccess(path, 'write') ? 'always' : 'never'
}

function mayReturn({ mayRunInPlace, record }: TaskView): boolean {
  return mayRunInPlace && !record.snapshot?.runsOnce
}

function isJobFile(path: string, { record, rules, layers }: TaskView): boolean {
  return (
    isUnder(path, [record.root, ...(record.directories ?? []), ...layers]) &&
    !isHarmless(path, rules.home) &&
    !isHomeCache(rules.home, path)
  )
}
