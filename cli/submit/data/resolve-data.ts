// Resolves `--in URL`, `--in data:`, `{task}`, `--each`, `--image` and `--out-to` with the user's
// own access rights, so that most errors are reported before a job exists.

import { setMaxListeners } from 'node:events'
import { isAbsolute, normalize, resolve } from 'node:path'
import { openHttpClient } from '../../../node/data/client.ts'
import { DataError } from '../../../node/data/interface.ts'
import { resolveImage, type DocumentCache } from '../../../node/data/registry.ts'
import { openRetries, type Retries } from '../../../node/data/retries.ts'
import { recordingOrigins } from '../../../node/data/small-response.ts'
import { inParallel } from '../../../node/system/parallel.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { formatDuration, plural } from '../../../protocol/base/units.ts'
import type { DataEntry, Image } from '../../../protocol/rules/jobs/data/data-list.ts'
import {
  datasetEntry,
  datasetImage,
  isRegistryImage,
  placedName,
} from '../../../protocol/scripts/data-names.ts'
import { sizeOf } from '../../../protocol/scripts/job-document.ts'
import {
  datasetPrefix,
  hasQuery,
  imageUrlOf,
  isS3Url,
  readS3Pattern,
  splitReadOnly,
  taskPlaceholder,
  urlsOf,
  withoutQuery,
  type UrlOption,
} from '../../../protocol/scripts/options/data-options.ts'
import type { InputOption, JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import { bar, liveLine, type LiveLine } from '../../base/progress.ts'
import type { Terminal } from '../../base/terminal.ts'
import { openUser, type User } from '../../base/user-key.ts'
import { nameOf, type PlacedInput } from '../inputs.ts'
import { orUsageFailure } from '../job-request.ts'
import { statusOf } from '../local-paths.ts'
import { readCacheFile, writeCacheFile } from '../share/file-hashes.ts'
import type { ResolvedData } from './data-summary.ts'
import { localMatches, splitPattern } from './each.ts'
import { openLocalImage } from './local-image.ts'
import { resolveImageUrl, resolveOutTo, resolveUrl } from './remote-inputs.ts'
import { checkEntries, type PlacedSource, type Resolver } from './resolver.ts'
import { resolveS3Pattern } from './s3-inputs.ts'
import { shortNameEntries } from './short-names.ts'

export interface DataRequest {
  readonly options: JobOptions
  /** The inputs that are not ordinary files. */
  readonly inputs: readonly InputOption[]
  /** The script's text, which hosts can read. */
  readonly script: string
  readonly args?: readonly string[]
  /** Returns the directory to which the paths of an option are relative. */
  directoryOf(option: 'inputs' | 'each' | 'image'): string
  /** Returns the architectures that sites offer. */
  readonly architectures?: () => Promise<readonly string[]>
}

interface Resolving extends Resolver {
  readonly terminal: Terminal
  readonly request: DataRequest
  readonly entries: DataEntry[]
  readonly local: PlacedInput[]
  readonly readOnly: string[]
}

const concurrentPins = 16
const urlWarningsShown = 3
/** Shorter waits are reported only once for each server. */
const longWaitMs = 10_000

/** @throws CommandFailure with the code `bad_source`, `bad_image`, `no_input` or `usage` */
export async function resolveData(terminal: Terminal, request: DataRequest): Promise<ResolvedData> {
  const { options } = request
  checkOptions(options)
  const [origins, abort] = [new Set<string>(), new AbortController()]
  setMaxListeners(4 * concurrentPins, abort.signal)
  const client = openHttpClient({ environment: terminal.env })
  const line = liveLine(terminal)
  let user: User | undefined
  const state: Resolving = {
    client: recordingOrigins(client, origins),
    signal: abort.signal,
    env: terminal.env,
    line,
    retries: submissionRetries(terminal, line),
    user: () => (user ??= openUser(terminal)),
    secrets: new Map(),
    origins,
    notes: new Set(queryWarnings(request)),
    urlWarnings: new Set(),
    s3Logins: new Map(),
    terminal,
    request,
    entries: [],
    local: [],
    readOnly: [],
  }
  try {
    const each = options.each === undefined ? undefined : await addEach(state, options.each)
    const { script, args = [] } = request
    const job = { script, args, outputs: options.outputs ?? [], directory: terminal.cwd }
    const shortNames = each ? shortNameEntries(state.entries, each, job) : []
    const tasks = options.array
      ? [...rangesValues(options.array.tasks)]
      : each?.map((_, task) => task)
    await addInputs(state, tasks)
    // A GET of the output directory may be redirected to a login page, which the host does not need.
    const outTo = options.outTo && (await resolveOutTo({ ...state, client }, options.outTo))
    const { listed, ...image } =
      options.image === undefined ? {} : await imageOf(state, options.image)
    return {
      list: {
        entries: [...state.entries, ...shortNames],
        ...(each && { each }),
        ...(listed && { image: listed }),
        ...(state.readOnly.length > 0 && { read_only: state.readOnly }),
      },
      optionalEntries: shortNames.length,
      local: state.local,
      ...image,
      outTo,
      origins: [...origins],
      secrets: [...state.secrets.values()],
      notes: [...state.notes, ...firstWarnings(state.urlWarnings)],
    }
  } catch (error) {
    if (!(error instanceof DataError)) throw error
    throw failure('bad_source', `${error.message}. Nothing was submitted.`)
  } finally {
    abort.abort()
    client.close()
    state.line.clear()
  }
}

function checkOptions(options: JobOptions): void {
  const { each, array, outTo, outputs, image } = options
  const { chunks = [] } = sizeOf(options)
  if (each !== undefined && array && !options.eachMatches) {
    throw usageFailure(
      '--each and --array are mutually exclusive: --each creates one task per match',
    )
  }
  if (outTo && !outputs) {
    throw usageFailure('--out-to requires --out, which selects the files to upload')
  }
  if (image !== undefined && chunks.reduce((sum, { nodes }) => sum + nodes, 0) > 1) {
    throw usageFailure('--image is not supported for a task on several nodes')
  }
}

function submissionRetries(terminal: Terminal, line: LiveLine): Retries {
  const reported = new Set<string>()
  return openRetries({
    delaysMs: [250, 500, 1_500],
    attemptMsMax: 10_000,
    sleep: (milliseconds, signal) => terminal.sleep(milliseconds, signal),
    onWait(origin, waitMs) {
      if (waitMs < longWaitMs && reported.has(origin)) return
      reported.add(origin)
      line.print(
        `note: ${origin} limits requests; waiting ${formatDuration(Math.ceil(waitMs / 1000))}`,
      )
    },
  })
}

function firstWarnings(warnings: ReadonlySet<string>): string[] {
  const texts = [...warnings].toSorted().slice(0, urlWarningsShown)
  const more = warnings.size - texts.length
  if (more > 0) texts.push(`the same applies to ${plural(more, 'more URL')}`)
  return texts.map((text) => `warning: ${text}`)
}

function queryWarnings({ options, script }: DataRequest): string[] {
  return urlsOf(options).flatMap((option) => {
    if (!hasQuery(option.url)) return []
    if (!script.includes(option.url.slice(option.url.indexOf('?')))) return []
    return (
      `warning: the query of ${withoutQuery(option.url)} is part of the script, which the sites ` +
      'store and tasks can read; if it is a secret, specify the URL on the command line'
    )
  })
}

/** Returns the value of GRIDNODE_INPUT for each task. */
async function addEach(state: Resolving, option: string): Promise<readonly string[]> {
  const { text, isReadOnly } = splitReadOnly(option)
  let matches: readonly { readonly path: string; add(task: number): unknown }[]
  if (isS3Url(text)) {
    const found = await resolveS3Pattern(state, orUsageFailure(readS3Pattern(text)))
    matches = found.map(({ path, sources }) => ({
      path,
      add: (task) => addSources(state, sources, task),
    }))
  } else {
    const from = state.request.directoryOf('each')
    const { base, rest } = splitPattern(text)
    matches = localMatches(resolve(from, base), rest).map((match) => {
      const input = { path: base + match, from, ...(isOutside(base) && { name: match }) }
      return { path: pathInJob(input), add: (task) => addLocal(state, input, { task, isReadOnly }) }
    })
  }
  if (matches.length === 0) throw failure('no_input', `--each: nothing matches ${text}`)
  const { eachMatches: paths = matches.map(({ path }) => path), array } = state.request.options
  const byPath = new Map(matches.map((match) => [match.path, match]))
  const selected = [...rangesValues(array?.tasks ?? [])].map((task) => ({
    task,
    path: paths[task]!,
    isReadOnly,
  }))
  requireNone(selected.filter(({ path }) => !byPath.has(path)))
  paths.forEach((path, task) => byPath.get(path)?.add(task))
  return paths
}

/** One input of one task, or of all tasks if `task` is undefined. */
interface Expanded extends InputOption {
  readonly task: number | undefined
  readonly isReadOnly: boolean
}

async function addInputs(state: Resolving, tasks: readonly number[] | undefined): Promise<void> {
  const from = state.request.directoryOf('inputs')
  let count = state.entries.length
  const expanded = state.request.inputs.flatMap((input) => {
    const all = expand(input, tasks)
    checkEntries((count += all.length))
    return all
  })
  const missing: Expanded[] = []
  const remote: Expanded[] = []
  for (const input of expanded) {
    const { path, name, task } = input
    if (input.source) remote.push(input)
    else if (path.startsWith(datasetPrefix) && !statusOf(resolve(from, path))) {
      const entry = orUsageFailure(datasetEntry(path, name), '--in: ')
      state.entries.push({ ...entry, ...(task !== undefined && { task }) })
    } else if (task !== undefined && !statusOf(resolve(from, path))) missing.push(input)
    else addLocal(state, { path, from, ...(name !== undefined && { name }) }, input)
  }
  requireNone(missing)
  const pinned = await pinAll(state, remote)
  requireNone(remote.filter((_, at) => !pinned[at]))
  remote.forEach(({ task }, at) => addSources(state, pinned[at]!, task))
}

function expand(input: InputOption, tasks: readonly number[] | undefined): Expanded[] {
  const { source } = input
  const { text, isReadOnly } = splitReadOnly(source ? '' : (input.name ?? input.path))
  const plain = source ? input : { ...input, [input.name === undefined ? 'path' : 'name']: text }
  const { path } = plain
  if (!(source?.url ?? path).includes(taskPlaceholder))
    return [{ ...plain, task: undefined, isReadOnly }]
  if (!tasks) {
    throw usageFailure(`--in ${path}: ${taskPlaceholder} requires an array; add --array or --each`)
  }
  const name = source || path.startsWith(datasetPrefix) ? plain.name : localName(plain)
  return tasks.map((task) => {
    const fill = (one: string): string => one.replaceAll(taskPlaceholder, String(task))
    const url: UrlOption | undefined = source && {
      ...source,
      url: fill(source.url),
      ...(source.name !== undefined && { name: fill(source.name) }),
    }
    const named = name === undefined ? {} : { name: fill(name) }
    return { path: fill(path), ...named, ...(url && { source: url }), task, isReadOnly }
  })
}

/** The local inputs of all tasks are in one tree, so their names must differ. */
function localName({ path, name }: InputOption): string | undefined {
  if (name === undefined) {
    const start = path.lastIndexOf('/', path.indexOf(taskPlaceholder)) + 1
    return isOutside(path) ? path.slice(start) : undefined
  }
  if (name.includes(taskPlaceholder)) return name
  throw usageFailure(`--in ${path}=${name}: the name must also contain ${taskPlaceholder}`)
}

function isOutside(path: string): boolean {
  return isAbsolute(path) || normalize(path).startsWith('..')
}

/** Returns the sources of each input, or undefined for a task's input that does not exist. */
async function pinAll(
  state: Resolving,
  inputs: readonly Expanded[],
): Promise<(PlacedSource[] | undefined)[]> {
  const pinned: (PlacedSource[] | undefined)[] = inputs.map(() => undefined)
  let done = 0
  await new Promise<void>((resolve, reject) => {
    void inParallel(inputs.entries(), concurrentPins, async ([at, { source, task }]) => {
      state.line.show(
        `checking sources  ${bar(done, inputs.length, 26)}  ${done} of ${inputs.length}`,
      )
      pinned[at] = await resolveUrl(state, source!).catch((error: unknown) => {
        if (task !== undefined && error instanceof DataError && error.code === 'gone')
          return undefined
        // Slow requests must not delay the error; resolveData aborts them.
        reject(error as Error)
        throw error
      })
      done++
    }).then(resolve, reject)
  })
  return pinned
}

function requireNone(missing: readonly Expanded[]): void {
  const [first] = missing
  if (!first) return
  const others = new Set(missing.map(({ task }) => task)).size - 1
  const more = others > 0 ? ` (inputs of ${plural(others, 'more task')} are also missing)` : ''
  throw failure('no_input', `task ${first.task} has no input ${first.path}${more}`)
}

function addLocal(
  state: Resolving,
  input: PlacedInput,
  { task, isReadOnly }: Pick<Expanded, 'task' | 'isReadOnly'>,
): void {
  const path = pathInJob(input)
  state.local.push({ ...input, mayRepeat: true })
  if (task !== undefined) checkEntries(state.entries.push({ kind: 'local', path, task }))
  if (isReadOnly) state.readOnly.push(path)
}

function pathInJob(input: PlacedInput): string {
  return orUsageFailure(placedName(nameOf(input), input.path))
}

function addSources(
  state: Resolving,
  sources: readonly PlacedSource[],
  task: number | undefined,
): void {
  for (const source of sources) {
    const path = orUsageFailure(placedName(source.path, source.url))
    const entry = { ...source, path, ...(task !== undefined && { task }) }
    checkEntries(state.entries.push({ kind: 'source', ...entry }))
  }
}

async function imageOf(
  state: Resolving,
  text: string,
): Promise<Pick<ResolvedData, 'image' | 'localImage'> & { readonly listed?: Image }> {
  if (isRegistryImage(text)) {
    state.line.show(`resolving ${text}`, true)
    const { architectures } = state.request
    const access = { ...state, architectures, documents: documentCache(state.terminal) }
    const { origins, secret, notes, ...found } = await resolveImage(access, text)
    for (const origin of origins) state.origins.add(origin)
    for (const note of notes) state.notes.add(`note: ${note}`)
    if (secret) state.secrets.set('registry', secret)
    return found
  }
  const url = imageUrlOf(text)
  if (url) return resolveImageUrl(state, url)
  const path = resolve(state.request.directoryOf('image'), text)
  if (text.startsWith(datasetPrefix) && !statusOf(path)) {
    return orUsageFailure(datasetImage(text), '--image: ')
  }
  const localImage = await openLocalImage({ path, shown: text }, state.env, state.line)
  const { format, offset, archs, sizeBytes } = localImage
  return {
    listed: { kind: 'file', format, offset },
    image: { name: text, archs, sizeBytes },
    localImage,
  }
}

function documentCache(terminal: Terminal): DocumentCache {
  return {
    async read(url) {
      const text = readCacheFile<{ readonly text?: unknown }>(terminal, url)?.text
      return typeof text === 'string' ? text : undefined
    },
    write: async (url, text) => writeCacheFile(terminal, url, { text }),
  }
}
