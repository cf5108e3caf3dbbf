// Shared implementation of the job control commands: selects jobs by id, name or filter, sends the
// signed requests, and waits a limited time for the hosts to respond.

import type { AskedRow, JobDetail } from '../../protocol/api/jobs.ts'
import { printedId } from '../../protocol/api/shown-state.ts'
import type { JobAction } from '../../protocol/rules/jobs/request.ts'
import { numberOption, type OptionTable } from '../base/arguments.ts'
import { printResult, wrap, type Context } from '../base/command.ts'
import { CommandFailure, exitCodes, usageFailure } from '../base/failure.ts'
import { jsonText, printable } from '../base/output.ts'
import { freshNonce, userName } from '../base/user-key.ts'
import { selectedJobs, stateOption, stateQuery, type Filter } from './job-filter.ts'
import { requestValue, withHome, type JobHome, type RequestParams } from './job-home.ts'
import { homeByUniqueName, resolveNames } from './job-lookup.ts'

export const filterOptions: OptionTable = {
  name: { kind: 'value', value: 'NAME', help: 'select unfinished jobs with this name' },
  user: { kind: 'value', short: 'u', value: 'NAME', help: 'select unfinished jobs of this user' },
  state: {
    kind: 'value',
    value: 'STATE',
    help: 'select jobs in this state: pending, running, held, ...',
  },
  site: { kind: 'value', value: 'SITE', help: 'select unfinished jobs with tasks at this site' },
  queue: { kind: 'value', short: 'q', value: 'NAME', help: 'select unfinished jobs in this queue' },
}

export const controlOptions: OptionTable = {
  operator: { kind: 'flag', help: "act as an operator of the home site, on any user's jobs" },
  wait: {
    kind: 'value',
    value: 'SECONDS',
    help: 'time to wait for the sites to respond (default: 10)',
  },
}

function filterOf({ args }: Context): Filter {
  return {
    name: args.value('name'),
    user: args.value('user'),
    state: stateOption(args),
    site: args.value('site'),
    queue: args.value('queue'),
  }
}

/**
 * Returns the jobs named on the command line or matched by the filter. Unless the filter specifies
 * a user, it matches only the caller's jobs.
 */
export async function selectJobs(context: Context, jobArgs: readonly string[]): Promise<string[]> {
  const filter = filterOf(context)
  const isFiltered = Object.values(filter).some((value) => value !== undefined)
  if (jobArgs.length > 0 && isFiltered) {
    throw usageFailure('specify either job ids or filter options, not both')
  }
  if (jobArgs.length > 0) return [...jobArgs]
  if (!isFiltered) throw usageFailure("expected a job id; run 'gridnode status' to list jobs")
  const user = filter.user ?? userName(context.terminal)
  const { name, state, site, queue } = filter
  const jobs = await selectedJobs(context, {
    state: 'open',
    user,
    name,
    ...stateQuery(state),
    site,
    queue,
  })
  return jobs.map(({ job }) => job)
}

interface ControlResult {
  readonly job: string
  readonly detail: string
  readonly sites: AskedRow['sites']
  readonly now: JobDetail
}

/** Sends a request for each job that the arguments or the filter options select. */
export async function runControl(
  context: Context,
  verb: JobAction,
  words: readonly string[],
  params: RequestParams = {},
  prepare?: ControlRequest['prepare'],
): Promise<number> {
  const selected = await selectJobs(context, words)
  if (selected.length > 0) {
    return sendControl(context, verb, selected, { params, prepare, isList: words.length !== 1 })
  }
  return printResult(context, [], () => 'no matching unfinished jobs\n')
}

