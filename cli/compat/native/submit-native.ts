// [NATIVE-1] Passes a submission to the home's own scheduler, as the user and with its original
// arguments, and registers the job with the daemon. Nothing is listed, hashed or copied.
//
// Invariant: once the scheduler has accepted a job, no failure of gridnode changes the command's
// exit code, or keeps the job from running.

import { realpathSync } from 'node:fs'
import { homedir, userInfo } from 'node:os'
import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { rerunNonce } from '../../../protocol/base/rerun-nonce.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import {
  jobIdOf,
  signJob,
  tasksOf,
  type Dialect,
  type JobDocument,
} from '../../../protocol/rules/jobs/job.ts'
import type { StayCode } from '../../../protocol/rules/jobs/stay-reasons.ts'
import { jobDocument } from '../../../protocol/scripts/job-document.ts'
import { optionLayers } from '../../../protocol/scripts/option-layers.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, isUnreachable, messageOf, staying } from '../../base/failure.ts'
import { ownUmask } from '../../base/file-modes.ts'
import { printable } from '../../base/output.ts'
import { findRealCommand } from '../../base/real-command.ts'
import { freshNonce, openUser, userName } from '../../base/user-key.ts'
import { asDetail } from '../../jobs/native/owner-scheduler.ts'
import { storeSchedulerLocation } from '../../jobs/native/scheduler-location.ts'
import { diesAtLogout } from '../../results/agent/restarts.ts'
import { agentMayRun, startAgent } from '../../results/start-agent.ts'
import { sharePolicy } from '../../submit/share/share-settings.ts'
import { siteDefaults } from '../../submit/site-defaults.ts'
import { withSiteNames } from '../../submit/site-names.ts'
import { softwareOnlyElsewhere } from '../../submit/software/home-software.ts'
import { beginEpochMs } from '../../submit/start-conditions.ts'
import { recordSubmission, type Invocation } from '../../submit/submission-record.ts'
import { defaultOptions } from '../batch/defaults.ts'
import { readBatchScript, streamsOf, type BatchScript } from '../batch/script.ts'
import { variableOptions } from '../batch/variables.ts'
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
  whyDiffersElsewhere,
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
    const batch = await readBatchScript(context, dialect, args)
    return { ...batch, id: await submitForeign(context, batch) }
  }
  using reading = await readNative(context, dialect, args)
  const code = await submitRead(context, { dialect, home }, reading)
  if (code !== undefined) return code
  if (reading.portable instanceof CommandFailure) throw reading.portable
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

/** Returns the job's plan or why it would stay, or undefined unless the scheduler would get it as it is. */
export async function previewNative(
  context: Context,
  dialect: Dialect,
  reading: NativeReading,
): Promise<TravelPlan | CommandFailure | undefined> {
  const home = await homeFor(context, dialect)
  const admitted = home && (await admit(context, { dialect, home }, reading))
  if (!home || !admitted) return undefined
  const accepted = { ...admitted, dialect, home, reading, id: 0 }
  const stays = whyStays(context, accepted) ?? (await whyNoAgent(context))
  return stays ? staying(stays.code, stays.text) : planOf(context, accepted)
}

