// Remembers the versions of a layer that this user has packed, and finds the entries that have
// changed since each of them [ROOT-6].
//
// Invariant: a version is recorded, and its changes are sent, only if no entry has changed between
// the listing and the end of packing. The changes and the archive therefore give the same files.

import { lstatSync, readlinkSync } from 'node:fs'
import { dirname } from 'node:path'
import { isQuiet, entryVersion } from '../../../node/packing/file-version.ts'
import { inParallel } from '../../../node/system/parallel.ts'
import { ancestorsOf } from '../../../protocol/rules/jobs/roots.ts'
import type { Terminal } from '../../base/terminal.ts'
import { digestNow, readCacheFile, writeCacheFile } from './file-hashes.ts'
import { type ListedLayer } from './list-layer.ts'

interface Changes {
  /** The content id of the earlier archive. */
  readonly base: string
  /** The new and changed entries, and the directories above all changes, parents first. */
  readonly names: readonly string[]
  readonly deleted: readonly string[]
}

interface History {
  /** Returns the changes that are worth sending with the archive `id`, newest version first. */
  changesUpTo(id: string): Changes[]
  /** Adds the version. Returns false instead if the files differ from the listing by now. */
  record(id: string): Promise<boolean>
}

/** `turn` numbers the packings. A file that was not yet quiet also has its `digest`. */
type Entry = readonly [name: string, turn: number, version: string, digest?: string]

interface Stored {
  /** Newest first. */
  readonly versions: readonly { readonly id: string; readonly turn: number }[]
  /** Each has the turn of its last change. A deleted entry has no version. */
  readonly entries: readonly Entry[]
}

const versionsMax = 8
/** A smaller layer is sent whole. */
const layerBytesMin = 2 ** 20
/** The changes take space in the spool beside the archive, which a host may need as well. */
const changesBytesMax = 2 ** 30
const headerBytes = 512
const concurrency = 4

/** Call it before packing. Returns undefined for a layer that is always sent whole. */
export async function openHistory(
  terminal: Pick<Terminal, 'env' | 'nowEpochMs'>,
  layer: ListedLayer,
): Promise<History | undefined> {
  if (layer.kind === 'file' || layer.diskBytes < layerBytesMin) return undefined
  const key = `${layer.isRest ? 'rest' : 'archive'} versions ${layer.path}`
  const stored = readCacheFile<Stored>(terminal, key) ?? { versions: [], entries: [] }
  const turn = (stored.versions[0]?.turn ?? 0) + 1
  const entries = await currentEntries(layer, { stored, turn, nowEpochMs: terminal.nowEpochMs() })
  const earlier = (id: string) => stored.versions.filter((one) => one.id !== id)
  return {
    changesUpTo(id) {
      const sizes = new Map(layer.names.map((name, at) => [name, layer.entries[at]!.sizeBytes]))
      let bytesLeft = Math.min(changesBytesMax, layer.diskBytes / 2)
      const all: Changes[] = []
      for (const version of earlier(id)) {
        const changed = entries.filter((entry) => entry[1] > version.turn).map(([name]) => name)
        for (const name of changed) bytesLeft -= headerBytes + (sizes.get(name) ?? 0)
        if (bytesLeft < 0) break
        const needed = new Set(changed.flatMap((name) => [...ancestorsOf(name), name]))
        all.push({
          base: version.id,
          names: layer.names.filter((name, at) => at === 0 || needed.has(name)),
          deleted: changed.filter((name) => !sizes.has(name) && sizes.has(dirname(name))),
        })
      }
      return all
    },
    async record(id) {
      if (!(await isUnchanged(layer, entries))) return false
      const versions = [{ id, turn }, ...earlier(id)].slice(0, versionsMax)
      const oldest = versions.at(-1)!.turn
      const kept = entries.filter(([, changed, version]) => version !== '' || changed > oldest)
      writeCacheFile(terminal, key, { versions, entries: kept } satisfies Stored)
      return true
    },
  }
}

async function currentEntries(
  layer: ListedLayer,
  { stored, turn, nowEpochMs }: { stored: Stored; turn: number; nowEpochMs: number },
): Promise<Entry[]> {
  const known = new Map(stored.entries.map((entry) => [entry[0], entry]))
  const entries: Entry[] = []
  await inParallel([...layer.names.entries()], concurrency, async ([at, name]) => {
    const { version, changedEpochMs } = layer.entries[at]!
    const [, knownTurn = turn, knownVersion, knownDigest] = known.get(name) ?? []
    known.delete(name)
    const isRecent = !isQuiet(changedEpochMs, nowEpochMs)
    const digest = isRecent || knownDigest ? await digestOf(layer, name) : ''
    const isSame = version === knownVersion && (!knownDigest || digest === knownDigest)
    const changed = isSame ? knownTurn : turn
    entries[at] = isRecent ? [name, changed, version, digest] : [name, changed, version]
  })
  const deleted = [...known.values()].map((one): Entry => (one[2] ? [one[0], turn, ''] : one))
  return [...entries, ...deleted]
}

async function isUnchanged(layer: ListedLayer, entries: readonly Entry[]): Promise<boolean> {
  let isSame = true
  await inParallel(entries, concurrency, async ([name, , version, digest]) => {
    if (version === '' || !isSame) return
    const isEqual =
      versionNow(pathOf(layer, name)) === version &&
      (!digest || digest === (await digestOf(layer, name)))
    isSame &&= isEqual
  })
  return isSame
}

function versionNow(path: string): string | undefined {
  try {
    const status = lstatSync(path, { bigint: true })
    return entryVersion(status, status.isSymbolicLink() ? readlinkSync(path) : '')
  } catch {
    return undefined
  }
}

/** If a file cannot be read, packing fails and reports why. */
async function digestOf(layer: ListedLayer, name: string): Promise<string> {
  return (await digestNow(pathOf(layer, name)).catch(() => undefined)) ?? 'unreadable'
}

function pathOf({ path }: ListedLayer, name: string): string {
  return `${dirname(path)}/${name}`
}
