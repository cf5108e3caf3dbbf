// Builds the inputs of a job that inherits files, at its home: merges the outputs of earlier jobs
// into the tree that the owner submitted (protocol/rules/jobs/inherit.ts). All chunks are already
// stored; only the manifest and the list of inherited sources are new.

import { posix } from 'node:path'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { parseHash, type Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { jobNumbers } from '../../protocol/machine/home/archive/job-numbers.ts'
import {
  newParentOutputs,
  withParentOutputs,
  type ParentOutput,
} from '../../protocol/machine/home/inherited-inputs.ts'
import { documentNow } from '../../protocol/machine/model/current-job.ts'
import type { Effect } from '../../protocol/machine/model/effects.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import {
  decodeDataList,
  encodeDataList,
  isDataPath,
} from '../../protocol/rules/jobs/data/data-list.ts'
import {
  inheritedDataOf,
  splitPlaceholders,
  withoutDataDirectory,
  withPlaceholders,
} from '../../protocol/rules/jobs/data/inherited-sources.ts'
import { asksForLookups, type Lookup } from '../../protocol/rules/jobs/data/lookups.ts'
import { withoutPaths } from '../../protocol/rules/jobs/data/replaceable-inputs.ts'
import { inheritedListPath, type SourceEntry } from '../../protocol/rules/jobs/data/uploads.ts'
import { openInheritance, type Past, type TaskFiles } from '../../protocol/rules/jobs/inherit.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import {
  describeStageRefusal,
  packedSizeOf,
  pathErrorOf,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import {
  returnsChangedFiles,
  returnsUnrequestedFiles,
} from '../../protocol/rules/jobs/output-names.ts'
import { expandPattern } from '../../protocol/rules/jobs/output-paths.ts'
import {
  parseOutputPatterns,
  type OutputPattern,
} from '../../protocol/rules/jobs/output-patterns.ts'
import { withRecordedAppends, type Redirections } from '../../protocol/rules/jobs/redirections.ts'
import { rebased } from '../../protocol/rules/jobs/roots.ts'
import { createdDirectories } from '../../protocol/scripts/shell/created-directories.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { storeGeneratedFile, withFiles } from '../staging/generated-file.ts'
import { lostChunkCause, StagingError } from '../staging/staging-error.ts'
import { emptyManifest, loadTree, storeTree } from '../staging/stored-tree.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import { messageOf } from '../system/failure.ts'
import { inputsOwner, type HomeParts } from './home-work.ts'
import { openAppends, type OutputFile } from './inherit-appends.ts'
import {
  ancestorRedirections,
  parentRedirections,
  sharesPaths,
  withCompleteness,
} from './inherit-evidence.ts'
import { inheritedSources, uploadsOf } from './inherited-sources.ts'
import { withClasses } from './input-classes.ts'
import { loadPieces } from './job-pieces.ts'
import { withoutReplacedInputs } from './replace-inputs.ts'
import { storedLookups } from './stored-results.ts'

type MergeInputs = Extract<Effect, { kind: 'mergeInputs' }>

const allFiles = parseOutputPatterns(['**'])
/** Number of parent trees cached in memory. The tasks of an array share their input trees. */
const cachedTreesMax = 8

