// [DATA-4] Determines which files of the input tree and which entries of the data list each task of
// a tranche gets. Pure. The cost is linear in the number of files and entries.

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import {
  isDataPath,
  type DataEntry,
  type DataList,
} from '../../../protocol/rules/jobs/data/data-list.ts'
import { isLinked, linkDestination } from '../../../protocol/rules/jobs/file-attributes.ts'
import {
  withoutLinkCopies,
  type Manifest,
  type ManifestFile,
  type TreeEntries,
} from '../../../protocol/rules/jobs/manifest.ts'
import { hasSameContent } from '../../../protocol/rules/jobs/results.ts'
import { ancestorsOf } from '../../../protocol/rules/jobs/roots.ts'
import { quoted } from '../../staging/staging-error.ts'

/** An input that a task gets as a symbolic link. `shared` is a read-only local file. */
export type LinkedInput =
  | Exclude<DataEntry, { kind: 'local' }>
  | {
      readonly kind: 'shared'
      readonly path: string
      readonly task?: number | undefined
      readonly file: ManifestFile
    }

/** The inputs of all tasks, or the additional inputs of one task. */
export interface InputGroup {
  readonly copied: Manifest
  readonly linked: readonly LinkedInput[]
}

/** The groups by task. The common inputs have the key undefined. */
export type Selection = ReadonlyMap<number | undefined, InputGroup>

export interface TrancheInputs {
  readonly dataList: DataList
  readonly tasks: readonly number[]
  /** The tree that the owner submitted. */
  readonly submitted: Manifest
  /** The tree that replaces it for this tranche, if any. */
  readonly later?: LaterTree | undefined
}

export interface LaterTree {
  readonly kind: 'inherited' | 'checkpoint'
  readonly manifest: Manifest
  /** [PLACE-4] The files that earlier jobs have uploaded. */
  readonly inherited: readonly DataEntry[]
}

/** Smaller read-only files are copied, which is cheaper than a cache entry. */
const sharedBytesMin = 1024 * 1024

type Task = number | undefined
const common: readonly Task[] = [undefined]

/** Returns the inputs of the tranche's tasks, or the reason why the list is invalid. */
export function selectInputs(
  inputs: TrancheInputs,
): Outcome<Selection, { readonly reason: 'conflict'; readonly detail: string }> {
  const { dataList, submitted, later } = inputs
  const tasks = new Set([undefined, ...inputs.tasks])
  const ownersOf = localOwners(dataList)
  const trees = splitTree(submitted, tasks, ownersOf)
  const entries = Map.groupBy(
    dataList.entries.filter((entry) => entry.kind !== 'local'),
    ({ task }) => task,
  )
  const readOnly = new Set(dataList.read_only)
  const groups = new Map<Task, InputGroup>()
  for (const [task, tree] of trees) {
    const isShared = (file: ManifestFile): boolean =>
      file.sizeBytes >= sharedBytesMin && isLinked(file.path, readOnly)
    const shared = tree.files
      .filter(isShared)
      .map((file) => ({ kind: 'shared' as const, path: file.path, task, file }))
    groups.set(task, {
      copied: { ...tree, files: tree.files.filter((file) => !isShared(file)) },
      linked: [...(entries.get(task) ?? []), ...shared],
    })
  }
  const conflict = conflictOf(groups)
  if (conflict !== undefined) {
    return refuse({ reason: 'conflict', detail: `several inputs use the path ${quoted(conflict)}` })
  }
  if (!later) return ok(groups)
  // A checkpoint contains only the files of its own task.
  const isCheckpoint = later.kind === 'checkpoint'
  const laterTrees = splitTree(later.manifest, tasks, isCheckpoint ? () => common : ownersOf)
  return ok(withLaterTrees(groups, laterTrees, later))
}

/** Returns a function that lists the tasks which get a path of the tree. */
function localOwners({ entries }: DataList): (path: string) => readonly Task[] {
  const byPath = Map.groupBy(
    entries.filter((entry) => entry.kind === 'local'),
    ({ path }) => path,
  )
  return (path) => {
    if (isDataPath(path)) return []
    if (byPath.size === 0) return common
    const owners = [...ancestorsOf(path), path].flatMap((one) => byPath.get(one) ?? [])
    return owners.length === 0 ? common : [...new Set(owners.map(({ task }) => task))]
  }
}

