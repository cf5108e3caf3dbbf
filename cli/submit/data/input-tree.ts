// Builds the input tree of a job: its local files and, if it has data, the data list and the local
// image below `.gridnode-data/` [DATA-2].

import { resolve } from 'node:path'
import type { Hash } from '../../../protocol/base/ids.ts'
import { dataListPath, localImagePath } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../base/command.ts'
import { ownUmask } from '../../base/file-modes.ts'
import type { LiveLine } from '../../base/progress.ts'
import {
  findInputs,
  inMemory,
  hashInputs,
  packSnapshot,
  totalBytes,
  type ChunkLocation,
  type Snapshot,
  type Withholds,
} from '../inputs.ts'
import { resolveLinks } from '../local-paths.ts'
import { printNote } from '../notes.ts'
import { openHashes } from '../share/file-hashes.ts'
import { openPathRules } from '../share/path-rules.ts'
import { credentialsNamedMax } from '../share/private-paths.ts'
import { openSupply, repositoryAbove, type SupplyRule } from '../share/supply.ts'
import { checkSpoolLimit } from '../spool-limit.ts'
import { summarizeData, type ResolvedData } from './data-summary.ts'
import type { JobInputs } from './job-inputs.ts'

export interface InputTree extends Snapshot {
  readonly data?: JobData
}

/** Reads and hashes all local inputs, without uploading them. */
export async function findInputTree(
  context: Context,
  { local, data, options }: JobInputs,
): Promise<{ readonly sizeBytes: number; read(line: LiveLine): Promise<InputTree> }> {
  if (local.length === 0 && !data) {
    const empty = { treeHash: '', sizeBytes: 0, manifest: { files: [], directories: [] } } as const
    return { sizeBytes: 0, read: async () => ({ ...empty, files: 0, chunks: new Map() }) }
  }
  const found = await findPublicInputs(context, { local, options })
  const sizeBytes = totalBytes(found.files) + (data?.localImage?.sizeBytes ?? 0)
  await checkSpoolLimit(context, sizeBytes)
  const read = async (line: LiveLine): Promise<InputTree> => {
    const chunks = new Map<Hash, ChunkLocation>()
    const cache = openHashes(`inputs ${local[0]?.from}`, context.terminal)
    const manifest = { ...found, files: await hashInputs(found.files, chunks, line, cache) }
    cache.save()
    return data ? packWithData(data, { manifest, chunks }, line) : packSnapshot(manifest, chunks)
  }
  return { sizeBytes, read }
}

/** Omits the credentials in directories, and reports what the user may not expect. */
async function findPublicInputs({ terminal }: Context, { local, options }: JobInputs) {
  const rules = openPathRules(terminal.cwd, terminal)
  const given = local.map(({ from, path }) => resolve(from, path))
  using inspection = rules.inspect(given.join('\0'))
  const isPrivate = (real: string): boolean =>
    !!(rules.privacyOf(real) ?? inspection.secretOf(real))
  const withheld: string[] = []
  const [supplies, restricted] = [new Map<string, SupplyRule>(), new Set<string>()]
  const withholds: Withholds = (real, source, input) => {
    if (isPrivate(real)) return withheld.push(source) > 0
    if (options.place === 'home' || !isInside(real, input)) return false
    const supply = supplies.getOrInsertComputed(input, () => supplyFor(terminal.cwd, input))
    if (!supply.privacyOf(real)) return false
    restricted.add(repositoryAbove(source) ?? source)
    return true
  }
  const found = await findInputs(local, withholds)
  for (const path of given) restricted.delete(path)
  if (restricted.size > 0) {
    await printNote(
      terminal,
      `note: not sent, because they are private: ${listed([...restricted])}; to send one, name it with --in`,
    )
  }
  const sent = new Set(found.files.map(({ source }) => source))
  const unsent = withheld.filter((path) => !sent.has(path))
  if (unsent.length > 0) {
    await printNote(
      terminal,
      `note: not sent, because they may contain credentials: ${listed(unsent)}; to send such a file, name it with --in`,
    )
  }
  if (options.place === 'home') return found
  // A pattern, also one that the shell has expanded, can name a file by accident.
  const named = given.filter((path) => sent.has(path) && isPrivate(resolveLinks(path).real))
  if (named.length > 0) {
    await printNote(
      terminal,
      `note: sent as named inputs, but may contain credentials: ${listed(named)}`,
    )
  }
  return found
}

/** [SUPPLY-1] A user who sends the whole current directory has not chosen its private entries. */
function supplyFor(cwd: string, input: string): SupplyRule {
  const top = resolveLinks(cwd).real
  const declared = isInside(top, input) ? [] : [input]
  const rest = { named: [], expected: [], umask: ownUmask(), runsGit: false, hasRecord: false }
  return openSupply({ ...rest, declared }, top)
}

function listed(paths: readonly string[]): string {
  const more = paths.length - credentialsNamedMax
  return `${paths.slice(0, credentialsNamedMax).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

/** Returns the sizes that the tree would have, without reading the files. */
export async function measureInputTree({
  local,
  data,
}: JobInputs): Promise<Pick<InputTree, 'sizeBytes' | 'data'>> {
  const found = await findInputs(local)
  const sizeBytes = totalBytes(found.files)
  if (!data) return { sizeBytes }
  const { listBytes, key } = summarizeData(data, found)
  return { sizeBytes: sizeBytes + listBytes.length + (data.localImage?.sizeBytes ?? 0), data: key }
}

/** Adds the list and the image to files that are already hashed, and their chunks to `chunks`. */
export async function packWithData(
  data: ResolvedData,
  {
    manifest,
    chunks,
    archives = [],
  }: {
    readonly manifest: Manifest
    readonly chunks: Map<Hash, ChunkLocation>
    readonly archives?: readonly ManifestFile[]
  },
  line: LiveLine,
): Promise<InputTree> {
  const { listBytes, key } = summarizeData(data, manifest)
  const list = { path: dataListPath, ...inMemory(listBytes, chunks) }
  const images = (data.localImage ? [data.localImage] : []).map(({ source, sizeBytes }) => ({
    source,
    path: localImagePath,
    sizeBytes,
    executable: 0 as const,
  }))
  const added = [{ ...list, executable: 0 as const }, ...(await hashInputs(images, chunks, line))]
  const snapshot = packSnapshot(
    { ...manifest, files: [...manifest.files, ...added, ...archives] },
    chunks,
  )
  return { ...snapshot, data: key }
}
