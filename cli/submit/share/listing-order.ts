// [MISS-11] Describes how the home lists the directories that a job is sent, and the change times of
// their files [HOST-2]. Jobs may select their work by either.
//
// Invariant: the name of an entry that is not sent appears only if `namingTest` accepts its directory,
// or if it is a Python module beside one that is sent. None comes from a private directory [SUPPLY-1].

import { lstatSync, opendirSync, type BigIntStats, type Dirent } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { bytecodeCache } from '../../../node/packing/file-version.ts'
import { codeOf } from '../../../node/system/failure.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { listingOrderBytesMax } from '../../../protocol/rules/jobs/data/lookups.ts'
import { isBelowLink, lostBitsOf } from '../../../protocol/rules/jobs/file-attributes.ts'
import { ancestorsOf, isInside } from '../../../protocol/rules/jobs/roots.ts'
import { changesOfDefaultAcl } from '../../base/file-modes.ts'
import type { Terminal } from '../../base/terminal.ts'
import { attempt, statusOf, withDirectoriesAbove } from '../local-paths.ts'
import { withArrayOutputs } from './array-outputs.ts'
import { layerStatuses } from './layer-status.ts'
import { listLayer, type ListedLayer } from './list-layer.ts'
import type { PathRules } from './path-rules.ts'
import { partPrefix, type Selection, type Selector } from './select-files.ts'
import { isUnder, type Draft } from './share-draft.ts'
import type { Share } from './share.ts'

const orderedNamesMax = 100_000
/** The record of each task repeats those of the directories that it lists. */
const unsentNamesMax = 20_000
/** The values of `d_type`. */
const entryTypes = [
  ['isFile', 8],
  ['isDirectory', 4],
  ['isSymbolicLink', 10],
  ['isFIFO', 1],
  ['isSocket', 12],
  ['isCharacterDevice', 2],
  ['isBlockDevice', 6],
] as const

/**
 * Returns the share of a checked job, whose tasks get the listings of the home.
 *
 * @param isSingle no other task divides its work with this one
 * @param inherits its tasks get files that are not here yet
 */
export function withListings(
  { share, draft, layers }: { share: Share; draft: Draft; layers: readonly ListedLayer[] },
  { directory, isSingle, inherits }: { directory: string; isSingle: boolean; inherits: boolean },
): Share {
  // Listing these again would delay the start of every job.
  const isTooLong = ({ dataset, names }: ListedLayer): boolean =>
    isSingle && (dataset !== undefined || names.length > orderedNamesMax)
  return {
    ...share,
    orderedLayers: layers.flatMap((one) => (one.isSoftware || isTooLong(one) ? [] : one.path)),
    naming: { directory, storage: [...draft.storage] },
    ...(isSingle && { mayLackOrder: true }),
    ...(inherits && { hasHostOrder: true }),
  }
}

