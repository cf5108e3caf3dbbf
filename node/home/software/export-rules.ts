// [EXPORT-2] Decides by its path whether a file of the site's software may leave.

import { dirname } from 'node:path'
import type { RefusedLayer } from '../../../protocol/api/site-software.ts'
import { licenseOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { ancestorsOf, isInside } from '../../../protocol/rules/jobs/roots.ts'
import { isCredentialName, isLicenseName, packageDirectories } from '../../packing/private-files.ts'
import { entryAt, realPathAt } from '../../packing/site-files.ts'

export interface ExportRules {
  readonly exported: readonly string[]
  /** `data.no_export`, and the daemon's own directories. */
  readonly noExport: readonly string[]
  readonly licensed: readonly string[]
  readonly licensedPaths: readonly string[]
}

export type Refusal = Omit<RefusedLayer, 'path'>

export const notReadable: Refusal = { refusal: 'unreadable', detail: 'is not world-readable' }

/** The result takes a real path. */
export function openExportCheck(rules: ExportRules): (path: string) => Refusal | undefined {
  const exported = realPaths(rules.exported)
  const licensed: Refusal = { refusal: 'licensed', detail: 'is licensed software' }
  const closed = new Map<string, Refusal | undefined>(
    rules.licensedPaths.map((path) => [path, licensed]),
  )
  for (const path of realPaths(rules.noExport)) {
    closed.set(path, { refusal: 'not_exported', detail: 'must not leave this site' })
  }
  const ofDirectory = (path: string): Refusal | undefined => {
    if (!closed.has(path) && path !== '/') closed.set(path, ofDirectory(dirname(path)))
    return closed.get(path)
  }
  const isLicensed = openNameCheck(rules.licensed)
  return (path) => {
    const tree = exported.find((one) => isInside(path, one))
    if (tree === undefined)
      return { refusal: 'not_exported', detail: 'is not in data.export_software' }
    const refusal = closed.get(path) ?? ofDirectory(dirname(path))
    if (refusal) return refusal
    if (isCredentialName(path))
      return { refusal: 'not_exported', detail: 'may contain credentials' }
    return isLicensed(installationName(path, tree)) || isLicenseName(path) ? licensed : undefined
  }
}

/** `licenseOf` is too slow for every file, so one pattern excludes most names first. */
export function openNameCheck(licensed: readonly string[]): (name: string) => boolean {
  const starts = new RegExp(
    `(^|/)\\.?(${licensed.map((one) => one.split(/\W/)[0]).join('|')})`,
    'i',
  )
  return (name) => starts.test(name) && licenseOf(name, licensed) !== undefined
}

/** Omits the part inside an installation, because `scipy/io/matlab` is not MATLAB. */
export function installationName(path: string, tree: string): string {
  const inner = path.slice(tree.length + 1).search(packageDirectories)
  return path.slice(tree.lastIndexOf('/'), inner < 0 ? undefined : tree.length + 1 + inner)
}

/** Outer directories come first. */
export function realPaths(paths: readonly string[]): string[] {
  return paths.map((path) => realPathAt(path) ?? path).sort((a, b) => a.length - b.length)
}

export function isWorldReachable(path: string): boolean {
  return ancestorsOf(path).every((one) => ((entryAt(one || '/')?.mode ?? 0n) & 0o001n) !== 0n)
}
