// Validates a TES task, and submits it as a job in the same way as `gridnode submit`.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { jobIdOf, signJob } from '../../protocol/rules/jobs/job.ts'
import { noDirectives } from '../../protocol/scripts/directives.ts'
import { optionLayers } from '../../protocol/scripts/option-layers.ts'
import {
  isS3Url,
  readImage,
  readSource,
  withoutQuery,
} from '../../protocol/scripts/options/data-options.ts'
import type { InputOption } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { postJob } from '../submit/constraints.ts'
import type { PlacedInput } from '../submit/inputs.ts'
import { orUsageFailure } from '../submit/job-request.ts'
import { statusOf } from '../submit/local-paths.ts'
import { printNotes } from '../submit/preflight.ts'
import { checkedJob, prepareJob, type PreparedJob } from '../submit/prepared-job.ts'
import { siteDefaults } from '../submit/site-defaults.ts'
import { uploadAndPost } from '../submit/upload.ts'
import { locate } from './storage.ts'
import type { TesInput, TesTask } from './task-document.ts'
import { taskDirectory, taskLayout, type TaskLayout } from './task-layout.ts'
import { taskOptions } from './task-options.ts'
import { resultsName, taskScript } from './task-script.ts'
import type { TaskRequest } from './task-store.ts'

interface Submission {
  /** A directory for generated inputs, which is created and removed. */
  readonly scratch: string
  readonly signal: AbortSignal
  /** Receives what `submit` would print. */
  note(text: string): Promise<void>
  /** Is called before the daemon can know the job, and may throw to prevent that. */
  beforePost(job: string): void
}

const scriptName = 'executors.sh'

/**
 * Checks all that needs no network. Returns the task with the actual types of its inputs.
 *
 * @throws a usage failure
 */
export function checkedTask({ task, directories, defaults }: TaskRequest): TesTask {
  const inputs = task.inputs?.map((input) => ({ ...input, type: typeOf(input, directories) }))
  const typed = { ...task, ...(inputs && { inputs }) }
  taskLayout(typed)
  taskOptions(task, defaults)
  imageOf(task, directories)
  for (const { url } of task.outputs ?? []) locate(url, directories)
  return typed
}

/** Returns the id of the job. */
export async function submitTask(
  outer: Context,
  request: TaskRequest,
  submission: Submission,
): Promise<string> {
  const { scratch, signal } = submission
  const objects = request.task.outputs?.map(({ url }) => url).filter(isS3Url) ?? []
  if (objects.length > 0) {
    const { checkBuckets } = await import('./upload-outputs.ts')
    await checkBuckets(outer.terminal, objects, signal)
  }
  const context = contextFor(outer, submission)
  let prepared: PreparedJob | undefined
  try {
    mkdirSync(scratch, { recursive: true })
    prepared = await prepareTask(context, request)
    const { snapshot, line, constraints, data } = prepared
    const { user, document, notes } = await checkedJob(context, prepared)
    await printNotes(context, notes)
    const { note, sid } = signJob(document, user.signer)
    const { response } = await uploadAndPost(snapshot, context.client(), line, () => {
      submission.beforePost(jobIdOf(sid))
      return postJob(context, { note, sid, user, constraints, secrets: data?.secrets })
    })
    return response.job
  } finally {
    prepared?.data?.localImage?.close()
    rmSync(scratch, { recursive: true, force: true })
  }
}

function contextFor(outer: Context, { scratch, note }: Submission): Context {
  const write = (data: string | Uint8Array) => note(Buffer.from(data).toString().trimEnd())
  const sink = { write, tty: false, colors: false, columns: () => Infinity }
  // A task declares all of its files.
  const env = { ...outer.terminal.env, GRIDNODE_SHARE: undefined }
  return {
    ...outer,
    json: true,
    terminal: { ...outer.terminal, cwd: scratch, env, out: sink, err: sink },
  }
}

