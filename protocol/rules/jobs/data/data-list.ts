// Defines the data list of a job: its remote inputs, data sets, per-task inputs and image [DATA-2].
// The list is a file of the input tree, so it is uploaded, retained and served like other inputs.
//
// Invariant: the list contains no secret. An entry only names the secret that the home needs for a
// ticket.

import { decode, encode, fromUtf8, malformed, type Malformed } from '../../../base/encoding.ts'
import { limits } from '../../../base/limits.ts'
import { ok, type Outcome } from '../../../base/outcome.ts'
import {
  hash,
  integer,
  list,
  literal,
  oneOf,
  optional,
  record,
  shaped,
  text,
  union,
  unshape,
  type Shaped,
} from '../../../base/shape.ts'
import { pathErrorOf } from '../manifest.ts'

/** The directory of the input tree that holds the list and a local image. Tasks do not get it. */
export const dataDirectory = '.gridnode-data'
export const dataListPath = `${dataDirectory}/list.json`
export const localImagePath = `${dataDirectory}/image`
export const dataListBytesMax = 64 * 1024 * 1024
export const dataEntriesMax = 100_000

const listKind = 'gridnode/v1/data'
const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const path = text({ bytesMax: limits.pathBytes })
const taskNumber = integer({ min: 0, max: limits.taskNumberMax })
const headerValue = text({ bytesMax: 256, pattern: /^[ -~]+$/ })

