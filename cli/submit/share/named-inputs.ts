// [SPACE-3] Finds the inputs without which a job cannot run. Only the space of the site limits them.
// They do not count toward the smaller limit for files that the job only might read.

import { statusOf } from '../local-paths.ts'
import type { UsedPath } from './path-uses.ts'
import type { Draft } from './share-draft.ts'
import type { Share } from './share.ts'

const awaitedMax = 1_000

/** @param isUnspecific whether naming a directory says nothing about the files that are read */
export function markNamedInputs(
  draft: Draft,
  paths: readonly UsedPath[],
  isUnspecific: (directory: string) => boolean,
): void {
  if (draft.namedBytesMax === undefined) return
  for (const { path, uses, certainty } of paths) {
    if (!uses.has('read') || certainty === 'linked') continue
    if (certainty !== 'named' && draft.scan.declaresInputs) continue
    const isNeeded =
      !statusOf(path)?.isDirectory() ||
      (!uses.has('write') && path !== draft.top && !isUnspecific(path))
    if (isNeeded) draft.named.add(path)
  }
}

/** Marks the files that belong to a named file or prefix. Returns whether any of them is new. */
export function markSiblings(
  { named }: Draft,
  { path }: UsedPath,
  siblings: readonly UsedPath[],
): boolean {
  const count = named.size
  if (siblings.length > 0 && named.has(path) && !statusOf(path)?.isDirectory()) {
    for (const sibling of siblings) named.add(sibling.path)
  }
  return named.size > count
}

/** Returns the limits under which the share's files are selected again. */
export function limitsOfRescan(draft: Draft): Pick<Share, 'bytesMax' | 'awaited'> {
  const { named, namedBytesMax = 0, selection } = draft
  const paths = [...named].filter((path) => !selection.files.has(path) && !statusOf(path))
  return {
    bytesMax: draft.bytesMax + selection.namedBytes,
    ...(paths.length > 0 && {
      awaited: { paths: paths.slice(0, awaitedMax), bytesMax: namedBytesMax },
    }),
  }
}
