// [NATIVE-1] Passes a submission to the home's own scheduler, as the user and with its original
// arguments, and registers the job with the daemon. Nothing is listed, hashed or copied.
//
// 1. `examine` collects facts, and `handlingOf` decides. Another job goes to `submitBatch`.
// 2. `runSubmitCommand` submits it. `track` registers it, and stores a plan if it may leave.
// 3. While it waits, the agent's `quoteJob` and `uploadJob` ask other sites and send its files.
// 4. `handOver` holds it when a sibling has its cores. The host has run `stageTranche` and `submitTranche`.
// 5. After the host's `collectTask`, the agent's `openReview` validates the run, and copies it back.
//
// Invariant: once the scheduler has accepted a job, no failure of gridnode changes the command's
// exit code, or keeps the job from running.

import { realpathSync } from 'node:fs'
import { homedir, userInfo } from 'node:os'
import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import {
  bypassOf,
  handlingOf,
  isScheduled,
  type Handling,
} from '../../../protocol/handling/handling.ts'
import type { JobFacts, QueueFacts } from '../../../protocol/handling/job-facts.ts'
import { quotedPart } from '../../../protocol/rules/jobs/job-facts.ts'
import {
  jobIdOf,
  signJob,
  tasksOf,
  type Dialect,
  type JobDocument,
} from '../../../protocol/rules/jobs/job.ts'
import { jobDocument } from '../../../protocol/scripts/job-document.ts'
import { optionLayers } from '../../../protocol/scripts/option-layers.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, isUnreachable, messageOf } from '../../base/failure.ts'
import { ownUmask } from '../../base/file-modes.ts'
import { printable } from '../../base/output.ts'
import { findRealCommand } from '../../base/real-command.ts'
import { requireOwnProcess } from '../../base/served-command.ts'
import { freshNonce, openUser, userName } from '../../base/user-key.ts'
import { asDetail } from '../../jobs/native/owner-scheduler.ts'
import { storeSchedulerLocation } from '../../jobs/native/scheduler-location.ts'
import { diesAtLogout } from '../../results/agent/restarts.ts'
import { storeHandling } from '../../results/check/handlings.ts'
import { startAgent } from '../../results/start-agent.ts'
import { sharePolicy } from '../../submit/share/share-settings.ts'
import { siteDefaults } from '../../submit/site-defaults.ts'
import { withSiteNames } from '../../submit/site-names.ts'
import { softwareOnlyElsewhere } from '../../submit/software/home-software.ts'
import { beginEpochMs } from '../../submit/start-conditions.ts'
import { recordSubmission, type Invocation } from '../../submit/submission-record.ts'
import { defaultOptions } from '../defaults.ts'
import { readBatchScript, streamsOf, type BatchScript } from '../script.ts'
import { siteNames } from '../site-names.ts'
import { variableOptions } from '../variables.ts'
import { hasOwnOptions, readNative, type NativeReading } from './native-job.ts'
import {
  openNativeRecords,
  type NativeRecord,
  type OutputNames,
  type TravelPlan,
} from './native-records.ts'
import { awaitEnd, withParents } from './parents-and-end.ts'
import { pbsStreams } from './pbs-output-names.ts'
import { register } from './registration.ts'
import {
  runSubmitCommand,
  submitCommands,
  translatingCommands,
  withPromptId,
  type SubmitCommand,
} from './submit-commands.ts'
import type { Translation } from './submit-translated.ts'

/** What `resubmit` adds to a command. Its output is suppressed, and it does not wait for the job. */
export interface Repeated {
  readonly rerunOf: string
  readonly invocation: Invocation
  /** Replaces the standard input. */
  readonly piped: Uint8Array | undefined
  onRegistered(response: SubmitResponse, document: JobDocument): void
}

interface Home {
  readonly command: SubmitCommand
  readonly path: string
  /** '' while the daemon is down. */
  readonly site: string
}

/**
 * Returns the exit code of the scheduler's command, or the parsed job if it must be submitted to the
 * daemon instead. That job has an `id` if it has been translated and submitted already.
 */
export async function submitNative(
  context: Context,
  dialect: Dialect,
  args: readonly string[],
): Promise<number | (BatchScript & { readonly id?: string | undefined })> {
  const home = await homeFor(context, dialect)
  if (!home) {
    requireOwnProcess()
    const batch = await readBatchScript(context, dialect, args)
    return { ...batch, id: await submitForeign(context, batch) }
  }
  using reading = await readNative(context, dialect, args)
  const code = await submitRead(context, { dialect, home }, reading)
  if (code !== undefined) return code
  if (reading.portable instanceof CommandFailure) throw reading.portable
  if (reading.unlimited) throw reading.unlimited
  if (reading.notes !== '') await context.terminal.err.write(reading.notes)
  return reading.portable
}

