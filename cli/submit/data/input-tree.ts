// Builds the input tree of a job: its local files and, if it has data, the data list and the local
// image below `.gridnode-data/` [DATA-2].

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { dataListPath, localImagePath } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import type { Manifest, ManifestFile } from '../../../protocol/rules/jobs/manifest.ts'
import type { Context } from '../../base/command.ts'
import type { LiveLine } from '../../base/progress.ts'
import {
  findInputs,
  hashInputs,
  packSnapshot,
  totalBytes,
  type ChunkLocation,
  type Snapshot,
  type Withholds,
} from '../inputs.ts'
import { printNote } from '../notes.ts'
import { openPathRules } from '../share/path-rules.ts'
import { checkSpoolLimit } from '../spool-limit.ts'
import { summarizeData, type ResolvedData } from './data-summary.ts'
import type { JobInputs } from './job-inputs.ts'

export interface InputTree extends Snapshot {
  readonly data?: JobData
}

const namedMax = 5

/** Reads and hashes all local inputs, without uploading them. */
export async function readInputTree(
  context: Context,
  { local, data }: JobInputs,
  line: LiveLine,
): Promise<InputTree> {
  if (local.length === 0 && !data) {
    const manifest = { files: [], directories: [] }
    return { treeHash: '', sizeBytes: 0, manifest, files: 0, chunks: new Map() }
  }
  const { terminal } = context
  const rules = openPathRules(terminal.cwd, terminal)
  const withheld: string[] = []
  const withholds: Withholds = (real, source) =>
    rules.privacyOf(real) !== undefined && withheld.push(source) > 0
  const found = await findInputs(local, withholds)
  if (withheld.length > 0) await printNote(terminal, withheldText(withheld))
  await checkSpoolLimit(context, totalBytes(found.files) + (data?.localImage?.sizeBytes ?? 0))
  const chunks = new Map<Hash, ChunkLocation>()
  const manifest = { ...found, files: await hashInputs(found.files, chunks, line) }
  return data ? packWithData(data, { manifest, chunks }, line) : packSnapshot(manifest, chunks)
}

function withheldText(paths: readonly string[]): string {
  const more = paths.length > namedMax ? ` and ${paths.length - namedMax} more` : ''
  return (
    `note: not sent, because they may contain credentials: ${paths.slice(0, namedMax).join(', ')}` +
    `${more}; to send such a file, name it with --in`
  )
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
  const listChunks: Hash[] = []
  for (let at = 0; at < listBytes.length; at += limits.chunkBytes) {
    const content = listBytes.subarray(at, at + limits.chunkBytes)
    listChunks.push(sha256Hex(content))
    chunks.set(listChunks.at(-1)!, { kind: 'memory', content })
  }
  const list = { path: dataListPath, sizeBytes: listBytes.length, chunks: listChunks }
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
