// Reads the many small files that a task has left, part by part, in the thread for small files.
// Others get their turn between two parts. Files that are not small are only named.
//
// Invariant: as in small-files.ts, no link is followed, and what is not plain is left as a whole to
// the thorough way.

import { constants, fstatSync, readdirSync } from 'node:fs'
import type { Hash } from '../../protocol/base/ids.ts'
import { pathFault, reservedName, type ManifestFile } from '../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { codeOf } from '../system/failure.ts'
import { below, O_PATH, pathOf, type Opened } from './confined.ts'
import { openWanted, type Wanted } from './output-filter.ts'
import { directoryIn, held, NotSmall, readSmallFile, unlessOdd, type Held } from './small-files.ts'
import { walkEntriesMax } from './walk.ts'

export interface CollectPart {
  /** A number of the caller's own, the same for all parts of a task. */
  readonly walk: number
  readonly tranche: string
  readonly task: number
  /** Output patterns as they were given. */
  readonly patterns: readonly string[]
  /** Nothing more is wanted. */
  readonly isOver?: boolean
}

export interface ResultPart {
  readonly files: readonly ManifestFile[]
  readonly chunks: ReadonlyMap<Hash, Uint8Array>
  /** Empty ones. */
  readonly directories: readonly string[]
  /** Larger files, and where they lie in the task's directory. */
  readonly large: readonly { readonly path: string; readonly names: readonly string[] }[]
  /** After the last part: patterns that matched nothing, as they were given. */
  readonly missing?: readonly string[]
}

/** Each part takes the thread some tens of milliseconds. */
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
  readonly wanted: Wanted
  entries: number
  part: Part
}

export function openResultParts(root: Opened): {
  next(request: CollectPart): ResultPart | undefined
} {
  const walks = new Map<number, { walk: Walk; steps: Generator<undefined, void> }>()
  const begin = ({ walk: id, tranche, task, patterns: texts }: CollectPart) => {
    const patterns = parseOutputPatterns(texts)
    if (!patterns.ok) throw new NotSmall()
    const walk = { wanted: openWanted(patterns.value, true), entries: 0, part: new Part() }
    const begun = { walk, steps: steps(root, walk, [tranche, String(task)]) }
    walks.set(id, begun)
    return begun
  }
  const end = (id: number): void => {
    // Closes what it has open.
    walks.get(id)?.steps.return()
    walks.delete(id)
  }
  return {
    next(request) {
      if (request.isOver) {
        end(request.walk)
        return undefined
      }
      const part = unlessOdd((): ResultPart => {
        const { walk, steps: rest } = walks.get(request.walk) ?? begin(request)
        const done = rest.next().done === true
        const { files, chunks, directories, large } = walk.part
        walk.part = new Part()
        const found = { files, chunks, directories, large }
        return done ? { ...found, missing: walk.wanted.missing() } : found
      })
      if (!part || part.missing) end(request.walk)
      return part
    },
  }
}

/** Stops after each part. */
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
      using found = held(below(own, name), O_PATH | O_NOFOLLOW)
      take(walk, found, { path: name, names: [reservedName, name] })
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error
    }
  }
}

function* gather(
  walk: Walk,
  directory: Held,
  above: readonly string[],
): Generator<undefined, void> {
  const { wanted } = walk
  const entries = readdirSync(pathOf(directory), { encoding: 'buffer' })
  const at = above.join('/')
  if (entries.length === 0 && at !== '' && wanted.takes(at, 'directory')) {
    walk.part.directories.push(at)
    wanted.note(at, 'directory')
  }
  for (const entry of entries) {
    if (++walk.entries > walkEntriesMax) throw new NotSmall()
    if (++walk.part.entries > partEntries || walk.part.bytes > partBytes) yield
    const name = entry.toString()
    const names = [...above, name]
    const path = names.join('/')
    if (!wanted.enters(path)) continue
    if (!Buffer.from(name).equals(entry) || pathFault(path)) throw new NotSmall()
    using found = held(below(directory, entry), O_PATH | O_NOFOLLOW)
    const stats = fstatSync(found.fd)
    if (stats.isDirectory()) {
      using inner = directoryIn(directory, entry)
      yield* gather(walk, inner, names)
    } else if (stats.isSymbolicLink() || wanted.isShadowed(path)) throw new NotSmall()
    else if (wanted.takes(path, 'file')) take(walk, found, { path, names })
  }
}

function take(
  { part, wanted }: Walk,
  found: Held,
  file: { path: string; names: readonly string[] },
): void {
  const stats = fstatSync(found.fd)
  if (!stats.isFile()) throw new NotSmall()
  if (stats.size > smallBytes) part.large.push(file)
  else {
    part.bytes += stats.size
    part.files.push(readSmallFile(found, { path: file.path, stats, chunks: part.chunks }))
  }
  wanted.note(file.path, 'file')
}
