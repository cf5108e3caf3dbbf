// Decides whether a batch command runs in gridnode, in the site's own scheduler, or in both.
//
// Invariant: the scheduler's command runs only if the site uses that scheduler, or if the site's
// scheduler cannot be determined. A client without a cluster fails, often after a long delay.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { DaemonInfo } from '../../../protocol/api/jobs.ts'
import type { Context } from '../../base/command.ts'
import {
  exitCodes,
  hasCode,
  isUnreachable,
  requireDirectory,
  type CommandFailure,
} from '../../base/failure.ts'
import { findRealCommand, runRealCommand } from '../../base/real-command.ts'
import { awaitsCopyBack, hasNativeJobs } from '../../base/state-directory.ts'
import type { Flavor } from '../batch/version-help.ts'
import { runReal, type Call, type Request, type Routes } from './call.ts'
import { forgetInfo, lastingInfo, withInfo } from './lasting-info.ts'
import { withoutParsing } from './ownership.ts'
import { jobVariables } from './wrapper.ts'

const schedulers: Readonly<Record<Flavor, string>> = {
  slurm: 'slurm',
  posix: 'pbs',
  torque: 'torque',
  grid_engine: 'grid-engine',
  lsf: 'lsf',
}

const routes: Readonly<Record<Flavor, () => Promise<Routes>>> = {
  slurm: async () => (await import('./slurm-routes.ts')).slurmRoutes,
  posix: async () => (await import('./pbs-routes.ts')).pbsRoutes('pbs'),
  torque: async () => (await import('./pbs-routes.ts')).pbsRoutes('torque'),
  grid_engine: async () => (await import('./grid-engine-routes.ts')).gridEngineRoutes,
  lsf: async () => (await import('./lsf-routes.ts')).lsfRoutes,
}

const submissions = ['sbatch', 'qsub', 'bsub']
const jobListings = ['squeue', 'sacct', 'qstat', 'qselect', 'qacct', 'bjobs', 'bhist', 'bacct']
/** Programs poll these. They change nothing, and print only after their last request. */
const polled = ['squeue', 'sinfo', 'qstat', 'bjobs']
const jobControls = /^(scancel|qdel|qhold|qrls|bkill|bstop|bresume)$/

/** @param isAbout whether the arguments request only the version or the help */
export async function dispatch(request: Request, isAbout: boolean): Promise<number> {
  const { context, flavor, name, args, own } = request
  const { terminal } = context
  if (![...jobListings, 'sinfo', 'scontrol'].includes(name) && !jobControls.test(name))
    requireDirectory(terminal)
  const scheduler = schedulers[flavor]
  const path = findRealCommand(terminal, name, scheduler)
  // A token or a task says nothing about the cluster on which it is used.
  const isElsewhere = ['GRIDNODE_TOKEN', 'GRIDNODE_TOKEN_FILE', 'GRIDNODE_CONTRACT'].some(
    (variable) => terminal.env[variable],
  )
  if (path === undefined || isElsewhere) return own(context, args)
  const isInJob = Boolean(terminal.env[jobVariables[flavor]])
  const isSubmission =
    submissions.includes(name) && !isAbout && !(await isInteractive(flavor, args))
  if (isSubmission && !isInJob) return own(context, args)
  const startsJob = name === 'srun' || submissions.includes(name)
  const isPolled = polled.includes(name)
  const withoutResponse = (error: unknown): Promise<number> => {
    if (!isUnreachable(error) && !hasCode(error, 'timeout')) throw error
    if (!isInJob && (configuredScheduler(context) ?? scheduler) !== scheduler) {
      return own(context, args)
    }
    if (startsJob) return runJobCommand(request, path)
    if (isInJob || isAbout) return runRealCommand(terminal, path, args)
    return withoutDaemon(request, path, error)
  }
  let info: DaemonInfo
  try {
    info = await (isPolled ? lastingInfo(context) : context.client().call('GET /v1/info'))
  } catch (error) {
    return withoutResponse(error)
  }
  if (info.scheduler !== scheduler || isSubmission) return own(context, args)
  if (startsJob) return runJobCommand(request, path)
  const call: Call = {
    ...request,
    ...(isPolled && { context: withInfo(context, info) }),
    path,
    scheduler,
    site: info.site,
  }
  const route = isAbout ? undefined : (await routes[flavor]())[name]
  if (!route) return runReal(call)
  try {
    return await runRoute(route, call)
  } catch (error) {
    if (!isPolled) throw error
    forgetInfo()
    if (!isUnreachable(error)) return withoutResponse(error)
    // The information may be that of a daemon that has crashed since.
    return lastingInfo(context).then(() => Promise.reject(error), withoutResponse)
  }
}

