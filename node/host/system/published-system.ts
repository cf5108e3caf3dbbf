// [SYSTEM-3] Stores the published system layer in the data directory, and determines whether jobs
// may take it along.
//
// Invariant: the record is replaced atomically, after the files that it names are complete.

import { createWriteStream, existsSync, readFileSync } from 'node:fs'
import { mkdir, readdir, readFile, realpath, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createZstdCompress } from 'node:zlib'
import type { ProbeCheck } from '../../../protocol/api/health.ts'
import type { SystemLayer, SystemPreview } from '../../../protocol/api/system-layer.ts'
import { clock } from '../../system/clock.ts'
import { ignoreAbsent } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import { createSha256 } from '../../system/sha256.ts'
import { approvedOf, listChoices, type Approved } from './choices.ts'
import { mergedPath, settingCovering, type SystemRules } from './contents.ts'
import { filterArchive, type Inventory } from './filter-archive.ts'
import { selectFiles, type SelectionInput } from './selection.ts'
import { pieceBytes } from './tar-entries.ts'

type Origin = Pick<SystemLayer, 'listedEpochMs' | 'node' | 'arch' | 'packages'> &
  Pick<Inventory, 'omitted'>

export interface SystemRequest {
  /** The paths, packages and vendors that the administrator chooses. */
  readonly include: readonly string[]
  readonly isPreview: boolean
}

type Source = SystemRequest & Omit<SelectionInput, 'earlier'> & { readonly origin: Origin }

export const layerDirectoryName = 'system-layer'
/** Precedes `packages` in a layer of the daemon's machine, which no compute node has to match. */
export const ownMachineMark = 'login:'
const [recordName, previewName] = ['published.json', 'preview.json']
const entryBytes = 4_096
const pathsPerTurn = 10_000
const pathIn = (directory: string, name = ''): string => join(directory, layerDirectoryName, name)

/** The last comparison of a layer with the rules, which reads all of its paths. */
let compared: { readonly id: string; readonly done: Promise<void> } | undefined

/** Returns the layer unless it is suspended. */
export async function readPublishedSystem(directory: string, rules: SystemRules) {
  const layer = await systemStatus(directory, rules)
  if (!layer || layer.suspended !== undefined) return undefined
  const { key, listedEpochMs, sizeBytes, diskBytes, hasMpi, arch } = layer
  const archivePath = pathIn(directory, `${key}.tar.zst`)
  return { archivePath, key, listedEpochMs, sizeBytes, diskBytes, hasMpi, arch }
}

/** Returns the layer, and suspends it first if the rules cover one of its files. */
export async function systemStatus(directory: string, rules: SystemRules) {
  const layer = readRecord(directory)
  if (!layer || layer.suspended !== undefined) return layer
  if (
    ['tar.zst', 'paths'].some((suffix) => !existsSync(pathIn(directory, `${layer.key}.${suffix}`)))
  )
    return { ...layer, suspended: 'its files were deleted' }
  const { noExport, licensed, licensedPaths } = rules
  const id = JSON.stringify([
    directory,
    layer.key,
    layer.listedEpochMs,
    noExport,
    licensed,
    licensedPaths,
  ])
  if (compared?.id !== id) compared = { id, done: compare(directory, layer, rules) }
  await compared.done.catch((error: unknown) => {
    compared = undefined
    throw error
  })
  const current = readRecord(directory)
  return current?.key === layer.key ? current : undefined
}

async function compare(directory: string, { key }: SystemLayer, given: SystemRules): Promise<void> {
  const rules = await withRealPaths(given)
  const paths = (await readFile(pathIn(directory, `${key}.paths`), 'utf8')).split('\0')
  for (const [at, path] of paths.entries()) {
    if (at % pathsPerTurn === 0) await clock.sleep(0)
    const reason = settingCovering(path, rules)
    if (!reason) continue
    const setting = reason === 'licensed' ? 'licensed_modules' : reason
    return suspend(directory, `data.${setting} covers ${path}`, (one) => one.key === key)
  }
}

/** [SYSTEM-4] Partitions may have different packages, so one matching node is enough. */
export function notePackages(directory: string, digests: readonly string[]): ProbeCheck[] {
  const isOutdated = ({ packages }: SystemLayer) =>
    !digests.includes(packages) && !packages.startsWith(ownMachineMark)
  if (digests.length > 0) suspend(directory, "the nodes' packages have changed", isOutdated)
  const why = readRecord(directory)?.suspended
  const [text, todo] = [
    `jobs do not take the system along: ${why}`,
    'run gridnode admin publish-system',
  ]
  return why === undefined ? [] : [{ check: 'platform', result: 'note', text, todo }]
}

