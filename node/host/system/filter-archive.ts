// [SYSTEM-2] Turns the archive of a compute node into that of the system layer. The daemon unpacks
// nothing, and searches exactly the bytes that it publishes for credentials.

import { basename, dirname } from 'node:path'
import type { OmissionReason } from '../../../protocol/api/system-layer.ts'
import { systemLayerPath } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { defaultsFiles, standInFor } from '../../packing/modulefiles.ts'
import { tarEnd, tarPadding } from '../../packing/tar.ts'
import { Failure } from '../../system/failure.ts'
import type { Offer } from './choices.ts'
import { isAllowed, isModulefile, omissionOf, type SystemRules } from './contents.ts'
import { hasCredential } from './credentials.ts'
import { driverPrograms } from './entry-program.ts'
import type { Selection } from './selection.ts'
import { standInsFor } from './stand-ins.ts'
import {
  headerOf,
  pathOf,
  pieceBytes,
  readEntries,
  type ArchiveEntry,
  type ReadArchive,
} from './tar-entries.ts'

/** Is filled while the archive is written. */
export interface Inventory {
  /** The files and links of the node that the layer has. */
  readonly paths: Set<string>
  readonly omitted: Partial<Record<OmissionReason, string[]>>
  /** The files that need a choice, unless another rule has left them out. */
  readonly offered: Offer[]
  sizeBytes: number
}

export const omittedMax = 1_000
const sizeBytesMax = 64 * 2 ** 30
const top = systemLayerPath.slice(1)
const plain = { target: '', mode: 0o755, modifiedSeconds: 0, sizeBytes: 0 }
const openedByName = ['cuda.so', 'cuda.so.1', 'nvidia-ml.so.1', 'nvidia-ptxjitcompiler.so.1']

/** @throws Failure `archive` */
export async function* filterArchive(
  read: ReadArchive,
  { rules, selection }: { readonly rules: SystemRules; readonly selection: Selection },
  inventory: Inventory,
): AsyncIterable<Buffer> {
  const { paths, omitted } = inventory
  const directories = new Set(['/', '/etc'])
  const reasons = new Map<string, OmissionReason>()
  for (const name of [top, `${top}/etc`]) yield headerOf({ ...plain, kind: 'directory', name })
  const withheld = new Map<string, [ArchiveEntry, number]>()
  for await (const found of readEntries(read)) {
    const [path, name] = [pathOf(found[0].name), `${top}/${found[0].name}`]
    if (!directories.has(dirname(path)) || paths.has(path) || !isAllowed(path)) continue
    // The archive has the content of a hard link under its first name, which may stay.
    const [entry, offset] =
      (found[0].kind === 'hard_link' && withheld.get(pathOf(found[0].target))) || found
    const { kind, sizeBytes } = entry
    const start = await read(offset, Math.min(sizeBytes, pieceBytes))
    const original = kind === 'hard_link' ? pathOf(entry.target) : undefined
    let reason = omissionOf(path, rules)
    if (original && !paths.has(original)) reason ??= reasons.get(original) ?? 'unreadable'
    if (!reason && kind !== 'link' && hasCredential(path, kind === 'directory' ? undefined : start))
      reason = 'credential'
    // Without its stand-ins, the module system would report a licensed module as unknown.
    const hasStandIn = isModulefile(path) && reason !== 'no_export'
    if (reason && !(hasStandIn && kind === 'directory')) {
      reasons.set(path, reason)
      if ((omitted[reason] ??= []).length < omittedMax) omitted[reason]!.push(path)
      if (hasStandIn) yield* moduleStandIn(path, name)
      continue
    }
    if (kind === 'directory') directories.add(path)
    const offer = selection.offers.get(path)
    if (offer) inventory.offered.push(offer)
    if (!selection.sent.has(path)) {
      withheld.set(path, [entry, offset])
      if (hasStandIn) yield* moduleStandIn(path, name)
      continue
    }
    if (kind !== 'directory') paths.add(path)
    if ((inventory.sizeBytes += sizeBytes) > sizeBytesMax)
      throw new Failure('archive', 'the system exceeds 64 GiB')
    yield headerOf({ ...entry, name, ...(original && { target: `${top}/${entry.target}` }) })
    yield start
    for (let at = start.length; at < sizeBytes; at += pieceBytes)
      yield await read(offset + at, Math.min(sizeBytes - at, pieceBytes))
    yield tarPadding(sizeBytes)
  }
  if (!paths.has('/usr/bin/sh') && !paths.has('/bin/sh'))
    throw new Failure('archive', 'the layer would lack /bin/sh')
  const topmost = [...withheld].flatMap(([path, [entry]]) =>
    withheld.has(dirname(path)) ? [] : [[path, entry] as const],
  )
  for (const [path, text] of standInsFor(topmost, paths))
    yield* fileBlocks(top + path, Buffer.from(text))
  yield* hostLinks(paths, reasons).map(headerOf)
  yield tarEnd
}

function moduleStandIn(path: string, name: string): Buffer[] {
  const isDefault = defaultsFiles.test(path) || basename(path) === 'default'
  return isDefault ? [] : fileBlocks(name, Buffer.from(standInFor(path)))
}

function fileBlocks(name: string, content: Buffer): Buffer[] {
  const sizeBytes = content.length
  return [headerOf({ ...plain, kind: 'file', name, sizeBytes }), content, tarPadding(sizeBytes)]
}

/** [SYSTEM-6] These find the host's files even if a script resets its search paths. */
function hostLinks(paths: ReadonlySet<string>, omitted: ReadonlyMap<string, unknown>) {
  const link = (path: string, directory: string): ArchiveEntry => {
    const target = `${systemLayerPath}/${directory}/${basename(path)}`
    return { ...plain, kind: 'link', name: top + path, target }
  }
  const libraries = [...paths]
    .filter((path) => /^(\/usr)?\/(lib64|lib\/\w+64-linux-gnu)\/libc\.so\.6$/.test(path))
    .flatMap((libc) => openedByName.map((name) => `${dirname(libc)}/lib${name}`))
  const drivers = [...libraries, ...driverPrograms.map((name) => `/usr/bin/${name}`)]
  const launchers = [...omitted.keys()].filter((path) => path.endsWith('/bin/srun'))
  return [
    ...drivers.map((path) => link(path, 'driver')),
    ...launchers.map((path) => link(path, 'commands')),
  ]
}