async function runRoute(route: Routes[string], call: Call): Promise<number> {
  try {
    return await route(call)
  } catch (error) {
    if (!hasCode(error, 'usage')) throw error
    return withoutParsing(call, error)
  }
}

async function runJobCommand({ context, args }: Request, path: string): Promise<number> {
  const { asCaller } = await import('../../batch/native/submit-commands.ts')
  return runRealCommand(...asCaller(context.terminal, path, args))
}

async function isInteractive(flavor: Flavor, args: readonly string[]): Promise<boolean> {
  const option = flavor === 'lsf' ? /^-(I(S?[ps]?|X)|XF)$/ : /^-[fhVXxz]*I[fhVXxz]*$/
  if (flavor === 'slurm' || flavor === 'grid_engine') return false
  if (!args.some((word) => option.test(word))) return false
  // The word may belong to the job's command, as in `bsub cc -I include`.
  const { readArguments } = await import('../../../protocol/scripts/directives.ts')
  return !readArguments(flavor === 'posix' ? 'pbs' : flavor, args).ok
}

/**
 * A workflow manager takes a job that is missing from a successful listing for finished, so the
 * command fails if it may have omitted one of the user's jobs.
 */
async function withoutDaemon(
  request: Request,
  path: string,
  error: CommandFailure,
): Promise<number> {
  const { context, name, args } = request
  const { terminal } = context
  if (await mayReleasePlaceholder(request)) throw error
  const isAboutJobs =
    jobListings.includes(name) ||
    jobControls.test(name) ||
    (name === 'scontrol' && args.some((word) => /^job/i.test(word)))
  await terminal.err.write(`${name}: warning: gridnode's jobs are omitted: ${error.message}\n`)
  const code = await runRealCommand(terminal, path, args)
  return isAboutJobs && awaitsCopyBack(terminal) ? exitCodes.unreachable : code
}

/** A released placeholder would run a second time. */
async function mayReleasePlaceholder({ context, name, args }: Request): Promise<boolean> {
  const releases =
    /^(qrls|bresume)$/.test(name) ||
    (name === 'qalter' && args.includes('-h')) ||
    (name === 'scontrol' && args.some((word) => /^(rel[a-z]*$|prio[a-z]*=)/i.test(word)))
  if (!releases || !hasNativeJobs(context.terminal)) return false
  const { held } = (await import('../../batch/native/native-records.ts')).openNativeRecords(context)
  const placeholders = held.keys().map((job) => String(held.get(job)?.id))
  const numbers: readonly string[] = args.join(' ').match(/(?<![^ ,=])[1-9]\d*/g) ?? []
  return placeholders.some((id) => numbers.length === 0 || numbers.includes(id))
}

/** Returns `scheduler.kind`, or undefined if the user cannot read the site's config. */
function configuredScheduler({ directory }: Context): string | undefined {
  let text: string
  try {
    text = readFileSync(join(directory, 'gridnode.toml'), 'utf8')
  } catch {
    return undefined
  }
  const section = /^\s*\[scheduler\]([^]*?)(?=^\s*\[|(?![^]))/m.exec(text)?.[1] ?? ''
  return /^\s*kind\s*=\s*["']([\w-]+)/m.exec(section)?.[1] ?? 'embedded'
}