/** [NATIVE-11] Returns the job's ID, or undefined if it must be submitted to the daemon instead. */
export async function submitForeign(
  context: Context,
  batch: BatchScript,
  repeated?: Repeated,
): Promise<string | undefined> {
  const { dialect } = batch.job
  const installed = translatingCommands.flatMap((command) => {
    const path = command === submitCommands[dialect] ? undefined : realPath(context, command)
    return path === undefined ? [] : { command, path }
  })
  if (installed.length === 0) return undefined
  const { submitTranslated } = await import('./submit-translated.ts')
  return submitTranslated(context, batch, {
    installed,
    admit: (home, reading) => admit(context, { dialect, home, repeated }, reading),
    track: (job) => track(context, { ...job, dialect, repeated }),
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

/** Returns undefined if the job is not for the scheduler. */
async function admit(
  context: Context,
  { dialect, home, repeated }: Pick<Accepted, 'dialect' | 'home' | 'repeated'>,
  reading: NativeReading,
): Promise<Pick<Accepted, 'options' | 'document'> | undefined> {
  const { directives, portable } = reading
  const outer = { site: await siteDefaults(context), user: defaultOptions(context.terminal.env) }
  const script = portable instanceof CommandFailure ? directives.options : portable.job.options
  const layers = optionLayers({ ...outer, script })
  const { merged: options } = home.site === '' ? layers : await withSiteNames(context, layers)
  const { place, sites = [] } = options
  const isElsewhere =
    place === 'remote' || (sites.length > 0 && !sites.some((one) => one === home.site))
  if (isElsewhere || hasOwnOptions(reading.script, { ...outer.site, ...outer.user }))
    return undefined
  const work = { script: reading.script, args: [], options }
  if (home.site !== '' && (await softwareOnlyElsewhere(context, work))) return undefined
  const { clusters } = directives.switches
  if (clusters !== undefined && (await namesSites(context, clusters))) return undefined
  const described = lightDocument(context, dialect, reading, options)
  const document = described && {
    ...described,
    nonce: rerunNonce(described.nonce, repeated?.rerunOf),
  }
  if (document && home.site !== '' && (await needsHomeQueue(context, document))) return undefined
  return { options, document }
}

/** Returns undefined if the job is not for the scheduler. */
async function submitRead(
  context: Context,
  { dialect, home, repeated }: Pick<Accepted, 'dialect' | 'home' | 'repeated'>,
  reading: NativeReading,
): Promise<number | undefined> {
  const admitted = await admit(context, { dialect, home, repeated }, reading)
  if (!admitted) return undefined
  const { options, document } = admitted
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
        ? await track(context, { dialect, id, server, document, reading, options, home, repeated })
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
  const client = context.client()
  const [{ federationName }, offers] = await Promise.all([
    client.call('GET /v1/info'),
    client.call('GET /v1/offers'),
  ])
  const known = ['all', 'gridnode', federationName.toLowerCase(), ...offers.map(({ site }) => site)]
  return clusters.split(',').some((name) => known.includes(name.toLowerCase()))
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
  return document && { ...document, script: shown, environment: [] }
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
    const stays = whyStays(context, accepted) ?? (await whyNoAgent(context))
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
      ...(stays && { cause: { code: stays.code } }),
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

interface Stay {
  readonly code: StayCode
  readonly text: string
}

function whyStays(context: Context, accepted: Accepted): Stay | undefined {
  const { reading, options, home } = accepted
  const { portable } = reading
  if (portable instanceof CommandFailure) {
    return {
      code: 'job_option',
      text: portable.message.split('\n', 1)[0]!.replace(/^\w+: error: /, ''),
    }
  }
  const { place, sites = [], array } = options
  if (place === 'home' || (sites.length === 1 && sites[0] === home.site)) {
    return { code: 'restricted', text: 'it is restricted to this site' }
  }
  if (array?.atOnce === 1 && rangesSize(array.tasks) > 1)
    return { code: 'coordination', text: 'its tasks run one at a time' }
  if (startsInHome(context, accepted))
    return { code: 'job_option', text: 'it starts in the home directory; add -cwd' }
  const text = accepted.translation
    ? undefined
    : whyDiffersElsewhere(portable, reading.script, context.terminal.cwd)
  return text === undefined ? undefined : { code: 'job_option', text }
}

async function whyNoAgent({ terminal }: Context): Promise<Stay | undefined> {
  if (!agentMayRun(terminal)) return { code: 'restricted', text: 'GRIDNODE_BATCH_HELPER is off' }
  if (!(await diesAtLogout(terminal))) return undefined
  return {
    code: 'no_agent',
    text: "a logout would end your agent; run 'loginctl enable-linger', or ask for gridnode-agents.service",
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
