// Lists the entries of a site layer that may leave [EXPORT-2], [EXPORT-3]. What depends on a file's
// content is decided in write-archive.ts, so that a repeated listing reads no file.

import { readlinkSync, type BigIntStats } from 'node:fs'
import { basename, dirname, relative, resolve } from 'node:path'
import type { SiteLayerRequest } from '../../../protocol/api/site-software.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { defaultsFiles, isModulefile } from '../../packing/modulefiles.ts'
import { entryAt, namesIn, realPathAt, textAt } from '../../packing/site-files.ts'
import {
  isWorldReachable,
  notReadable,
  openExportCheck,
  openNameCheck,
  type ExportRules,
  type Refusal,
} from './export-rules.ts'
import { linksToClosedFiles } from './hard-links.ts'

export interface ListRequest extends Pick<SiteLayerRequest, 'path' | 'content'> {
  readonly rules: ExportRules
  readonly entriesMax: number
}

export interface Entry {
  readonly kind: 'directory' | 'file' | 'link' | 'stand_in'
  readonly path: string
  /** The target of a link, or else the real path of the content. */
  readonly source: string
  readonly status: BigIntStats
}

export interface Listing {
  /** Parents come first. */
  readonly entries: Entry[]
  readonly omitted: string[]
}

interface Walk extends Listing, ListRequest {
  readonly check: (path: string) => Refusal | undefined
  readonly isLicensed: (name: string) => boolean
  visited: number
}

export function listEntries(request: ListRequest): Listing | Refusal {
  const { path, content, entriesMax } = request
  const walk: Walk = {
    ...request,
    check: openExportCheck(request.rules),
    isLicensed: openNameCheck(request.rules.licensed),
    entries: [],
    omitted: [],
    visited: 0,
  }
  const refusal = walk.check(path)
  if (refusal && (content !== 'modulefiles' || refusal.refusal !== 'licensed')) return refusal
  const status = isWorldReachable(path) && realPathAt(path) === path && entryAt(path)
  if (!status || !isPublic(status)) return notReadable
  if (content === 'modulefiles')
    addModulefiles(walk, { path, source: path, isOpen: true, above: [] })
  else addInstallation(walk, path)
  if (walk.visited > entriesMax)
    return { refusal: 'too_large', detail: `has more than ${entriesMax} files` }
  if (walk.entries.length === 0) return refusal ?? notReadable
  const linked = linksToClosedFiles(walk.entries, request.rules)
  const entries = walk.entries.flatMap((entry): Entry | [] => {
    if (!linked.has(entry)) return entry
    if (content !== 'modulefiles') return []
    return defaultsFiles.test(entry.source) ? entry : { ...entry, kind: 'stand_in' }
  })
  return entries.length > 0
    ? { entries, omitted: walk.omitted }
    : { refusal: 'licensed', detail: 'may be a hard link to licensed software' }
}

function isPublic(status: BigIntStats): boolean {
  const bits = status.isDirectory() ? 0o005n : 0o004n
  return (status.isDirectory() || status.isFile()) && (status.mode & bits) === bits
}

/** @param depth the number of levels below `path` that are listed */
function addInstallation(walk: Walk, path: string, depth = Infinity): void {
  const status = ++walk.visited <= walk.entriesMax && !walk.check(path) && entryAt(path)
  if (!status) return
  if (status.isSymbolicLink())
    walk.entries.push({ kind: 'link', path, source: readlinkSync(path), status })
  if (!isPublic(status)) return
  walk.entries.push({ kind: status.isFile() ? 'file' : 'directory', path, source: path, status })
  if (status.isFile()) return
  if (depth === 0) return void walk.omitted.push(path)
  const names = namesIn(path)
  const isConda = names.includes('conda-meta')
  for (const name of names)
    addInstallation(
      walk,
      `${path}/${name}`,
      (isConda ? condaDepths.get(name) : undefined) ?? depth - 1,
    )
}

const condaDepths = new Map(Object.entries({ pkgs: 0, 'conda-bld': 0, envs: 1 }))

interface Place extends Pick<Entry, 'path' | 'source'> {
  /** Every user can reach it. */
  readonly isOpen: boolean
  /** The sources of its ancestors. */
  readonly above: readonly string[]
}

function addModulefiles(walk: Walk, place: Place): void {
  const { path, source } = place
  const status = ++walk.visited <= walk.entriesMax && basename(path) !== '.git' && entryAt(source)
  if (!status) return
  if (status.isSymbolicLink()) return addModuleLink(walk, place, status)
  const isOpen = place.isOpen && isPublic(status)
  const refusal =
    walk.check(source)?.refusal ?? (hasLicensedName(walk, path) ? 'licensed' : undefined)
  const add = (kind: Entry['kind']): number => walk.entries.push({ kind, path, source, status })
  if (status.isFile()) {
    if (isOpen && (!refusal || (refusal === 'licensed' && defaultsFiles.test(source)))) add('file')
    else if (isModulefile(path, textAt(source, 8))) add('stand_in')
  } else if (status.isDirectory() && refusal !== 'not_exported') {
    const [count, above] = [add('directory'), [...place.above, source]]
    for (const name of namesIn(source))
      addModulefiles(walk, { path: `${path}/${name}`, source: `${source}/${name}`, isOpen, above })
    if (!isOpen && walk.entries.length === count) walk.entries.pop()
  }
}

function addModuleLink(walk: Walk, place: Place, status: BigIntStats): void {
  const { path, source, above } = place
  const keep = (target: string): void => {
    if (place.isOpen) walk.entries.push({ kind: 'link', path, source: target || '.', status })
  }
  const [real, text, directory] = [realPathAt(source), readlinkSync(source), dirname(source)]
  if (real === undefined) return keep(text)
  if (basename(path) === 'default') {
    const names = [basename(text), ...namesIn(directory)]
    const version = names.find(
      (name) => name !== 'default' && realPathAt(resolve(directory, name)) === real,
    )
    if (version !== undefined) return keep(version)
  }
  if (isInside(real, walk.path) && !hasLicensedName(walk, path))
    return keep(relative(dirname(path), real))
  const isEndless = above.some((one) => isInside(one, real))
  if (isEndless || (entryAt(real)?.isDirectory() && walk.check(real)?.refusal === 'not_exported'))
    return keep(text)
  addModulefiles(walk, { ...place, source: real, isOpen: place.isOpen && isWorldReachable(real) })
}

function hasLicensedName({ path: top, isLicensed }: Walk, path: string): boolean {
  return isLicensed(path.slice(top.length))
}
