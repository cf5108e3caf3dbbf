// Submits a batch job, signed by the user: a snapshot of the directory, the script, and the task's
// environment. The copy-back record is stored before the job is submitted.

import { isAbsolute, join, relative } from 'node:path'
import type { SubmitResponse } from '../../protocol/api/jobs.ts'
import type { PreflightNote } from '../../protocol/api/quotes.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import { singleQuoted } from '../../protocol/base/shell-word.ts'
import { jobIdOf, signJob, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import { overrideJobOptions, type JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure } from '../base/failure.ts'
import { ownUmask } from '../base/file-modes.ts'
import { liveLine } from '../base/progress.ts'
import { freshNonce, openUser } from '../base/user-key.ts'
import { reportObstacle } from '../jobs/stay-causes.ts'
import { noteUnchecked, storeHandling } from '../results/check/handlings.ts'
import { requireKnownFiles } from '../results/check/request.ts'
import { earlyCopiesOf } from '../results/early/follow-files.ts'
import { openRecords, type JobRecord, type PendingRescan } from '../results/records.ts'
import { afterJobsDelayMs, listingOf, startDelayMs } from '../results/rescan.ts'
import { beginCopyBack, agentMayRun } from '../results/start-agent.ts'
import { constraintsOf, postJob } from '../submit/constraints.ts'
import type { JobInputs } from '../submit/data/job-inputs.ts'
import { jobDocument } from '../submit/job-request.ts'
import { printNote } from '../submit/notes.ts'
import type { JobShare } from '../submit/plan/job-share.ts'
import { sendLayers, withShellSetup } from '../submit/plan/send-layers.ts'
import { omissionLines, shareLines } from '../submit/plan/share-text.ts'
import { preflight, printNotes } from '../submit/preflight.ts'
import { carriedScript, inBytes } from '../submit/script-text.ts'
import { destinationOf } from '../submit/share/share.ts'
import { requireSiteWithSpace } from '../submit/size-quote.ts'
import { beginEpochMs } from '../submit/start-conditions.ts'
import { recordSubmission } from '../submit/submission-record.ts'
import { uploadSnapshot } from '../submit/upload.ts'
import { reportVariables } from '../submit/variables.ts'
import { readBatchInputs } from './batch-inputs.ts'
import { inputsOf, parentsOf, planBatch, type BatchJob, type Deferred } from './batch-plan.ts'
import { movedOutputNotes, statedSeriesNames, truncatedOutputs } from './directory-effects.ts'
import { submitInPlaceOrSend, type HomePlan } from './in-place.ts'
import { withStartDirectory } from './start-directory.ts'
import { privateVariables } from './variables.ts'

export interface Submitted {
  readonly job: string
  /** The id as the batch commands print it. */
  readonly id: string
  readonly response: SubmitResponse
  readonly document: JobDocument
}

/** Maximum number of attempts if the directory changes during the upload. */
const triesMax = 6

export type PreparedBatch = Awaited<ReturnType<typeof prepareOnce>>

/** Uploads the files of a job and signs it, but does not submit it. */
export async function prepareBatch(
  context: Context,
  batch: BatchJob,
  deferred: Deferred,
): Promise<PreparedBatch> {
  return prepareOnce(context, batch, await inputsOf(context, batch), deferred)
}

export async function submitBatch(context: Context, batch: BatchJob): Promise<Submitted> {
  const inputs = await inputsOf(context, batch)
  try {
    const started = await withStartDirectory(context.terminal, batch)
    const { response, document } = await submitInPlaceOrSend(context, {
      batch: started,
      inputs,
      findParents: () => parentsOf(context, batch, inputs.options),
      send: (plan) =>
        withRetries(context, () => submitOnce(context, started, { ...inputs, ...plan })),
    })
    return { job: response.job, id: shownId(response), response, document }
  } finally {
    inputs.data?.localImage?.close()
  }
}

/** Repeats a step that fails because the job's files change meanwhile. */
export async function withRetries<Result>(
  context: Context,
  step: () => Promise<Result>,
): Promise<Result> {
  for (let tries = 1; ; tries++) {
    try {
      return await step()
    } catch (error) {
      const again =
        error instanceof CommandFailure &&
        ['inputs_changed', 'conflict', 'id_taken'].includes(error.code)
      const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT'
      if (tries >= triesMax || !(again || isMissing)) throw error
      await context.terminal.sleep(50 * tries)
    }
  }
}

async function prepareOnce(
  context: Context,
  batch: BatchJob,
  inputs: JobInputs & Partial<HomePlan>,
  deferred?: Deferred,
) {
  const { terminal } = context
  const { data, asOwner, afterJobs = [] } = inputs
  const { planned, handling, check, directory } = await planBatch(context, batch, inputs, deferred)
  const name = planned.options.name ?? batch.fallbackName
  const share = { ...planned.share, truncated: truncatedOutputs({ ...batch, directory, name }) }
  // The agent has requested its own quote.
  if (!deferred) await requireSpace(context, batch, { ...inputs, planned })
  const line = liveLine(terminal)
  const { roots, archives, options: shared } = await sendLayers(context, planned, line)
  const { snapshot, manifest } = await readBatchInputs(
    context,
    { ...planned, share },
    {
      directory,
      inputs,
      archives,
    },
  )
  const client = context.client()
  await uploadSnapshot(snapshot, client, line)
  const user = openUser(terminal)
  const { checkpoint } = shared
  const options = overrideJobOptions(shared, {
    // With --out-to, the host uploads whatever the patterns match.
    outputs: data?.outTo
      ? inputs.options.outputs!.map((one) => join(relative(share.root, directory), one))
      : ['**'],
    // The task's directory is the root of the share, and its patterns refer to the current one.
    ...(checkpoint && {
      checkpoint: checkpoint.map((one) => join(relative(share.root, directory), one)),
    }),
    ...streamOptions(batch.streams, relative(share.root, directory)),
    // [EARLY-5]
    ...(earlyCopiesOf(terminal).earlyNames === 'final' && { rerun: false }),
  })
  const after = await parentsOf(context, batch, options)
  const now = terminal.nowEpochMs()
  const constraints = constraintsOf(options, now)
  const begins = beginEpochMs(options.begin, now) ?? 0
  // A command that blocks on the job writes no further files, so no rescan is needed. The tree of
  // a job with data is fixed, because its signed sizes describe it.
  const isLate = afterJobs.length > 0 || (!batch.waits && !data && agentMayRun(terminal))
  const delayMs = afterJobs.length > 0 ? afterJobsDelayMs : startDelayMs
  const draft = jobDocument({
    options,
    fallbackName: batch.fallbackName,
    script: placedScript(
      { ...batch, script: withShellSetup(planned) },
      { root: share.root, directory },
    ),
    args: batch.args,
    inputs: snapshot,
    data: snapshot.data,
    user: { name: user.name, publicKeyHex: toHex(user.signer.key.publicKey) },
    nonce: freshNonce(),
    rerunOf: batch.rerunOf,
    env: terminal.env,
    dialect: batch.dialect,
    after,
    beginEpochMs: isLate ? Math.max(begins, now + delayMs) : begins || undefined,
    ...(!batch.hasNoDirectory && { seenAt: share.root, roots }),
  })
  const { document, notes } = await preflight(context, draft, options)
  const { note, sid } = signJob(document, user.signer)
  const isPartial = data !== undefined && (data.local.length > 0 || data.outTo !== undefined)
  const omissions = omissionLines(planned)
  const record: JobRecord = {
    job: jobIdOf(sid),
    node: context.directory,
    dialect: batch.dialect,
    name: document.name,
    ...destinationOf(share),
    seriesNames: statedSeriesNames(planned, batch.args),
    notes: [...movedOutputNotes(planned, { ...batch, directory, name }, user.name)],
    ...(omissions.length > 0 && { omissions }),
    directory,
    submittedEpochMs: terminal.nowEpochMs(),
    command: batch.command,
    ...batch.slurmFields,
    streams: batch.streams,
    umask: ownUmask(),
    naming: { user: user.name, array: document.array === 1, tasks: document.tasks },
    ...(after.length > 0 && { after: after.map(({ job }) => job) }),
    ...(isPartial && { hasPartialResults: true }),
    ...(asOwner && { inPlace: 'at_home' }),
    ...check,
    ...earlyCopiesOf(terminal),
    brought: [],
    whole: false,
  }
  const listing = listingOf({ manifest })
  requireKnownFiles(context, planned, { record, sent: listing })
  const rescan: PendingRescan = {
    job: record.job,
    node: context.directory,
    share,
    archives,
    tree: snapshot.treeHash,
    epochMs: now,
    beginEpochMs: begins,
    ...(afterJobs.length > 0 && { afterJobs }),
  }
  const signed = { document, note, sid, user, constraints, notes }
  return { ...signed, planned, handling, options, record, listing, rescan, isLate }
}

function requireSpace(
  context: Context,
  batch: BatchJob,
  { planned, data, asOwner, policy }: JobInputs & Partial<HomePlan> & { planned: JobShare },
): Promise<void> {
  const seenAt = batch.hasNoDirectory ? undefined : planned.share.root
  const job = { ...batch, planned, seenAt, otherBytes: data?.localImage?.sizeBytes ?? 0 }
  return requireSiteWithSpace(context, job, asOwner && policy?.site)
}

async function submitOnce(
  context: Context,
  batch: BatchJob,
  inputs: JobInputs & HomePlan,
): Promise<Submitted> {
  const { terminal } = context
  const { data, asOwner, afterJobs } = inputs
  const prepared = await prepareOnce(context, batch, inputs)
  const { document, note, sid, user, constraints, notes, planned, options, record } = prepared
  const records = openRecords(terminal)
  records.put(record, prepared.listing)
  if (!data) records.scheduleRescan(prepared.rescan, prepared.isLate)
  try {
    const response = await postJob(context, {
      note,
      sid,
      user,
      constraints: asOwner ? { ...constraints, as_owner: asOwner } : constraints,
      variables: asOwner && privateVariables(options, terminal.env),
      secrets: data?.secrets,
      isSilent: true,
    })
    const { job } = response
    records.addNumbers(response)
    if (batch.invocation) recordSubmission(terminal, job, batch.invocation, { options, data })
    await reportObstacle(context, job, planned.draft.obstacles)
    for (const text of shareLines(planned)) await printNote(terminal, `gridnode: ${text}`)
    await storeHandling(context, job, prepared.handling)
    await noteUnchecked(context, prepared.handling, 'gridnode')
    await reportVariables(terminal, options)
    const isSolved = ({ code }: PreflightNote): boolean =>
      code === 'parent_in_place' && afterJobs.length > 0
    await printNotes(
      context,
      notes.filter((one) => !isSolved(one)),
      'gridnode',
    )
    await beginCopyBack(context, record)
    return { job, id: shownId(response), response, document }
  } catch (error) {
    // If the response was lost, the job may have been submitted, so keep its record.
    if (error instanceof CommandFailure && error.code !== 'unreachable') records.remove(record.job)
    throw error
  }
}

/**
 * Returns the output paths relative to the share root, where a command that waits for the job looks
 * for them.
 */
function streamOptions(
  { out, error, join: joins }: BatchJob['streams'],
  below: string,
): JobOptions {
  const placed = (path: string): string =>
    path === '' || below === '' || isAbsolute(path) ? path : join(below, path)
  return { stdoutPath: placed(out), stderrPath: placed(error), joinStreams: joins }
}

function placedScript(
  { script, isUtf8 }: BatchJob,
  { root, directory }: { root: string; directory: string },
): string {
  if (isUtf8) return startingIn(script, { root, directory })
  const text = startingIn(script, { root: inBytes(root), directory: inBytes(directory) })
  return carriedScript({ text, isUtf8 })
}

/**
 * Adds a change of directory to the script, because a task starts in the share root but must run in
 * the submission directory.
 */
function startingIn(
  script: string,
  { root, directory }: { readonly root: string; readonly directory: string },
): string {
  if (root === directory) return script
  const quoted = singleQuoted(directory)
  const [first = '', ...rest] = script.split('\n')
  const change = `cd ${quoted} || exit 1`
  if (/^#!.*\b(sh|bash|dash|ksh|zsh)\b/.test(first)) return [first, change, ...rest].join('\n')
  const end = `GRIDNODE_END_${script.length}`
  return [
    '#!/bin/sh',
    change,
    'file=$(mktemp) && chmod 700 "$file" || exit 1',
    `cat >"$file" <<'${end}'`,
    script,
    end,
    'exec "$file" "$@"',
    '',
  ].join('\n')
}
