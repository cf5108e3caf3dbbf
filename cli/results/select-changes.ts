// Selects the changes of a task that copy-back may apply. A host's result is not authority: nothing
// outside the job's writable paths is written, and no link may lead to a file that was not sent.

import { accessSync, constants, existsSync, readdirSync, readlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  absoluteDestination,
  isNewer,
  type ManifestLink,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { isAppend } from '../../protocol/rules/jobs/redirections.ts'
import { isInside, isRootPath, treePathOf } from '../../protocol/rules/jobs/roots.ts'
import { resolveLinks } from '../submit/local-paths.ts'
import { partPrefix } from '../submit/share/select-files.ts'
import { layoutOf } from '../submit/share/share.ts'
import { plainTarget } from './link-targets.ts'
import { isHarmlessAt, protectionAt, tryPath, type Merge } from './merge-state.ts'
import { isReplaceable } from './plan-merge.ts'
import { existingParents, localPath, statusOf, treeParentsOf } from './result-paths.ts'
import { entriesOf, fileOf, isAsSent, isSame, versionOf, type Change } from './tree-entries.ts'

const followedLinksMax = 8
const protectionTexts = {
  ignored: 'because of .gridnodeignore',
  outside: 'to directories that the job does not name (see --share)',
}

/** Returns the new and changed files, links and empty directories. Records the others. */
export async function selectChanges(merge: Merge): Promise<Change[]> {
  const { share, sent, unapplied } = merge
  const entries = await withoutUnsafeLinks(merge)
  const parents = new Set(Array.from(entries.keys(), (path) => dirname(path)))
  const changes: Change[] = []
  for (const [path, after] of entries) {
    const before = sent.get(path)
    if (parents.has(path)) continue
    const isEqual = versionOf(before) === versionOf(after)
    if (isEqual && !(await isRewrittenOverChange(merge, { path, before, after }))) continue
    const isNewDirectory = after.kind === 'directory' && !before
    if (isNewDirectory && existsLocally(merge, path)) continue
    const protection = protectionAt(merge, path)
    if (protection && !(isNewDirectory && isIgnoredOnly(merge, path))) {
      if (!isHarmlessAt(merge, path)) unapplied.set(path, protectionTexts[protection])
      continue
    }
    await tryPath(unapplied, path, () => {
      let parent = existingParents(share, path).at(-1)!
      while (!statusOf(parent)) parent = dirname(parent)
      accessSync(parent, constants.W_OK | constants.X_OK)
      changes.push({ path, before, after })
    })
  }
  return changes
}

/** What a link leads to does not count if the task has replaced that link by a directory. */
function existsLocally({ share, sent }: Merge, directory: string): boolean {
  const isReplaced = treeParentsOf(share, directory).some((one) => sent.get(one)?.kind === 'link')
  return !isReplaced && existsSync(`${localPath(share, directory)}/`)
}

/** A task that writes the sent content again conflicts with a local edit or deletion all the same. */
async function isRewrittenOverChange(merge: Merge, { path, before, after }: Change) {
  const file = fileOf(after)
  if (!file || !merge.tree.changes || !isNewer(file, fileOf(before))) return false
  if (isAppend(file.redirection)) return false
  if (protectionAt(merge, path)) return false
  return tryPath(merge.unapplied, path, async () => {
    const local = merge.local(path)
    return (
      !local || !(merge.outputFiles.includes(local.location) || (await isAsSent(local, before)))
    )
  })
}

function isIgnoredOnly(merge: Merge, path: string): boolean {
  const isIgnored = merge.rules.isIgnored(localPath(merge.share, path), true)
  return isIgnored && protectionAt(merge, path) !== 'outside'
}

/** A link that is refused gives way to its copy, if the tree has one. */
async function withoutUnsafeLinks(merge: Merge): Promise<Merge['returned']> {
  const { tree, sent, returned } = merge
  const refused = new Map<string, string>()
  const receivesOutput = (path: string) => merge.receivesOutput(localPath(merge.share, path))
  for (const [path, entry] of returned) {
    if (entry.kind !== 'link' || versionOf(sent.get(path)) === versionOf(entry)) continue
    if (protectionAt(merge, path)) continue
    const isSafe = await tryPath(
      merge.unapplied,
      path,
      async () =>
        (await isSame(merge.local(path), entry)) ||
        (!receivesOutput(path) && isSafeLink(merge, { ...entry, path })),
    )
    if (!isSafe) refused.set(path, entry.target)
  }
  if (refused.size === 0) return returned
  const links = tree.links!.filter(
    ({ path }) => returned.get(path)?.kind === 'link' && !refused.has(path),
  )
  const directories = [...tree.directories, ...Array.from(refused.keys(), (path) => dirname(path))]
  const entries = entriesOf({ ...tree, links, directories })
  for (const [path, target] of refused) {
    const outcome = entries.has(path) ? 'was returned as a copy' : 'was not created'
    if (!entries.has(path)) merge.unapplied.set(path, '')
    if (tree.unreturned?.files.some((one) => one.path === path)) continue
    const why = receivesOutput(path)
      ? "a job's output may be written to that path"
      : 'its target is not among the results'
    merge.notes.push(`the symbolic link ${path} -> ${target} ${outcome}: ${why}`)
  }
  return entries
}

/** @param passed the destinations that have led to this link */
async function isSafeLink(
  merge: Merge,
  link: ManifestLink,
  passed: readonly string[] = [],
): Promise<boolean> {
  const { share, rules, sent, returned } = merge
  const place = localPath(share, link.path)
  const destination = absoluteDestination({ ...link, path: place })
  const named = destination && plainTarget({ path: place, target: destination }, share.root)
  if (!named) return false
  const target = throughOuterLinks(merge, named)
  if (isCovered(merge, named) || isCovered(merge, target)) return true
  const to = treePathOf(layoutOf(share), target)
  if (to === undefined || to === '') return to === ''
  const location = localPath(share, to)
  if (rules.isIgnored(location) || rules.privacyOf(location)) return false
  if (sent.has(to)) return !isRootPath(to) || isSentWhole(merge, to)
  // A loop leads nowhere.
  if (passed.includes(to)) return true
  if (passed.length === 0 && isInside(to, link.path) && !merge.local(link.path)) return true
  if (passed.length === followedLinksMax) return false
  const isSafeThrough = (path: string, next: string): Promise<boolean> =>
    isSafeLink(merge, { path, target: next.replace(/\/$/, '') + to.slice(path.length) }, [
      ...passed,
      to,
    ])
  // A change on the way may not be applied, so the task's entries and the local ones must both be safe.
  const parents = treeParentsOf(share, to)
  const own = parents.find((one) => returned.get(one)?.kind === 'link')
  const entry = own === undefined ? undefined : returned.get(own)
  if (entry?.kind === 'link') {
    if (!(await isSafeThrough(own!, entry.target))) return false
    if (await isSame(merge.local(own!), entry)) return true
  }
  const above = parents.find((one) => merge.local(one)?.status.isSymbolicLink())
  const isSafeLocally = (path: string): Promise<boolean> =>
    isSafeThrough(path, readlinkSync(localPath(share, path)))
  if (protectionAt(merge, to))
    return above !== undefined && !!protectionAt(merge, above) && isSafeLocally(above)
  // Nothing exists below a file that the task has replaced with a directory.
  if (parents.some((one) => merge.local(one)?.status.isFile())) return true
  if (above === undefined) return hasOnlyJobFiles(merge, to)
  // A local link is gone before a result below its path is created.
  if (link.path.startsWith(`${above}/`) && (await isReplaceable(merge, above))) return true
  if (returned.has(to) && !statusOf(location)) return true
  return isSafeLocally(above)
}

/** Follows the links outside the tree that the job was given, such as `/home`. */
function throughOuterLinks({ record }: Merge, target: string): string {
  const link = record.snapshot?.links.find((one) => isInside(target, one))
  return link === undefined ? target : resolveLinks(link).real + target.slice(link.length)
}

/**
 * The next submission sends all that a link leads to, and lets results return there. A directory
 * such as the home is in the tree if only one of its files is.
 */
async function isSentWhole(merge: Merge, path: string): Promise<boolean> {
  const { share, sent, wholeDirectories } = merge
  const { real } = resolveLinks(localPath(share, path))
  if (!statusOf(real)?.isDirectory() || isCovered(merge, real)) return true
  const to = treePathOf(layoutOf(share), real)
  if (to === undefined || !isRootPath(to)) return to !== undefined
  if (!wholeDirectories.has(to)) {
    wholeDirectories.set(to, sent.has(to) && (await hasOnlyJobFiles(merge, to)))
  }
  return wholeDirectories.get(to)!
}

/** Returns whether a local path is missing, or has only what was sent or is among the results. */
async function hasOnlyJobFiles(merge: Merge, path: string): Promise<boolean> {
  const { rules, sent, returned } = merge
  const local = merge.local(path)
  if (!local) return true
  if (!sent.has(path) && !(await isSame(local, returned.get(path)))) return false
  if (!local.status.isDirectory()) return true
  for (const entry of readdirSync(local.location, { withFileTypes: true })) {
    const [child, location] = [`${path}/${entry.name}`, join(local.location, entry.name)]
    if (entry.name.startsWith(partPrefix) || (await hasOnlyJobFiles(merge, child))) continue
    // A directory counts as sent whole without its layers and the files that are always left out.
    const isLeftOut = rules.isIgnored(location, entry.isDirectory()) || rules.privacyOf(location)
    if (!sent.has(path) || !(isLeftOut || isCovered(merge, location))) return false
  }
  return true
}

function isCovered({ share }: Merge, location: string): boolean {
  return share.covered?.some((one) => isInside(location, one)) ?? false
}
