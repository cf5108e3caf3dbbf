// Separates a job's ordinary input files from the options that require a data list. The code that
// resolves those options is loaded only for jobs that use them.

import { resolve } from 'node:path'
import type { OptionLayers } from '../../../protocol/scripts/option-layers.ts'
import { hasDataSyntax } from '../../../protocol/scripts/options/data-options.ts'
import type { InputOption, JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure } from '../../base/failure.ts'
import { nameOf, type PlacedInput } from '../inputs.ts'
import type { Work } from '../job-script.ts'
import { statusOf } from '../local-paths.ts'
import { printNote } from '../notes.ts'
import type { ResolvedData } from './data-summary.ts'
import type { DataRequest } from './resolve-data.ts'

export interface JobInputs {
  /** The options, with the array that `--each` defines. */
  readonly options: JobOptions
  /** All local inputs, including those of single tasks. */
  readonly local: readonly PlacedInput[]
  readonly data?: ResolvedData
}

/** Resolves the inputs for `submit`, `quote` and `explain`. */
export function resolveWorkInputs(
  context: Context,
  { script, args, scriptDirectory, directives }: Work,
  { merged, commandLine }: OptionLayers,
): Promise<JobInputs> {
  // As in Slurm, a path in an #SBATCH line is relative to the current directory.
  const directoryOf: DataRequest['directoryOf'] = (option) =>
    commandLine[option] !== undefined || directives.written[option]?.startsWith('#SBATCH')
      ? context.terminal.cwd
      : scriptDirectory
  return resolveInputs(context, { options: merged, script, args, directoryOf })
}

/** Returns the paths of all inputs in the job's directory. */
export function inputNames({ local, data }: JobInputs): string[] {
  return [...local.map(nameOf), ...(data?.list.entries.map(({ path }) => path) ?? [])]
}

/** If the result has a local image, the caller closes it. */
export async function resolveInputs(
  context: Context,
  request: Omit<DataRequest, 'inputs'>,
): Promise<JobInputs> {
  const [{ terminal }, { options }] = [context, request]
  const from = request.directoryOf('inputs')
  const isOrdinary = (input: InputOption): boolean =>
    !input.source &&
    (!hasDataSyntax(input) ||
      (statusOf(resolve(from, input.path)) !== undefined && !input.name?.endsWith(',readonly')))
  const given = (options.inputs ?? []).map((input) => withLiteralPath(input, from))
  const { ordinary = [], inputs = [] } = Object.groupBy(given, (input) =>
    isOrdinary(input) ? 'ordinary' : 'inputs',
  )
  const local = ordinary.map((input): PlacedInput => ({ ...input, from }))
  const { each, image, outTo } = options
  if (inputs.length === 0 && each === undefined && image === undefined && !outTo) {
    return { options, local }
  }
  const { resolveData } = await import('./resolve-data.ts')
  const architectures = () => offeredArchitectures(context)
  const data = await resolveData(terminal, { architectures, ...request, inputs })
  for (const text of data.notes) await printNote(terminal, text)
  const array = data.list.each && { tasks: [[0, data.list.each.length - 1] as const], atOnce: 0 }
  return {
    options: { ...(array && { array }), ...options },
    local: [...local, ...data.local],
    data,
  }
}

/** Returns none if the daemon does not respond, which `explain` and a dry run do not need. */
async function offeredArchitectures({ client }: Context): Promise<string[]> {
  try {
    const offers = await client().call('GET /v1/offers', { query: {} })
    return offers.map(({ attributes }) => String(attributes['arch']))
  } catch (error) {
    if (error instanceof CommandFailure) return []
    throw error
  }
}

/** Reads `a=b.txt` as one path, not as PATH=NAME, if that file exists and `a` does not. */
function withLiteralPath(input: InputOption, from: string): InputOption {
  if (input.source || input.name === undefined) return input
  const path = `${input.path}=${input.name}`
  const exists = (one: string): boolean => statusOf(resolve(from, one)) !== undefined
  return !exists(input.path) && exists(path) ? { path } : input
}
