// [MISS-11] Describes the order in which the home lists the directories that a job is sent, and the
// change times of their files [HOST-2]. Jobs may select their work by either.
//
// Invariant: only the names of entries that are sent appear in it.

import { opendirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { codeOf } from '../../../node/system/failure.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { listingOrderBytesMax } from '../../../protocol/rules/jobs/data/lookups.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { changesOfDefaultAcl } from '../../base/file-modes.ts'
import { statusOf, withDirectoriesAbove } from '../local-paths.ts'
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
  const times = changeTimes(selection) + fileSystems(tops) + modes(share, selection)
  if (share.hasHostOrder) return tops.map((top) => `${top}\0`).join('') + times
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
  const orders = [...Map.groupBy(sent, (path) => dirname(path))]
    .filter(([directory]) => tops.some((top) => isInside(directory, top)))
    .toSorted(([a], [b]) => compareBytes(a, b))
    .map(([directory, paths]) => {
      const names = paths.map((path) => basename(path))
      const text = (names.length > 1 ? inOrder(directory, new Set(names)) : names).join('\0')
      bytes += Buffer.byteLength(directory + text)
      if (bytes < listingOrderBytesMax) return `${directory}\0${text}\0`
      return share.mayLackOrder ? '' : `${directory}\0\0`
    })
  return orders.join('') + times
}

/** The recorder takes the modification time for the other files. It must not read these as names. */
function changeTimes({ files }: Selection): string {
  const changed = [...files]
    .filter(([, { ctimeNs, mtimeNs }]) => ctimeNs > mtimeNs)
    .map(([path, { ctimeNs }]) => [path, ctimeNs] as const)
    .toSorted(([a], [b]) => compareBytes(a, b))
  return Array.from(
    Map.groupBy(changed, ([path]) => dirname(path)),
    ([directory, entries]) =>
      `/${directory}\0${entries.map(([path, timeNs]) => `${timeNs}/${basename(path)}\0`).join('')}`,
  ).join('')
}

/** [HOST-1] Numbers the file systems of the directories, unless they all share one. */
function fileSystems(tops: readonly string[]): string {
  const devices = tops.map((top) => statusOf(top)?.dev)
  const known = [...new Set(devices)].filter((one) => one !== undefined)
  if (known.length < 2) return ''
  return tops.map((top, at) => `/${top}\0${known.indexOf(devices[at]!) + 1}/.\0`).join('')
}

/** [HOST-21] Has the mode of the job's directory, and what default ACLs leave to new entries. */
function modes({ root }: Share, { files, directories }: Selection): string {
  const all = withDirectoriesAbove([root, ...directories, ...files.keys().map(dirname)])
  const acls = Array.from(changesOfDefaultAcl(all), ([path, bits]) => `/${path}\0${bits}/..\0`)
  return `/${root}\0${(statusOf(root)?.mode ?? 0) & 0o7777}/\0${acls.join('')}`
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
