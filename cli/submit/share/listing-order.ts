// [MISS-11] Describes the order in which the home lists the directories that an array is sent. Its
// tasks may divide their work by the position in an unsorted listing.
//
// Invariant: only the names of entries that are sent appear in it.

import { opendirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { codeOf } from '../../../node/system/failure.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { listingOrderBytesMax } from '../../../protocol/rules/jobs/data/lookups.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { withDirectoriesAbove } from '../local-paths.ts'
import { listLayer } from './list-layer.ts'
import type { PathRules } from './path-rules.ts'
import type { Selection } from './select-files.ts'
import type { Share } from './share.ts'

/**
 * Returns strings that end with NUL: the path of each directory, followed by its names. An empty
 * name means that the order is unknown.
 */
export function listingOrder(share: Share, selection: Selection, rules: PathRules): string {
  const { covered = [], orderedLayers = [], directories = [] } = share
  const tops = [share.root, ...directories, ...orderedLayers]
  if (share.hasHostOrder) return tops.map((top) => `${top}\0`).join('')
  const inLayers = orderedLayers.flatMap((path) => {
    const nested = covered.filter((one) => one !== path && isInside(one, path))
    const request = { path, label: '', isSoftware: false, omitted: [], nested, bytesMax: Infinity }
    return listLayer(request, rules)?.names.map((name) => join(dirname(path), name)) ?? []
  })
  const sent = withDirectoriesAbove([
    ...selection.files.keys(),
    ...selection.directories,
    ...selection.links.keys(),
    ...share.links.map(({ path }) => path),
    ...covered,
    ...inLayers,
  ])
  let bytes = 0
  return [...Map.groupBy(sent, (path) => dirname(path))]
    .filter(([directory]) => tops.some((top) => isInside(directory, top)))
    .toSorted(([a], [b]) => compareBytes(a, b))
    .map(([directory, paths]) => {
      const names = paths.map((path) => basename(path))
      const text = (names.length > 1 ? inOrder(directory, new Set(names)) : names).join('\0')
      bytes += Buffer.byteLength(directory + text)
      return `${directory}\0${bytes < listingOrderBytesMax ? text : ''}\0`
    })
    .join('')
}

/** `readdirSync` would sort the names. */
function inOrder(path: string, wanted: ReadonlySet<string>): string[] {
  try {
    using directory = opendirSync(path, { bufferSize: 1_024 })
    const names: string[] = []
    for (let entry = directory.readSync(); entry; entry = directory.readSync())
      if (wanted.has(entry.name)) names.push(entry.name)
    return names
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(codeOf(error))) return []
    throw error
  }
}
