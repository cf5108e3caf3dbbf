// [NATIVE-11] Submits a job of another dialect to the home's scheduler, as the user and inside a
// generated script. It is then a native job.
//
// Invariant: a job goes through the home's queue instead only if the scheduler has not accepted it.

import { existsSync, realpathSync } from 'node:fs'
import { userInfo } from 'node:os'
import { dirname } from 'node:path'
import { unshape } from '../../../protocol/base/shape.ts'
import type { JobFacts } from '../../../protocol/handling/job-facts.ts'
import { quotedPart } from '../../../protocol/rules/jobs/job-facts.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { awaitingEpochMs } from '../../../protocol/rules/jobs/native/native-job.ts'
import { jobDocument } from '../../../protocol/scripts/job-document.ts'
import {
  overrideJobOptions,
  type JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import { nativeKeys } from '../../../protocol/scripts/options/option-table.ts'
import type { Context } from '../../base/command.ts'
import { failure, messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { captureRealCommand } from '../../base/real-command.ts'
import { requestValue } from '../../jobs/job-home.ts'
import { agentMayRun } from '../../results/start-agent.ts'
import { sharePolicy } from '../../submit/share/share-settings.ts'
import { beginEpochMs } from '../../submit/start-conditions.ts'
import type { BatchJob } from '../batch-plan.ts'
import { readId, rowsOfIds } from '../job-ids.ts'
import type { BatchScript } from '../script.ts'
import { variableOptions } from '../variables.ts'
import { satisfies } from './awaited-parents.ts'
import type { NativeReading } from './native-job.ts'
import { openNativeRecords, type AwaitedParents } from './native-records.ts'
import { removeScript, storeScript } from './stored-script.ts'
import { callersEnvironment, type Condition, type SubmitCommand } from './submit-commands.ts'
import {
  conditionArguments,
  isByPosition,
  ownArguments,
  resourceArguments,
  supportedArguments,
} from './translated-arguments.ts'
import { bash, marks, translatedScript } from './translated-script.ts'

/** How a job has been passed to a scheduler of another dialect. */
export interface Translation {
  readonly scriptPath: string | undefined
  readonly isByPosition: boolean
  readonly firstTaskNumber: number | undefined
  readonly awaited: AwaitedParents | undefined
}

interface Submitted {
  readonly id: number
  readonly translation: Translation
}

interface Installed {
  readonly command: SubmitCommand
  readonly path: string
}

type Home = Installed & { readonly site: string }

interface Admitted {
  readonly options: JobOptions
  readonly document: JobDocument | undefined
  readonly facts: JobFacts
}

/** The steps that all native jobs share. */
interface NativeSteps {
  admit(home: Home, reading: NativeReading): Promise<Admitted | undefined>
  track(
    job: Admitted & Submitted & { readonly home: Home; readonly reading: NativeReading },
  ): Promise<string | undefined>
}

const translatable = new Set<string>([...nativeKeys('translated'), ...nativeKeys('travel')])

/** Only the daemon's tasks can requeue or cancel themselves. */
const ownControl = /^[^#\n]*\b(requeue|scancel|qdel|qrerun|qmod|bkill|brequeue)\b/m
/** What the scheduler's command needs, for a job that inherits no variables. */
const commandVariables =
  /^(HOME|USER|LOGNAME|SHELL|LANG|TZ|KRB5CCNAME|SLURM_(CONF.*|JWT)|(SBATCH|SGE|PBS|LSF|EGO|_?CONDOR)_.*)$/

/** Returns the job's ID, or undefined if the job must be submitted to the daemon. */
export async function submitTranslated(
  context: Context,
  batch: BatchScript,
  { installed, admit, track }: NativeSteps & { readonly installed: readonly Installed[] },
): Promise<string | undefined> {
  const home = await translatingHome(context, batch, installed)
  if (!home) return undefined
  const { job } = batch
  const reading = readingOf(batch)
  const admitted = await admit(home, reading)
  if (!admitted?.document) return undefined
  const { options } = admitted
  const submitted = await submit(context, home, { job, options, light: admitted.document })
  if (!submitted) return undefined
  const { id } = submitted
  const tracked = await track({ ...admitted, ...submitted, home, reading })
  if (tracked === undefined) return String(id)
  await requestNotices(context, tracked, options).catch((error: unknown) =>
    context.terminal.err.write(
      `gridnode: job ${id} sends no mail: ${printable(messageOf(error))}\n`,
    ),
  )
  return String(id)
}

/** Returns undefined unless one of the commands can get the job. */
export async function translatingHome(
  context: Context,
  batch: BatchScript,
  installed: readonly Installed[],
): Promise<Home | undefined> {
  if (installed.length === 0 || !isTranslatable(batch)) return undefined
  const { site, scheduler, inPlace, account } = await sharePolicy(context, {})
  const real = installed.find(({ command }) => command.scheduler === scheduler)
  // The site's name becomes part of a script and of file names.
  if (!/^[a-z0-9][a-z0-9.-]*$/.test(site)) return undefined
  // A daemon that has the user's account runs the job in place itself.
  return real && inPlace && account !== userInfo().username ? { ...real, site } : undefined
}

function isTranslatable({ job, directives: { switches } }: BatchScript): boolean {
  const { options, streams } = job
  return (
    Object.keys(options).every((name) => translatable.has(name)) &&
    !switches.testOnly &&
    switches.clusters === undefined &&
    job.isUtf8 &&
    !job.hasNoDirectory &&
    !ownControl.test(job.script) &&
    // LSF mails output that has no file.
    streams.out !== '' &&
    existsSync(bash)
  )
}

function readingOf(batch: BatchScript): NativeReading {
  const { script, fallbackName: name, directory, invocation } = batch.job
  return {
    args: [],
    input: undefined,
    optionCount: 0,
    script,
    name,
    directory,
    directives: batch.directives,
    portable: batch,
    invocation: invocation!,
    notes: '',
    [Symbol.dispose]: () => undefined,
  }
}

interface Request {
  readonly job: BatchJob
  readonly options: JobOptions
  readonly light: JobDocument
}

async function submit(
  context: Context,
  home: Home,
  request: Request,
): Promise<Submitted | undefined> {
  const { terminal } = context
  const { job, options } = request
  const { scheduler, name, submitted, needsStoredScript = false } = home.command
  const document = documentOf(context, request)
  const parents = await openParents(context, options)
  const awaits = !!parents?.length && !!home.command.lacksDependencies && agentMayRun(terminal)
  const conditions =
    parents && (awaits || parents.length === 0 ? [] : conditionArguments(scheduler, parents))
  const begins = beginEpochMs(options.begin, terminal.nowEpochMs()) ?? 0
  const ownRequest = {
    ...options,
    name: request.light.name,
    ...(begins > terminal.nowEpochMs() && { beginEpochMs: begins }),
    ...(awaits && { beginEpochMs: awaitingEpochMs }),
  }
  const own = ownArguments(scheduler, ownRequest)
  if (!document) return undefined
  if (!conditions) return noteCopy(context, `${name} cannot express its dependency`)
  if (!own) return noteCopy(context, `${name} cannot express its array`)
  const offered = await requestResources(context, document)
  if (!offered) return noteCopy(context, `${name} cannot request its resources at this site`)
  const { args, firstTaskNumber } = offered
  const numbering = { isByPosition: isByPosition(scheduler, options), firstTaskNumber }
  const hostPath = `${dirname(home.path)}:/usr/local/bin:/usr/bin:/bin`
  const env = callersEnvironment(terminal.env)
  const passed = Object.entries(env).filter(([one]) =>
    job.wholeEnvironment ? !/^(BASH_FUNC_|BSUB_)/.test(one) : commandVariables.test(one),
  )
  const { site } = home
  const translated = {
    job,
    document,
    site,
    scheduler,
    hostPath,
    env,
    ...numbering,
    carriesVariables: needsStoredScript,
  }
  const stored = needsStoredScript ? await storeScript(terminal, translated, ownRequest) : undefined
  if (needsStoredScript && !stored) return undefined
  const { code, out, err } = await captureRealCommand(
    { cwd: terminal.cwd, env: { ...Object.fromEntries(passed), PATH: hostPath } },
    home.path,
    [
      ...supportedArguments(scheduler, { own, offered: args }),
      ...conditions,
      ...resourceArguments(scheduler, args),
    ],
    stored?.description ?? (await translatedScript(translated)),
  )
  const id = submitted.exec(out.toString())?.slice(1).find(Boolean)
  if (id !== undefined) {
    const awaited = awaits ? { id: Number(id), parents, beginEpochMs: begins } : undefined
    return { id: Number(id), translation: { ...numbering, scriptPath: stored?.path, awaited } }
  }
  const message = Buffer.concat([err, out]).toString().trim()
  const { isRejection } = await import('../../../node/scheduler/native/observe.ts')
  const shown = printable(message.split('\n', 1)[0]!)
  if (code === 0 || !isRejection(scheduler, message)) {
    throw failure('not_submitted', `${name} has not confirmed the job: ${shown}`)
  }
  removeScript(stored?.path)
  return noteCopy(context, `${name} rejects it: ${shown}`)
}

async function noteCopy({ terminal }: Context, reason: string): Promise<undefined> {
  await terminal.err.write(`gridnode: the job runs in a copy, because ${reason}\n`)
  return undefined
}

/** Returns the arguments of the daemon's driver, or undefined if they cannot be used. */
async function requestResources(context: Context, document: JobDocument) {
  const body = { job: unshape({ ...quotedPart(document), script: '', slots: document.slots }) }
  const { args, firstTaskNumber } = await context
    .client()
    .call('POST /v1/native-jobs/arguments', { body })
  // Each component of a heterogeneous Slurm job would need all other options again.
  if (!args || args.includes(':')) return undefined
  const needsNumbers = document.dialect === 'slurm' && document.array === 1
  return needsNumbers && firstTaskNumber === undefined ? undefined : { args, firstTaskNumber }
}

/** Describes the job with the variables that it names. The scheduler passes on the others. */
function documentOf(
  { terminal }: Context,
  { job, options, light }: Request,
): JobDocument | undefined {
  const { env } = terminal
  const directory = realpathSync(job.directory)
  const { environment = [], facts = {} } = variableOptions(job, { directory, env })
  // The preface would set these to its own directory.
  const name = { grid_engine: 'SGE_CWD_PATH', pbs: 'PBS_JOBDIR', torque: 'PBS_JOBDIR' }[
    job.dialect as string
  ]
  const described = jobDocument({
    options: overrideJobOptions(options, {
      environment: [...environment, ...(name ? [{ name, value: directory }] : [])],
      facts,
      wholeEnvironment: false,
      hold: false,
    }),
    fallbackName: job.fallbackName,
    script: job.script,
    args: [],
    inputs: { treeHash: '', sizeBytes: 0 },
    user: { name: light.user, publicKeyHex: light.key },
    nonce: light.nonce,
    env,
    dialect: job.dialect,
  })
  const texts = JSON.stringify([options.name, job.streams, job.directory])
  const hasMark = Object.values(marks).some((mark) => texts.includes(String(mark)))
  return described.ok && !hasMark ? described.value : undefined
}

/** Returns the unfinished parents, or undefined if only the daemon can apply the dependency. */
async function openParents(
  context: Context,
  { dependencies }: JobOptions,
): Promise<(Condition & { readonly job: string })[] | undefined> {
  if (!dependencies) return []
  const { any, list } = dependencies
  if (any || list.some(({ job }) => readId(job) === undefined)) return undefined
  const ids = list.map(({ job }) => job)
  const { rows, named } = await rowsOfIds(context, ids)
  const { held } = openNativeRecords(context)
  const open: (Condition & { readonly job: string })[] = []
  for (const { kind, job } of list) {
    const meant = named.get(job)
    const row = rows.find((one) => one.job === meant?.job)
    if (!row?.native || meant!.tasks || !/^after(ok|notok|any)$/.test(kind)) return undefined
    if (row.endedEpochMs === undefined)
      open.push({ kind, job: row.job, id: String(Number(row.native.id)) })
    // The results of a parent that has left may still be on their way.
    else if (held.get(row.job)) return undefined
    else if (!satisfies(row, kind)) return undefined
  }
  return open
}

/** The daemon sends the mail that the script requests. */
async function requestNotices(context: Context, job: string, options: JobOptions): Promise<void> {
  const { notify = [], notifyTo } = options
  if (notify.length === 0) return
  if ((await context.client().call('GET /v1/info')).tellsOwners !== true) return
  const change = { notify, ...(notifyTo !== undefined && { notify_to: notifyTo }) }
  await requestValue(context, { site: '', verb: 'alter', job, params: { change } })
}
