// Divides the inputs of a job into pieces, by which the home remembers what each site has
// [PLACE-1]. A piece is identified by its content, so jobs share it whatever its path.

import { sha256Hex } from '../../../base/crypto.ts'
import { compareBytes } from '../../../base/ids.ts'
import { hex, integer, list, oneOf, record, type Shaped } from '../../../base/shape.ts'
import { dataListPath, type DataList, type Source } from '../../jobs/data/data-list.ts'
import { selfOrAbove } from '../../jobs/data/list-summary.ts'
import { selectingSecret } from '../../jobs/data/source-variant.ts'
import type { JobDocument } from '../../jobs/job.ts'
import type { Manifest, ManifestFile } from '../../jobs/manifest.ts'
import { largeBytesMin } from './staged.ts'

const largeMax = 16
const bytesMax = 2 ** 50
const bytes = integer({ min: 0, max: bytesMax })

const pieceShape = record({ id: hex({ bytes: 16 }), from: oneOf('home', 'urls'), bytes })
export type Piece = Shaped<typeof pieceShape>

export const jobPiecesShape = record({
  /** The largest common inputs, and one piece for the remaining ones of each origin. */
  common: list(pieceShape, { max: largeMax + 2 }),
  /** The inputs that belong to a single task, for the task that has the most. */
  task: record({ home: bytes, urls: bytes }),
})
export type JobPieces = Shaped<typeof jobPiecesShape>

/**
 * Returns the pieces of a job, or undefined if its inputs are too small to affect placement.
 * `owner` is the key of the job's owner.
 */
export function piecesOf({
  manifest,
  dataList,
  owner,
  nonce = '',
}: {
  readonly manifest: Pick<Manifest, 'files'>
  readonly dataList?: DataList | undefined
  readonly owner: string
  /** The job's nonce. A source that only a secret identifies is shared with no other job. */
  readonly nonce?: string
}): JobPieces | undefined {
  const tasks = new Map<number, { home: number; urls: number }>()
  const addToTask = (task: number, from: Piece['from'], size: number): void => {
    const own = tasks.get(task) ?? { home: 0, urls: 0 }
    tasks.set(task, { ...own, [from]: Math.min(bytesMax, own[from] + size) })
  }
  const sources = [...layersOf(dataList)]
  const tasksByPath = new Map<string, number[]>()
  for (const entry of dataList?.entries ?? []) {
    if (entry.kind === 'source') {
      if (entry.task === undefined) sources.push(entry)
      else addToTask(entry.task, 'urls', entry.size_bytes)
    } else if (entry.kind === 'local') {
      const known = tasksByPath.get(entry.path)
      if (known) known.push(entry.task)
      else tasksByPath.set(entry.path, [entry.task])
    }
  }
  const files: ManifestFile[] = []
  const sizes = new Map<string, number>()
  for (const file of manifest.files) {
    const path = tasksByPath.size === 0 ? undefined : selfOrAbove(file.path, tasksByPath)
    if (path !== undefined) sizes.set(path, (sizes.get(path) ?? 0) + file.sizeBytes)
    else if (file.path !== dataListPath) files.push(file)
  }
  for (const [path, size] of sizes) {
    for (const task of tasksByPath.get(path)!) addToTask(task, 'home', size)
  }
  let task = { home: 0, urls: 0 }
  for (const own of tasks.values()) if (own.home + own.urls > task.home + task.urls) task = own
  const common = producedPieces({ files, sources, owner, nonce })
  return sizeOfPieces(common) + task.home + task.urls < largeBytesMin ? undefined : { common, task }
}

/** Estimates the pieces from the job's sizes alone. No site has them. */
export function unknownPieces({
  inputs_bytes: local,
  data,
}: Pick<JobDocument, 'inputs_bytes' | 'data'>): JobPieces | undefined {
  const total = Math.min(bytesMax, data ? data.common_bytes + data.task_bytes_max : local)
  const urls = Math.min(total, data?.source_bytes ?? 0)
  return total < largeBytesMin ? undefined : { common: [], task: { home: total - urls, urls } }
}

/** Returns the pieces of these files and sources, such as the outputs of a task. */
export function producedPieces({
  files = [],
  sources = [],
  owner,
  nonce = '',
}: {
  readonly files?: readonly ManifestFile[]
  readonly sources?: readonly Source[]
  readonly owner: string
  readonly nonce?: string
}): Piece[] {
  const distinct = new Map<string, Input>()
  for (const { chunks, sizeBytes } of files) {
    const name = `home ${chunks.join('')}`
    distinct.set(name, { name, from: 'home', bytes: sizeBytes })
  }
  for (const source of sources) {
    const secret = selectingSecret(source)
    const name = `urls ${sourceName(source, owner)}${secret ? ` ${nonce} ${secret}` : ''}`
    distinct.set(name, { name, from: 'urls', bytes: source.size_bytes })
  }
  const inputs = [...distinct.values()].sort(
    (a, b) => b.bytes - a.bytes || compareBytes(a.name, b.name),
  )
  const large = inputs.slice(0, largeMax).filter((one) => one.bytes >= largeBytesMin)
  const rest = inputs.slice(large.length)
  return [
    ...large.map((one) => [one]),
    rest.filter(({ from }) => from === 'home'),
    rest.filter(({ from }) => from === 'urls'),
  ]
    .filter((group) => sizeOfPieces(group) > 0)
    .map((group) => ({
      id: sha256Hex('gridnode/v1/piece\n', group.map(({ name }) => name).join('\n')).slice(0, 32),
      from: group[0]!.from,
      bytes: sizeOfPieces(group),
    }))
}

function sizeOfPieces(pieces: readonly Pick<Piece, 'bytes'>[]): number {
  return pieces.reduce((sum, piece) => Math.min(bytesMax, sum + piece.bytes), 0)
}

interface Input extends Omit<Piece, 'id'> {
  readonly name: string
}

/** [DATA-10] Distinguishes sources as the cache of a host does. */
function sourceName(source: Source, owner: string): string {
  const { sha256, url, etag, last_modified: modified, offset = 0, size_bytes: size } = source
  const content = sha256 ?? `${url} ${etag ?? modified ?? ''} ${offset} ${size}`
  return source.secret === undefined ? content : `${content} ${owner}`
}

/** A site always fetches the same architecture, so the layers of one represent those of all. */
function layersOf(dataList: DataList | undefined): readonly Source[] {
  if (dataList?.image?.kind === 'url') return [dataList.image.file]
  if (dataList?.image?.kind !== 'registry') return []
  const { platforms } = dataList.image
  return (platforms.find(({ arch }) => arch === 'x86_64') ?? platforms[0])?.layers ?? []
}
