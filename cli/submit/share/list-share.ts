// Hashes the selected files of a share, and builds the job's tree from them. A growing file is read
// up to its current length. The attributes of each file state its class [SUPPLY-1].

import { lstatSync, readFileSync, type BigIntStats } from 'node:fs'
import { dirname } from 'node:path'
import { inParallel } from '../../../node/system/parallel.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { listingOrderName } from '../../../protocol/rules/jobs/data/lookups.ts'
import {
  directoryModeOf,
  fileModeOf,
  fileTimeOf,
  isBelowLink,
  setgidBit,
} from '../../../protocol/rules/jobs/file-attributes.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { absolutePathOf, ancestorsOf, treePathOf } from '../../../protocol/rules/jobs/roots.ts'
import { liveLine } from '../../base/progress.ts'
import type { Terminal } from '../../base/terminal.ts'
import { inMemory, type ChunkLocation } from '../inputs.ts'
import { attempt, resolveLinks, withDirectoriesAbove } from '../local-paths.ts'
import { isGitSettings, withoutCredentials } from '../secrets/git-settings.ts'
import { withoutVariables } from '../secrets/worker-files.ts'
import { hashOf, openHashes, readingProgress } from './file-hashes.ts'
import { linksOf } from './link-texts.ts'
import { listingOrder } from './listing-order.ts'
import { openPathRules } from './path-rules.ts'
import { addPart, emptySelection, type Selection, type Selector } from './select-files.ts'
import { localeFiles } from './sent-locale.ts'
import { layoutOf, type Share } from './share.ts'
import { openSupply, type SupplyRule } from './supply.ts'

export interface Listing {
  readonly manifest: Manifest
  readonly chunks: Map<Hash, ChunkLocation>
}

const concurrentFiles = 8

export function selectorOf(share: Share, terminal: Terminal): Selector {
  return {
    rules: openPathRules(share.top ?? share.root, terminal, share.declared),
    covered: new Set([...(share.covered ?? []), ...share.excluded]),
    bytesMax: share.bytesMax,
    named: new Set(share.awaited?.paths),
    namedBytesMax: share.awaited?.bytesMax,
    supply: share.supply && openSupply(share.supply, share.top ?? share.root),
    selection: emptySelection(),
  }
}

/** Selects the current files of the share's parts. Returns undefined if they no longer fit. */
export function selectAgain(share: Share, terminal: Terminal): Selection | undefined {
  const selector = selectorOf(share, terminal)
  return share.parts.every((part) => addPart(selector, part)) ? selector.selection : undefined
}

