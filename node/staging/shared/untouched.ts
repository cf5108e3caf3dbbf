// [STAGE-13] Finds the inputs that a task with an overlay has not touched, so that collection need
// not open them. The cost depends on the number of directories that the task has changed.
//
// Invariant: a result is valid only for a path that the merged directory lists. Without
// redirect_dir, which an unprivileged overlay cannot have, such a path shows the shared tree
// exactly if the upper directory has no entry there, and only directories above it.

import { opendir, type FileHandle } from 'node:fs/promises'
import { modeOf, epochUsOf, resultModeOf } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { hasSameContent } from '../../../protocol/rules/jobs/results.ts'
import { ancestorsOf } from '../../../protocol/rules/jobs/roots.ts'
import { ignoring } from '../../system/failure.ts'
import { openDirectory, pathOf } from '../confined.ts'
import type { TreeIndex } from './tree-record.ts'

export interface Untouched {
  /** Returns everything at and below `path`, or undefined if it must be examined. */
  entriesAt(path: string): KnownEntries | undefined
  directoryMode(path: string): number | undefined
}

export interface KnownEntries {
  readonly files: ManifestFile[]
  readonly emptyDirectories: string[]
  readonly otherDirectories: string[]
}

/** @param inputs the files whose chunks are in the store */
export async function findUntouched(
  upper: FileHandle,
  { manifest, unpackedEpochMs }: TreeIndex,
  inputs: Manifest | undefined,
): Promise<Untouched> {
  const modes = new Map(manifest.directoryModes?.map(({ path, mode }) => [path, mode]))
  const files = new Map(manifest.files.map((file) => [file.path, file]))
  const stored = new Map(inputs?.files.map((file) => [file.path, file]))
  const children = Map.groupBy(
    [...files.keys(), ...modes.keys(), ...(manifest.links ?? []).map(({ path }) => path)],
    (path) => path.slice(0, Math.max(0, path.lastIndexOf('/'))),
  )
  /** The entries of the upper directory that hide one of the tree, and those that were listed. */
  const [touched, listed] = [new Set<string>(), new Set<string>()]
  const list = async (directory: FileHandle, path: string): Promise<void> => {
    const inner: string[] = []
    const prefix = path === '' ? '' : `${path}/`
    for await (const entry of await opendir(pathOf(directory), { bufferSize: 256 })) {
      const child = prefix + entry.name
      if (files.has(child) || modes.has(child)) touched.add(child)
      if (modes.has(child) && entry.isDirectory()) inner.push(entry.name)
    }
    listed.add(path)
    for (const name of inner) {
      await using next = await openDirectory(directory, name).catch(ignoreInaccessible)
      if (next) await list(next, prefix + name).catch(ignoreInaccessible)
    }
  }
  await list(upper, '')
  const isUntouched = (path: string): boolean =>
    !touched.has(path) && ancestorsOf(path).every((one) => listed.has(one) || !touched.has(one))
  const changedEpochUs = epochUsOf(unpackedEpochMs)
  /** A link must be followed, because the result has a copy of its target for older sites. */
  const add = (known: KnownEntries, path: string): boolean => {
    const [file, input, below] = [files.get(path), stored.get(path), children.get(path)]
    if (file) {
      const { modifiedEpochUs = changedEpochUs } = file
      known.files.push({ ...file, modifiedEpochUs, changedEpochUs, ...resultModeOf(modeOf(file)) })
      return file.sizeBytes === 0 || (input !== undefined && hasSameContent(input, file))
    }
    known[below ? 'otherDirectories' : 'emptyDirectories'].push(path)
    return modes.has(path) && (below ?? []).every((child) => add(known, child))
  }
  return {
    entriesAt(path) {
      const known = { files: [], emptyDirectories: [], otherDirectories: [] }
      return isUntouched(path) && add(known, path) ? known : undefined
    },
    directoryMode: (path) => (isUntouched(path) ? modes.get(path) : undefined),
  }
}

const ignoreInaccessible = ignoring('EACCES', 'ENOENT', 'ENOTDIR')
