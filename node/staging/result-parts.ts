// Reads the many small result files of a task in parts, in the small-file thread. Other requests
// are served between parts. Larger files are only listed.
//
// Invariant: as in small-files.ts, no link is followed, and a directory with anything unusual is
// left entirely to the general path.

import { constants, fstatSync, readdirSync } from 'node:fs'
import type { Hash } from '../../protocol/base/ids.ts'
import { pathErrorOf, reservedName, type ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { codeOf } from '../system/failure.ts'
import { below, O_PATH, pathOf, type Opened } from './confined.ts'
import { openOutputFilter, type OutputFilter } from './output-filter.ts'
import {
  directoryIn,
  NotSmall,
  openScoped,
  readSmallFile,
  tryFastPath,
  type ScopedDescriptor,
} from './small-files.ts'
import { walkEntriesMax } from './walk.ts'

export interface CollectPart {
  /** An id chosen by the caller, identical for all parts of a task. */
  readonly walk: number
  readonly tranche: string
  readonly task: number
  /** The original text of the output patterns. */
  readonly patterns: readonly string[]
  /** Ends the walk; no further parts are requested. */
  readonly isOver?: boolean
}

export interface ResultPart {
  readonly files: readonly ManifestFile[]
  readonly chunks: ReadonlyMap<Hash, Uint8Array>
  /** Empty directories. */
  readonly directories: readonly string[]
  /** Larger files, with their path components in the task's directory. */
  readonly large: readonly { readonly path: string; readonly names: readonly string[] }[]
  /** Only in the last part: the original text of the patterns that matched nothing. */
  readonly missing?: readonly string[]
}

/** These limits keep each part to a few tens of milliseconds. */
const partEntries = 512
const partBytes = 2 * 1024 * 1024
const smallBytes = 64 * 1024
const { O_NOFOLLOW } = constants

class Part implements ResultPart {
  readonly files: ManifestFile[] = []
  readonly chunks = new Map<Hash, Uint8Array>()
  readonly directories: string[] = []
  readonly large: { path: string; names: readonly string[] }[] = []
  entries = 0
  bytes = 0
}

interface Walk {
  readonly filter: OutputFilter
  entries: number
  part: Part
}

export function openResultParts(root: Opened): {
  next(request: CollectPart): ResultPart | undefined
} {
  const walks = new Map<number, { walk: Walk; steps: Generator<undefined, void> }>()
  const start = ({ walk: id, tranche, task, patterns: globs }: CollectPart) => {
    const patterns = parseOutputPatterns(globs)
    if (!patterns.ok) throw new NotSmall()
    const walk = { filter: openOutputFilter(patterns.value, true), entries: 0, part: new Part() }
    const started = { walk, steps: steps(root, walk, [tranche, String(task)]) }
    walks.set(id, started)
    return started
  }
  const end = (id: number): void => {
    // Ending the generator closes its open descriptors.
    walks.get(id)?.steps.return()
    walks.delete(id)
  }
  return {
    next(request) {
      if (request.isOver) {
        end(request.walk)
        return undefined
      }
      const part = tryFastPath((): ResultPart => {
        const { walk, steps: rest } = walks.get(request.walk) ?? start(request)
        const done = rest.next().done === true
        const { files, chunks, directories, large } = walk.part
        walk.part = new Part()
        const found = { files, chunks, directories, large }
        return done ? { ...found, missing: walk.filter.missing() } : found
      })
      if (!part || part.missing) end(request.walk)
      return part
    },
  }
}

/** Walks the task's directory, yielding after each part. */
function* steps(
  root: Opened,
  walk: Walk,
  [tranche, task]: readonly [string, string],
): Generator<undefined, void> {
  using parent = directoryIn(root, tranche)
  using directory = directoryIn(parent, task)
  yield* gather(walk, directory, [])
  using own = directoryIn(directory, reservedName)
  for (const name of streamNames) {
    try {
      using found = openScoped(below(own, name), O_PATH | O_NOFOLLOW)
      addFile(walk, found, { path: name, names: [reservedName, name] })
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error
    }
  }
}

function* gather(
  walk: Walk,
  directory: ScopedDescriptor,
  above: readonly string[],
): Generator<undefined, void> {
  const { filter } = walk
  const entries = readdirSync(pathOf(directory), { encoding: 'buffer' })
  const at = above.join('/')
  if (entries.length === 0 && at !== '' && filter.takes(at, 'directory')) {
    walk.part.directories.push(at)
    filter.note(at, 'directory')
  }
  for (const entry of entries) {
    if (++walk.entries > walkEntriesMax) throw new NotSmall()
    if (++walk.part.entries > partEntries || walk.part.bytes > partBytes) yield
    const name = entry.toString()
    const names = [...above, name]
    const path = names.join('/')
    if (!filter.enters(path)) continue
    if (!Buffer.from(name).equals(entry) || pathErrorOf(path)) throw new NotSmall()
    using found = openScoped(below(directory, entry), O_PATH | O_NOFOLLOW)
    const stats = fstatSync(found.fd)
    if (stats.isDirectory()) {
      using inner = directoryIn(directory, entry)
      yield* gather(walk, inner, names)
    } else if (stats.isSymbolicLink() || filter.isShadowed(path)) throw new NotSmall()
    else if (filter.takes(path, 'file')) addFile(walk, found, { path, names })
  }
}

function addFile(
  { part, filter }: Walk,
  found: ScopedDescriptor,
  file: { path: string; names: readonly string[] },
): void {
  const stats = fstatSync(found.fd)
  if (!stats.isFile()) throw new NotSmall()
  if (stats.size > smallBytes) part.large.push(file)
  else {
    part.bytes += stats.size
    part.files.push(readSmallFile(found, { path: file.path, stats, chunks: part.chunks }))
  }
  filter.note(file.path, 'file')
}
