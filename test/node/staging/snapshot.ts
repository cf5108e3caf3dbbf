// Takes a point-in-time snapshot of a job's input files and directories, as a tree in the chunk
// store.
//
// A path that the user names may itself be a symbolic link. A link inside a named directory is
// replaced by its target, provided that the target is in that directory.

import { open } from 'node:fs/promises'
import { basename, relative, resolve } from 'node:path'
import type { ChunkStore } from '../../../node/staging/chunk-store.ts'
import { O_PATH } from '../../../node/staging/confined.ts'
import { quoted, StagingError } from '../../../node/staging/staging-error.ts'
import { storeTree } from '../../../node/staging/stored-tree.ts'
import {
  openTreeBuilder,
  type BuiltTree,
  type TreeBuilder,
} from '../../../node/staging/tree-builder.ts'
import { walkTree } from '../../../node/staging/walk.ts'
import { codeOf } from '../../../node/system/failure.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import {
  pathErrorOf,
  pathErrorTexts,
  withoutAttributes,
  type Manifest,
} from '../../../protocol/rules/jobs/manifest.ts'
import { overflowText } from '../../../protocol/rules/jobs/unreturned-text.ts'

export interface SnapshotInput {
  /** Absolute, or relative to `base`. */
  readonly from: string
  /**
   * The path in the job's directory. The default is its path relative to `base`, or else its own
   * name.
   */
  readonly to?: string
}

export interface SnapshotOptions {
  readonly store: ChunkStore
  /** Retains the tree's chunks. */
  readonly owner: string
  /** The directory that the user submits from. */
  readonly base: string
  readonly inputs: readonly SnapshotInput[]
  readonly bytesMax: number
  readonly attributes?: boolean
  readonly signal?: AbortSignal
}

export interface StoredTree {
  readonly treeHash: Hash
  readonly manifest: Manifest
}

/** @throws PATH_REFUSED, which names every invalid path; TREE_TOO_LARGE; SPOOL_FULL */
export async function snapshot(options: SnapshotOptions): Promise<StoredTree> {
  const { store, bytesMax } = options
  const builder = openTreeBuilder({ store, bytesMax })
  for (const input of options.inputs) await addInput(builder, input, options)
  const built = builder.finish()
  const manifest = options.attributes ? built.manifest : withoutAttributes(built.manifest)
  if (built.overflow) throw new StagingError('TREE_TOO_LARGE', overflowText(built.overflow))
  requireNoProblems(built)
  return { manifest, treeHash: await storeTree(store, manifest, options.owner) }
}

async function addInput(
  builder: TreeBuilder,
  input: SnapshotInput,
  options: SnapshotOptions,
): Promise<void> {
  const source = resolve(options.base, input.from)
  const to = input.to ?? placeOf(source, options.base)
  const fault = to === '' ? undefined : pathErrorOf(to)
  if (fault) return builder.problem({ path: to, reason: 'name', problem: pathErrorTexts[fault] })
  try {
    await using named = await open(source, O_PATH)
    const stats = await named.stat()
    if (stats.isDirectory()) {
      await walkTree({
        root: named,
        prefix: to,
        enters: () => true,
        takes: () => true,
        file: (path, handle, found) => builder.file(path, handle, found),
        emptyDirectory: (path) => builder.emptyDirectory(path),
        problem: (problem) => builder.problem(problem),
        signal: options.signal,
      })
    } else if (stats.isFile() && to !== '') {
      await builder.file(to, named, stats)
    } else {
      builder.problem({
        path: input.from,
        reason: 'special',
        problem: 'is neither a file nor a directory',
      })
    }
  } catch (error) {
    const problem = inputProblems[codeOf(error)]
    if (problem === undefined) throw error
    builder.problem({ path: input.from, reason: 'unreadable', problem })
  }
}

const inputProblems: Readonly<Record<string, string>> = {
  ENOENT: 'does not exist',
  ENOTDIR: 'does not exist',
  ELOOP: 'is a loop of symbolic links',
  EACCES: 'cannot be read (EACCES)',
}

function placeOf(source: string, base: string): string {
  const inside = relative(resolve(base), source)
  return inside.startsWith('..') ? basename(source) : inside
}

function requireNoProblems({ problems }: Pick<BuiltTree, 'problems'>): void {
  if (problems.length === 0) return
  const lines = problems.slice(0, 10).map(({ path, problem }) => `${quoted(path)} ${problem}`)
  if (problems.length > lines.length) lines.push(`and ${problems.length - lines.length} more`)
  throw new StagingError('PATH_REFUSED', `cannot stage in: ${lines.join('; ')}`)
}
