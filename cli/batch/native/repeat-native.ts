// Repeats a batch command through the home's scheduler, for `gridnode resubmit`.

import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { formatRanges } from '../../../protocol/base/ranges.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { readArguments } from '../../../protocol/scripts/directives.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import type { BatchScript } from '../script.ts'
import { submitAgain, submitForeign, type Repeated } from './submit-native.ts'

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
  const all = args.toSpliced(args.length - operands.length, 0, ...added)
  return registered((onRegistered) =>
    submitAgain(context, dialect, all, { ...repeated, onRegistered }),
  )
}

/** [NATIVE-11] Returns undefined if the job cannot be translated. */
export function repeatTranslated(
  context: Context,
  batch: BatchScript,
  repeated: Pick<Repeated, 'rerunOf' | 'invocation'>,
): Promise<Submitted | undefined> {
  return registered((onRegistered) =>
    submitForeign(context, batch, { ...repeated, piped: undefined, onRegistered }),
  )
}

/** @param submit returns undefined if it has not used the scheduler */
async function registered(
  submit: (onRegistered: Repeated['onRegistered']) => Promise<unknown>,
): Promise<Submitted | undefined> {
  let submitted: Submitted | undefined
  const result = await submit((response, document) => void (submitted = { response, document }))
  if (submitted || result === undefined) return submitted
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