export async function mergeInputs(
  { loop, store, logger }: HomeParts,
  { job, generation, tasks }: MergeInputs,
  signal: AbortSignal,
): Promise<void> {
  const view = viewOf(loop.tables)
  const document = documentNow(view, job)
  if (!document) return
  const known = view.get('inherited', job)
  // The current inputs are merged like the outputs of one more parent.
  const previous = known?.inputs && known.from.length > 0 ? known.inputs.tree : undefined
  const left = newParentOutputs(view, job)
  const ids = { job, generation, tasks }
  try {
    const trees = openTreeCache(store)
    const sent = await trees.of(parseHash(document.inputs) ?? '')
    const [inheritance, appends] = [openInheritance(), openAppends(store)]
    const scripts = new Map<string, readonly [Redirections | undefined, Redirections]>()
    const add = (taskFiles: TaskFiles, lookups: readonly Lookup[] = []): void => {
      if (!scripts.has(taskFiles.job)) {
        const parent = get(loop.tables, 'jobNotes', taskFiles.job)?.document
        scripts.set(taskFiles.job, [
          parent && parentRedirections(parent, document),
          ancestorRedirections(loop.tables, taskFiles.job, document),
        ])
      }
      inheritance.add(taskFiles)
      const [stated, earlier] = scripts.get(taskFiles.job)!
      appends.add(taskFiles, withRecordedAppends(stated, lookups, document.seen_at ?? ''), earlier)
    }
    if (previous !== undefined) {
      const previousInputs = await trees.merged(previous)
      const outputs = allFiles.ok ? allFiles.value : []
      add({
        job,
        outputs,
        sent,
        given: previousInputs,
        past: known?.past ?? [],
        left: previousInputs,
      })
    }
    const created = new Set(createdDirectories(document))
    const movers = new Map<string, ReturnType<typeof mover>>()
    for (const one of left) {
      signal.throwIfAborted()
      const moved =
        movers.get(one.job) ?? mover(get(loop.tables, 'jobNotes', one.job)?.document, document)
      movers.set(one.job, moved)
      const parent = get(loop.tables, 'jobNotes', one.job)?.document
      const returned = moved(
        await withStreams(
          store,
          loop.tables,
          one,
          withCompleteness(await resultsOf(store, loop.tables, one)),
        ),
      )
      const results = parent && sharesPaths(parent, document) ? withLinkTexts(returned) : returned
      // [INHERIT-10]
      const omits = created.size > 0 && parent && returnsUnrequestedFiles(parent)
      const task = get(loop.tables, 'homeTasks', taskKey(one.job, one.task))
      const isRecorded = task && parent && asksForLookups(parent) && sharesPaths(parent, document)
      const lookups = isRecorded ? await storedLookups(store, task) : undefined
      add(
        {
          job: one.job,
          number: get(loop.tables, 'jobs', one.job)?.number,
          ...inheritedFrom(loop.tables, one),
          sent: moved(await trees.of(one.sent)),
          given: moved(
            await (one.given === one.sent || !isMerged(loop.tables, one)
              ? trees.of(one.given)
              : trees.merged(one.given)),
          ),
          left: omits ? withoutPaths(results, created) : results,
        },
        lookups?.entries,
      )
    }
    const { kept, past: replaced } = withoutReplacedInputs(document, sent, inheritance)
    const merged = inheritance.over(kept, await appends.over(kept))
    if (!merged.ok) {
      const detail = describeStageRefusal(merged.refusal)
      return loop.push({ kind: 'inputsMergeFailed', ...ids, permanent: true, detail })
    }
    const past = [...replaced, ...merged.value.past]
    const { manifest: stored, sources } = splitPlaceholders(merged.value.manifest)
    const manifest = withFiles(withClasses(stored, sent, document), [
      ...(await ownDataFiles(store, parseHash(document.inputs))),
      ...(sources.length > 0 ? [await storeSourceList(store, sources)] : []),
    ])
    const tree = await storeTree(store, manifest, inputsOwner(job))
    const inputs = { tree, bytes: packedSizeOf(manifest) }
    const from = withParentOutputs(previous === undefined ? [] : (known?.from ?? []), left)
    const pieces = await loadPieces(store, tree, document, sources)
    loop.push({
      kind: 'inputsMerged',
      ...ids,
      inputs,
      past,
      from,
      ...(pieces && { pieces }),
      ...(sources.length > 0 && { sources: inheritedDataOf(sources) }),
    })
  } catch (error) {
    if (signal.aborted) return
    const detail = messageOf(error)
    logger.warn('cannot merge inherited inputs', { job, error: detail })
    const permanent =
      error instanceof StagingError && ['TREE_TOO_LARGE', 'TREE_REFUSED'].includes(error.code)
    loop.push({ kind: 'inputsMergeFailed', ...ids, permanent, detail })
  }
}

/** [INHERIT-8] Returns a function that moves the files of a parent to where the job sees them. */
function mover(parent: JobDocument | undefined, job: JobDocument): (tree: Manifest) => Manifest {
  const to = { seen_at: job.seen_at ?? '/gridnode/task', roots: job.roots }
  const from = { seen_at: parent && sharesPaths(parent, job) ? parent.seen_at! : to.seen_at }
  if (from.seen_at === to.seen_at && !parent?.roots) return (tree) => tree
  // The tasks of an array share their input trees, which the merge recognizes by identity.
  const known = new WeakMap<Manifest, Manifest>()
  return (tree) => {
    if (!known.has(tree)) known.set(tree, rebased(tree, from, to))
    return known.get(tree)!
  }
}

/** [HOST-17] A job that sees the paths of its parent gets the links as that job wrote them. */
function withLinkTexts(tree: Manifest): Manifest {
  if (!tree.links?.some(({ actualTarget }) => actualTarget)) return tree
  const links = tree.links.map(({ actualTarget, ...link }) => ({
    ...link,
    target: actualTarget ?? link.target,
  }))
  return { ...tree, links }
}

/** Only a tree that the home has merged can have inherited sources; a submitted one cannot. */
function isMerged(tables: HomeParts['loop']['tables'], { job }: ParentOutput): boolean {
  return get(tables, 'inherited', job)?.inputs !== undefined
}

/** [INHERIT-6] Returns the job's own data list and local image. */
async function ownDataFiles(store: ChunkStore, sent: Hash | undefined): Promise<ManifestFile[]> {
  const { files } = sent ? (await loadTree(store, sent)).manifest : emptyManifest
  return files.filter(({ path }) => isDataPath(path) && path !== inheritedListPath)
}

/** @throws TREE_TOO_LARGE if a host would reject the list, for example for the length of a URL */
function storeSourceList(
  store: ChunkStore,
  entries: readonly SourceEntry[],
): Promise<ManifestFile> {
  const bytes = encodeDataList({ entries })
  const checked = decodeDataList(bytes)
  if (checked.ok) return storeGeneratedFile(store, inheritedListPath, bytes)
  const detail = `cannot list the uploaded files: ${checked.refusal.detail}`
  throw new StagingError('TREE_TOO_LARGE', detail)
}

