// [HOST-17] Follows the absolute links among a task's inputs, which are valid only in its sandbox.
// `gridnode fetch` and uploads return a link as a copy of its target, so the results need that copy.
//
// Invariant: a link's text only selects a path in the task's directory, which is opened without
// following any link.

import type { FileHandle } from 'node:fs/promises'
import type { ManifestLink } from '../../protocol/rules/jobs/file-attributes.ts'
import { isInside, isRootPath, treePathOf, type Roots } from '../../protocol/rules/jobs/roots.ts'
import { ignoring } from '../system/failure.ts'
import { openNested, pathOf } from './confined.ts'
import { callsOf } from './file-calls.ts'

interface TaskView {
  readonly seenAt: string
  readonly roots: Roots | undefined
  readonly links: readonly ManifestLink[]
}

/** Ends a loop, and bounds the work for one link. */
const namesMax = 256
const ignoreDeadEnd = ignoring('EINVAL', 'ENOENT', 'ENOTDIR', 'EACCES', 'ENAMETOOLONG')

/** Returns a function that opens the target of a link, if it is below the task's directory. */
export function inputLinkFollower(root: FileHandle, { seenAt, roots, links }: TaskView) {
  const texts = new Set(links.flatMap(({ target }) => (target.startsWith('/') ? target : [])))
  const outer = new Map(roots?.links.map(({ path, target }) => [path, target]))
  const textAt = async (absolute: string): Promise<string | undefined> => {
    const path = treePathOf({ seen_at: seenAt, roots }, absolute)
    if (!path || outer.has(absolute)) return outer.get(absolute)
    return await callsOf(root)
      .readlink(`${pathOf(root)}/${path}`)
      .catch(ignoreDeadEnd)
  }
  return async (path: string): Promise<FileHandle | undefined> => {
    if (texts.size === 0 || isRootPath(path)) return undefined
    const pending = path.split('/')
    let at = seenAt
    for (let count = 0; pending.length > 0; count++) {
      if (count === namesMax) return undefined
      const name = pending.shift()!
      if (name === '..') at = at.slice(0, Math.max(0, at.lastIndexOf('/')))
      if (['', '.', '..'].includes(name)) continue
      const text = await textAt(`${at}/${name}`)
      if (text === undefined) at += `/${name}`
      else if (text.startsWith('/')) {
        // A task's own absolute links have no copies, which would count against its size limit.
        if (isInside(at, seenAt) && !texts.has(text)) return undefined
        at = ''
      }
      pending.unshift(...(text?.split('/') ?? []))
    }
    if (at === seenAt || !isInside(at, seenAt)) return undefined
    return await openNested(root, at.slice(seenAt.length + 1).split('/')).catch(ignoreDeadEnd)
  }
}
