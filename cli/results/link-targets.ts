// [HOST-17] Restores the text that the symbolic links among a task's results had at the host.

import { readlinkSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { TreeListing } from '../../protocol/api/batch.ts'
import { knownTimeOf, type ManifestLink } from '../../protocol/rules/jobs/file-attributes.ts'
import { absolutePathOf, isInside } from '../../protocol/rules/jobs/roots.ts'
import { attempt, resolveLinks } from '../submit/local-paths.ts'
import { relativeTarget } from '../submit/share/link-texts.ts'

/** A link whose text cannot be checked gets its relative form, and keeps `actualTarget`. */
export function withActualTargets(
  links: readonly ManifestLink[],
  { root, given = [] }: { root: string; given?: readonly ManifestLink[] | undefined },
): ManifestLink[] {
  const inputs = new Map(given.map(({ path, target }) => [path, target]))
  return links.map((link) => {
    const { path, target, actualTarget: actual } = link
    const [location, input] = [absolutePathOf(root, path), inputs.get(path)]
    const withText = (text: string) => ({ ...knownTimeOf(link), path, target: text })
    if (actual !== undefined) {
      const isChecked = actual === input || plainTarget({ path: location, target: actual }, root)
      return isChecked ? withText(actual) : link
    }
    // Without a time or an actual target, only the text shows that an input is unchanged.
    const isUnchanged =
      input !== undefined &&
      link.modifiedEpochUs === undefined &&
      target === relativeTarget({ path: location, target: input }, root)
    return withText(isUnchanged ? input : target)
  })
}

/** Reports the new links whose text would be another one after a run here. */
export function linkNotes(
  { root }: { readonly root: string },
  { links: given = [] }: Pick<TreeListing, 'links'>,
  { links = [] }: Pick<TreeListing, 'links'>,
): string[] {
  const inputs = new Map(given.map(({ path, target }) => [path, target]))
  const byText = Map.groupBy(given, ({ target }) => target)
  // A link that was sent with an equivalent text has been copied or moved.
  const isSubstitute = (text: string): boolean =>
    !!byText.get(text)?.some(({ path }) => {
      const location = absolutePathOf(root, path)
      const local = attempt(() => readlinkSync(location)) ?? text
      const leadsTo = (one: string): string => resolveLinks(resolve(dirname(location), one)).real
      return local !== text && leadsTo(local) === leadsTo(text)
    })
  return links
    .filter(({ path, target, actualTarget }) => {
      return actualTarget !== undefined || (inputs.get(path) !== target && isSubstitute(target))
    })
    .slice(0, 1)
    .map(
      ({ path, target, actualTarget = target }) =>
        `the target of the symbolic link ${path} -> ${actualTarget} cannot be checked`,
    )
}

/**
 * Normalizes the absolute target of a link at an absolute path. Returns undefined if `..` follows
 * a name that a job could turn into a link, which is any but those above this link or `root`.
 */
export function plainTarget({ path, target }: ManifestLink, root: string): string | undefined {
  let plain = ''
  for (const name of target.split('/')) {
    if (name === '' || name === '.') continue
    if (name !== '..') plain += `/${name}`
    else if (![dirname(path), root].some((one) => isInside(one, plain))) return undefined
    else plain = plain.slice(0, Math.max(0, plain.lastIndexOf('/')))
  }
  return plain || '/'
}