/** Returns undefined if the job must be submitted to the daemon instead. */
export async function submitAgain(
  context: Context,
  dialect: Dialect,
  args: readonly string[],
  repeated: Repeated,
): Promise<number | undefined> {
  const home = await homeFor(context, dialect)
  if (!home) return undefined
  using reading = await readNative(context, dialect, args, repeated.piped)
  return await submitRead(context, { dialect, home, repeated }, reading)
}

export interface QueuePreview {
  readonly handling: Handling
  /** Why the job does not enter the queue, if it could. */
  readonly bypass: string | undefined
  /** Present if it does, and may leave. */
  readonly plan?: TravelPlan
}

/** Returns undefined unless the home's scheduler could get the job. */
export async function previewNative(
  context: Context,
  dialect: Dialect,
  reading: NativeReading,
): Promise<QueuePreview | undefined> {
  const { portable } = reading
  let home = await homeFor(context, dialect)
  if (!home && !(portable instanceof CommandFailure)) {
    const { translatingHome } = await import('./submit-translated.ts')
    home = await translatingHome(context, portable, installedCommands(context, dialect))
  }
  if (!home) return undefined
  const { facts, ...described } = await examine(context, { dialect, home }, reading)
  const handling = await withAgentFacts(context, facts)
  const mayLeave = isScheduled(handling) && handling.stays.length === 0
  const accepted = { ...described, facts, dialect, home, reading, id: 0 }
  return { handling, bypass: bypassOf(facts), ...(mayLeave && { plan: planOf(context, accepted) }) }
}

/** [NATIVE-11] Returns the job's ID, or undefined if it must be submitted to the daemon instead. */
export async function submitForeign(
  context: Context,
  batch: BatchScript,
  repeated?: Repeated,
): Promise<string | undefined> {
  const { dialect } = batch.job
  const installed = installedCommands(context, dialect)
  if (installed.length === 0) return undefined
  const { submitTranslated } = await import('./submit-translated.ts')
  return submitTranslated(context, batch, {
    installed,
    admit: (home, reading) => admit(context, { dialect, home, repeated }, reading),
    track: (job) => track(context, { ...job, dialect, repeated }),
  })
}

function installedCommands(context: Context, dialect: Dialect) {
  return translatingCommands.flatMap((command) => {
    const path = command === submitCommands[dialect] ? undefined : realPath(context, command)
    return path === undefined ? [] : { command, path }
  })
}

/** A login, a token and a task have no account of their own at the site. */
function realPath({ terminal }: Context, command: SubmitCommand): string | undefined {
  if ('credentials' in terminal || terminal.env['GRIDNODE_CONTRACT']) return undefined
  const path = findRealCommand(terminal, command.name, command.scheduler)
  return path !== undefined && userName(terminal) === userInfo().username ? path : undefined
}

async function homeFor(context: Context, dialect: Dialect): Promise<Home | undefined> {
  const command = submitCommands[dialect]
  const path = realPath(context, command)
  if (path === undefined) return undefined
  const { site, scheduler, inPlace } = await sharePolicy(context, {})
  const known = openNativeRecords(context).site
  const kind =
    site === '' && scheduler === undefined ? known.get('scheduler') : inPlace && scheduler
  if (kind !== known.get('scheduler')) {
    if (kind) known.put('scheduler', kind)
    else known.remove('scheduler')
  }
  return kind === command.scheduler ? { command, path, site } : undefined
}

type Candidate = Pick<Accepted, 'dialect' | 'home' | 'repeated'>
export type Examined = Pick<Accepted, 'options' | 'document' | 'facts'>

/** Returns undefined if the job is not for the scheduler. */
async function admit(
  context: Context,
  candidate: Candidate,
  reading: NativeReading,
): Promise<Examined | undefined> {
  const examined = await examine(context, candidate, reading)
  return isScheduled(handlingOf(examined.facts)) ? examined : undefined
}

