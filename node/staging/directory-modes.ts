// Reads and sets the modes and times of the directories in a task's directory. No link is followed.

import { chmod, type FileHandle } from 'node:fs/promises'
import {
  directoryModesMax,
  resultDirectoryAt,
  stagedModeOf,
  type DirectoryMode,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { comparePaths, type Manifest } from '../../protocol/rules/jobs/manifest.ts'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { setFileTime } from '../system/file-times.ts'
import { openDirectories, openDirectory, pathOf, type OriginalModes } from './confined.ts'
import { ancestorsOf, pathsOf } from './tree-builder.ts'

export async function setDirectoryModes(root: FileHandle, manifest: Manifest): Promise<void> {
  for (const one of manifest.directoryModes ?? []) {
    await ifDirectory(root, one.path, async (directory) => {
      await chmod(pathOf(directory), stagedModeOf(one))
      await setFileTime(pathOf(directory).toString(), one, clock.systemNow())
    })
  }
}

export async function withDirectoryModes(
  root: FileHandle,
  manifest: Manifest,
  originals?: OriginalModes,
): Promise<Manifest> {
  const paths = [...new Set([...ancestorsOf(pathsOf(manifest)), ...manifest.directories])]
  const directoryModes: DirectoryMode[] = []
  const topMode = paths.length > 0 ? (await root.stat()).mode : 0
  for (const path of paths.toSorted(comparePaths).slice(0, directoryModesMax)) {
    await ifDirectory(root, path, async (directory) => {
      const stats = await directory.stat({ bigint: true })
      const mode = BigInt(originals?.get(stats.ino) ?? stats.mode)
      directoryModes.push(resultDirectoryAt(path, { mode, mtimeNs: stats.mtimeNs }, topMode))
    })
  }
  return directoryModes.length > 0 ? { ...manifest, directoryModes } : manifest
}

async function ifDirectory(
  root: FileHandle,
  path: string,
  work: (directory: FileHandle) => Promise<void>,
): Promise<void> {
  try {
    await using directory = await openDirectories(root, path.split('/'), openDirectory)
    await work(directory)
  } catch (error) {
    if (!['ENOENT', 'ENOTDIR', 'ELOOP', 'EACCES'].includes(codeOf(error))) throw error
  }
}
