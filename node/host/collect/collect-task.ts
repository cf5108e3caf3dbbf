// Collects the results of a finished task at its host and reports them in one event. The operation
// can be repeated after a crash.

import { clip } from '../../../protocol/base/clip.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { keepsCheckpoints } from '../../../protocol/machine/host/records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { withoutDataDirectory } from '../../../protocol/rules/jobs/data/inherited-sources.ts'
import {
  checkOf,
  earlierLookupsPath,
  lookupsPath,
} from '../../../protocol/rules/jobs/data/lookups.ts'
import { spoiledTexts } from '../../../protocol/rules/jobs/data/spoiled-runs.ts'
import {
  uploadErrorBytesMax,
  type UploadReport,
} from '../../../protocol/rules/jobs/data/upload-report.ts'
import {
  encodeUploadList,
  inheritedListPath,
  uploadListBytesMax,
  uploadListPath,
  type UploadedFile,
} from '../../../protocol/rules/jobs/data/uploads.ts'
import {
  packedSizeOf,
  withoutLinkCopies,
  type Manifest,
  type ManifestFile,
} from '../../../protocol/rules/jobs/manifest.ts'
import { returnsChangedFiles } from '../../../protocol/rules/jobs/output-names.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { streamNames } from '../../../protocol/rules/jobs/results.ts'
import { isDiscarded, rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import { isInterrupted } from '../../../protocol/rules/jobs/run.ts'
import { unreturnedOf, type Unreturned } from '../../../protocol/rules/jobs/unreturned.ts'
import { get } from '../../loop/tables.ts'
import { isOutsideInput } from '../../staging/collect-outside.ts'
import type { Baseline, Collected, CollectOptions } from '../../staging/collect.ts'
import { storeGeneratedFile, withFiles } from '../../staging/generated-file.ts'
import { StagingError } from '../../staging/staging-error.ts'
import { emptyManifest, loadTree, storeTree } from '../../staging/stored-tree.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, ignoring, messageOf } from '../../system/failure.ts'
import { accountOf } from '../accounts/local-account.ts'
import { withMountPoints } from '../data/mount-points.ts'
import { readOwnFile } from '../files/own-file.ts'
import { endMarkers } from '../foreign-scripts/own-job.ts'
import { copyStreamsInPlace } from '../in-place/streams.ts'
import { readRecord, recordBytes } from '../lookups/read-record.ts'
import { earlierLines } from '../lookups/task-record.ts'
import {
  dataDirectoryOf,
  inputTreeOf,
  outOwner,
  workOf,
  type HostParts,
  type Work,
} from '../tranche-work.ts'
import {
  lackedInputs,
  lackedLargeInputs,
  lackedSharedTree,
  requireUncleaned,
  stagedFilesOf,
} from './cleaner-check.ts'
import { withInputs } from './collect-checkpoint.ts'
import { copiedInputs } from './copied-inputs.ts'
import { largeResultsOf } from './large-results.ts'
import { spoiledRun, spoilerOf } from './spoiled-run.ts'
import { UploadError, uploadOutputs } from './upload-outputs.ts'

interface Results extends Collected {
  readonly upload?: UploadReport
  readonly uploaded?: readonly UploadedFile[]
  /** For a checkpoint by patterns: whether the task has created or changed a matching file. */
  readonly isNew?: boolean
  readonly record?: Buffer
}

const triesMax = 6
const retryMs = 5_000
/** Grid Engine reruns a job that exits with this code; see sge_shepherd(8). */
const gridEngineRequeueCode = 99
/** A task that ended otherwise was cancelled or will run again, so it must not replace objects. */
const uploadedEnds: readonly string[] = ['exited', 'walltime', 'memory']
const problemsLoggedMax = 20

export async function collectTask(
  parts: HostParts,
  id: TrancheId,
  task: number,
  signal: AbortSignal,
): Promise<void> {
  const work = workOf(parts, id)
  if (!work) return
  const { tranche, document } = work
  const ids = { tranche: id, task }
  try {
    const isVerified = await requireUncleaned(parts, work)
    const nothing = { kind: 'taskCollected', ...ids, tree: '', treeBytes: 0, missing: [] } as const
    if (await lackedInputs(parts, work, task)) {
      parts.logger.warn('input files were removed before the task started', ids)
      return parts.loop.push(nothing)
    }
    const files = { task, signal, staged: await stagedFilesOf(parts, work) }
    if (
      (await lackedSharedTree(parts, work, task)) ||
      (await lackedLargeInputs(parts, work, files))
    ) {
      const streams = { name: 'stderr', bytesMax: 500 }
      const printed = await readOwnFile(
        parts.workspace,
        parts.workspace.directory(id, task),
        streams,
      )
      parts.logger.warn('the task did not finish copying its inputs', {
        ...ids,
        error: printed.toString(),
      })
      return parts.loop.push(nothing)
    }
    const isInPlace = tranche.asOwner?.in_place !== undefined
    if (isInPlace) {
      const directory = parts.workspace.directory(id, task)
      const account = await accountOf(work, signal)
      const error = await copyStreamsInPlace({ directory, account }, signal)
      if (error !== undefined) parts.logger.warn('cannot copy the output', { ...ids, error })
    }
    const how = await requestedEnd(parts, work, task)
    const wasInterrupted = isInterrupted(
      get(parts.loop.tables, 'hostTasks', taskKey(id, task))?.how,
    )
    const isCheckpoint = how === 'requeued' || wasInterrupted
    const staged = dataDirectoryOf(parts, work)
    const collected = await collectResults(
      parts,
      { work, task, how, isCheckpoint },
      {
        owner: outOwner(id),
        bytesMax: parts.outputBytesMax,
        signal,
        streams: true,
        outsideOf: document.seen_at,
        attributes: true,
        seenAt: document.seen_at,
        ...(document.roots && { roots: document.roots }),
        omitsUnchangedRoots:
          document.outputs.includes(rootsDirectory) && !isCheckpoint && !tranche.inputs,
        baseline: await baselineOf(parts, work, { task, isCheckpoint, isVerified }),
        inputs: () => inputsOf(parts, work),
        large: largeResultsOf(parts, work, files),
        isStagedLink: (path, target) => staged?.isStagedLink(task, path, target) ?? false,
        // Files that a checkpoint or an earlier job added to the inputs are also results.
        isChangedOnly: returnsChangedFiles(document) && !isCheckpoint && !tranche.inputs,
      },
    )
    // A cleaner may have run while the files were read.
    await requireUncleaned(parts, work)
    const { problems, problemCount: count, overflow, upload } = collected
    for (const { path, problem } of problems.slice(0, problemsLoggedMax)) {
      parts.logger.warn('cannot collect an output file', { ...ids, path, problem })
    }
    // The owner may have omitted or misspelled a pattern. One task per tranche is enough to show an
    // omission.
    const shouldListUnmatched =
      !isCheckpoint &&
      !isInPlace &&
      (collected.missing.length > 0 ||
        (document.outputs.length === 0 && task === tranche.tasks[0]?.[0]))
    const unmatched = shouldListUnmatched
      ? await unmatchedFiles(parts, work, { task, collected })
      : []
    const unreturned = unreturnedOf([...problems, ...unmatched], {
      count: count + unmatched.length,
      overflow,
    })
    const unusable =
      wasInterrupted && !isInPlace ? whyUnusable(work, collected, unreturned) : undefined
    if (unusable) return parts.loop.push({ ...nothing, unreturned: unusable })
    const owner = { home: tranche.home, user: document.user }
    const keptUntil = overflow && (await parts.kept?.keep({ ...ids, ...owner }, signal))
    await parts.outbox.prepare(tranche.home, collected.treeHash)
    parts.loop.push({
      kind: 'taskCollected',
      ...ids,
      tree: collected.treeHash,
      treeBytes: packedSizeOf(collected.manifest),
      missing: collected.missing.slice(0, 256),
      ...(unreturned && {
        unreturned: { ...unreturned, ...(keptUntil && { kept_until_ms: keptUntil }) },
      }),
      ...(upload && { upload }),
      ...(how && { how }),
      ...(!isCheckpoint && (await spoiledRun(parts, work, { task, record: collected.record }))),
    })
  } catch (error) {
    if (signal.aborted) return
    const detail = messageOf(error)
    parts.logger.warn('collecting results failed', { ...ids, error: detail })
    parts.loop.push({ kind: 'taskCollectFailed', ...ids, detail })
  }
}

/** [STAGE-11] Returns undefined if no deletion can follow from the task's results. */
async function baselineOf(
  { store, driver, site }: HostParts,
  work: Work,
  {
    task,
    isCheckpoint,
    isVerified,
  }: { readonly task: number; readonly isVerified: boolean; readonly isCheckpoint: boolean },
): Promise<Baseline | undefined> {
  const { seen_at: seenAt, roots, outputs } = work.document
  const isCopiedBack = outputs[0] === '**'
  if (!isCheckpoint && !isCopiedBack && (!inputTreeOf(work) || outputs.length === 0))
    return undefined
  const inputs = await copiedInputs(store, work, task).catch(ignoreReleased(site, work))
  const unknown = { complete: false, deleted: [] }
  if (!inputs) return { staged: emptyManifest, earlier: unknown }
  const placed = withMountPoints(withoutLinkCopies(withoutDataDirectory(inputs)), work.document)
  const isInput = (path: string): boolean =>
    !streamNames.includes(path) &&
    !isOutsideInput(work.document, path) &&
    !(roots && isDiscarded(seenAt!, roots, path))
  const { complete, deleted } = work.tranche.restarts
    ? (inputs.changes ?? unknown)
    : { complete: true, deleted: [] }
  return {
    staged: {
      files: placed.files.filter(({ path }) => isInput(path)),
      directories: placed.directories.filter(isInput),
      links: placed.links?.filter(({ path }) => isInput(path)) ?? [],
    },
    // A gateway site has only the files that the other federation returned.
    earlier: {
      complete: complete && isVerified && traitsOf(driver.kind).tasksRun !== 'forwarded',
      deleted,
    },
    isCheckpoint,
  }
}

/** [RUN-15] Returns why the checkpoint of an interrupted task must not replace the earlier one. */
function whyUnusable(
  { tranche }: Work,
  { isNew, overflow, problems }: Results,
  unreturned: Unreturned | undefined,
): Unreturned | undefined {
  const isTorn = problems.some(({ reason }) => reason === 'unreadable' || reason === 'changed')
  if (overflow || isTorn) return unreturned
  if (isNew) return undefined
  const unchanged = (tranche.checkpoint ?? []).map((path) => ({
    path,
    reason: 'unchanged' as const,
  }))
  return unreturned ?? unreturnedOf(unchanged, {})
}

/** [PLACE-4] Uploads the outputs if the job has `out_to`. If that fails, it collects them. */
async function collectResults(
  parts: HostParts,
  {
    work,
    task,
    how,
    isCheckpoint,
  }: {
    readonly work: Work
    readonly task: number
    readonly how: string | undefined
    readonly isCheckpoint: boolean
  },
  options: CollectOptions & { readonly signal: AbortSignal },
): Promise<Results> {
  const { tranche, document } = work
  const directory = parts.workspace.directory(tranche.id, task)
  const recorded = { work, directory, isCheckpoint, signal: options.signal }
  if (isCheckpoint) {
    const saved = await collectWithinLimits(parts, directory, tranche.checkpoint ?? ['**'], options)
    const checkpoint = tranche.checkpoint
      ? await retryWhileFull(options.signal, () => withInputs(parts, { work, task }, saved))
      : saved
    // The next run needs the inherited sources, to which this directory has only links.
    const { files } = tranche.inputs ? await inputsOf(parts, work) : emptyManifest
    const inherited = files.filter(({ path }) => path === inheritedListPath)
    return withLookups(parts, recorded, await extend(parts, work, checkpoint, inherited))
  }
  const collect = (more: Partial<CollectOptions> = {}): Promise<Collected> =>
    collectWithinLimits(parts, directory, document.outputs, { ...options, ...more })
  const target = document.data?.out_to
  const end = how ?? get(parts.loop.tables, 'hostTasks', taskKey(tranche.id, task))?.how ?? ''
  if (!target || !uploadedEnds.includes(end)) {
    return withLookups(parts, recorded, await collect())
  }
  try {
    const { signal } = options
    let sent: readonly UploadedFile[] | undefined
    const collected = await collect({
      async external(files) {
        // The collection is repeated while the spool is full.
        sent ??= await uploadOutputs(parts, { work, task, target, signal }, files)
      },
    })
    const uploaded = sent ?? []
    const content = encodeUploadList(uploaded)
    if (content.length > uploadListBytesMax) {
      throw new UploadError('upload', 'the list of the files is too large')
    }
    const list = await retryWhileFull(signal, () =>
      storeGeneratedFile(parts.store, uploadListPath, content),
    )
    const bytes = uploaded.reduce((sum, file) => sum + file.size_bytes, 0)
    const upload = { files: uploaded.length, bytes }
    const listed = await extend(parts, work, collected, [list])
    return { ...(await withLookups(parts, recorded, listed)), upload, uploaded }
  } catch (error) {
    if (!(error instanceof UploadError)) throw error
    parts.logger.warn('cannot upload the outputs; returning them to the home', {
      tranche: tranche.id,
      task,
      error: error.message,
    })
    const upload = { files: 0, bytes: 0, error: clip(error.message, uploadErrorBytesMax) }
    return { ...(await withLookups(parts, recorded, await collect())), upload }
  }
}

/** [MISS-1] */
async function withLookups(
  parts: HostParts,
  {
    work,
    directory,
    isCheckpoint,
    signal,
  }: {
    readonly work: Work
    readonly directory: string
    readonly isCheckpoint: boolean
    readonly signal: AbortSignal
  },
  collected: Collected,
): Promise<Results> {
  const [{ document }, { restarts }] = [work, work.tranche]
  if (!checkOf(document)) return collected
  const earlier = restarts
    ? await earlierLines(parts.store, await inputsOf(parts, work), restarts)
    : []
  const record = recordBytes(await readRecord(parts.workspace, directory, earlier))
  const path = isCheckpoint ? earlierLookupsPath(restarts + 1) : lookupsPath
  // The last entry of a tree holds its modes and deletions.
  const { files, directories } = collected.manifest
  const hasRoom = files.length + directories.length + 2 <= limits.filesPerManifest
  // [HOST-3] The earlier checkpoint then stays.
  if (isCheckpoint && spoilerOf(record, Infinity) === 'space')
    throw new Error(`the task ${spoiledTexts.space}`)
  const withoutRecord = (): Collected => {
    // [HOST-6] The owner would apply the results.
    const by = spoilerOf(record, Infinity)
    if (by) throw new Error(`the task ${spoiledTexts[by]}`)
    return collected
  }
  if (record.length === 0 || !hasRoom) return withoutRecord()
  const file = await retryWhileFull(signal, () => storeGeneratedFile(parts.store, path, record))
  // Results at the limit of a tree have no capacity for the record.
  const extended = await extend(parts, work, collected, [file]).catch(ignoring('TREE_TOO_LARGE'))
  return extended ? { ...extended, record } : withoutRecord()
}

async function extend(
  { store }: HostParts,
  { tranche }: Work,
  collected: Collected,
  files: readonly ManifestFile[],
): Promise<Collected> {
  if (files.length === 0) return collected
  const manifest = withFiles(collected.manifest, files)
  return {
    ...collected,
    manifest,
    treeHash: await storeTree(store, manifest, outOwner(tranche.id)),
  }
}

/** [RUN-12] Detects a requeue by the owner, or a requeue or cancellation by the task itself. */
async function requestedEnd(
  { loop, workspace }: HostParts,
  { tranche, document }: Work,
  task: number,
): Promise<'requeued' | 'cancelled' | undefined> {
  const { how, exit_code: code } = get(loop.tables, 'hostTasks', taskKey(tranche.id, task)) ?? {}
  if (how === 'requeued') return how
  if (document.dialect === undefined || (how !== 'exited' && how !== 'walltime')) return undefined
  const requested =
    document.dialect === 'grid_engine' && code === gridEngineRequeueCode
      ? 'requeued'
      : await workspace.marker(workspace.directory(tranche.id, task), endMarkers)
  return requested === 'requeued' && !keepsCheckpoints(document) ? undefined : requested
}

/** Returns the top-level entries that the task created and that are not among its results. */
async function unmatchedFiles(
  parts: HostParts,
  work: Work,
  { task, collected }: { readonly task: number; readonly collected: Results },
): Promise<readonly { readonly path: string; readonly reason: 'unmatched' }[]> {
  const directory = parts.workspace.directory(work.tranche.id, task)
  const top = await parts.workspace.inspect(directory, '', { offset: 0, bytesMax: 0 })
  const entries =
    top.kind === 'directory' ? top.entries.filter(({ name }) => !name.startsWith('.')) : []
  if (entries.length === 0) return []
  const known = new Set(
    [await inputsOf(parts, work), collected.manifest]
      .flatMap(({ files, directories, links = [] }) => [
        ...directories,
        ...[...files, ...links, ...collected.problems, ...(collected.uploaded ?? [])].map(
          ({ path }) => path,
        ),
      ])
      .map((path) => path.split('/', 1)[0]),
  )
  for (const name of (await dataDirectoryOf(parts, work)?.namesOf(task)) ?? []) known.add(name)
  return entries
    .filter(({ name }) => !known.has(name))
    .map(({ name, kind }) => ({
      path: kind === 'directory' ? `${name}/` : name,
      reason: 'unmatched',
    }))
}

/** Returns the input manifest. Without it, all files are treated as new. */
async function inputsOf({ store, site }: HostParts, work: Work): Promise<Manifest> {
  const tree = inputTreeOf(work)
  const loaded = tree && (await loadTree(store, tree).catch(ignoreReleased(site, work)))
  return loaded?.manifest ?? emptyManifest
}

/** A home may have released the inputs of a cancelled job. Those of a guest can only have been lost. */
function ignoreReleased(site: string, { tranche }: Work) {
  return tranche.home === site ? ignoring('CHUNK_MISSING') : ignoring()
}

/** [RUN-13] Collects the outputs, or only stdout and stderr if there are too many files to list. */
async function collectWithinLimits(
  { workspace }: HostParts,
  directory: string,
  outputs: readonly string[],
  options: CollectOptions,
): Promise<Collected> {
  const collect = (globs: readonly string[], baseline = options.baseline): Promise<Collected> => {
    const patterns = parseOutputPatterns(globs)
    return retryWhileFull(options.signal, () =>
      workspace.collect(directory, patterns.ok ? patterns.value : [], { ...options, baseline }),
    )
  }
  try {
    return await collect(outputs)
  } catch (error) {
    if (codeOf(error) !== 'TREE_TOO_LARGE') throw error
    const overflow = {
      bytes: 0,
      bytes_max: options.bytesMax,
      files: 0,
      files_max: limits.filesPerManifest,
    }
    const baseline = options.baseline && {
      ...options.baseline,
      earlier: { complete: false, deleted: [] },
    }
    return { ...(await collect([], baseline)), overflow }
  }
}

/** Retries while the spool is temporarily full, so that finished work is not lost. */
async function retryWhileFull<T>(
  signal: AbortSignal | undefined,
  work: () => Promise<T>,
): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await work()
    } catch (error) {
      const full = error instanceof StagingError && error.code === 'SPOOL_FULL'
      if (!full || tries >= triesMax) throw error
      await clock.sleep(retryMs, signal)
    }
  }
}
