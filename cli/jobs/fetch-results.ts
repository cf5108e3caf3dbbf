// Downloads a job's result files into a directory. Each file is renamed into place only when it is
// complete. Existing files are overwritten only on request, and no path can escape the directory.
// Standard output and standard error get the names specified by the job's script.

import { createReadStream, statSync } from 'node:fs'
import { mkdir, open, rm, writeFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { setFileTime } from '../../node/system/file-times.ts'
import { inParallel } from '../../node/system/parallel.ts'
import { noteTransientBytes } from '../../node/web/transient-buffers.ts'
import type { JobDetail, ResultFile } from '../../protocol/api/jobs.ts'
import { uploadedText, type Uploads } from '../../protocol/rules/jobs/data/upload-text.ts'
import { pathErrorOf } from '../../protocol/rules/jobs/manifest.ts'
import { returnsUnrequestedFiles } from '../../protocol/rules/jobs/output-names.ts'
import { namesSite, streamPaths, type StreamPaths } from '../../protocol/rules/jobs/output-paths.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, exitCodes, failure } from '../base/failure.ts'
import { completeMode, requestedMode } from '../base/file-modes.ts'
import { printable } from '../base/output.ts'
import { liveLine, transferText } from '../base/progress.ts'
import { openInterrupt } from '../base/terminal.ts'
import { chooseLinks, createLinks, withLinks, type Result } from './fetch-links.ts'
import { fetchSmall, inBundles, isSmall, truncatedError } from './fetch-small.ts'
import {
  chooseTarget,
  conflictCopyOf,
  moveIntoPlace,
  partIn,
  type Target,
} from './fetch-targets.ts'
import { collisionsText, omittedLinksText, type Collisions } from './fetch-warnings.ts'
import type { JobReader } from './job-home.ts'
import { taskRowsOf } from './task-rows.ts'

/** More concurrency would not be faster, because the daemon reads from a single disk. */
const concurrentFetches = 8
const streamPattern = /^(?:([0-9]+)\/)?std(out|err)$/
const writeBufferBytes = 2 * 1024 * 1024

export interface Fetch {
  /** It must not be newer than `listed`. */
  readonly detail: JobDetail
  /** The results to download. The default is all of them. */
  readonly listed?: readonly Result[]
  /** Whether `listed` omits any result. */
  readonly isPartial?: boolean
  readonly into: string
  readonly force: boolean
}

export interface Fetched extends Collisions {
  readonly directory: string
  readonly files: number
  readonly sizeBytes: number
  /** The selected files that are at the job's `out_to` URL, and were not downloaded. */
  readonly uploads?: Uploads
}

export async function fetchResults(
  { terminal }: Context,
  job: JobReader,
  fetch: Fetch,
): Promise<Fetched> {
  const directory = resolve(terminal.cwd, fetch.into)
  const { detail, listed = withLinks(await job.results()) } = fetch
  const uploaded = listed.filter((file) => file.url !== undefined)
  const bytes = uploaded.reduce((sum, file) => sum + file.sizeBytes, 0)
  const url = uploaded.length > 0 ? detail.uploads?.url : undefined
  const uploads = url !== undefined && { url, files: uploaded.length, bytes }
  const rows =
    detail.streams && namesSite({ ...detail.streams, ...detail })
      ? await taskRowsOf(job, detail)
      : []
  const sites = new Map(rows.map(({ task, site }) => [task, site]))
  if (statSync(directory, { throwIfNoEntry: false })?.isDirectory() === false) {
    throw failure(
      'exists',
      `${fetch.into} is not a directory; specify an existing or new directory`,
    )
  }
  const stored = listed.filter((file) => file.url === undefined)
  const { kept, omitted } = chooseLinks(stored, { directory, force: fetch.force })
  const { entries, ...collisions } = withFreeTargets(
    placed(kept, { detail, sites, directory }),
    directory,
    fetch,
  )
  const files = entries.filter((entry) => !entry.directory && entry.link === undefined)
  const line = liveLine(terminal)
  const sizeBytes = files.reduce((sum, file) => sum + file.sizeBytes, 0)
  using interrupt = openInterrupt(terminal)
  let done = 0
  try {
    await mkdir(directory, { recursive: true })
    await createDirectories(directory, entries)
    const onBytes = (more: number): void => {
      done += more
      line.show(transferText('fetching', done, sizeBytes))
    }
    // Files with the same target are written sequentially.
    const groups = [...Map.groupBy(files, ({ target }) => target).values()]
    const isLone = ([first, more]: readonly PlacedFile[]): boolean =>
      first !== undefined && !more && isSmall(first)
    const bundles = inBundles(groups.filter(isLone).flat())
    const queue = [...bundles, ...groups.filter((group) => !isLone(group))]
    await inParallel(queue, concurrentFetches, async (next) => {
      const location = { directory, signal: interrupt.signal }
      if (bundles.includes(next) && (await fetchSmall(job, next, location))) {
        onBytes(next.reduce((sum, file) => sum + file.sizeBytes, 0))
        return
      }
      for (const file of next) await fetchFile(job, file, { ...location, onBytes })
    })
    for (const file of files) await setFileTime(join(directory, file.target), file)
    createLinks(
      directory,
      entries.filter(({ link }) => link !== undefined),
    )
  } catch (error) {
    if (!interrupt.signal.aborted) throw error
    const detail = `interrupted; the completed files are in ${directory}`
    throw new CommandFailure(exitCodes.interrupted, 'interrupted', detail)
  } finally {
    line.clear()
  }
  await terminal.err.write(collisionsText(collisions))
  if (omitted.length > 0) throw failure('incomplete', omittedLinksText(omitted, fetch.into))
  // Without the confirmation, as with an older daemon, the results are only kept longer.
  if (!fetch.isPartial && detail.endedEpochMs) await job.confirmFetch?.().catch(() => undefined)
  // Two streams with the same target count as one file.
  const written = new Set(files.map(({ target }) => target))
  return { directory, files: written.size, sizeBytes, ...(uploads && { uploads }), ...collisions }
}

/** Creates the empty directories and those whose modes are known. Existing ones are unchanged. */
async function createDirectories(top: string, entries: readonly PlacedFile[]): Promise<void> {
  const create = async (path: string, mode: number | undefined): Promise<void> => {
    const [location, result] = [join(top, path), { mode, executable: true }]
    await mkdir(dirname(location), { recursive: true })
    if (await mkdir(location, { recursive: true, mode: requestedMode(result) }))
      completeMode(location, result)
  }
  for (const { target: path, directory, mode, parentModes = [] } of entries) {
    for (const [at, parentMode] of parentModes.entries()) {
      await create(
        path
          .split('/')
          .slice(0, at - parentModes.length)
          .join('/'),
        parentMode,
      )
    }
    if (directory) await create(path, mode)
  }
}

/** Returns a line that states where the uploaded files are, or '' if there are none. */
export function uploadsText({ uploads }: Fetched): string {
  return uploads ? `${printable(uploadedText(uploads))}\n` : ''
}

interface PlacedFile extends Result, Target {
  /** Whether the file is appended to an earlier file with the same target. */
  readonly isAppended: boolean
}

interface Placing {
  readonly detail: JobDetail
  /** The site of each task; empty if no target needs it. */
  readonly sites: ReadonlyMap<number, string>
  readonly directory: string
}

/**
 * Assigns each file its target path: the name from the script for a stream, otherwise its own path.
 */
function placed(files: readonly Result[], { detail, sites, directory }: Placing): PlacedFile[] {
  const taken = new Map<string, string>()
  const streams = new Map<string, StreamPaths>()
  const isDirectory = (path: string): boolean =>
    statSync(join(directory, path), { throwIfNoEntry: false })?.isDirectory() === true
  return files.toSorted(outFirst).flatMap((file): PlacedFile[] => {
    const plain = { ...file, target: file.path, isAppended: false }
    const match = streamPattern.exec(file.path)
    if (!match || file.directory || file.link !== undefined || !detail.streams) return [plain]
    const key = match[1] ?? ''
    const task = Number(match[1] ?? '0')
    const location = { task, site: sites.get(task) ?? '' }
    const paths =
      streams.get(key) ??
      streamPaths(
        { ...detail.streams, ...detail, taskIndices: detail.taskNumbers },
        location,
        isDirectory,
      )
    streams.set(key, paths)
    const target = match[2] === 'out' ? paths.out : paths.error
    if (target === undefined) return []
    const other = taken.get(target)
    if (pathErrorOf(target) || (other !== undefined && other !== key)) return [plain]
    taken.set(target, key)
    return [{ ...file, target, isAppended: other === key }]
  })
}

/** Sorts stderr last, so that it follows stdout if both go to the same file. */
function outFirst(a: ResultFile, b: ResultFile): number {
  const rank = ({ path }: ResultFile): number => (streamPattern.exec(path)?.[2] === 'err' ? 1 : 0)
  return rank(a) - rank(b)
}

/** Validates all targets before the first file is written. */
function withFreeTargets(
  files: readonly PlacedFile[],
  directory: string,
  { detail, force }: Fetch,
): Collisions & { readonly entries: readonly PlacedFile[] } {
  const isStream = ({ path }: PlacedFile): boolean => streamPattern.test(path)
  const into = {
    directory,
    force,
    job: detail,
    taken: new Set(files.map(({ target }) => target)),
  }
  const renamedStreams = new Set(
    files.flatMap(({ path, target }) => (path === target ? [] : target)),
  )
  // A selection without the streams names the files that the user wants.
  const isUnrequested =
    returnsUnrequestedFiles({ outputs: detail.outputs, dialect: detail.streams?.dialect }) &&
    files.some(isStream)
  const entries = files.map((file): PlacedFile => {
    checkPath(file)
    if (isStream(file)) return { ...file, ...chooseTarget(file, into, false) }
    if (renamedStreams.has(file.target))
      return { ...file, target: conflictCopyOf(file.target, into) }
    return { ...file, ...chooseTarget(file, into, isUnrequested) }
  })
  const replaced = entries.flatMap((one) => (one.replaces && !one.isAppended ? one.target : []))
  const conflictCopies = entries.flatMap(({ target }) => (into.taken.has(target) ? [] : target))
  return {
    entries,
    ...(replaced.length > 0 && { replaced }),
    ...(conflictCopies.length > 0 && { conflictCopies }),
  }
}

function checkPath({ path, target }: PlacedFile): void {
  const problem = pathErrorOf(path) ?? pathErrorOf(target)
  if (!problem) return
  const detail = `the daemon reported an invalid result path '${path}' (${problem}); nothing was written`
  throw failure('bad_path', detail)
}

interface OneFile {
  readonly directory: string
  readonly signal: AbortSignal
  onBytes(bytes: number): void
}

async function fetchFile(
  job: JobReader,
  file: PlacedFile,
  { directory, signal, onBytes }: OneFile,
): Promise<void> {
  const target = join(directory, file.target)
  // Uses the top directory, so that no subdirectory is created for a file that fails to download.
  const part = partIn(directory)
  try {
    const handle = await open(part, 'wx', requestedMode(file))
    let size = 0
    async function* received(): AsyncIterable<Uint8Array> {
      for await (const chunk of job.resultFile(file.path, signal)) {
        yield chunk
        size += chunk.length
        onBytes(chunk.length)
        noteTransientBytes(chunk.length)
      }
    }
    // The stream joins what arrives during one write into the next one, and closes the file.
    const { pipeline } = process.getBuiltinModule('node:stream/promises')
    await pipeline(received, handle.createWriteStream({ highWaterMark: writeBufferBytes }))
    if (size !== file.sizeBytes) {
      throw truncatedError(file, size)
    }
    completeMode(part, file)
    await mkdir(dirname(target), { recursive: true })
    if (file.isAppended) await writeFile(target, createReadStream(part), { flag: 'a' })
    else moveIntoPlace(part, directory, file)
  } finally {
    await rm(part, { force: true })
  }
}
