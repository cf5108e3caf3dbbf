// Copies the output and the result files of a job in the other federation to the task's directory,
// where the daemon reads them as if the task had run there.
//
// Invariant: nothing is written outside that directory or through a link, whatever paths the other
// federation lists [FED-3]. No task runs on this machine, so the directory does not change meanwhile.

import { appendFile, lstat, mkdir, open, readdir, rm, stat, truncate } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import * as v from 'valibot'
import { routeRequest } from '../../../protocol/api/route-request.ts'
import { pathErrorOf, reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { streamNames } from '../../../protocol/rules/jobs/results.ts'
import { SchedulerFailure } from '../driver.ts'
import type { Client } from './client.ts'
import { taskDirectory } from './job.ts'
import { logLineSchema, resultsSchema, type Detail, type ResultFile } from './responses.ts'

export interface Copy {
  readonly client: Client
  readonly job: string
  readonly directory: string
  /** Limit for the results, and for each stream. */
  readonly bytesMax: number
  readonly signal: AbortSignal
}

/** How much of each stream has been copied, and from which attempt of the job. */
export type LogPositions = Map<string, { readonly tranche: string; readonly offset: number }>

/** The files with which a task requeues or cancels itself [RUN-12]. */
const markers = ['cancelled', 'requeued'].map((name) => `${reservedName}/${name}`)
const lineBytesMax = 2 ** 20

/** Appends the job's new output to the task's `stdout` and `stderr`. */
export async function copyLogs(copy: Copy, positions: LogPositions): Promise<void> {
  const { client, job, directory, bytesMax, signal } = copy
  await mkdir(join(directory, reservedName), { recursive: true })
  for (const stream of ['stdout', 'stderr'] as const) {
    const path = join(directory, reservedName, stream)
    await appendFile(path, '')
    const query = { stream, ...positions.get(stream) }
    const body = client.bytes(
      routeRequest('GET /v1/jobs/:id/log/lines', { id: job, query }),
      signal,
    )
    for await (const { tranche, next, bytes } of logLines(body)) {
      const data = Buffer.from(bytes, 'base64')
      if (next > bytesMax || next < data.length) break
      // The output starts again with each attempt, and after a restart of this daemon.
      if ((await stat(path)).size !== next - data.length) await truncate(path, next - data.length)
      await appendFile(path, data)
      positions.set(stream, { tranche, offset: next })
    }
  }
}

async function* logLines(body: AsyncIterable<Buffer>) {
  let rest = ''
  for await (const piece of body) {
    const lines = (rest + piece.toString('latin1')).split('\n')
    rest = lines.pop()!
    if (rest.length > lineBytesMax) throw new SchedulerFailure('malformed', 'invalid log line')
    for (const line of lines.filter((one) => one !== '')) {
      const parsed = v.safeParse(logLineSchema, JSON.parse(line))
      if (parsed.success) yield parsed.output
    }
  }
}

/**
 * Downloads the results of a finished job. Can be repeated. Returns false if they exceed a limit.
 * The task's stderr names what is missing.
 *
 * @param isComplete the job returns all outputs, not only the changed files
 */
export async function copyResults(
  copy: Copy,
  { taskRows: [row], unreturned }: Detail,
  isComplete: boolean,
): Promise<boolean> {
  const { client, job, directory, bytesMax, signal } = copy
  const call = routeRequest('GET /v1/jobs/:id/results', { id: job, query: { directories: 1 } })
  const files = (await client.json(call, resultsSchema, signal)).flatMap((file) => {
    const path = localPath(file.path)
    return path === undefined ? [] : [{ file, path }]
  })
  // An input that the task has deleted must not be collected as an output.
  for (const name of isComplete ? await readdir(directory) : []) {
    if (name !== reservedName) await rm(join(directory, name), { recursive: true })
  }
  const isTooLarge = files.reduce((sum, { file }) => sum + file.sizeBytes, 0) > bytesMax
  for (const { file, path } of files) {
    if (!isTooLarge) await download(copy, file, path)
  }
  const isRejected = row?.reason === 'results_too_large'
  const notes = [
    ...(isTooLarge ? [`the results exceed the gateway site's limit of ${bytesMax} bytes`] : []),
    ...(isRejected ? [row.detail ?? 'the results are too large'] : []),
    ...(unreturned?.files ?? [])
      .filter(({ reason }) => reason !== 'unmatched')
      .slice(0, 20)
      .map(({ path, reason }) => `${localPath(path) ?? path} was not returned (${reason})`),
  ]
  for (const note of notes) {
    await appendFile(join(directory, reservedName, 'stderr'), `gridnode: ${note}\n`)
  }
  return !isTooLarge && !isRejected
}

/** Returns the path in the task's directory, or undefined if the result does not belong there. */
function localPath(path: string): string | undefined {
  if (streamNames.includes(path)) return `${reservedName}/${path}`
  if (!path.startsWith(`${taskDirectory}/`)) return undefined
  const inner = path.slice(taskDirectory.length + 1)
  return markers.includes(inner) || pathErrorOf(inner) === undefined ? inner : undefined
}

async function download({ client, job, directory, signal }: Copy, file: ResultFile, path: string) {
  if (file.directory === true) return createDirectories(directory, path)
  await createDirectories(directory, dirname(path))
  const local = join(directory, path)
  await rm(local, { recursive: true, force: true })
  await using handle = await open(local, 'wx', file.executable ? 0o755 : 0o644)
  const query = { path: file.path }
  const call = routeRequest('GET /v1/jobs/:id/results/file', { id: job, query })
  let bytes = 0
  for await (const piece of file.sizeBytes === 0 ? [] : client.bytes(call, signal)) {
    bytes += piece.length
    if (bytes > file.sizeBytes) break
    await handle.appendFile(piece)
  }
  if (bytes !== file.sizeBytes) {
    throw new SchedulerFailure('malformed', `a result of job ${job} does not have its listed size`)
  }
  const { modifiedEpochUs: modified } = file
  if (modified !== undefined) await handle.utimes(modified / 1e6, modified / 1e6)
  await handle.sync()
}

/** Replaces any file or link that is in the way. */
async function createDirectories(root: string, path: string): Promise<void> {
  let at = root
  for (const name of path.split('/')) {
    at = join(at, name)
    if ((await lstat(at).catch(() => undefined))?.isDirectory()) continue
    await rm(at, { force: true })
    await mkdir(at)
  }
}