/** Sends one request per job. A rejected request does not prevent the others. */
export async function sendControl(
  context: Context,
  verb: JobAction,
  selected: readonly string[],
  options: Partial<Pick<ControlRequest, 'params' | 'prepare' | 'check'>> & {
    readonly isList?: boolean
  } = {},
): Promise<number> {
  const { terminal, json } = context
  const { params = {}, prepare, check, isList = selected.length > 1 } = options
  const seconds = numberOption(context.args, 'wait', { min: 0, max: 99_999 }) ?? 10
  const untilMs = terminal.nowEpochMs() + seconds * 1_000
  const results: ControlResult[] = []
  let firstRefusal: CommandFailure | undefined
  for (const word of await resolveNames(context, selected, targetOf(verb))) {
    try {
      results.push(await requestOne(context, { verb, word, params, untilMs, prepare, check }))
      if (!json) await terminal.out.write(resultText(context, results.at(-1)!))
    } catch (error) {
      if (!(error instanceof CommandFailure) || error.exitCode !== exitCodes.failed) throw error
      firstRefusal ??= error
      if (selected.length > 1)
        await terminal.err.write(`job ${word}: ${printable(error.message)}\n`)
    }
  }
  const shown = isList ? results : results[0]
  if (json && results.length > 0) await terminal.out.write(jsonText(shown))
  if (firstRefusal && selected.length === 1) throw firstRefusal
  const isRefused = results.some(({ sites }) => sites.some(({ state }) => state === 'refused'))
  return firstRefusal || isRefused ? exitCodes.failed : exitCodes.done
}

function targetOf(verb: JobAction): { readonly state: 'open' | 'ended' } {
  return { state: verb === 'purge' ? 'ended' : 'open' }
}

interface ControlRequest {
  readonly verb: JobAction
  readonly word: string
  readonly params: RequestParams
  readonly untilMs: number
  /** Throws if the request must not be sent. */
  readonly check: ((home: JobHome) => Promise<void>) | undefined
  /** Runs before a request of the job's owner. */
  readonly prepare: ((home: JobHome) => Promise<void>) | undefined
}

async function requestOne(
  context: Context,
  { verb, word, params, untilMs, prepare, check }: ControlRequest,
): Promise<ControlResult> {
  const isOperator = context.args.flag('operator')
  const home = await homeByUniqueName(context, word, { ...targetOf(verb), isOperator })
  await check?.(home)
  if (!isOperator) await prepare?.(home)
  const nonce = freshNonce()
  const { tasks } = home.name
  const response = await requestValue(context, {
    site: home.site,
    job: home.job,
    verb,
    nonce,
    isOperator,
    params: { ...params, ...(tasks !== undefined && { tasks }) },
  })
  const now = await awaitSites(context, home, {
    now: withHome(response.job, home.site),
    nonce,
    untilMs,
  })
  return { job: home.job, detail: response.detail, sites: sitesOf(now, nonce), now }
}

function sitesOf(job: JobDetail, nonce: string): AskedRow['sites'] {
  return job.asked?.find((row) => row.nonce === nonce)?.sites ?? []
}

/** Polls the job until every site has responded or the timeout expires. */
async function awaitSites(
  context: Context,
  home: JobHome,
  { now, nonce, untilMs }: { now: JobDetail; nonce: string; untilMs: number },
): Promise<JobDetail> {
  const { terminal } = context
  const isOpen = (job: JobDetail): boolean =>
    sitesOf(job, nonce).some(({ state }) => state === 'sent')
  let latest = now
  for (let pauseMs = 50; isOpen(latest) && terminal.nowEpochMs() < untilMs; pauseMs *= 2) {
    await terminal.sleep(Math.min(1_000, pauseMs))
    latest = await home.status()
  }
  return latest
}

function resultText(context: Context, { now, detail, sites }: ControlResult): string {
  const width = Math.min(context.terminal.out.columns(), 100)
  const lines = wrap(`job ${printedId(now, context.terminal.out)} ${printable(detail)}`, width)
  for (const { site, tasks, state, words } of sites) {
    const which = `tasks ${tasks} at ${site}`
    const text =
      state === 'refused'
        ? `${which}: refused: ${words}`
        : state === 'sent'
          ? `${which}: no response yet; the request is retried until the site responds`
          : state === 'void'
            ? `${which}: ${words}`
            : undefined
    if (text === undefined) continue
    lines.push(...wrap(printable(text), width - 2).map((line) => `  ${line}`))
  }
  return `${lines.join('\n')}\n`
}
