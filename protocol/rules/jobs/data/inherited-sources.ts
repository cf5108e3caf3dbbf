// Lets uploaded outputs take part in the merge of inherited files (../inherit.ts) [PLACE-4]. Each
// one is represented by a placeholder file, so versions and conflicts work as for any other file.

import { sha256Hex } from '../../../base/crypto.ts'
import { compareBytes } from '../../../base/ids.ts'
import type { Manifest, ManifestFile } from '../manifest.ts'
import { isDataPath } from './data-list.ts'
import { addSizes } from './upload-report.ts'
import type { SourceEntry } from './uploads.ts'

/** What a host must be able to fetch for a job, in addition to the job's own `data`. */
export interface InheritedData {
  readonly origins: readonly string[]
  readonly bytes: number
}

interface Placeholder extends ManifestFile {
  readonly source: SourceEntry
}

export function isPlaceholder(file: ManifestFile): file is Placeholder {
  return 'source' in file
}

/** [INHERIT-6] Removes the data directory, so that no list or image passes to another job. */
export function withoutDataDirectory(manifest: Manifest): Manifest {
  const { files, directories, links } = manifest
  return {
    ...manifest,
    files: files.filter(({ path }) => !isDataPath(path)),
    directories: directories.filter((path) => !isDataPath(path)),
    ...(links && { links: links.filter(({ path }) => !isDataPath(path)) }),
  }
}

export function withPlaceholders(manifest: Manifest, sources: readonly SourceEntry[]): Manifest {
  if (sources.length === 0) return manifest
  const placeholders = sources.map((source): Placeholder => {
    const chunks = [sha256Hex(`source ${source.sha256}`)]
    return { path: source.path, executable: 0, sizeBytes: 1, chunks, source }
  })
  const paths = new Set(sources.map(({ path }) => path))
  const others = manifest.files.filter(({ path }) => !paths.has(path))
  return { ...manifest, files: [...others, ...placeholders] }
}

/** Splits a merged tree into its stored files and its sources. */
export function splitPlaceholders(merged: Manifest): {
  readonly manifest: Manifest
  readonly sources: readonly SourceEntry[]
} {
  return {
    manifest: { ...merged, files: merged.files.filter((file) => !isPlaceholder(file)) },
    // A conflict copy has another path than its source.
    sources: merged.files.filter(isPlaceholder).map(({ source, path }) => ({ ...source, path })),
  }
}

export function inheritedDataOf(sources: readonly SourceEntry[]): InheritedData {
  const origins = new Set(sources.map(({ url }) => url.split('/', 3).join('/')))
  return {
    origins: [...origins].toSorted(compareBytes),
    bytes: sources.reduce((sum, source) => addSizes(sum, source.size_bytes), 0),
  }
}
