// [EXPORT-2] Decides by its path whether a file of the site's software may leave.

import { dirname } from 'node:path'
import type { RefusedLayer } from '../../../protocol/api/site-software.ts'
import { licenseOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { ancestorsOf, isInside } from '../../../protocol/rules/jobs/roots.ts'
import {
  buildLogs,
  isCredentialName,
  isLicenseName,
  packageDirectories,
} from '../../packing/private-files.ts'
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

/** As in `x86_64/intel/haswell`. */
const cpuVendor = /(?<=x86_64)\/intel(?=$|\/[a-z_]*(well|lake|bridge|rapids))/
/** `NAME/VERSION` or `NAME-VERSION` */
const versioned = /[^/][/-]v?\d[^/]*$/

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
    if (isCredentialName(path) || buildLogs.test(path))
      return { refusal: 'not_exported', detail: 'may contain credentials' }
    return isLicensedPath(path, tree, isLicensed) || isLicenseName(path) ? licensed : undefined
  }
}

/** `licenseOf` is too slow for every file, so one pattern excludes most names first. */
export function openNameCheck(licensed: readonly string[]): (name: string) => boolean {
  const starts = new RegExp(
    `(^|/)\\.?(${licensed.map((one) => one.split(/\W/)[0]).join('|')})`,
    'i',
  )
  return (name) =>
    starts.test(name) && licenseOf(name.replace(cpuVendor, ''), licensed) !== undefined
}

/**
 * Ignores the names inside an installation, because `scipy/io/matlab` is not MATLAB, and that of an
 * EasyBuild prefix, which may be named after its compiler.
 */
export function isLicensedPath(
  path: string,
  tree: string,
  isLicensed: (name: string) => boolean,
): boolean {
  const inner = path.slice(tree.length + 1).search(packageDirectories)
  const outer = inner < 0 ? path : path.slice(0, tree.length + 1 + inner)
  if (!isLicensed(outer.slice(tree.lastIndexOf('/')))) return false
  let name = ''
  for (const one of [...ancestorsOf(outer), outer].filter((above) => isInside(above, tree))) {
    const has = (entry: string): boolean => entryAt(`${one}/${entry}`) !== undefined
    if (!['software', 'modules/all'].every(has)) name += one.slice(one.lastIndexOf('/'))
    if (
      versioned.test(one.slice(tree.length)) &&
      ['bin', 'easybuild', '.spack'].some(has) &&
      !has('software')
    )
      break
  }
  return isLicensed(name)
}

/** Outer directories come first. */
export function realPaths(paths: readonly string[]): string[] {
  return paths.map((path) => realPathAt(path) ?? path).sort((a, b) => a.length - b.length)
}

export function isWorldReachable(path: string): boolean {
  return ancestorsOf(path).every((one) => ((entryAt(one || '/')?.mode ?? 0n) & 0o001n) !== 0n)
}