function suspend(directory: string, suspended: string, applies: (layer: SystemLayer) => boolean) {
  const layer = readRecord(directory)
  if (layer && applies(layer)) writeRecord(directory, { suspended, ...layer })
}

/** Replaces the published layer, or only the preview. The earlier one remains if this fails. */
export async function storeSystem(
  directory: string,
  { origin, isPreview, ...given }: Source,
  signal: AbortSignal,
): Promise<void> {
  const rules = await withRealPaths(given.rules)
  const selection = await selectFiles({ ...given, rules, earlier: readApproved(directory) })
  const inventory: Inventory = {
    paths: new Set(),
    omitted: origin.omitted,
    offered: [],
    sizeBytes: 0,
  }
  const filtered = filterArchive(given.read, { rules, selection }, inventory)
  const describe = (): SystemPreview => {
    const [paths, { sizeBytes, offered }] = [[...inventory.paths], inventory]
    const hasMpi = paths.some((path) => /\/libmpi(ch)?\.so/.test(path))
    const diskBytes = sizeBytes + entryBytes * paths.length
    return {
      ...origin,
      entries: paths.length,
      sizeBytes,
      diskBytes,
      hasMpi,
      ...listChoices(offered),
    }
  }
  await mkdir(pathIn(directory), { recursive: true, mode: 0o700 })
  if (isPreview) {
    for await (const _ of filtered) signal.throwIfAborted()
    return replaceFile(pathIn(directory, previewName), JSON.stringify(describe()), 0o600)
  }
  const [hash, partial] = [createSha256(), pathIn(directory, 'partial')]
  try {
    await pipeline(
      filtered,
      async function* (blocks: AsyncIterable<Buffer>) {
        for await (const block of blocks) {
          hash.update(block)
          if (block.length > 0) yield block
        }
      },
      createZstdCompress({ chunkSize: pieceBytes }),
      createWriteStream(partial, { flush: true }),
      { signal },
    )
    const key = hash.hex()
    await rename(partial, pathIn(directory, `${key}.tar.zst`))
    const lists = {
      paths: [...inventory.paths].join('\0'),
      chosen: JSON.stringify(approvedOf(inventory.offered)),
    }
    for (const [suffix, text] of Object.entries(lists)) {
      await writeFile(partial, text, { flush: true })
      await rename(partial, pathIn(directory, `${key}.${suffix}`))
    }
    signal.throwIfAborted()
    writeRecord(directory, { key, ...describe() })
  } finally {
    await removeUnused(directory)
  }
}

export function readPreview(directory: string): SystemPreview | undefined {
  return readJson<SystemPreview>(pathIn(directory, previewName))
}

function readApproved(directory: string): Approved {
  const key = readRecord(directory)?.key
  const stored = key === undefined ? key : readJson<Approved>(pathIn(directory, `${key}.chosen`))
  return stored ?? approvedOf([])
}

export async function withdrawSystem(directory: string): Promise<void> {
  await rm(pathIn(directory, recordName), { force: true })
  await removeUnused(directory)
}

async function removeUnused(directory: string): Promise<void> {
  const key = readRecord(directory)?.key
  for (const name of (await readdir(pathIn(directory)).catch(ignoreAbsent)) ?? []) {
    const isUsed = name === recordName || name.split('.')[0] === key
    if (!isUsed) await rm(pathIn(directory, name), { force: true, recursive: true })
  }
}

/** A path may exist only on the compute nodes, where /lib is usually /usr/lib. */
async function withRealPaths(rules: SystemRules): Promise<SystemRules> {
  const real = await Promise.all(rules.noExport.map((path) => realpath(path).catch(() => path)))
  const merged = rules.noExport.map(mergedPath)
  return { ...rules, noExport: [...new Set([...rules.noExport, ...real, ...merged])] }
}

function readRecord(directory: string): SystemLayer | undefined {
  return readJson<SystemLayer>(pathIn(directory, recordName))
}

function readJson<T>(path: string): T | undefined {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as T
  } catch (error) {
    return ignoreAbsent(error)
  }
}

function writeRecord(directory: string, layer: SystemLayer): void {
  replaceFile(pathIn(directory, recordName), JSON.stringify(layer), 0o600)
}