/** An HTTP or HTTPS URL without credentials, query or fragment. */
export const plainUrl = text({ bytesMax: 4_096, pattern: /^https?:\/\/[^/?#@\s]+\/[^?#\s]*$/ })
export const datasetName = text({ bytesMax: 63, pattern: /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/ })
/** A key of the job's secrets (secrets.ts). */
export const secretName = text({ bytesMax: 64, pattern: /^[A-Za-z0-9._-]{1,64}$/ })
/** A machine name as `uname -m` prints it, such as x86_64. */
export const architectureName = text({ bytesMax: 32, pattern: /^[a-z0-9_]{1,32}$/ })

const sourceFields = {
  url: plainUrl,
  /** The number of bytes that the host fetches: the size of the range, or else of the file. */
  size_bytes: count,
  /** The offset of the range in the file. Absent: the entire file. */
  offset: optional(count),
  /** [DATA-1] The pins, of which at least one is present. `sha256` covers the fetched bytes. */
  sha256: optional(hash()),
  etag: optional(headerValue),
  last_modified: optional(headerValue),
  /** The secret from which the home creates a ticket. Absent: the request is anonymous. */
  secret: optional(secretName),
}
export const sourceShape = record(sourceFields)
export type Source = Shaped<typeof sourceShape>

/** `path` is in the task's directory. An entry with `task` belongs to that task only. */
export const dataEntryShape = union('kind', {
  source: record({ path, task: optional(taskNumber), ...sourceFields }),
  /** A file or directory of the input tree. */
  local: record({ path, task: taskNumber }),
  /** `subpath` is relative to the data set; '' selects all of it. */
  dataset: record({ path, task: optional(taskNumber), name: datasetName, subpath: path }),
})
export type DataEntry = Shaped<typeof dataEntryShape>

const blobShape = record({ media_type: text({ bytesMax: 128 }), ...sourceFields })

export const imageShape = union('kind', {
  /** [IMAGE-1] Each blob has a `sha256`. `digest` is what the tag named at submission. */
  registry: record({
    digest: hash(),
    platforms: list(
      record({
        arch: architectureName,
        manifest: blobShape,
        config: blobShape,
        layers: list(blobShape, { max: 256 }),
      }),
      { min: 1, max: 16 },
    ),
  }),
  /** The file `localImagePath` of the input tree. Its SquashFS file system starts at `offset`. */
  file: record({ format: oneOf('sif', 'squashfs'), offset: count }),
  /** [IMAGE-7] Such a file on a server. It has a `media_type` if it is a blob of a registry. */
  url: record({
    format: oneOf('sif', 'squashfs'),
    offset: count,
    file: record({ media_type: optional(text({ bytesMax: 128 })), ...sourceFields }),
  }),
  /** An unpacked image in a data set of the host. */
  dataset: record({ name: datasetName, subpath: path }),
})
export type Image = Shaped<typeof imageShape>

export const dataListShape = record({
  kind: literal(listKind),
  entries: list(dataEntryShape, { max: dataEntriesMax }),
  /** With `--each`: the value of GRIDNODE_INPUT for each task, starting at task 0. */
  each: optional(list(path, { min: 1, max: limits.tasksPerJob })),
  image: optional(imageShape),
  /** Files and directories of the input tree that tasks only read, and can therefore share. */
  read_only: optional(list(path, { max: dataEntriesMax })),
})
export type DataList = Omit<Shaped<typeof dataListShape>, 'kind'>

export function encodeDataList(dataList: DataList): Uint8Array {
  return new TextEncoder().encode(encode(unshape({ ...dataList, kind: listKind })))
}

/** Parses a list from an untrusted site, and validates its paths and pins. */
export function decodeDataList(bytes: Uint8Array): Outcome<DataList, Malformed> {
  const content = fromUtf8(bytes)
  if (content === undefined) return malformed('the data list is not UTF-8')
  const value = decode(content, { bytesMax: dataListBytesMax })
  const parsed = value.ok ? shaped(dataListShape, value.value) : value
  if (!parsed.ok) return parsed
  const { kind: _, ...dataList } = parsed.value
  const error = dataListError(dataList)
  return error === undefined ? ok(dataList) : malformed(error)
}

function dataListError(dataList: DataList): string | undefined {
  const { entries, each = [], image, read_only: readOnly = [] } = dataList
  const subpaths = [...entries, ...(image ? [image] : [])].flatMap((one) =>
    one.kind === 'dataset' && one.subpath !== '' ? [one.subpath] : [],
  )
  const paths = [...entries.map((entry) => entry.path), ...each, ...subpaths, ...readOnly]
  const invalid = paths.find((one) => pathErrorOf(one) !== undefined || isDataPath(one))
  if (invalid !== undefined) return `invalid path ${JSON.stringify(invalid.slice(0, 200))}`
  const unpinned = entries.find((entry) => entry.kind === 'source' && !isPinned(entry))
  if (unpinned) return `the source of ${JSON.stringify(unpinned.path.slice(0, 200))} has no pin`
  if (image?.kind === 'url') return isPinned(image.file) ? undefined : 'the image has no pin'
  const blobs = imageVariants(image).flat()
  return blobs.every(({ sha256 }) => sha256) ? undefined : 'a blob of the image has no digest'
}

function isPinned({ sha256, etag, last_modified: modified }: Source): boolean {
  return (sha256 ?? etag ?? modified) !== undefined
}

export function isDataPath(treePath: string): boolean {
  return treePath === dataDirectory || treePath.startsWith(`${dataDirectory}/`)
}

/** Returns the sources of an image for each of its architectures. */
export function imageVariants(image: Image | undefined): readonly (readonly Source[])[] {
  if (image?.kind === 'url') return [[image.file]]
  const platforms = image?.kind === 'registry' ? image.platforms : []
  return platforms.map(({ manifest, config, layers }) => [manifest, config, ...layers])
}

/** Returns the sources of an image for one architecture: its file, or manifest, config and layers. */
export function imageSources(image: Image | undefined, arch: string): readonly Source[] {
  if (image?.kind === 'url') return [image.file]
  const platform = image?.kind === 'registry' && image.platforms.find((one) => one.arch === arch)
  return platform ? [platform.manifest, platform.config, ...platform.layers] : []
}

/** [IMAGE-6] Returns undefined for a public image of a registry. */
export function unpullableKindOf(image: Image): 'private' | 'file' | 'dataset' | 'url' | undefined {
  if (image.kind !== 'registry') return image.kind
  const blobs = imageVariants(image).flat()
  return blobs.some(({ secret }) => secret !== undefined) ? 'private' : undefined
}
