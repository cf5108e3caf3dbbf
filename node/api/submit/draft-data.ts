// Builds the data list of a job that is submitted from the web console: its URLs, data sets and
// image, added to those of the job that it repeats [DATA-2].

import { posix } from 'node:path'
import type { DraftData } from '../../../protocol/api/drafts.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { parseHash } from '../../../protocol/base/ids.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import {
  dataListPath,
  decodeDataList,
  imageVariants,
  isDataPath,
  localImagePath,
  type DataEntry,
  type DataList,
} from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import { summarizeList, type ListedData } from '../../../protocol/rules/jobs/data/list-summary.ts'
import type { Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { withoutVariant, withVariant } from '../../../protocol/rules/jobs/data/source-variant.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import {
  datasetEntry,
  datasetImage,
  isRegistryImage,
  secretNote,
  sourceName,
  splitUrl,
  type NamedImage,
} from '../../../protocol/scripts/data-names.ts'
import {
  datasetPrefix,
  imageUrlOf,
  isS3Url,
  splitReadOnly,
  taskPlaceholder,
} from '../../../protocol/scripts/options/data-options.ts'
import type { InputOption, JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { SourceLookups } from '../../data/lookups.ts'
import { refused, type ApiRefusal } from '../../http/refusal.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import { joinChunks, loadTree } from '../../staging/stored-tree.ts'
import { entropy } from '../../system/entropy.ts'
import { inputTreeOf, type InputTree } from './input-trees.ts'
import type { DataOptionError } from './job-draft.ts'

export interface ResolvedData extends ListedData {
  readonly secrets: readonly Secret[]
  readonly notes: readonly string[]
}

/** The data of an earlier job. */
export interface EarlierData extends ListedData {
  /** The data options of its script, which the list already reflects. */
  readonly declared: JobOptions
}

type Resolved<Value> = Promise<Outcome<Value, DataOptionError>>
type Lookups = ReturnType<SourceLookups>

interface Input {
  readonly entry: DataEntry
  readonly origins: readonly string[]
  readonly secret?: Secret
  readonly note?: string
}

const inputsMax = 32
const rowsMax = 20
/** Parsing a larger list would block the daemon for too long. It also fits in one chunk. */
const listBytesMax = 2 ** 20
/** [DATA-14] Keeps hosts from testing guesses of a query. The daemon has no key of the user. */
const variantSalt = entropy.randomBytes(32)

const needsCommand = (
  option: DataOptionError['option'],
  what: string,
  why = 'your files or credentials',
) => refuse({ option, text: `${what} needs ${why}; submit this job with 'gridnode submit'` })

/** Returns undefined for a job without such data. */
export async function resolveDraftData(
  lookups: Lookups,
  options: JobOptions,
  earlier: EarlierData | undefined,
): Resolved<ResolvedData | undefined> {
  const declared = earlier?.declared ?? {}
  if (options.outTo) return needsCommand('in', '--out-to')
  if (options.each !== undefined && options.each !== declared.each)
    return needsCommand('in', '--each')
  const known = new Set(declared.inputs?.map((input) => JSON.stringify(input)))
  const inputs = (options.inputs ?? []).filter((input) => !known.has(JSON.stringify(input)))
  const imageText = options.image === declared.image ? undefined : options.image
  if (!earlier && inputs.length === 0 && imageText === undefined) return ok(undefined)
  if (inputs.length > inputsMax) {
    return refuse({
      option: 'in',
      text: `expected at most ${inputsMax} URLs and data sets, got ${inputs.length}`,
    })
  }
  const [image, ...found] = await Promise.all([
    imageText === undefined ? ok(undefined) : imageOf(lookups, imageText),
    ...inputs.map((input) => inputOf(lookups, input)),
  ])
  if (!image.ok) return image
  const added = allOf(found)
  if (!added.ok) return added
  const replaced = new Set(added.value.map(({ entry }) => entry.path))
  const others = earlier?.list.entries.filter(({ path }) => !replaced.has(path)) ?? []
  const kept = allOf(await pinAgain(lookups, others))
  if (!kept.ok) return kept
  const all = [...kept.value, ...added.value]
  const { list: imageList, image: shownImage } = image.value ?? earlier ?? {}
  const keepsOrigins =
    others.some(({ kind }) => kind === 'source') ||
    (!image.value && imageVariants(imageList?.image).length > 0)
  const origins = [
    ...all,
    ...(image.value ? [image.value] : []),
    ...(keepsOrigins ? [earlier!] : []),
  ]
  return ok({
    list: {
      ...earlier?.list,
      entries: all.map(({ entry }) => entry),
      ...(imageList?.image && { image: imageList.image }),
    },
    image: shownImage,
    origins: [...new Set(origins.flatMap((one) => one.origins))],
    secrets: [
      ...new Map(
        all.flatMap(({ secret }) => (secret ? [[secret.name, secret] as const] : [])),
      ).values(),
    ],
    notes: [...new Set(all.flatMap(({ note }) => note ?? []))],
  })
}

function allOf<Value>(
  outcomes: readonly Outcome<Value, DataOptionError>[],
): Outcome<readonly Value[], DataOptionError> {
  return (
    outcomes.find((one) => !one.ok) ?? ok(outcomes.flatMap((one) => (one.ok ? [one.value] : [])))
  )
}

async function inputOf(lookups: Lookups, { path, name, source }: InputOption): Resolved<Input> {
  const bad = (text: string) => refuse({ option: 'in' as const, text })
  if ((source?.url ?? path).includes(taskPlaceholder)) {
    return needsCommand('in', `the input ${path}`, 'a separate check for each task')
  }
  if (!source) {
    if (!path.startsWith(datasetPrefix)) return needsCommand('in', `the input ${path}`)
    const entry = datasetEntry(splitReadOnly(path).text, name && splitReadOnly(name).text)
    return entry.ok ? ok({ entry: entry.value, origins: [] }) : bad(entry.refusal)
  }
  if (isS3Url(source.url) || source.token !== undefined)
    return needsCommand('in', `the input ${path}`, 'your credentials')
  const split = splitUrl(source.url)
  if (!split.ok) return bad(split.refusal)
  const { origin, url, search } = split.value
  const placed = sourceName(url, source.name)
  if (!placed.ok) return bad(placed.refusal)
  const pinned = await lookups.pin({ ...source, url, requestUrl: url + search })
  if (!pinned.ok) return bad(pinned.refusal.text)
  const entry = { kind: 'source', path: placed.value, ...pinned.value.source } as const
  const { origins, warning } = pinned.value
  if (search === '') return ok({ entry, origins, ...(warning && { note: warning }) })
  // [DATA-8] A query may grant access, so it is not part of the list.
  const variant = sha256Hex(variantSalt, url + search).slice(0, 32)
  const secret = {
    kind: 'query',
    name: `query-${variant}`,
    origin,
    query: search.slice(1),
  } as const
  const note = [warning, secretNote('the query of a URL', origin)].filter(Boolean).join('; ')
  const listed = entry.sha256 ? url : withVariant(url, variant)
  return ok({ entry: { ...entry, url: listed, secret: secret.name }, origins, secret, note })
}

/**
 * A host rejects a file that has changed since it was pinned [DATA-1], so a resubmission pins it
 * again. A checksum, and a source that this site may not contact, stay as they are.
 */
function pinAgain(
  lookups: Lookups,
  entries: readonly DataEntry[],
): Promise<Outcome<Input, DataOptionError>[]> {
  let count = 0
  return Promise.all(
    entries.map(async (entry): Resolved<Input> => {
      const same = ok({ entry, origins: [] })
      if (entry.kind !== 'source' || entry.sha256 || count++ >= inputsMax) return same
      const { url, offset: first, size_bytes, etag, last_modified, ...place } = entry
      const bytes = first === undefined ? {} : { bytes: { first, last: first + size_bytes - 1 } }
      const pinned = await lookups.pin({ url, ...bytes })
      if (!pinned.ok) {
        return pinned.refusal.isForbidden
          ? same
          : refuse({ option: 'in', text: pinned.refusal.text })
      }
      const { source, origins } = pinned.value
      const isSame = source.etag === etag && source.last_modified === last_modified
      const note = `${url} has changed since the earlier job; this job gets the current version`
      return ok({ entry: { ...place, ...source }, origins, ...(!isSame && { note }) })
    }),
  )
}

async function imageOf(lookups: Lookups, text: string): Resolved<ListedData> {
  const dataOf = (found: Awaited<ReturnType<Lookups['image']>>) =>
    found.ok
      ? ok(imageData(found.value, found.value.origins))
      : refuse({ option: 'image' as const, text: found.refusal.text })
  if (isRegistryImage(text)) return dataOf(await lookups.image(text))
  const file = imageUrlOf(text)
  if (file) {
    const split = splitUrl(file.url)
    if (!split.ok) return refuse({ option: 'image', text: split.refusal })
    const { url, search } = split.value
    if (isS3Url(file.url) || file.token !== undefined || search !== '') {
      return needsCommand('image', 'an image in S3, or with a token or query,', 'your credentials')
    }
    return dataOf(await lookups.imageFile({ ...file, url }))
  }
  if (!text.startsWith(datasetPrefix))
    return needsCommand('image', `the image ${text}`, 'your files')
  const named = datasetImage(text)
  return named.ok
    ? ok(imageData(named.value, []))
    : refuse({ option: 'image', text: named.refusal })
}

function imageData({ listed, image }: NamedImage, origins: readonly string[]): ListedData {
  return { list: { entries: [], image: listed }, image, origins }
}

/** Returns the stored data of a job; `gone` if the site no longer has it. */
export async function storedData(
  chunks: ChunkStore,
  { inputs, data }: Pick<JobDocument, 'inputs'> & { readonly data: JobData },
): Promise<Outcome<ListedData, 'gone' | 'needs_command'>> {
  if (data.out_to) return refuse('needs_command')
  const tree = parseHash(inputs)
  const loaded = tree && (await loadTree(chunks, tree).catch(() => undefined))
  const fileAt = (path: string) => loaded?.manifest.files.find((one) => one.path === path)
  const file = fileAt(dataListPath)
  if (!tree || !file) return refuse('gone')
  if (file.sizeBytes > listBytesMax) return refuse('needs_command')
  const decoded = await joinChunks(chunks, file.chunks, tree).then(decodeDataList, () => undefined)
  if (!decoded?.ok) return refuse('gone')
  const list = decoded.value
  const platforms = imageVariants(list.image)
  // The secrets of a job are deleted when it finishes [DATA-8].
  if ([...list.entries, ...platforms.flat()].some((one) => 'secret' in one))
    return refuse('needs_command')
  const sizes = platforms.map((blobs) => blobs.reduce((sum, blob) => sum + blob.size_bytes, 0))
  const sizeBytes = Math.max(fileAt(localImagePath)?.sizeBytes ?? 0, ...sizes)
  return ok({ list, image: data.image && { ...data.image, sizeBytes }, origins: data.origins })
}

/** Builds the input tree of a job with data, and the `data` key of its document [DATA-3]. */
export function treeWithData(
  all: Manifest,
  data: ListedData,
): Outcome<InputTree & { readonly key: JobData }, ApiRefusal> {
  const files = all.files.filter(({ path }) => !isDataPath(path))
  const summary = summarizeList(data, { ...all, files })
  if (!summary.ok) return refused('malformed', summary.refusal.detail)
  const { listBytes: bytes, key } = summary.value
  const list = {
    path: dataListPath,
    sizeBytes: bytes.length,
    executable: 0 as const,
    chunks: [key.list],
  }
  const image =
    data.list.image?.kind === 'file' ? all.files.filter(({ path }) => path === localImagePath) : []
  const tree = inputTreeOf({ ...all, files: [...files, list, ...image] })
  if (!tree.ok) return tree
  return ok({ ...tree.value, chunks: [{ hash: key.list, bytes }, ...tree.value.chunks], key })
}

export function draftDataOf({ list, image }: ListedData): DraftData {
  const entries = list.entries.filter((entry) => entry.kind !== 'local')
  const digest = list.image?.kind === 'registry' && list.image.digest
  return {
    ...(image && {
      image: { name: image.name, sizeBytes: image.sizeBytes, ...(digest && { digest }) },
    }),
    inputs: entries.slice(0, rowsMax).map((entry) => rowOf(entry)),
    total: entries.length,
  }
}

function rowOf(
  entry: Exclude<DataList['entries'][number], { kind: 'local' }>,
): DraftData['inputs'][number] {
  const { path } = entry
  return entry.kind === 'source'
    ? { path, source: withoutVariant(entry.url), sizeBytes: entry.size_bytes }
    : { path, source: datasetPrefix + posix.join(entry.name, entry.subpath) }
}