/** Returns the content of `.gridnode-order`, whose format the recorder's listings.h describes. */
export function listingOrder(
  share: Share,
  selection: Selection,
  { rules, supply, terminal }: Pick<Selector, 'rules' | 'supply'> & { readonly terminal: Terminal },
): string {
  const { covered = [], orderedLayers = [], directories = [], hasHostOrder } = share
  const tops = [share.root, ...directories, ...orderedLayers]
  const inLayers = orderedLayers.flatMap((path) => {
    const nested = covered.filter((one) => one !== path && isInside(one, path))
    const request = { path, label: '', isSoftware: false, omitted: [], nested, bytesMax: Infinity }
    return listLayer(request, rules)?.names.map((name) => join(dirname(path), name)) ?? []
  })
  const sent = withDirectoriesAbove([
    share.root,
    ...selection.files.keys(),
    ...selection.directories,
    ...selection.links.keys(),
    ...share.links.map(({ path }) => path),
    ...covered,
    ...inLayers,
  ])
  const byDirectory = Map.groupBy(sent, (path) => dirname(path))
  const leaves = inLayers.filter((path) => !byDirectory.has(path) && isRealDirectory(path))
  for (const path of [share.root, ...selection.directories, ...leaves])
    byDirectory.getOrInsert(path, [])

  const mayName = namingTest(share, selection, rules)
  const isOfSibling = withArrayOutputs(() => false, terminal)
  // Caches may differ, and the tasks of an array may start before each other.
  const isShown = (path: string): boolean =>
    !isUnder(path, share.excluded) &&
    !bytecodeCache.test(path) &&
    !basename(path).startsWith(partPrefix) &&
    !path.includes('\ufffd') &&
    !isOfSibling(path, false)
  const roots = new Set(share.parts.flatMap(({ path, extent }) => (extent === 'empty' ? [] : path)))
  const isPrivate = (directory: string): boolean => {
    const root = ancestorsOf(directory).findLast((one) => roots.has(one))
    return supply?.privacyOf(directory, root) === 'restricted'
  }
  let [bytes, unsentLeft] = [0, unsentNamesMax]
  const wordsOf = (directory: string, paths: readonly string[]): string[] => {
    const own = new Set(hasHostOrder ? [] : paths.map((path) => basename(path)))
    const namesAll = mayName(directory)
    // Python lists the directory of a script, wherever that is.
    const hasModules = !!share.naming && paths.some((path) => path.endsWith('.py'))
    const isNamed = (namesAll || hasModules) && !isPrivate(directory)
    const isWanted = (path: string): boolean => isShown(path) && (namesAll || isModule(path))
    if (own.size < 2 && !(isNamed && unsentLeft > 0)) return [...own]
    const words = hasHostOrder ? ['..'] : []
    for (const entry of inOrder(directory)) {
      const path = `${directory}/${entry.name}`
      if (own.delete(entry.name)) words.push(entry.name)
      else if (isNamed && !sent.has(path) && isWanted(path) && unsentLeft-- > 0)
        words.push(`${typeOf(entry)}/${entry.name}`)
      if (own.size === 0 && !(isNamed && unsentLeft > 0)) break
    }
    return words
  }
  // Jobs mostly list their own directory, so a large one elsewhere must not use up the limits.
  const rankOf = (path: string): number =>
    path === share.naming?.directory ? 0 : ancestorsOf(path).length
  const orders = [...byDirectory]
    .filter(([directory]) => isUnder(directory, tops) || mayName(directory))
    .toSorted(([a], [b]) => rankOf(a) - rankOf(b) || compareBytes(a, b))
    .map(([directory, paths]) => {
      const path = forTask(share, directory)
      const text = [path, ...wordsOf(directory, paths), ''].join('\0')
      bytes += Buffer.byteLength(text)
      if (bytes < listingOrderBytesMax) return text
      return share.mayLackOrder || hasHostOrder ? '' : `${path}\0\0`
    })
  const statuses = statusesOf(selection, tops)
  return (
    orders.join('') +
    changeTimes(share, statuses, inLayers) +
    fileSystems(share, tops) +
    modes(share, selection, statuses)
  )
}

/**
 * Returns a test of whether the other names of a directory may leave. It must be part of the job's
 * work: neither on the way to that, nor a place for unrelated files.
 */
function namingTest(
  { naming, parts, covered = [], orderedLayers = [], excluded }: Share,
  { files, links }: Selection,
  rules: PathRules,
): (directory: string) => boolean {
  if (!naming) return () => false
  const isStorage = (path: string): boolean =>
    [naming.directory, rules.home].some((one) => isInside(one, path)) ||
    dirname(path) === '/' ||
    naming.storage.includes(path)
  const shared = new Set([naming.directory, ...parts.map(({ path }) => path), ...orderedLayers])
  const readOnlyFiles = covered.filter((path) => statusOf(path)?.isFile())
  const withFiles = new Set([...files.keys(), ...readOnlyFiles].map((path) => dirname(path)))
  const unlisted = covered.filter((path) => !orderedLayers.includes(path))
  const isShared = (path: string): boolean =>
    withFiles.has(path) ||
    shared.has(path) ||
    ancestorsOf(path).some(
      (one) => shared.has(one) && (one === naming.directory || !isStorage(one)),
    )
  return (path) =>
    !isUnder(path, excluded) &&
    (path === naming.directory ||
      (isShared(path) &&
        !isStorage(path) &&
        !isUnder(path, unlisted) &&
        !isBelowLink(`${path}/`, links) &&
        !rules.privacyOf(path)))
}

