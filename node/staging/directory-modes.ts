// Reads and sets the modes, and sets the times, of the directories in a task's directory. No link is followed.

import { chmod, utimes, type FileHandle } from 'node:fs/promises'
import {
  directoryModeAt,
  directoryModesMax,
  utimeOf,
  type DirectoryMode,
} from '../../protocol/rules/jobs/file-attributes.ts'
import { comparePaths, type Manifest } from '../../protocol/rules/jobs/manifest.ts'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { openDirectories, openDirectory, pathOf, type OriginalModes } from './confined.ts'
import { ancestorsOf, pathsOf } from './tree-builder.ts'

export async function setDirectoryModes(root: FileHandle, manifest: Manifest): Promise<void> {
  for (const { path, mode, modifiedEpochUs: time } of manifest.directoryModes ?? []) {
    await ifDirectory(root, path, async (directory) => {
      await chmod(pathOf(directory), mode)
      if (time) await utimes(pathOf(directory), clock.systemNow() / 1_000, utimeOf(time))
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
  for (const path of paths.toSorted(comparePaths).slice(0, directoryModesMax)) {
    await ifDirectory(root, path, async (directory) => {
      const { ino, mode } = await directory.stat({ bigint: true })
      directoryModes.push(directoryModeAt(path, originals?.get(ino) ?? Number(mode)))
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
