// Describes a listed site layer: its version, its size, and what it needs outside itself.

import { basename, dirname, resolve } from 'node:path'
import type { SiteLayer } from '../../../protocol/api/site-software.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { binaryNeeds, readElf, type Elf } from '../../packing/elf.ts'
import { bytecodeCache, entryVersion } from '../../packing/file-version.ts'
import { rulesVersion } from '../../packing/secret-text.ts'
import { entryAt, realPathAt, textAt } from '../../packing/site-files.ts'
import type { Entry, Listing } from './list-entries.ts'

/** Increment this when the same files yield another archive or description. */
const formatVersion = 2
const blockBytes = 4_096
const pathsMax = 1_000
const mpiLibraries = /\/libmpi(ch|_cray|_gnu\w*|_intel|_ibm)?\.(so|a$)/

/** @param known an earlier description, which saves reading the binaries if nothing has changed */
export function describeLayer(
  listed: Pick<SiteLayer, 'path' | 'content' | 'listedEpochMs'>,
  { entries, omitted }: Listing,
  known: SiteLayer | undefined,
): SiteLayer {
  const versions = entries
    .filter(({ path }) => !bytecodeCache.test(path))
    .map(
      ({ kind, path, source, status }) =>
        `${kind} ${path}\0${entryVersion(status, source === path ? '' : source)}`,
    )
  const key = sha256Hex([formatVersion, rulesVersion, listed.content, ...versions].join('\0'))
  const files = entries.filter(({ kind }) => kind === 'file')
  const sizeBytes = files.reduce((sum, { status }) => sum + Number(status.size), 0)
  const sizes = { sizeBytes, diskBytes: sizeBytes + blockBytes * (entries.length + 16) }
  if (known?.key === key) return { ...known, ...listed, ...sizes }
  const programs = files.filter(
    ({ path, status }) => status.mode & 0o111n || /\.so(\.|$)/.test(path),
  )
  const binaries = programs.map(({ source }) => readElf(source))
  const links = entries.filter(({ kind }) => kind === 'link')
  return {
    ...listed,
    ...sizes,
    ...binaryNeeds(binaries),
    kind: entries[0]!.kind === 'directory' ? 'directory' : 'file',
    key,
    needed: outside(listed.path, librariesOf(binaries.flatMap((one) => one ?? []))),
    linked: outside(listed.path, [
      ...links.map(({ path, source }) => resolve(dirname(path), source)),
      ...programs.filter((_, at) => !binaries[at]).flatMap(filesRunBy),
    ]),
    omitted: omitted.slice(0, pathsMax),
    hasMpi: entries.some(({ path }) => mpiLibraries.test(path)),
  }
}

/** Returns an estimate. */
export function entriesOf({ diskBytes, sizeBytes }: SiteLayer): number {
  return (diskBytes - sizeBytes) / blockBytes
}

function librariesOf(binaries: readonly Elf[]): string[] {
  const known = new Map<string, boolean>()
  const exists = (path: string): boolean => {
    if (!known.has(path)) known.set(path, path.startsWith('/') && entryAt(path) !== undefined)
    return known.get(path)!
  }
  const find = (name: string, directories: readonly string[]): string | undefined =>
    (name.includes('/') ? [name] : directories.map((one) => `${one}/${name}`)).find(exists)
  const [found, others] = [new Set<string>(), new Set<string>()]
  for (const { loader, needed, searchPath } of binaries) {
    for (const name of [...needed, ...(loader ? [loader] : [])]) {
      const path = find(name, searchPath)
      if (path !== undefined) found.add(path)
      else if (!loader) others.add(name)
    }
  }
  // A library inherits the RPATH of the program that loads it.
  const inherited = [...new Set(binaries.flatMap((one) => (one.loader ? one.searchPath : [])))]
  return [...found, ...[...others].flatMap((name) => find(name, inherited) ?? [])]
}

/** Returns a script's interpreter, which Spack may move to the second line, and the files that a wrapper names. */
function filesRunBy({ source }: Entry): string[] {
  const text = textAt(source, blockBytes) ?? ''
  const head = /^(#![^\n\0]*\n){1,2}/.exec(text)?.[0] ?? ''
  const isWrapper =
    /sh\b/.test(head) && basename(dirname(source)) === 'bin' && text.length < blockBytes
  const lines = isWrapper ? text.replaceAll(/^[ \t]*#(?!!).*/gm, '') : head
  const paths = lines.match(/(?<=[!\s"'=])\/[\w.+@~/-]+/g) ?? []
  return paths.filter((path) => entryAt(realPathAt(path) ?? path)?.isFile())
}

/** Of too many paths, as in a view of links, one represents each directory or ancestor. */
function outside(top: string, paths: readonly string[]): string[] {
  let all = [...new Set(paths.map((path) => resolve(path)))].filter(
    (path) =>
      !isInside(path, top) &&
      !systemDirectories.test(path) &&
      basename(path) !== '' &&
      entryAt(path),
  )
  for (let depth = 16; all.length > pathsMax; depth--) {
    all = [
      ...new Map(all.map((path) => [dirname(path).split('/', depth).join('/'), path])).values(),
    ]
  }
  return all
}
