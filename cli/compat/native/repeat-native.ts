// Repeats a batch command through the home's scheduler, for `gridnode resubmit`.

import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { formatRanges } from '../../../protocol/base/ranges.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { readArguments } from '../../../protocol/scripts/directives.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { submitAgain, type Repeated } from './submit-native.ts'

type Submitted = { readonly response: SubmitResponse; readonly document: JobDocument }

/** Returns undefined if the job is not for the scheduler, or if `changes` have no native form. */
export async function repeatNative(
  context: Context,
  { dialect, args }: { readonly dialect: Dialect; readonly args: readonly string[] },
  changes: JobOptions,
  repeated: Omit<Repeated, 'onRegistered'>,
): Promise<Submitted | undefined> {
  const line = readArguments(dialect, args)
  const added =
    dialect === 'slurm' ? sbatchOptions(changes) : Object.keys(changes).length === 0 && []
  if (!added) return undefined
  const operands = (line.ok ? line.value : line.refusal.understood)?.operands ?? []
  let submitted: Submitted | undefined
  const onRegistered = (response: SubmitResponse, document: JobDocument): void =>
    void (submitted = { response, document })
  const all = args.toSpliced(args.length - operands.length, 0, ...added)
  const code = await submitAgain(context, dialect, all, { ...repeated, onRegistered })
  if (submitted || code === undefined) return submitted
  throw failure('not_submitted', 'the scheduler has no new job that gridnode could follow')
}

function sbatchOptions(changes: JobOptions): string[] | undefined {
  const { array, walltimeSeconds, memoryMib, hold, name, ...others } = changes
  if (Object.keys(others).length > 0 || hold === false) return undefined
  return [
    array && `--array=${formatRanges(array.tasks)}${array.atOnce ? `%${array.atOnce}` : ''}`,
    walltimeSeconds && `--time=${Math.ceil(walltimeSeconds / 60)}`,
    memoryMib && `--mem=${memoryMib}M`,
    hold && '--hold',
    name && `--job-name=${name}`,
  ].filter((one) => typeof one === 'string')
}
