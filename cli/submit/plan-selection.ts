// Takes a plan of a quote with a job: finds the quote or makes one and asks, signs what the plan
// says beside the job [QUOTE-5], and tells what has changed when it cannot be had any more.

import type { JobDetail } from '../../node/http/api/jobs.ts'
import type { PlanRow, QuoteResponse } from '../../node/http/api/quotes.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { unshape } from '../../protocol/base/shape.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { formatCredits, type Microcredits } from '../../protocol/base/units.ts'
import type { JobChange } from '../../protocol/rules/jobs/request.ts'
import { quoteKey } from '../../protocol/rules/market/quote-key.ts'
import { beginText } from '../../protocol/scripts/explain-rows.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { OptionTable } from '../base/arguments.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure, usageFailure } from '../base/failure.ts'
import type { Keyboard } from '../base/terminal.ts'
import { typedTimes } from './constraints.ts'
import { noPlan, plansText, sizeText, type QuotedJob } from './quote-text.ts'

export const choiceOptions: OptionTable = {
  choose: { kind: 'flag', help: 'show what it would cost and when it would be done, and ask' },
  take: { kind: 'value', value: 'N', help: "take this plan of 'gridnode quote', or run nothing" },
}

export interface Choice {
  readonly plan: PlanRow
  /** From the submission on. */
  readonly doneInMs: number
  /** To be signed with the job. */
  readonly change: JobChange
}

const settleMs = 200
const settleTries = 600

/** The times of a job as they were typed, so that a plan is taken only for the same begin. */
export function quotedTimes(options: JobOptions): string {
  const times = typedTimes(options)
  return options.begin ? `${times}; from ${beginText(options.begin)}` : times
}

export function askQuote(
  context: Context,
  { document, wishes, times }: QuotedJob,
): Promise<QuoteResponse> {
  return context.client().post<QuoteResponse>('/v1/quotes', {
    job: unshape(document),
    wishes: unshape(wishes),
    ...(times !== '' && { times }),
  })
}

/** The plan that the options of `submit` choose; undefined: none is to be chosen. */
export async function choiceOf(context: Context, job: QuotedJob): Promise<Choice | undefined> {
  const { args } = context
  const number = args.value('take')
  if (!args.flag('choose') && number === undefined) return undefined
  if (args.flag('choose') && number !== undefined) {
    throw usageFailure('--choose asks which plan, --take says it: give one of them')
  }
  const {
    plan,
    madeEpochMs,
    beginsEpochMs = madeEpochMs,
  } = number === undefined ? await planAsked(context, job) : await planNamed(context, job, number)
  const sites = plan.sites.map(({ site }) => site as SiteName)
  const budget = BigInt(plan.atMost) as Microcredits
  const doneInMs = plan.doneEpochMs - madeEpochMs
  // A site may have a slot less for a moment.
  const whole = Math.ceil(((plan.doneEpochMs - beginsEpochMs) / 1_000) * 1.05) + 60
  return { plan, doneInMs, change: { sites, budget, whole } }
}

interface Meant extends Pick<QuoteResponse, 'madeEpochMs' | 'beginsEpochMs'> {
  readonly plan: PlanRow
}

async function planNamed(context: Context, job: QuotedJob, number: string): Promise<Meant> {
  const path = `/v1/quotes/${quoteKey(job.document, job.wishes, job.times)}` as const
  const kept = context.client().get<QuoteResponse>(path)
  const answer = await kept.catch((error: unknown) => {
    if (!(error instanceof CommandFailure) || error.code !== 'not_found') throw error
    throw failure('no_quote', `${error.message}: ${sameCommand(context, 'quote')}`)
  })
  const plan = planOf(answer.plans, number)
  if (plan) return { ...answer, plan }
  throw usageFailure(`--take: expected ${rangeText(answer.plans)}, got '${number}'`)
}

function rangeText(plans: readonly PlanRow[]): string {
  return plans.length === 1 ? '1' : `1 to ${plans.length}`
}

function planOf(plans: readonly PlanRow[], number: string): PlanRow | undefined {
  return /^[0-9]{1,3}$/.test(number)
    ? plans.find((plan) => plan.number === Number(number))
    : undefined
}