export async function listShare(
  share: Share,
  selection: Selection,
  terminal: Terminal,
  signal?: AbortSignal,
): Promise<Listing> {
  const layout = layoutOf(share)
  const covered = new Set(share.covered)
  const nameOf = (path: string): string | undefined =>
    covered.has(path) || isBelowLink(path, covered)
      ? undefined
      : treePathOf(layout, path) || undefined
  const truncated = share.truncated?.filter((path) => selection.files.has(path)) ?? []
  const selector = selectorOf(share, terminal)
  const { listed = [], stubs = [] } = Object.groupBy(selection.files, ([path]) =>
    truncated.includes(path) ? 'truncated' : selection.stubs.has(path) ? 'stubs' : 'listed',
  )
  const cleanerOf = (path: string): ((content: Buffer) => Buffer) | false =>
    share.emptied?.includes(resolveLinks(path).real)
      ? withoutVariables
      : isGitSettings(selector.rules.home, path) &&
        !share.declared?.includes(path) &&
        withoutCredentials
  const offerOf = openOffers(listed, selector.supply)
  const cache = openHashes(share.root, terminal)
  const chunks = new Map<Hash, ChunkLocation>()
  const files = stubs.flatMap(([path, stats]): ManifestFile | [] => {
    const name = nameOf(path)
    if (name === undefined) return []
    const { sizeBytes, ...file } = treeFileOf({ name, path, hashes: [], stats }, chunks)
    return { ...file, sizeBytes: 0, ...(sizeBytes > 0 && { withheldBytes: sizeBytes }) }
  })
  const line = liveLine(terminal)
  const onBytes = readingProgress(listed, cache, line, signal)
  await inParallel(listed, concurrentFiles, async ([path, listedStats]) => {
    signal?.throwIfAborted()
    const name = nameOf(path)
    const clean = cleanerOf(path)
    if (name !== undefined && clean) {
      const content = attempt(() => clean(readFileSync(path)))
      const file = treeFileOf({ name, path, hashes: [], stats: listedStats }, chunks)
      if (content) files.push({ ...file, ...inMemory(content, chunks) })
      return
    }
    const hashed = name !== undefined && (await hashOf(path, listedStats, cache, onBytes))
    if (!hashed) return
    const file = treeFileOf({ name, path, ...hashed }, chunks)
    files.push({ ...file, ...(file.sizeBytes > 0 && offerOf(path, listedStats)) })
  }).finally(() => line.clear())
  cache.save()
  const generated = new Map<string, string | Buffer>([...share.generated, ...localeFiles(share)])
  const order = share.orderedLayers && listingOrder(share, selection, { ...selector, terminal })
  // The file is also sent without entries, because the job may inherit some.
  if (order !== undefined) generated.set(`${share.root}/${listingOrderName}`, order)
  for (const [path, text] of generated)
    files.push({ path: nameOf(path)!, executable: 0, ...inMemory(Buffer.from(text), chunks) })
  const links = linksOf(share, selection).flatMap(({ path, target }) => {
    const name = nameOf(path)
    const status = lstatSync(path, { throwIfNoEntry: false, bigint: true })
    return name === undefined
      ? []
      : { path: name, target, ...(status?.isSymbolicLink() && fileTimeOf(status)) }
  })
  const named = [...new Set([...selection.directories, ...truncated.map(dirname)])].flatMap(
    (path) => nameOf(path) ?? [],
  )
  const parents = withDirectoriesAbove([...files.map(({ path }) => path), ...named].map(dirname))
  const tops = new Set([share.root, ...share.parts.map(({ path }) => path)])
  const directoryModes = [...new Set([...parents, ...named])].flatMap((path) => {
    const absolute = absolutePathOf(share.root, path)
    const status =
      path !== '.' &&
      nameOf(absolute) === path &&
      lstatSync(absolute, { throwIfNoEntry: false, bigint: true })
    if (!status || !status.isDirectory()) return []
    // The directories above the parts change for other reasons, and would make every tree a new one.
    const time =
      [absolute, ...ancestorsOf(absolute)].some((one) => tops.has(one)) && fileTimeOf(status)
    const mode = Number(status.mode)
    return {
      path,
      mode: directoryModeOf(mode),
      ...time,
      ...(mode & setgidBit && { isSetgid: true as const }),
    }
  })
  const directories = named.filter((path) => !parents.has(path))
  return { manifest: { files, directories, links, directoryModes }, chunks }
}

/** The owners are numbered, because a host needs only to tell them apart. */
function openOffers(
  files: readonly (readonly [string, BigIntStats])[],
  supply: SupplyRule | undefined,
): (path: string, stats: BigIntStats) => Pick<ManifestFile, 'offeredBy'> {
  const owners = [...new Set(files.map(([, { uid }]) => uid))].toSorted((a, b) => Number(a - b))
  return (path, { uid }) =>
    supply?.hasRecord && !supply.isNamed(path) ? { offeredBy: owners.indexOf(uid) + 1 } : {}
}

/** Describes the file at `path` as `name`, and adds the locations of its chunks. */
export function treeFileOf(
  {
    name,
    path,
    hashes,
    stats,
  }: Record<'name' | 'path', string> & { hashes: readonly Hash[]; stats: BigIntStats },
  chunks: Map<Hash, ChunkLocation>,
): ManifestFile {
  const sizeBytes = Number(stats.size)
  hashes.forEach((hash, index) => {
    const start = index * limits.chunkBytes
    const bytes = Math.min(limits.chunkBytes, sizeBytes - start)
    chunks.getOrInsert(hash, { kind: 'file', path, start, bytes })
  })
  const executable = (stats.mode & 0o100n) === 0n ? 0 : 1
  const mode = fileModeOf(Number(stats.mode))
  return { path: name, executable, sizeBytes, chunks: hashes, ...fileTimeOf(stats), mode }
}