/** [HANDLE-1] Queries the daemon only while the job is still for the scheduler. */
async function examine(
  context: Context,
  { dialect, home, repeated }: Candidate,
  reading: NativeReading,
): Promise<Examined> {
  const { env, cwd } = context.terminal
  const { directives, portable, script } = reading
  const outer = { site: await siteDefaults(context), user: defaultOptions(env) }
  const read = portable instanceof CommandFailure ? undefined : portable
  const layers = optionLayers({ ...outer, script: read?.job.options ?? directives.options })
  const hasDaemon = home.site !== ''
  const { merged: options } = hasDaemon ? await withSiteNames(context, layers) : layers
  let queue: QueueFacts = {
    kind: home.command === submitCommands[dialect] ? 'native' : 'translated',
    dialect,
    script,
    refusal: portable instanceof CommandFailure ? firstLineOf(portable) : undefined,
    hasOwnOptions: hasOwnOptions(script, { ...outer.site, ...outer.user }),
    hasReservation: !!directives.switches.reservation,
    hasOperands: !!read?.directives.operands.length,
    streams: read ? [read.job.streams.out, read.job.streams.error] : [],
    isInHomeDirectory: cwd === homedir(),
  }
  const facts = (): JobFacts => ({ way: 'batch', options, env, site: home.site, queue })
  const isOpen = (): boolean => isScheduled(handlingOf(facts()))
  if (isOpen() && hasDaemon) {
    const software = await softwareOnlyElsewhere(context, { script, args: [], options })
    queue = { ...queue, needsOtherSite: software !== undefined }
  }
  const { clusters } = directives.switches
  if (isOpen() && clusters !== undefined)
    queue = { ...queue, namesSites: await namesSites(context, clusters) }
  const light = isOpen() ? lightDocument(context, dialect, reading, options) : undefined
  const document = light && { ...light, ...(repeated?.rerunOf && { rerun_of: repeated.rerunOf }) }
  if (document && hasDaemon)
    queue = { ...queue, needsHomeQueue: await needsHomeQueue(context, document) }
  return { options, document, facts: facts() }
}

function firstLineOf({ message }: Error): string {
  return message.split('\n', 1)[0]!.replace(/^\w+: error: /, '')
}

/** Queries logind only for a job that could otherwise leave. */
async function withAgentFacts({ terminal }: Context, facts: JobFacts): Promise<Handling> {
  const handling = handlingOf(facts)
  if (!facts.queue || handling.stays.length > 0 || !(await diesAtLogout(terminal))) return handling
  return handlingOf({ ...facts, queue: { ...facts.queue, diesAtLogout: true } })
}

/** Returns undefined if the job is not for the scheduler. */
async function submitRead(
  context: Context,
  { dialect, home, repeated }: Pick<Accepted, 'dialect' | 'home' | 'repeated'>,
  reading: NativeReading,
): Promise<number | undefined> {
  const admitted = await admit(context, { dialect, home, repeated }, reading)
  if (!admitted) return undefined
  const { directives } = reading
  const { clusters, testOnly } = directives.switches
  const isTracked = !testOnly && clusters === undefined
  return withParents(context, dialect, reading, async (args) => {
    const quiet = args
      .slice(0, reading.optionCount)
      .filter((one) => home.command.quiet?.includes(one))
    const shown = args.filter((one, at) => at >= reading.optionCount || !quiet.includes(one))
    const { input } = reading
    const run = directives.switches.wait
      ? withPromptId(home, shown, directives)
      : { path: home.path, args: shown }
    const real = runSubmitCommand(context.terminal, { ...home, path: run.path }, run.args, {
      input,
      isQuiet: quiet.length > 0 || repeated !== undefined,
    })
    const id = await real.id
    const server = real.server()
    const job =
      id !== undefined && isTracked
        ? await track(context, { ...admitted, dialect, id, server, reading, home, repeated })
        : undefined
    if (id === undefined && isTracked && directives.switches.quiet && (await real.exitCode) === 0) {
      await context.terminal.err.write('gridnode: cannot follow a job whose ID is not printed\n')
    }
    if (repeated && id !== undefined) real.abandon()
    const waits = !repeated && job !== undefined && directives.switches.wait === true
    return () => (waits ? awaitEnd(context, { job, id: id! }, real) : real.exitCode)
  })
}

/** A name that is no site is one of the scheduler's own clusters. */
async function namesSites(context: Context, clusters: string): Promise<boolean> {
  const { info, known } = await siteNames(context)
  const names = ['all', 'gridnode', info.federationName.toLowerCase(), ...known]
  return clusters.split(',').some((name) => names.includes(name.toLowerCase()))
}

/** Describes the job for `status` and for the accounting. Returns undefined for too large an array. */
export function lightDocument(
  { terminal }: Context,
  dialect: Dialect,
  { script, name, directory }: Pick<NativeReading, 'script' | 'name' | 'directory'>,
  options: JobOptions,
): JobDocument | undefined {
  const user = openUser(terminal)
  const { environment: _, wholeEnvironment: __, hold: ___, ...rest } = options
  const describe = (known: JobOptions): JobDocument | undefined => {
    const described = jobDocument({
      options: { ...known, place: 'home', nodeSelection: [] },
      fallbackName: printable(name).slice(0, 32) || 'job',
      script: '',
      args: [],
      inputs: { treeHash: '', sizeBytes: 0 },
      user: { name: user.name, publicKeyHex: toHex(user.signer.key.publicKey) },
      nonce: freshNonce(),
      env: {},
      dialect,
      seenAt: directory,
    })
    return described.ok && tasksOf(described.value).ok ? described.value : undefined
  }
  const document = describe(rest) ?? describe(options.array ? { array: options.array } : {})
  const shown = script.slice(0, limits.scriptBytes / 8).toWellFormed()
  return document && { ...quotedPart(document), script: shown }
}