function splitTree(
  manifest: Manifest,
  tasks: ReadonlySet<Task>,
  ownersOf: (path: string) => readonly Task[],
): Map<Task, TreeEntries> {
  // A link to a file that its task does not get is replaced by the copy that the tree has of it.
  const reachable = manifest.links?.filter((link) => {
    const destination = linkDestination(link)
    const owners = new Set(destination === undefined ? common : ownersOf(destination))
    return owners.has(undefined) || ownersOf(link.path).every((task) => owners.has(task))
  })
  const whole = withoutLinkCopies({ ...manifest, links: reachable ?? [] })
  const split = <Item>(
    items: readonly Item[],
    pathOf: (item: Item) => string,
  ): Map<Task, Item[]> => {
    const parts = new Map([...tasks].map((task): [Task, Item[]] => [task, []]))
    for (const item of items) for (const task of ownersOf(pathOf(item))) parts.get(task)?.push(item)
    return parts
  }
  const files = split(whole.files, ({ path }) => path)
  const directories = split(whole.directories, (path) => path)
  const links = split(whole.links ?? [], ({ path }) => path)
  return new Map(
    [...tasks].map((task) => [
      task,
      {
        files: files.get(task)!,
        directories: directories.get(task)!,
        links: links.get(task)!,
        directoryModes: manifest.directoryModes ?? [],
      },
    ]),
  )
}

/** Returns the path of a linked input that overlaps another input of the same task. */
function conflictOf(groups: Selection): string | undefined {
  const commonCopied = new PathSet(pathsOf(groups.get(undefined)!.copied))
  const commonLinked = new PathSet([])
  for (const [task, { copied, linked }] of groups) {
    const paths = task === undefined ? [] : pathsOf(copied)
    const covered = paths.find((path) => commonLinked.overlaps(path))
    if (covered !== undefined) return covered
    const own = task === undefined ? commonLinked : new PathSet(paths)
    for (const { path } of linked) {
      if ([commonCopied, commonLinked, own].some((taken) => taken.overlaps(path))) return path
      own.add(path)
    }
    const hidden = copied.directories.find((path) => commonLinked.covers(path) || own.covers(path))
    if (hidden !== undefined) return hidden
  }
  return undefined
}

/**
 * Replaces the submitted files. A source or data set takes precedence over an inherited file, but
 * not over a file in a checkpoint, with which the task has replaced its link. A read-only file
 * remains shared unless the later tree has another version of it. Inherited sources come last.
 */
function withLaterTrees(
  groups: Selection,
  trees: ReadonlyMap<Task, TreeEntries>,
  { kind, inherited }: LaterTree,
): Selection {
  const all = [...trees.values()]
  const present = new PathSet(all.flatMap(pathsOf))
  const files = new Map(all.flatMap((tree) => tree.files.map((file) => [file.path, file] as const)))
  const isStillLinked = (input: LinkedInput): boolean => {
    if (kind === 'checkpoint') return !present.overlaps(input.path)
    const file = files.get(input.path)
    return input.kind !== 'shared' || (file !== undefined && hasSameContent(file, input.file))
  }
  const linked = new Map([...groups].map(([task, one]) => [task, one.linked.filter(isStillLinked)]))
  const taken = new PathSet([...linked.values()].flat().map(({ path }) => path))
  for (const entry of inherited) {
    const { path } = entry
    if (entry.kind !== 'source' || present.overlaps(path) || taken.overlaps(path)) continue
    linked.get(entry.task)?.push(entry)
    taken.add(path)
  }
  const isFree = ({ path }: { readonly path: string }): boolean => !taken.overlaps(path)
  return new Map(
    [...trees].map(([task, tree]) => {
      const copied = {
        ...tree,
        files: tree.files.filter(isFree),
        directories: tree.directories.filter((path) => isFree({ path })),
        links: tree.links.filter(isFree),
      }
      return [task, { copied, linked: linked.get(task)! }]
    }),
  )
}

/** Returns the paths that cannot contain another input. An empty directory can. */
function pathsOf({ files, links = [] }: Manifest): string[] {
  return [...files, ...links].map(({ path }) => path)
}

/** A set of paths that detects whether a path equals, contains or is below one of them. */
class PathSet {
  readonly #paths = new Set<string>()
  readonly #ancestors = new Set<string>()

  constructor(paths: readonly string[]) {
    for (const path of paths) this.add(path)
  }

  add(path: string): void {
    this.#paths.add(path)
    for (const ancestor of ancestorsOf(path)) this.#ancestors.add(ancestor)
  }

  overlaps(path: string): boolean {
    return this.#ancestors.has(path) || this.covers(path)
  }

  /** Returns whether the path equals or is below one of the paths. */
  covers(path: string): boolean {
    return isLinked(path, this.#paths)
  }
}