export function isModule(path: string): boolean {
  return (
    /\/\w+(\.pyc?|(\.[\w-]+)?\.so)$/.test(path) ||
    (/\/\w+$/.test(path) && !!statusOf(`${path}/__init__.py`))
  )
}

/** A task may have its directory at another path. */
function forTask({ root }: Share, path: string): string {
  return isInside(path, root) ? `/.${path.slice(root.length)}` : path
}

function typeOf(entry: Dirent): number {
  return entryTypes.find(([is]) => entry[is]())?.[1] ?? 0
}

function isRealDirectory(path: string): boolean {
  return attempt(() => lstatSync(path).isDirectory()) ?? false
}

type Statuses = readonly (readonly [string, Pick<BigIntStats, 'ctimeNs' | 'mtimeNs' | 'mode'>])[]

function statusesOf({ files, links, directories }: Selection, tops: readonly string[]): Statuses {
  const others = [...withDirectoriesAbove([...files.keys(), ...links.keys(), ...directories])]
    .filter((path) => !files.has(path) && isUnder(path, tops))
    .flatMap((path) => {
      const status = attempt(() => lstatSync(path, { bigint: true }))
      return status ? [[path, status] as const] : []
    })
  return [...files, ...others]
}

/** The recorder takes the modification time for the other files. It must not read these as names. */
function changeTimes(share: Share, statuses: Statuses, inLayers: readonly string[]): string {
  const ofFiles = statuses
    .filter(([, { ctimeNs, mtimeNs }]) => ctimeNs > mtimeNs)
    .map(([path, { ctimeNs }]) => [path, ctimeNs] as const)
  const changed = [...ofFiles, ...layerStatuses(inLayers)].toSorted(([a], [b]) =>
    compareBytes(a, b),
  )
  return Array.from(
    Map.groupBy(changed, ([path]) => dirname(path)),
    ([directory, entries]) =>
      `/${forTask(share, directory)}\0${entries.map(([path, status]) => `${status}/${basename(path)}\0`).join('')}`,
  ).join('')
}

/** [HOST-1] Numbers the file systems of the directories, unless they all share one. */
function fileSystems(share: Share, tops: readonly string[]): string {
  const devices = tops.map((top) => statusOf(top)?.dev)
  const known = [...new Set(devices)].filter((one) => one !== undefined)
  if (known.length < 2) return ''
  return tops
    .map((top, at) => `/${forTask(share, top)}\0${known.indexOf(devices[at]!) + 1}/.\0`)
    .join('')
}

/** [HOST-21] Has the modes that the copies lack, and what default ACLs leave to new entries. */
function modes(share: Share, { files, directories }: Selection, statuses: Statuses): string {
  const { root } = share
  const all = withDirectoriesAbove([root, ...directories, ...files.keys().map(dirname)])
  const acls = Array.from(
    changesOfDefaultAcl(all),
    ([path, bits]) => `/${forTask(share, path)}\0${bits}/..\0`,
  )
  const lacked = new Map(
    statuses.flatMap(([path, { mode }]) =>
      lostBitsOf(Number(mode)) ? [[path, Number(mode)]] : [],
    ),
  ).set(root, statusOf(root)?.mode ?? 0)
  const own = Array.from(lacked, ([path, mode]) => `/${forTask(share, path)}\0${mode & 0o7777}/\0`)
  return [...own, ...acls].join('')
}

/** `readdirSync` would sort the names. */
function* inOrder(path: string): Generator<Dirent> {
  try {
    using directory = opendirSync(path, { bufferSize: 1_024 })
    for (let entry = directory.readSync(); entry; entry = directory.readSync()) yield entry
  } catch (error) {
    if (!['ENOENT', 'ENOTDIR', 'EACCES'].includes(codeOf(error))) throw error
  }
}
