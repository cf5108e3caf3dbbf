// [SYSTEM-5] Defines how the view and the sandbox start a task that has its home's system layer.

import { lstatSync } from 'node:fs'
import { reservedName } from '../../protocol/rules/jobs/manifest.ts'
import { systemLayerPath } from '../../protocol/rules/jobs/platform/home-software.ts'
import type { TaskMount } from './driver.ts'

/** The top-level directories that most distributions have replaced by links into /usr. */
export const mergedNames = ['bin', 'sbin', 'lib', 'lib32', 'lib64', 'libx32']

/** The host's programs may not run with the home's libraries or locale, so they get other names. */
export const heldVariables = ['LD_LIBRARY_PATH', 'LD_PRELOAD', 'LC_ALL']
export const heldPrefix = 'GRIDNODE_HELD_'

type Roots = readonly TaskMount[] | undefined

export function systemLayerIn(roots: Roots): TaskMount | undefined {
  return roots?.find(({ kind, path }) => kind === 'layer' && path === systemLayerPath)
}

/** Returns the layer's directories that need a mount point, also where the host has a link. */
export function unmergedDirectories(roots: Roots): string[] {
  const layer = systemLayerIn(roots)
  if (!layer || layer.isFile) return []
  return mergedNames
    .map((name) => `/${name}`)
    .filter((path) => lstatSync(layer.source + path, { throwIfNoEntry: false })?.isDirectory())
}

/** Returns the last prefix of a command. It must follow all programs that change privileges. */
export function systemPrefix(roots: Roots): string[] {
  return systemLayerIn(roots) ? ['/bin/sh', `${reservedName}/system`] : []
}

export function withHeldVariables(variables: Readonly<Record<string, string>>, roots: Roots) {
  if (!systemLayerIn(roots)) return variables
  const renamed = (name: string): string => (heldVariables.includes(name) ? heldPrefix : '') + name
  return Object.fromEntries(
    Object.entries(variables).map(([name, value]) => [renamed(name), value]),
  )
}
