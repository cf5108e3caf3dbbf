// Builds a job's data list [DATA-2] and its `data` key [DATA-3] from the resolved options and the
// local files, and checks that no task gets two inputs at the same path.

import { sha256Hex } from '../../../base/crypto.ts'
import { compareBytes } from '../../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import { formatBytes } from '../../../base/units.ts'
import {
  dataDirectory,
  dataListBytesMax,
  decodeDataList,
  encodeDataList,
  imageVariants,
  isDataPath,
  unpullableKindOf,
  type DataEntry,
  type DataList,
} from './data-list.ts'
import { datasetsMax, originsMax, type JobData } from './job-data.ts'

export interface ListedData {
  readonly list: DataList
  readonly image?: ResolvedImage | undefined
  readonly outTo?: JobData['out_to'] | undefined
  /** Includes the targets of redirects, and token services. */
  readonly origins: readonly string[]
}

interface ListRefusal {
  readonly reason: 'bad_list' | 'too_many' | 'reserved_name' | 'same_name'
  readonly detail: string
}

export interface ResolvedImage {
  readonly name: string
  readonly archs: readonly string[]
  /** The size of the largest platform; 0 for an image in a data set. */
  readonly sizeBytes: number
}

/** The local files of a job, without the data list and the image. */
export interface LocalTree {
  readonly files: readonly { readonly path: string; readonly sizeBytes: number }[]
  readonly directories: readonly string[]
  readonly links?: readonly { readonly path: string }[]
}

export interface DataSummary {
  readonly listBytes: Uint8Array
  readonly key: JobData
}

export function summarizeList(
  data: ListedData,
  tree: LocalTree,
): Outcome<DataSummary, ListRefusal> {
  const { list, image, outTo, origins } = data
  const listBytes = encodeDataList(list)
  if (listBytes.length > dataListBytesMax) {
    const sizes = `${formatBytes(listBytes.length)}, limit ${formatBytes(dataListBytesMax)}`
    return bad('bad_list', `the list of inputs is too large (${sizes}); split the job`)
  }
  // Hosts apply this check, so it must not fail there first.
  const decoded = decodeDataList(listBytes)
  if (!decoded.ok) return bad('bad_list', `inputs: ${decoded.refusal.detail}`)
  const ownerOf = ownerLookup(list.entries)
  const clash = checkPaths(list.entries, tree, ownerOf)
  if (clash) return clash
  const bytes = new Map<number | undefined, number>()
  const add = (task: number | undefined, sizeBytes: number): void =>
    void bytes.set(task, (bytes.get(task) ?? 0) + sizeBytes)
  for (const file of tree.files) add(ownerOf(file.path), file.sizeBytes)
  let sourceBytes = imageVariants(list.image).length > 0 ? image!.sizeBytes : 0
  const datasets = new Set(list.image?.kind === 'dataset' ? [list.image.name] : [])
  for (const entry of list.entries) {
    if (entry.kind === 'dataset') datasets.add(entry.name)
    if (entry.kind !== 'source') continue
    add(entry.task, entry.size_bytes)
    sourceBytes += entry.size_bytes
  }
  if (origins.length > originsMax) return tooMany('servers', origins.length, originsMax)
  if (datasets.size > datasetsMax) return tooMany('data sets', datasets.size, datasetsMax)
  const commonBytes = (bytes.get(undefined) ?? 0) + (image?.sizeBytes ?? 0)
  bytes.delete(undefined)
  const unpullable = list.image && unpullableKindOf(list.image)
  const key: JobData = {
    list: sha256Hex(listBytes),
    common_bytes: commonBytes,
    task_bytes_max: [...bytes.values()].reduce((max, one) => Math.max(max, one), 0),
    source_bytes: sourceBytes,
    origins: origins.toSorted(compareBytes),
    datasets: [...datasets].toSorted(compareBytes),
    ...(image && {
      image: {
        name: image.name.slice(-128),
        archs: image.archs,
        ...(unpullable && { unpullable }),
      },
    }),
    ...(outTo && { out_to: outTo }),
  }
  return ok({ listBytes, key })
}

const bad = (reason: ListRefusal['reason'], detail: string) => refuse({ reason, detail })

function tooMany(what: string, count: number, max: number) {
  return bad('too_many', `the job uses ${count} ${what}, which exceeds the limit of ${max}`)
}

type OwnerLookup = (path: string) => number | undefined

/** Returns a function that finds the task to which a local file belongs, if any. */
export function ownerLookup(entries: readonly DataEntry[]): OwnerLookup {
  const owners = new Map<string, number>()
  for (const entry of entries) if (entry.kind === 'local') owners.set(entry.path, entry.task)
  return (path) => owners.get(selfOrAbove(path, owners) ?? '')
}

/** Returns the path or its nearest ancestor that is in `paths`. */
export function selfOrAbove(
  path: string,
  paths: { has(path: string): boolean },
): string | undefined {
  for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1)) {
    if (paths.has(path.slice(0, end))) return path.slice(0, end)
  }
  return undefined
}

function checkPaths(entries: readonly DataEntry[], tree: LocalTree, ownerOf: OwnerLookup) {
  const leaves = [...tree.files, ...(tree.links ?? [])].map(({ path }) => path)
  if (leaves.some(isDataPath) || tree.directories.some(isDataPath)) {
    return bad('reserved_name', `the name ${dataDirectory} is reserved; rename that input`)
  }
  const isCommon = (path: string): boolean => ownerOf(path) === undefined
  const common = pathSet(leaves.filter(isCommon), tree.directories.filter(isCommon))
  const byTask = Map.groupBy(entries, ({ task }) => task)
  for (const { path } of byTask.get(undefined) ?? []) {
    const clash = common.check(path)
    if (clash) return clash
    common.add(path)
  }
  byTask.delete(undefined)
  const locals = pathSet([], [])
  for (const ofTask of byTask.values()) {
    const own = pathSet([], [])
    for (const { kind, path } of ofTask) {
      // The local inputs of all tasks share one tree.
      const sets = kind === 'local' ? [own, locals] : [own]
      const clash = [common, ...sets].map((set) => set.check(path)).find(Boolean)
      if (clash) return clash
      for (const set of sets) set.add(path)
    }
  }
  return undefined
}

function pathSet(leafPaths: readonly string[], directories: readonly string[]) {
  const leaves = new Set(leafPaths)
  const used = new Set<string>()
  const use = (path: string): void => {
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1)) {
      if (used.has(path.slice(0, end))) return
      used.add(path.slice(0, end))
    }
  }
  for (const path of [...leafPaths, ...directories]) use(path)
  return {
    add(path: string): void {
      leaves.add(path)
      use(path)
    },
    check(path: string) {
      const other = used.has(path) ? path : selfOrAbove(path, leaves)
      if (other === undefined) return undefined
      return bad('same_name', `two inputs have the name '${other}' in the job's directory`)
    },
  }
}