/** Returns the result files of a task, including those that its host has uploaded. */
async function resultsOf(
  store: ChunkStore,
  tables: HomeParts['loop']['tables'],
  { job, task, left }: ParentOutput,
): Promise<Manifest> {
  const { manifest } = await loadTree(store, left)
  const document = get(tables, 'jobNotes', job)?.document
  const uploads = document ? await uploadsOf(store, { document, task, manifest }) : []
  return withPlaceholders(withoutDataDirectory(manifest), uploads)
}

function inheritedFrom(
  tables: HomeParts['loop']['tables'],
  { job }: ParentOutput,
): { readonly outputs: readonly OutputPattern[]; readonly past: Past } {
  const document = get(tables, 'jobNotes', job)?.document
  // A job that returns only new and changed files passes on no deletions.
  const outputs = parseOutputPatterns(
    !document || returnsChangedFiles(document) ? [] : document.outputs,
  )
  const past = get(tables, 'inherited', job)?.past ?? []
  return { outputs: outputs.ok ? outputs.value : [], past }
}

/**
 * Returns the result files of a task, with stdout and stderr at the paths that they would have in a
 * shared directory.
 */
async function withStreams(
  store: ChunkStore,
  tables: HomeParts['loop']['tables'],
  { job, task, site }: ParentOutput,
  manifest: Manifest,
): Promise<Manifest> {
  const document = get(tables, 'jobNotes', job)?.document
  if (document?.seen_at === undefined || !document.streams || !document.dialect) return manifest
  const { seen_at: root, name, user, dialect, streams } = document
  const numbers = { ...jobNumbers(get(tables, 'jobs', job) ?? {}), taskIndices: document.tasks }
  const facts = { ...numbers, dialect, job, name, user, array: document.array === 1 }
  const pathOf = (pattern: string): string => {
    const path = posix.normalize(expandPattern(facts, { task, site }, pattern))
    const inside = path.startsWith(`${root}/`) ? path.slice(root.length + 1) : path
    return pathErrorOf(inside) === undefined ? inside : ''
  }
  const out = pathOf(streams.out)
  const error = streams.join === 1 || streams.error === streams.out ? out : pathOf(streams.error)
  const found = (stream: string): ManifestFile[] =>
    manifest.files.filter(({ path }) => path === stream)
  const placed =
    out === error && out !== ''
      ? [await concatenate(store, out, [...found('stdout'), ...found('stderr')])]
      : [
          ...found('stdout').map((file) => ({ ...file, path: out })),
          ...found('stderr').map((file) => ({ ...file, path: error })),
        ]
  const files = placed
    .filter(({ path }) => path !== '')
    .map((file): OutputFile => ({ ...file, isOutput: true }))
  const taken = new Set(files.map(({ path }) => path))
  const others = manifest.files.filter(({ path }) => !taken.has(path))
  return { ...manifest, files: [...others, ...files] }
}

/** Concatenates several files into one. */
async function concatenate(
  store: ChunkStore,
  path: string,
  parts: readonly ManifestFile[],
): Promise<ManifestFile> {
  const filled = parts.filter(({ sizeBytes }) => sizeBytes > 0)
  const [only] = filled
  if (only && filled.length === 1) return { ...only, path }
  const chunks: Hash[] = []
  let rest: Buffer = Buffer.alloc(0)
  const put = async (bytes: Buffer): Promise<void> => {
    const hash = sha256Hex(bytes)
    await store.put(hash, bytes)
    chunks.push(hash)
  }
  for (const hash of filled.flatMap((file) => file.chunks)) {
    const bytes = await store.read(hash)
    if (!bytes) throw new StagingError('CHUNK_MISSING', `a result is missing: ${lostChunkCause}`)
    rest = Buffer.concat([rest, bytes])
    if (rest.length < limits.chunkBytes) continue
    await put(rest.subarray(0, limits.chunkBytes))
    rest = rest.subarray(limits.chunkBytes)
  }
  if (rest.length > 0) await put(rest)
  const sizeBytes = filled.reduce((sum, file) => sum + file.sizeBytes, 0)
  return { path, executable: 0, sizeBytes, chunks }
}

/** Loads input trees without their data directory. `merged` adds the inherited sources. */
function openTreeCache(
  store: ChunkStore,
): Record<'of' | 'merged', (tree: Hash | '') => Promise<Manifest>> {
  const cache = new BoundedMap<string, Manifest>(cachedTreesMax)
  const load = async (tree: Hash | '', hasSources: boolean): Promise<Manifest> => {
    if (tree === '') return emptyManifest
    const key = `${tree} ${hasSources}`
    const known = cache.get(key)
    if (known) return known
    const { manifest } = await loadTree(store, tree)
    const sources = hasSources ? await inheritedSources(store, manifest) : []
    const files = withPlaceholders(withoutDataDirectory(manifest), sources)
    cache.set(key, files)
    return files
  }
  return { of: (tree) => load(tree, false), merged: (tree) => load(tree, true) }
}
