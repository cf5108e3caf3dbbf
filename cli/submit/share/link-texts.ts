// [HOST-17] Decides the text with which the symbolic links of a share are sent.
//
// Invariant: a link leads to the same file at the host as it does here.

import { readlinkSync } from 'node:fs'
import { dirname, relative } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import type { ManifestLink } from '../../../protocol/rules/jobs/file-attributes.ts'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import {
  attempt,
  resolveLinks,
  withDirectoriesAbove,
  withKnownLinks,
  type PassedLink,
} from '../local-paths.ts'
import type { Selection } from './select-files.ts'
import type { Share } from './share.ts'

/** If the target of a link inside a part is not itself sent, only the copy is sent. */
export function linksOf(share: Share, selection: Selection): readonly ManifestLink[] {
  const sent = withDirectoriesAbove([...selection.files.keys(), ...selection.directories])
  const walked = [...selection.links].flatMap(([path, { place, kind, target, real }]) => {
    const isCopy = place === 'inside' && sent.has(path) && kind !== 'missing' && !sent.has(real)
    return isCopy ? [] : { path, target }
  })
  const passed = share.links.filter(({ path }) => !selection.links.has(path) && !sent.has(path))
  const links = [...walked, ...passed]
  const { root, outerLinks, covered = [] } = share
  if (!outerLinks) return links.map((link) => ({ ...link, target: relativeTarget(link, root) }))
  const seen = withDirectoriesAbove([root, ...covered, ...links.map(({ path }) => path)])
  const isSeen = (path: string): boolean =>
    sent.has(path) ||
    seen.has(path) ||
    systemDirectories.test(path) ||
    covered.some((one) => isInside(path, one))
  return withKnownLinks(() =>
    links.map((link) => {
      const text = attempt(() => readlinkSync(link.path))
      if (text === undefined || text === link.target) return link
      return leadsToTarget(link, text, { isSeen, outerLinks }) ? { ...link, target: text } : link
    }),
  )
}

/** Returns the relative form of an absolute link within the job's directory, as a host returns it. */
export function relativeTarget({ path, target }: ManifestLink, root: string): string {
  const isWithin = isInside(path, root) && isInside(target, root)
  return isWithin ? relative(dirname(path), target) || '.' : target
}

/** Returns the links that a task needs to follow those that do not leave its files. */
export function linksOnTheWay({ links }: Selection): PassedLink[] {
  return withKnownLinks(() =>
    [...links]
      .filter(([, { place }]) => place === 'inside')
      .flatMap(([path]) => resolveLinks(path).links)
      .filter(({ path }) => !links.has(path) && !systemDirectories.test(path)),
  )
}

/** Returns whether a task has every link and directory that the text passes through. */
function leadsToTarget(
  { path, target }: ManifestLink,
  text: string,
  { isSeen, outerLinks }: { isSeen(path: string): boolean; outerLinks: readonly ManifestLink[] },
): boolean {
  if (text.includes('\ufffd') || Buffer.byteLength(text) > limits.pathBytes) return false
  const absolute = (one: string): string => (one.startsWith('/') ? one : `${dirname(path)}/${one}`)
  const { real, links } = resolveLinks(absolute(text))
  const left = [...absolute(text).matchAll(/\/\.\.(?=\/|$)/g)].map(
    ({ index, input }) => resolveLinks(input.slice(0, index)).real,
  )
  // A link such as `/scratch` may be recreated only for the roots below it.
  const isRecreated = (link: PassedLink): boolean =>
    outerLinks.some(
      (one) =>
        one.path === link.path || (isInside(one.path, link.path) && isInside(real, one.target)),
    )
  return (
    real === resolveLinks(absolute(target)).real &&
    left.every(isSeen) &&
    links.every((link) => isSeen(link.path) || isRecreated(link))
  )
}
