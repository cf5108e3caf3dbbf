// Describes the outputs that a host has uploaded to a job's `out_to` URL [PLACE-4]. The result tree
// has a list of them, and the task's report has the totals.
//
// Invariant: a host never supplies a URL. The home derives it from the job document and the path.

import { decode, encode, fromUtf8, malformed, type Malformed } from '../../../base/encoding.ts'
import { limits } from '../../../base/limits.ts'
import { ok, type Outcome } from '../../../base/outcome.ts'
import {
  hash,
  integer,
  list,
  literal,
  record,
  shaped,
  text,
  unshape,
  type Shaped,
} from '../../../base/shape.ts'
import type { JobDocument } from '../job.ts'
import { manifestBytesMax, pathErrorOf } from '../manifest.ts'
import { matchOutputs, parseOutputPatterns } from '../output-patterns.ts'
import { streamNames } from '../results.ts'
import { dataDirectory, isDataPath, type DataEntry } from './data-list.ts'
import { inheritedSecretName, isArrayJob, outputUrl } from './tickets.ts'

/** In a result tree: the files that the task's host has uploaded. */
export const uploadListPath = `${dataDirectory}/uploaded.json`
/** In a merged input tree: a data list of the files that earlier jobs have uploaded. */
export const inheritedListPath = `${dataDirectory}/inherited.json`
export const uploadListBytesMax = manifestBytesMax
/** The largest object that S3 stores. */
export const uploadBytesMax = 5 * 2 ** 40

const listKind = 'gridnode/v1/uploads'

const uploadedFileShape = record({
  path: text({ bytesMax: limits.pathBytes }),
  size_bytes: integer({ min: 0, max: uploadBytesMax }),
  sha256: hash(),
})
export type UploadedFile = Shaped<typeof uploadedFileShape>
export type SourceEntry = Extract<DataEntry, { kind: 'source' }>

export const uploadListShape = record({
  kind: literal(listKind),
  files: list(uploadedFileShape, { max: limits.filesPerManifest }),
})

export function encodeUploadList(files: readonly UploadedFile[]): Uint8Array {
  return new TextEncoder().encode(encode(unshape({ kind: listKind, files })))
}

/** Parses a list from an untrusted host, and validates its paths. */
export function decodeUploadList(bytes: Uint8Array): Outcome<readonly UploadedFile[], Malformed> {
  const content = fromUtf8(bytes)
  if (content === undefined) return malformed('the list is not UTF-8')
  const value = decode(content, { bytesMax: uploadListBytesMax })
  const parsed = value.ok ? shaped(uploadListShape, value.value) : value
  if (!parsed.ok) return parsed
  const seen = new Set<string>(streamNames)
  for (const { path } of parsed.value.files) {
    if (pathErrorOf(path) !== undefined || isDataPath(path) || seen.has(path)) {
      return malformed(`invalid or duplicate path ${JSON.stringify(path.slice(0, 200))}`)
    }
    seen.add(path)
  }
  return ok(parsed.value.files)
}

/** Returns the uploaded files of a task as sources. Files that match no output are ignored. */
export function uploadedSources(
  document: Pick<JobDocument, 'data' | 'array' | 'outputs'>,
  task: number,
  files: readonly UploadedFile[],
): readonly SourceEntry[] {
  const target = document.data?.out_to
  const patterns = parseOutputPatterns(document.outputs)
  if (!target || !patterns.ok) return []
  const paths = files.map(({ path }) => path)
  const declared = new Set(matchOutputs(patterns.value, { files: paths, directories: [] }).files)
  const directory = { ...target, isArray: isArrayJob(document) }
  return files
    .filter(({ path }) => declared.has(path))
    .map((file) => uploadedSource(directory, task, file))
}

/** Returns the source from which a later job gets an uploaded file. */
export function uploadedSource(
  directory: { readonly url: string; readonly secret?: string; readonly isArray: boolean },
  task: number,
  file: UploadedFile,
): SourceEntry {
  return {
    kind: 'source',
    ...file,
    url: outputUrl(directory, task, file.path),
    ...(directory.secret !== undefined && { secret: inheritedSecretName }),
  }
}
