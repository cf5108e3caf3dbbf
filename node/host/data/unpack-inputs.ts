// [STAGE-13] Unpacks an input tree into an entry of the data cache:
//
//   tree/             only the daemon, and the group of an account that copies from it, can enter
//     files/          the tree
//     paths           its files, links and empty directories, each followed by a zero byte
//     mode-NNN        likewise, the paths whose copies need this mode

import { chmod, chown, mkdir, rename, rmdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { knownTimeOf, modeOf } from '../../../protocol/rules/jobs/file-attributes.ts'
import { reservedName, type Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { removeTree } from '../../data/cache-tree.ts'
import type { LocalAccount } from '../../scheduler/driver.ts'
import type { CachedInputs } from '../../staging/place.ts'
import { stubBit } from '../../staging/stubs.ts'
import { ancestorsOf, pathsOf } from '../../staging/tree-builder.ts'
import { filesName, treeDirectoryName } from '../../staging/tree-record.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { isDataTarget } from './data-directory.ts'

export interface Unpacking {
  readonly workspace: Workspace
  readonly tranche: TrancheId
  readonly manifest: Manifest
  readonly cached: CachedInputs | undefined
  /** The job account, if it copies the files. It can read them, but not change them. */
  readonly reader: LocalAccount | undefined
}

export const treeName = 'tree'

/** Returns the entries that are the same in every tranche, in a canonical form. */
export function sharedPartOf(tranche: TrancheId, manifest: Manifest): Manifest {
  const isShared = (path: string): boolean => !isInside(path, reservedName)
  const entries = {
    files: manifest.files
      .filter(({ path }) => isShared(path))
      .map(({ changedEpochUs: _, isReadDenied: __, linkGroup: ___, ...file }) => file),
    directories: manifest.directories.filter(isShared),
    links: (manifest.links ?? []).filter(
      ({ path, target }) => isShared(path) && !isDataTarget(tranche, target),
    ),
  }
  const modes = new Map(manifest.directoryModes?.map((one) => [one.path, one]))
  const directories = new Set([...ancestorsOf(pathsOf(entries)), ...entries.directories])
  const directoryModes = [...directories].map((path) => {
    const { mode = 0o755, isSetgid, ...time } = modes.get(path) ?? {}
    return { path, mode, ...knownTimeOf(time), ...(isSetgid && { isSetgid }) }
  })
  return { ...entries, directoryModes }
}

/** @throws the errors of `Workspace.place` */
export async function unpackInputs(
  { workspace, tranche, manifest, cached, reader }: Unpacking,
  entry: string,
  signal: AbortSignal,
): Promise<void> {
  const placed = workspace.directory(treeDirectoryName(tranche) as TrancheId, 0)
  const tree = join(entry, treeName)
  const lists = new Map([['paths', pathsOf(manifest)]])
  // cp(1) does not copy this bit, and a numeric mode does not clear it on a directory.
  const setgid = manifest.directoryModes?.filter(({ isSetgid }) => isSetgid) ?? []
  if (setgid.length > 0)
    lists.set(
      'mode-g+s',
      setgid.map(({ path }) => path),
    )
  const readable = (path: string, mode: number, bits: number): number => {
    // cp(1) does not copy the bit of a stub either.
    const changed = (reader ? (mode | bits) & ~0o022 : mode) & ~stubBit
    const name = `mode-${mode.toString(8)}`
    if (changed !== mode) (lists.get(name) ?? lists.set(name, []).get(name)!).push(path)
    return changed
  }
  const stored = {
    ...manifest,
    files: manifest.files.map((file) => ({
      ...file,
      mode: readable(file.path, modeOf(file), 0o444),
    })),
    directoryModes: (manifest.directoryModes ?? []).map((one) => ({
      ...one,
      mode: readable(one.path, one.mode, 0o555),
    })),
  }
  await removeTree(entry)
  await mkdir(tree, { recursive: true, mode: 0o700 })
  await workspace.place(stored, placed, signal, cached)
  await rmdir(join(placed, reservedName))
  await rename(placed, join(tree, filesName))
  await chmod(dirname(placed), 0o700)
  // An aborted tranche may have begun to remove the files.
  signal.throwIfAborted()
  for (const [name, paths] of lists) {
    await writeFile(join(tree, name), paths.map((path) => `./${path}\0`).join(''))
    await chmod(join(tree, name), 0o644)
  }
  if (!reader) return
  await chmod(join(tree, filesName), 0o755)
  await chown(tree, -1, reader.gid)
  await chmod(tree, 0o750)
}
