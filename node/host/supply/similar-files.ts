// [SUPPLY-4] Selects the files that a task gets for its requests. Pure.

import { basename, dirname, extname } from 'node:path'
import { modeOf } from '../../../protocol/rules/jobs/file-attributes.ts'
import {
  withoutLinkCopies,
  type Manifest,
  type ManifestFile,
} from '../../../protocol/rules/jobs/manifest.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'

export interface OfferedFiles {
  readonly byPath: ReadonlyMap<string, ManifestFile>
  readonly byKind: ReadonlyMap<string, readonly ManifestFile[]>
}

const fetchesAlone = 16
/** The transfer of a larger file takes longer than its request. */
const aheadFileBytesMax = 2 ** 20
/** The task waits for the entire delivery. */
const [aheadBytesMax, aheadFilesMax] = [32 * 2 ** 20, 16_384]

/** Without a suffix, only numbered files are alike. */
function kindOf(file: ManifestFile): string {
  const name = basename(file.path)
  // The objects of a repository all look alike, and include what was deleted from it.
  if (/(^|\/)\.git\//.test(file.path)) return file.path
  return `${file.offeredBy} ${modeOf(file)} ${extname(name) || (/^(?!\.).*\d/.test(name) ? '0' : name)}`
}

export function offeredFilesOf(manifest: Manifest): OfferedFiles {
  const files = withoutLinkCopies(manifest).files.filter(({ offeredBy }) => offeredBy)
  return {
    byPath: new Map(files.map((file) => [file.path, file])),
    byKind: Map.groupBy(
      files.filter(({ sizeBytes }) => sizeBytes <= aheadFileBytesMax),
      kindOf,
    ),
  }
}

/** Returns the selection for one task. It ignores a path that is not offered. */
export function openSelection({ byPath, byKind }: OfferedFiles) {
  const opened = new Map<string, { readonly paths: Set<string>; directory: string }>()
  const supplied = new Set<ManifestFile>()
  return {
    select(paths: Iterable<string>): ManifestFile[] {
      const selected = new Set([...paths].flatMap((path) => byPath.get(path) ?? []))
      for (const file of selected) {
        const { path } = file
        const kind = opened.getOrInsert(kindOf(file), {
          paths: new Set(),
          directory: dirname(path),
        })
        kind.paths.add(path)
        while (!isBelow(path, kind.directory)) kind.directory = dirname(kind.directory)
      }
      let [bytes, count] = [0, 0]
      for (const key of new Set([...selected].map(kindOf))) {
        const { paths: all, directory } = opened.get(key)!
        for (const file of all.size > fetchesAlone ? (byKind.get(key) ?? []) : []) {
          if (supplied.has(file) || !isBelow(file.path, directory)) continue
          if ((bytes += file.sizeBytes) > aheadBytesMax || ++count > aheadFilesMax) break
          selected.add(file)
        }
      }
      return [...selected]
    },
    noteSupplied(files: readonly ManifestFile[]): void {
      for (const file of files) supplied.add(file)
    },
  }
}

function isBelow(path: string, directory: string): boolean {
  return directory === '.' || isInside(path, directory)
}