async function prepareTask(context: Context, request: TaskRequest): Promise<PreparedJob> {
  const { task, directories, defaults } = request
  const { cwd } = context.terminal
  const layout = taskLayout(task)
  const commandLine = {
    ...taskOptions(task, defaults),
    image: imageOf(task, directories),
    inputs: writeInputs(request, layout, cwd),
    outputs: [resultsName],
    noShare: true,
  }
  const prepared = await prepareJob(context, {
    work: {
      // As an input, the script is not scanned for paths of this machine, and has no size limit.
      script: `#!/bin/sh\n. ./${scriptName}\n`,
      isUtf8: true,
      args: [],
      fallbackName: 'tes',
      scriptDirectory: cwd,
      directives: noDirectives,
    },
    layers: optionLayers({ site: await siteDefaults(context), script: {}, commandLine }),
    command: { name: 'tes', options: {} },
  })
  // More sites can run a job without roots.
  if (layout.roots.length === 0) return prepared
  const none = { hidden: [], layers: [], links: [], in_place: [] }
  const roots = { home: taskDirectory, directories: layout.roots, ...none }
  return {
    ...prepared,
    describe: (user, nonce) => ({
      ...prepared.describe(user, nonce),
      seen_at: taskDirectory,
      roots,
    }),
  }
}

/** Writes the script and the literal inputs to `scratch`, and returns all inputs of the job. */
function writeInputs(
  { task, directories }: TaskRequest,
  layout: TaskLayout,
  scratch: string,
): InputOption[] {
  const written = (name: string, content: string): string => {
    writeFileSync(join(scratch, name), content, { mode: 0o755 })
    return join(scratch, name)
  }
  const inputs = (task.inputs ?? []).map((input, index): InputOption => {
    const name = layout.inputs[index]!
    // The slash keeps a name that ends in `,readonly` literal.
    const local = (path: string): Omit<PlacedInput, 'from'> => ({
      path,
      name: `${name}/`,
      linkTargets: directories,
    })
    if (isLiteral(input)) return local(written(String(index), input.content!))
    const location = locate(input.url!, directories)
    if (location.kind === 'local') return local(location.path)
    const url = sourceUrl(input)
    return { path: withoutQuery(url), source: { url, name } }
  })
  // Cromwell lists a file once for each variable that refers to it.
  const distinct = new Map(inputs.map((input) => [JSON.stringify(input), input]))
  return [
    { path: written('script', taskScript(task, layout)), name: scriptName },
    ...distinct.values(),
  ]
}

function isLiteral({ content, url }: TesInput): boolean {
  return content !== undefined && (content !== '' || !url)
}

function typeOf(input: TesInput, directories: readonly string[]): 'FILE' | 'DIRECTORY' {
  if (isLiteral(input)) return 'FILE'
  if (!input.url) throw usageFailure(`input ${input.path} has neither a url nor content`)
  const location = locate(input.url, directories)
  if (location.kind === 'remote')
    return isS3Url(sourceUrl(input)) && sourceUrl(input).endsWith('/') ? 'DIRECTORY' : 'FILE'
  const status = statusOf(location.path)
  if (!status) throw usageFailure(`input ${location.path} does not exist or is inaccessible`)
  return status.isDirectory() ? 'DIRECTORY' : 'FILE'
}

function sourceUrl({ url = '', type, path }: TesInput): string {
  const full = type === 'DIRECTORY' ? url.replace(/\/?$/, '/') : url
  // A comma is part of the URL, and does not start an option as in `--in`.
  orUsageFailure(readSource(full.replaceAll(',', '%2C')), `input ${path}: expected `)
  return full
}

function imageOf({ executors }: TesTask, directories: readonly string[]): string {
  const { image } = executors[0]!
  const location = /^(file:)?\//.test(image) ? locate(image, directories) : undefined
  if (location?.kind === 'local') return location.path
  const isComplete = /^\w+:\/\/|^data:\d*\D[^/]*\//.test(image)
  return orUsageFailure(readImage(isComplete ? image : `docker://${image}`), 'image: expected ')
}
