// Finds a job by id or by name. An id takes precedence. Commands that only read a job take the
// newest of that name; all others refuse a name that could mean several jobs.

import type { JobSummary } from '../../protocol/api/jobs.ts'
import { jobLabel, shownState } from '../../protocol/api/shown-state.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { wrap, type Context } from '../base/command.ts'
import { hasCode, usageFailure } from '../base/failure.ts'
import { printable } from '../base/output.ts'
import { userName } from '../base/user-key.ts'
import { defaultUser } from './default-user.ts'
import { homeOf, type JobHome } from './job-home.ts'
import { jobName } from './job-name.ts'

interface Target {
  readonly isOperator?: boolean
  /** The jobs that the command applies to, which take precedence. Default: `open`. */
  readonly state?: 'open' | 'ended'
}

type Search = (name: string) => Promise<JobSummary | undefined>

const idPattern = /^([0-9a-f]{4,15}|[1-9][0-9]{0,2})($|[[@])/
const candidatesMax = 5

export async function homeByIdOrName(context: Context, word = ''): Promise<JobHome> {
  try {
    return await lookUp(context, word, (name) => newestNamed(context, name))
  } catch (error) {
    if (!hasCode(error, 'not_found') || !/^[1-9]\d{0,8}(_\d+)?$/.test(word)) throw error
    const { withSlurmState } = await import('./native/overflow-lookup.ts')
    // This machine may lack Slurm's commands.
    throw await withSlurmState(context, word, error).catch(() => error)
  }
}

/** For commands that change or enter a job. A name selects only among the caller's jobs. */
export function homeByUniqueName(
  context: Context,
  word = '',
  target: Target = {},
): Promise<JobHome> {
  return lookUp(context, word, (name) => onlyNamed(context, name, target), target.isOperator)
}

/** Replaces names with ids, so that a command rejects a wrong argument before it changes any job. */
export async function resolveNames(
  context: Context,
  words: readonly string[],
  target: Target = {},
): Promise<string[]> {
  const resolved: string[] = []
  for (const word of words) {
    const isId = word === '' || idPattern.test(word)
    const id = isId ? word : await withId(context, word, (name) => onlyNamed(context, name, target))
    if (id === undefined) throw notFound(word)
    jobName(id)
    resolved.push(id)
  }
  return resolved
}

async function lookUp(
  context: Context,
  word: string,
  search: Search,
  isOperator = false,
): Promise<JobHome> {
  try {
    return await homeOf(context, word, isOperator)
  } catch (error) {
    // A name such as "cafe" or "2026" is also a valid id prefix, so an unknown id may be a name.
    if (word === '' || !['usage', 'not_found'].some((code) => hasCode(error, code))) throw error
    const looksLikeId = idPattern.test(word)
    const id = await withId(context, word, search).catch((cause: unknown) => {
      throw looksLikeId && !hasCode(cause, 'usage') ? error : cause
    })
    if (id === undefined) throw looksLikeId ? error : notFound(word)
    return homeOf(context, id, isOperator)
  }
}

/** Turns `NAME` or `NAME[3-5]` into the same form with an id. A name may contain brackets. */
async function withId(context: Context, word: string, search: Search): Promise<string | undefined> {
  const whole = await search(word)
  const [, name, tasks] = /^(.+)(\[[^[\]]*\])$/.exec(word) ?? []
  if (whole) return whole.job
  // Slurm and the batch commands show an array task as `20_2`.
  if (/^[1-9]\d*_\d+$/.test(word)) {
    const { forwardedTask } = await import('./native/overflow-lookup.ts')
    return (await forwardedTask(context, word)) ?? `${word.replace('_', '[')}]`
  }
  if (name === undefined) return undefined
  const found = await search(name)
  return found && `${found.job}${tasks}`
}

async function newestNamed(context: Context, name: string): ReturnType<Search> {
  const user = context.args.value('user') ?? (await defaultUser(context))
  const query = { state: 'all', name, user, limit: 2 } as const
  const [newest, older] = await context.client().call('GET /v1/jobs', { query })
  if (older && !context.json) {
    const { err } = context.terminal
    const list = printable(context.suggest('status', '--all', '--name', shellWord(name)))
    const note = 'note: using the newest job of this name; to list all of them:'
    const isShort = wrap(`${note} ${list}`, err.columns()).length === 1
    await err.write(`${note}${isShort ? ' ' : '\n  '}${list}\n`)
  }
  return newest
}

async function onlyNamed(context: Context, name: string, target: Target): ReturnType<Search> {
  const user = userName(context.terminal)
  for (const state of [target.state ?? 'open', 'all'] as const) {
    const query = { state, name, user, limit: candidatesMax + 1 }
    const jobs = await context.client().call('GET /v1/jobs', { query })
    if (jobs.length === 0) continue
    if (jobs.length === 1) return jobs[0]
    const listed = jobs
      .slice(0, candidatesMax)
      .map((job) => `${jobLabel(job)} (${shownState(job)})`)
    const more = jobs.length > candidatesMax ? ' and more' : ''
    throw usageFailure(
      `several of your jobs are named '${name}': ${listed.join(', ')}${more}. Specify a job id.`,
    )
  }
  return undefined
}

function notFound(word: string): Error {
  return usageFailure(
    `job '${word}' not found: expected a job name, a job number, or ` +
      "at least the first 4 digits of a job id. 'gridnode status' lists the jobs.",
  )
}