async function planAsked(context: Context, job: QuotedJob): Promise<Meant> {
  const {
    terminal: { keyboard, err },
  } = context
  if (!keyboard?.tty) {
    throw usageFailure(
      '--choose asks a question, and stdin is no terminal: ' +
        `${sameCommand(context, 'quote')}, then submit --take N`,
    )
  }
  const answer = await askQuote(context, job)
  const best = answer.plans.find((plan) => plan.best) ?? answer.plans[0]
  if (!best) throw noPlan(job, answer)
  // On stderr, as all questions: what is printed may go into a file.
  await err.write(`${sizeText(job.document, answer.tasks)}\n${plansText(context, answer, false)}`)
  const question = `Which? [${best.number}] `
  await err.write(question)
  for await (const line of linesOf(keyboard)) {
    const plan = line.trim() === '' ? best : planOf(answer.plans, line.trim())
    if (plan) return { ...answer, plan }
    await err.write(`expected ${rangeText(answer.plans)}; Ctrl-C submits nothing\n${question}`)
  }
  throw failure('not_chosen', 'nothing was chosen, nothing is submitted')
}

/** What a person types, line by line, until the input ends. */
async function* linesOf(keyboard: Keyboard): AsyncIterable<string> {
  let [typed, isOver] = ['', false]
  let wake = (): void => undefined
  const stop = keyboard.onBytes(
    (bytes) => {
      typed += Buffer.from(bytes).toString()
      wake()
    },
    () => {
      isOver = true
      wake()
    },
  )
  try {
    for (;;) {
      const end = typed.indexOf('\n')
      if (end >= 0) {
        yield typed.slice(0, end)
        typed = typed.slice(end + 1)
      } else if (isOver) return
      else await new Promise<void>((resolve) => (wake = resolve))
    }
  } finally {
    stop()
  }
}

/** Waits for the first round, which decides whether the plan can still be had. */
export async function settleChoice(
  context: Context,
  job: string,
  asked: QuotedJob & { readonly choice: Choice },
): Promise<void> {
  for (let tries = 0; tries < settleTries; tries++) {
    const { state, note } = await context.client().get<JobDetail>(`/v1/jobs/${job}`)
    if (state === 'expired') throw await costlier(context, asked, note)
    if (state !== 'auctioning') return
    await context.terminal.sleep(settleMs)
  }
}

/** The failure that tells what has changed since the quote, and the command for the new plan. */
async function costlier(
  context: Context,
  { choice: { plan }, ...job }: QuotedJob & { readonly choice: Choice },
  note: string,
): Promise<Error> {
  const answer = await askQuote(context, job)
  const names = plan.sites.map(({ site }) => site)
  const same = answer.plans.find(
    ({ sites }) => sites.map(({ site }) => site).join(' ') === names.join(' '),
  )
  const gone = answer.sites.find(({ site, verdict }) => verdict !== 'bid' && names.includes(site))
  const isCostlier = same && BigInt(same.atMost) > BigInt(plan.atMost)
  const why = isCostlier
    ? `${names.join(' and ')} now ask${names.length === 1 ? 's' : ''} ` +
      `${formatCredits(BigInt(same.atMost))}, you chose ${formatCredits(BigInt(plan.atMost))}`
    : gone
      ? `${gone.site} does not bid now: ${gone.detail ?? gone.reason ?? gone.verdict}`
      : undefined
  const next = same ?? answer.plans.find(({ best }) => best) ?? answer.plans[0]
  const command = next && sameCommand(context, 'submit', ['--take', String(next.number)])
  // The job's note says itself that nothing ran.
  const text = why === undefined ? `${note}.` : `${why}. Nothing ran, nothing is charged.`
  return failure(
    'dearer',
    text + (command === undefined ? '' : ` ${same ? 'To take it' : 'Another plan'}: ${command}`),
  )
}

/** Options that the other command does not have, or that `suggest` adds itself. */
const left = {
  submit: new Set(['take', 'choose', 'all', 'dir', 'json']),
  quote: new Set(['take', 'choose', 'dir', 'json', 'wait', 'fetch', 'quiet']),
}

/** What was typed, as another command and with other options. */
export function sameCommand(
  { args, suggest }: Context,
  verb: 'quote' | 'submit',
  more: readonly string[] = [],
): string {
  const said = args.given
    .filter(({ name }) => !left[verb].has(name))
    .flatMap(({ name, value }) =>
      value === undefined ? [`--${name}`] : [`--${name}`, shellWord(value)],
    )
  const work = args.rest === undefined ? args.words : ['--', ...args.rest]
  return suggest(verb, ...more, ...said, ...work.map(shellWord))
}
