// Determines from the config how the tasks of this site run `gridnode` [CHILD-1].

import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Config } from './config.ts'

/** How a task runs `gridnode`. */
export interface TaskProgram {
  readonly path: string
  /** A directory with Node, for a program that is installed without it. */
  readonly nodeDirectory?: string
  /** The parts of the installation that a sandbox must show. */
  readonly readOnly: readonly string[]
}

/** Returns undefined if a task would have no `gridnode`, or no way to reach this site's port. */
export function taskProgramOf({
  scheduler,
  taskProgram,
  network,
}: Config): TaskProgram | undefined {
  if (network.listen.length === 0) return undefined
  if (scheduler.kind !== 'embedded') {
    return taskProgram === '' ? undefined : { path: taskProgram, readOnly: [] }
  }
  if (scheduler.sandbox !== 'none' && !scheduler.sandboxNetwork) return undefined
  const root = dirname(fileURLToPath(new URL('../../package.json', import.meta.url)))
  // The root itself may contain other files, such as a data directory.
  const own = ['cli', 'lib', 'node', 'protocol', 'node_modules', 'package.json']
  // npm may install the dependencies next to the package.
  const paths =
    basename(dirname(root)) === 'node_modules'
      ? [dirname(root)]
      : own.map((name) => join(root, name))
  // The Node of conda or Spack loads libraries from its prefix.
  const isShared = Object.entries(process.config.variables).some(
    ([name, value]) => name.startsWith('node_shared') && value === true,
  )
  const node = [process.execPath, ...(isShared ? [join(process.execPath, '../../lib')] : [])]
  return {
    path: join(root, 'cli', 'gridnode'),
    nodeDirectory: dirname(process.execPath),
    readOnly: [...paths, ...node]
      .filter((path) => existsSync(path))
      .map((path) => realpathSync(path)),
  }
}