async function needsHomeQueue(context: Context, document: JobDocument): Promise<boolean> {
  const body = { job: unshape({ ...document, script: '' }), has_budget: 1 }
  return (await context.client().call('POST /v1/preflight', { body })).needsHomeQueue === true
}

interface Accepted {
  readonly repeated?: Repeated | undefined
  readonly dialect: Dialect
  readonly id: number
  readonly server?: string | undefined
  readonly document: JobDocument | undefined
  readonly reading: NativeReading
  readonly options: JobOptions
  readonly facts: JobFacts
  readonly home: Home
  readonly translation?: Translation
}

/** Returns the job's id at the daemon, or undefined if the daemon does not know the job. */
async function track(context: Context, accepted: Accepted): Promise<string | undefined> {
  const { terminal } = context
  const { id, server, document, reading, options, translation } = accepted
  try {
    if (!document) throw new Error(`an array can have at most ${limits.tasksPerJob} tasks`)
    const { note, sid } = signJob(document, openUser(terminal).signer)
    const job = jobIdOf(sid)
    const handling = await withAgentFacts(context, accepted.facts)
    const [stays] = handling.stays
    await storeHandling(context, job, handling)
    storeSchedulerLocation(context)
    const { site } = openNativeRecords(context)
    if (server !== undefined && server !== site.get('server')) site.put('server', server)
    const record: NativeRecord = {
      registration: {
        job: note,
        id,
        ...(translation && { translated: 1 }),
        ...(translation?.isByPosition && { task_indices: document.tasks }),
        ...(translation?.firstTaskNumber && { first_task_number: translation.firstTaskNumber }),
        ...(stays !== undefined && { stays: asDetail(stays.text) }),
      },
      ...(stays?.cause && { cause: stays.cause }),
      ...(stays === undefined && { plan: planOf(context, accepted) }),
      ...(translation?.scriptPath && { scriptPath: translation.scriptPath }),
    }
    if (translation?.awaited) openNativeRecords(context).awaiting.put(job, translation.awaited)
    const { invocation = reading.invocation } = accepted.repeated ?? {}
    recordSubmission(terminal, job, invocation, { options, data: undefined })
    openNativeRecords(context).outputs.put(job, outputNamesOf(context, accepted, document))
    try {
      const response = await register(context, job, record)
      accepted.repeated?.onRegistered(response, document)
    } finally {
      await startAgent(context)
    }
    return job
  } catch (error) {
    const state = isUnreachable(error)
      ? 'stays at this site until the daemon is back'
      : 'is not known to gridnode'
    const reason = isUnreachable(error) ? '' : `: ${printable(messageOf(error))}`
    await terminal.err.write(`gridnode: job ${id} is queued, but ${state}${reason}\n`)
    return undefined
  }
}

/** Without -cwd or -wd, Grid Engine starts a job in the home directory. */
function startsInHome({ terminal }: Context, accepted: Accepted): boolean {
  const { options, dialect } = accepted
  const isDefault = dialect === 'grid_engine' && options.workDirectory === undefined
  return isDefault && !accepted.translation && terminal.cwd !== homedir()
}

function outputNamesOf(context: Context, accepted: Accepted, document: JobDocument): OutputNames {
  const { id: number, dialect, reading, options } = accepted
  const { name, user, array } = document
  const directory = startsInHome(context, accepted) ? homedir() : reading.directory
  const streams =
    pbsStreams(accepted, { name, directory }) ?? streamsOf(dialect, options, { name, directory })
  const { firstTaskNumber } = accepted.translation ?? {}
  const numbers = {
    number,
    ...(firstTaskNumber && { firstTaskNumber, taskIndices: document.tasks }),
  }
  return { dialect, name, directory, streams, ...numbers, user, array: array === 1 }
}

function planOf({ terminal }: Context, accepted: Accepted): TravelPlan {
  const { reading, options, server } = accepted
  const { job } = reading.portable as BatchScript
  const batch = {
    ...job,
    streams: pbsStreams(accepted, { ...job, name: job.fallbackName }) ?? job.streams,
  }
  const { env, cwd } = terminal
  return {
    batch,
    env: { ...env },
    cwd,
    variables: variableOptions(batch, { directory: realpathSync(batch.directory), env, server }),
    umask: ownUmask(),
    beginEpochMs: beginEpochMs(options.begin, terminal.nowEpochMs()) ?? 0,
  }
}
