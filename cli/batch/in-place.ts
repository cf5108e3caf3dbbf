// Submits a batch job that the home runs in place [OWNER-5]. A job that must stay there, or that can
// start there at once, is submitted without reading any of its files. Any other job gets a snapshot
// (submission.ts), which only its tasks at other sites use.
//
// Invariant: a job that can run in place is never rejected because of files that it cannot send.

import { realpathSync } from 'node:fs'
import { userInfo } from 'node:os'
import { codeOf } from '../../node/system/failure.ts'
import type { SubmitResponse } from '../../protocol/api/jobs.ts'
import type { SharePolicy } from '../../protocol/api/quotes.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { handlingOf, type Handling } from '../../protocol/handling/handling.ts'
import type { JobFacts, Stay } from '../../protocol/handling/job-facts.ts'
import { signJob, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { AsOwner } from '../../protocol/rules/jobs/users/as-owner.ts'
import type { ResolvedDependencies } from '../../protocol/scripts/job-document.ts'
import { overrideJobOptions, type JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, hasCode } from '../base/failure.ts'
import { freshNonce, openUser } from '../base/user-key.ts'
import { reportStay, stayCauseOf } from '../jobs/stay-causes.ts'
import { storeHandling } from '../results/check/handlings.ts'
import { hasFinalNames, openRecords, type JobRecord } from '../results/records.ts'
import { afterJobsDelayMs } from '../results/rescan.ts'
import { beginCopyBack, agentMayRun } from '../results/start-agent.ts'
import { constraintsOf, postJob } from '../submit/constraints.ts'
import type { JobInputs } from '../submit/data/job-inputs.ts'
import { jobDocument } from '../submit/job-request.ts'
import { printNote } from '../submit/notes.ts'
import { factsAtHome, warnOfCopy } from '../submit/plan/home-facts.ts'
import { preflight, printNotes } from '../submit/preflight.ts'
import { carriedScript } from '../submit/script-text.ts'
import { sharePolicy } from '../submit/share/share-settings.ts'
import { softwareOnlyElsewhere } from '../submit/software/home-software.ts'
import { beginEpochMs } from '../submit/start-conditions.ts'
import { recordSubmission, type Invocation } from '../submit/submission-record.ts'
import { unfinishedParents, type Parents } from './parent-files.ts'
import { privateVariables, variableOptions, type BatchVariables } from './variables.ts'

interface Batch extends BatchVariables {
  readonly rerunOf?: string
  readonly script: string
  readonly isUtf8: boolean
  readonly args: readonly string[]
  readonly fallbackName: string
  readonly directory: string
  readonly hasNoDirectory?: true
  readonly invocation?: Invocation
}

/** What a job with a snapshot needs in addition. */
export interface HomePlan {
  readonly policy: SharePolicy
  readonly facts: JobFacts
  /** Set if the tasks at the home run in place. */
  readonly asOwner?: AsOwner
  /** The parents whose files must be in the directory before the job gets it. */
  readonly afterJobs: readonly string[]
}

interface Accepted {
  readonly response: SubmitResponse
  readonly document: JobDocument
}

interface Request {
  readonly batch: Batch
  readonly inputs: JobInputs
  findParents(): Promise<ResolvedDependencies>
  /** Submits the job with a snapshot. */
  send(plan: HomePlan): Promise<Accepted>
}

/** The reasons for which a snapshot cannot be taken or stored. */
const unsendable = new Set([
  'stays_home',
  'share_too_large',
  'no_export',
  'bad_inputs',
  'no_input',
  'inputs_changed',
  'too_large',
  'spool_full',
])

/** Submits the job with or without a snapshot. */
export async function submitInPlaceOrSend(context: Context, request: Request): Promise<Accepted> {
  const { batch, inputs, send } = request
  const { options } = inputs
  const policy = await sharePolicy(context, options)
  const mayWait =
    policy.inPlace ||
    (options.dependencies && openRecords(context.terminal).open().some(hasFinalNames))
  const after = mayWait ? await request.findParents() : []
  const parents = await unfinishedParents(context, after, options.name ?? batch.fallbackName)
  if (parents.all.length > 0 && !agentMayRun(context.terminal)) {
    const text = 'without your agent, a dependent job may not start until you next query your jobs'
    await printNote(context.terminal, `gridnode: ${text}`)
  }
  const plan = homePlanOf(context, request, { policy, parents })
  const handling = handlingOf(plan.facts)
  if (!plan.asOwner) return send(plan)
  const { asOwner } = plan
  const atHome = await draftAtHome(context, { batch, options, after, asOwner }, parents.away)
  const stay = async (reason: Stay | undefined): Promise<Accepted> => {
    const accepted = await atHome.submit({ ...handling, stays: reason ? [reason] : [] })
    // The daemon knows which other sites a job may use.
    if (reason?.cause && reason.cause.code !== 'no_host')
      await reportStay(context, accepted.response.job, reason.cause)
    if (reason && !reason.isQuiet)
      await printNote(context.terminal, `gridnode: the job runs at this site: ${reason.text}`)
    return accepted
  }
  const isDue = !options.hold && !options.begin && !options.rank && parents.all.length === 0
  const needsNoSnapshot =
    handling.stays.length > 0 ||
    (isDue && atHome.startsNow && !(await softwareOnlyElsewhere(context, { ...batch, options })))
  try {
    if (needsNoSnapshot) return await stay(handling.stays[0])
    try {
      return await send(plan)
    } catch (error) {
      if (!isUnsendable(error, options)) throw error
      return await stay({ cause: stayCauseOf(error), text: error.message })
    }
  } catch (error) {
    if (!hasCode(error, 'not_owner')) throw error
    await warnOfCopy(context, error)
    return send(homePlanOf(context, request, { policy: { ...policy, account: '' }, parents }))
  }
}

/** [HANDLE-1] */
export function homePlanOf(
  context: Context,
  { batch, inputs }: Pick<Request, 'batch' | 'inputs'>,
  { policy, parents }: { readonly policy: SharePolicy; readonly parents: Parents },
): HomePlan & { readonly asOwner?: Required<AsOwner> } {
  const facts = factsAtHome(context, policy, {
    way: 'batch',
    options: inputs.options,
    hasData: inputs.data !== undefined,
    hasNoDirectory: batch.hasNoDirectory ?? false,
    needsOwnDirectory: parents.needsOwnDirectory,
    hasParentsAtHome: parents.all.length > 0 && parents.away.length === 0,
  })
  if (handlingOf(facts).atHome !== 'in_place') {
    const waits = parents.someInPlace && !inputs.data
    return { policy, facts, afterJobs: waits ? parents.all : [] }
  }
  const asOwner = { uid: userInfo().uid, in_place: inPlaceOf(batch) }
  return { policy, facts, asOwner, afterJobs: parents.all }
}

/** A directory such as /tmp is a usage error, as is an entry of `--share` that does not exist. */
function isUnsendable(error: unknown, { share = [] }: JobOptions): error is Error {
  if (error instanceof CommandFailure)
    return unsendable.has(error.code) || (error.code === 'usage' && share.length === 0)
  return ['EACCES', 'ENOSPC', 'EDQUOT'].includes(codeOf(error))
}

function inPlaceOf({ directory, streams }: Batch): NonNullable<AsOwner['in_place']> {
  const { out, error, join, append } = streams
  return {
    directory: realpathSync(directory),
    stdout: { pattern: out, append: Number(append?.out ?? false) },
    stderr: { pattern: join ? out : error, append: Number(append?.error ?? false) },
  }
}

interface HomeJob {
  readonly batch: Batch
  readonly options: JobOptions
  readonly after: ResolvedDependencies
  readonly asOwner: Required<AsOwner>
}

/** Prepares the job without files, which can run only at the home. */
async function draftAtHome(
  context: Context,
  { batch, options: given, after, asOwner }: HomeJob,
  afterJobs: readonly string[],
): Promise<{ readonly startsNow: boolean; submit(handling: Handling): Promise<Accepted> }> {
  const { terminal } = context
  const { directory } = asOwner.in_place
  const { dialect, streams, command } = batch
  const options = overrideJobOptions(given, {
    ...variableOptions(batch, { directory, env: terminal.env }),
    place: 'home',
    outputs: [],
    stdoutPath: streams.out,
    stderrPath: streams.error,
    joinStreams: streams.join,
  })
  const user = openUser(terminal)
  const now = terminal.nowEpochMs()
  const begins = beginEpochMs(options.begin, now) ?? 0
  const draft = jobDocument({
    options,
    fallbackName: batch.fallbackName,
    script: carriedScript({ text: batch.script, isUtf8: batch.isUtf8 }),
    args: batch.args,
    inputs: { treeHash: '', sizeBytes: 0 },
    user: { name: user.name, publicKeyHex: toHex(user.signer.key.publicKey) },
    nonce: freshNonce(),
    rerunOf: batch.rerunOf,
    env: terminal.env,
    dialect,
    after,
    beginEpochMs:
      afterJobs.length > 0 ? Math.max(begins, now + afterJobsDelayMs) : begins || undefined,
    seenAt: directory,
  })
  const { document, notes, startsAtHome = false } = await preflight(context, draft, options)
  const submit = async (handling: Handling): Promise<Accepted> => {
    const response = await postJob(context, {
      ...signJob(document, user.signer),
      user,
      constraints: { ...constraintsOf(options, now), as_owner: asOwner },
      variables: privateVariables(options, terminal.env),
      isSilent: true,
    })
    const { job, number, firstTaskNumber } = response
    const records = openRecords(terminal)
    const record: JobRecord = {
      job,
      number,
      firstTaskNumber,
      dialect,
      directory,
      command,
      streams,
      node: context.directory,
      name: document.name,
      root: directory,
      submittedEpochMs: now,
      inPlace: 'always',
      brought: [],
      // An open record keeps the agent running, which lets the job start.
      whole: afterJobs.length === 0,
    }
    records.put(record, record.whole ? undefined : { files: [], directories: [] })
    if (!record.whole) {
      const rescan = { job, node: record.node, tree: '', epochMs: now, beginEpochMs: begins }
      records.scheduleRescan({ ...rescan, afterJobs }, true)
      await beginCopyBack(context, record)
    }
    if (batch.invocation)
      recordSubmission(terminal, job, batch.invocation, { options, data: undefined })
    await storeHandling(context, job, handling)
    await printNotes(context, notes, 'gridnode')
    return { response, document }
  }
  return { startsNow: startsAtHome, submit }
}
