// Uploads, signs and submits a prepared job, prints the result, and waits for the job on request.

import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { jobLabel, printedId } from '../../../protocol/api/shown-state.ts'
import { amountText } from '../../../protocol/base/amount-text.ts'
import type { NumberedJob } from '../../../protocol/base/decimal-id.ts'
import { formatBytes, plural } from '../../../protocol/base/units.ts'
import { ceilingsText, type Constraints } from '../../../protocol/rules/jobs/constraints.ts'
import { dataListPath } from '../../../protocol/rules/jobs/data/data-list.ts'
import { isGeneratedInput } from '../../../protocol/rules/jobs/data/lookups.ts'
import { jobIdOf, signJob, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { isArchivePath, isRootPath } from '../../../protocol/rules/jobs/roots.ts'
import { piecesOf } from '../../../protocol/rules/market/locality/pieces.ts'
import type { OptionTable } from '../../base/arguments.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes, usageFailure } from '../../base/failure.ts'
import { clockText, jsonText } from '../../base/output.ts'
import { allowanceText } from '../../jobs/allowance-text.ts'
import { reportObstacle } from '../../jobs/stay-causes.ts'
import { spaceWatchOf } from '../../results/check/fetched-jobs.ts'
import { noteUnchecked, storeHandling } from '../../results/check/handlings.ts'
import { postAsOwner } from '../../submit/constraints.ts'
import { totalBytes } from '../../submit/inputs.ts'
import { hangingText } from '../../submit/notes.ts'
import { choiceOf, quotedTimes, settleChoice, type Choice } from '../../submit/plan-selection.ts'
import { printNotes } from '../../submit/preflight.ts'
import { checkedJob, printDraft, type PreparedJob } from '../../submit/prepared-job.ts'
import { uploadAndPost } from '../../submit/upload.ts'
import { watchJob } from './watch.ts'

interface Sent {
  readonly files: number
  readonly sizeBytes: number
  readonly bytes: number
  readonly choice: Choice | undefined
}

export const submissionOptions: OptionTable = {
  wait: { kind: 'flag', short: 'w', help: "show progress and exit with the job's exit code" },
  fetch: { kind: 'value', value: 'DIR', help: 'wait, then download the results into DIR' },
  'dry-run': {
    kind: 'flag',
    isAdvanced: true,
    help: 'print the job document without submitting it',
  },
  quiet: { kind: 'flag', short: 'q', help: 'print only the job id' },
}

/** Returns the exit code. `onSubmitted` runs before the command waits for the job. */
export async function submitPrepared(
  context: Context,
  prepared: PreparedJob,
  onSubmitted: (job: NumberedJob, document: JobDocument) => Promise<void> | void,
): Promise<number> {
  const { args, json } = context
  const { options: merged, data, snapshot, line, constraints } = prepared
  const isQuoted = args.flag('choose') || args.value('take') !== undefined
  if (args.flag('dry-run')) {
    if (isQuoted) {
      throw usageFailure(
        "--dry-run does not contact any site; use 'gridnode quote' to estimate the cost",
      )
    }
    return printDraft(context, prepared)
  }
  const { handling, draft, isHomeChosen } = prepared.sent ?? {}
  const { user, document, notes } = await checkedJob(context, prepared, spaceWatchOf(prepared))
  const pieces = isQuoted
    ? piecesOf({ ...snapshot, dataList: data?.list, owner: document.key })
    : undefined
  const request = { document, constraints: constraints ?? {}, times: quotedTimes(merged), pieces }
  const choice = await choiceOf(context, request)
  const { note, sid } = signJob(document, user.signer)
  if (handling) await storeHandling(context, jobIdOf(sid), handling)
  const signed = choice ? { ...constraints, ...choice.change } : constraints
  const isSilent = json || args.flag('quiet')
  const { returning } = prepared
  const copyBack = returning && (await import('../../results/root-results.ts'))
  const posted = { note, sid, user, constraints: signed, isSilent, secrets: data?.secrets }
  const post = () => postAsOwner(context, posted, prepared.asOwner)
  const { response, sentBytes } = await uploadAndPost(snapshot, context.client(), line, () =>
    copyBack
      ? copyBack.withRecord(context, { ...returning, job: jobIdOf(sid), document }, post)
      : post(),
  )

  data?.localImage?.close()
  // The summary shows the budget, a chosen plan replaces it, and postJob has its own note.
  const redundant = [
    ...(isSilent ? [] : ['budget_raised', 'no_notifications']),
    ...(choice ? ['budget_raised', 'budget_limited'] : []),
  ]
  await printNotes(
    context,
    notes.filter(({ code }) => !redundant.includes(code)),
  )
  if (handling && !isSilent) await noteUnchecked(context, handling, 'note')
  if (choice) await settleChoice(context, response.job, { ...request, choice })
  const files = snapshot.manifest.files.filter(
    ({ path }) =>
      path !== dataListPath && !isGeneratedInput(path) && !isRootPath(path) && !isArchivePath(path),
  )
  const sent = { files: files.length, sizeBytes: totalBytes(files), bytes: sentBytes, choice }
  await printSubmitted(context, response, { ...document, ...signed }, sent)
  await onSubmitted(response, document)
  if (!isHomeChosen) await reportObstacle(context, response.job, draft?.obstacles)
  return waitOnRequest(context, response, copyBack?.finishCopyBack)
}

function waits({ args }: Context): boolean {
  return args.flag('wait') || args.value('fetch') !== undefined
}

/** Implements --wait and --fetch, and returns the exit code. */
export async function waitOnRequest(
  context: Context,
  submitted: SubmitResponse,
  copyBack?: (context: Context, job: string) => Promise<number>,
): Promise<number> {
  const { args, json } = context
  if (!waits(context)) return exitCodes.done
  const { job } = submitted
  const code = await watchJob(context, {
    job,
    label: jobLabel(submitted),
    fetchInto: args.value('fetch'),
    announce: json,
    isSubmission: true,
    quiet: args.flag('quiet'),
  })
  const copyCode = await copyBack?.(context, job)
  return code || (copyCode ?? exitCodes.done)
}

export function printSubmitted(
  context: Context,
  response: SubmitResponse,
  document: JobDocument & Constraints,
  sent: Sent = { files: 0, sizeBytes: 0, bytes: 0, choice: undefined },
): Promise<void> {
  const { out } = context.terminal
  if (context.json) return out.write(waits(context) ? '' : jsonText(response))
  if (context.args.flag('quiet')) return out.write(`${response.job}\n`)
  return out.write(submittedText(context, response, document, sent))
}

function submittedText(
  context: Context,
  { allowance, ...submitted }: SubmitResponse,
  document: JobDocument & Constraints,
  { choice, ...sent }: Sent,
): string {
  const inputs =
    sent.files === 0
      ? ''
      : `  ${plural(sent.files, 'input file')} (${formatBytes(sent.sizeBytes)}); ` +
        `${formatBytes(sent.bytes)} sent, including metadata\n`
  const now = context.terminal.nowEpochMs()
  const { deadline_ms: deadline, start_by_ms: startBy, at_most: atMost } = document
  const parts = [`budget ${amountText(document.budget)}`]
  if (atMost) parts.push(`bids up to ${ceilingsText(atMost)}`)
  if (startBy !== undefined) parts.push(`started by ${clockText(startBy, now)}`)
  if (deadline !== undefined) parts.push(`done by ${clockText(deadline, now)}`)
  if (document.late === 'finish') parts.push('or later')
  const columns = context.terminal.out.columns()
  // Scripts extract the hexadecimal id from this line.
  const id = printedId(submitted, context.terminal.out)
  if (id !== jobLabel(submitted)) parts.push(`number ${submitted.number}`)
  const summary = [document.name, ...parts].join(', ')
  const plan = choice
    ? `  ${document.sites.join(' + ')}, ` +
      (choice.plan.isDoneUnknown
        ? 'wait unknown\n'
        : `done by ${clockText(now + choice.doneInMs, now)}\n`)
    : ''
  return (
    hangingText(`job ${context.style.bold(id)} submitted: ${summary}`, columns) +
    plan +
    inputs +
    (allowance ? hangingText(`  ${allowanceText(allowance, document.user)}`, columns) : '')
  )
}
