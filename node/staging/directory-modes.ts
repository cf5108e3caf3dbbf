// Reads and sets the modes of the directories in a task's directory. No link is followed.

import { chmod, type FileHandle } from 'node:fs/promises'
import {
  directoryModeOf,
  directoryModesMax,
  type DirectoryMode,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { comparePaths, type Manifest } from '../../protocol/rules/jobs/manifest.ts'
import { codeOf } from '../system/failure.ts'
import { openDirectories, openDirectory, pathOf } from './confined.ts'
import { ancestorsOf } from './tree-builder.ts'

export async function setDirectoryModes(root: FileHandle, manifest: Manifest): Promise<void> {
  for (const { path, mode } of manifest.directoryModes ?? []) {
    await ifDirectory(root, path, (directory) => chmod(pathOf(directory), mode))
  }
}

export async function withDirectoryModes(root: FileHandle, manifest: Manifest): Promise<Manifest> {
  const { files, directories } = manifest
  const paths = [...ancestorsOf([...files.map(({ path }) => path), ...directories]), ...directories]
  const directoryModes: DirectoryMode[] = []
  for (const path of paths.toSorted(comparePaths).slice(0, directoryModesMax)) {
    await ifDirectory(root, path, async (directory) => {
      directoryModes.push({ path, mode: directoryModeOf((await directory.stat()).mode) })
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
