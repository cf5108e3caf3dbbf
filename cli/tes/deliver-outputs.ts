// Copies the outputs of a TES task from its job's results to their URLs. It can be repeated.
//
// Invariants: the host chooses the names in the results, so a file is written only if it matches a
// declared output, and only below that output's URL. No link is created.

import { dirname, join } from 'node:path'
import type { ResultTree } from '../../protocol/api/batch.ts'
import { pathErrorOf } from '../../protocol/rules/jobs/manifest.ts'
import type { Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { resultMode, setMode } from '../base/file-modes.ts'
import { openDownloads, type ResultFile } from '../results/download-results.ts'
import { statusOf } from '../submit/local-paths.ts'
import { placeFiles, type Delivery, type Placement } from './place-files.ts'
import { locate, urlBelow } from './storage.ts'
import type { OutputLog, TesOutput } from './task-document.ts'
import { taskLayout, type OutputSelection } from './task-layout.ts'
import { resultsName } from './task-script.ts'
import type { TaskRequest } from './task-store.ts'
import { mayMatch } from './wildcards.ts'

export interface JobResults {
  readonly context: Context
  readonly job: string
  readonly tree: ResultTree
  readonly signal: AbortSignal
}

interface Entry {
  /** The path in the image. */
  readonly path: string
  /** Relative to the output's URL; '' for the output itself. */
  readonly below: string
  /** Undefined for an empty directory. */
  readonly file: ResultFile | undefined
}

interface FoundOutput {
  /** Has the actual type, if the output exists. */
  readonly output: TesOutput
  readonly entries: readonly Entry[]
}

const outputPath = new RegExp(`^${resultsName}/outputs/(\\d+)(/.*)?$`, 's')

/** Assigns the results to the outputs. @throws CommandFailure `bad_path` */
export function findOutputs({ task }: Pick<TaskRequest, 'task'>, tree: ResultTree): FoundOutput[] {
  const selections = taskLayout(task).outputs
  const found = selections.map((): Entry[] => [])
  const add = (treePath: string, file?: ResultFile): void => {
    const [, index, rest = ''] = outputPath.exec(treePath) ?? []
    if (index === undefined) return
    const selection = selections[Number(index)]
    const place = selection && placeOf(selection, rest)
    if (!place || (place.below !== '' && pathErrorOf(`_/${place.below}`))) {
      throw failure('bad_path', `the host returned ${treePath}, which is not an output of the task`)
    }
    found[Number(index)]!.push({ ...place, file })
  }
  for (const file of tree.files) add(file.path, file)
  for (const path of tree.directories) add(path)
  return found.map((entries, index) => {
    const [output, first] = [task.outputs![index]!, entries[0]]
    if (!first || selections[index]!.patterns) return { output, entries }
    return {
      output: { ...output, type: first.file && first.below === '' ? 'FILE' : 'DIRECTORY' },
      entries,
    }
  })
}

function placeOf(
  { prefix, patterns }: OutputSelection,
  rest: string,
): Omit<Entry, 'file'> | undefined {
  if (!patterns) return { path: prefix + rest, below: rest.slice(1) }
  if (!rest.startsWith(prefix) || !patterns.some((one) => mayMatch(one, rest))) return undefined
  return { path: rest, below: rest.slice(prefix.length).replace(/^\//, '') }
}

export async function deliverOutput(
  results: JobResults & Delivery,
  { output, entries }: FoundOutput,
  directories: readonly string[],
): Promise<OutputLog[]> {
  const { context, job, signal } = results
  const location = locate(output.url, directories)
  const files = entries.flatMap(({ file, path, below }) =>
    file ? { file, path, url: urlBelow(output.url, below) } : [],
  )
  // A file is renamed into place, so it is downloaded to the file system of its target.
  let root = location.kind === 'local' ? location.path : directories[0]!
  while (!statusOf(root)?.isDirectory()) root = dirname(root)
  const all = files.map(({ file }) => file)
  using downloads = openDownloads({ context, share: { root }, job, task: 0, isArray: false }, all)
  await downloads.add(all)
  if (location.kind === 'remote') {
    if (!results.isComplete) {
      await results.note(
        `the task is not complete, but its output ${output.path} replaces any earlier one at its URL`,
      )
    }
    const { uploadOutputs } = await import('./upload-outputs.ts')
    const uploads = files.map(async ({ file, url }) => ({
      url,
      sizeBytes: file.sizeBytes,
      path: await downloads.partOf(file),
    }))
    await uploadOutputs(context.terminal, await Promise.all(uploads), signal)
  } else {
    const placements: Placement[] = []
    for (const { below, file } of entries) {
      const part = file && (await downloads.partOf(file))
      if (part) setMode(part, resultMode({ executable: file.executable }))
      placements.push({
        target: join(location.path, below),
        ...(part && { file: { part, digest: file.digest } }),
      })
    }
    await placeFiles(results, location.path, placements)
  }
  return files.map(({ file, path, url }) => ({ url, path, size_bytes: String(file.sizeBytes) }))
}
