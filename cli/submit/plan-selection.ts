// Submits a job with a plan from a quote. It looks up the quote or prompts the user, signs the
// plan's terms with the job [QUOTE-5], and reports what has changed if the plan is no longer
// available.

import type { PlanRow, QuoteResponse } from '../../protocol/api/quotes.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { unshape } from '../../protocol/base/shape.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { formatCredits, type Microcredits } from '../../protocol/base/units.ts'
import type { JobChange } from '../../protocol/rules/jobs/request.ts'
import { quoteKey } from '../../protocol/rules/market/quote-key.ts'
import { beginText } from '../../protocol/scripts/options/begin-time.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { OptionTable } from '../base/arguments.ts'
import type { Context } from '../base/command.ts'
import { failure, hasCode, usageFailure } from '../base/failure.ts'
import type { Keyboard, Sink } from '../base/terminal.ts'
import { noPlan, plansText, sizeText, type QuotedJob } from './quote-text.ts'

export const choiceOptions: OptionTable = {
  choose: {
    kind: 'flag',
    help: 'show the cost and completion time of each plan, and prompt for one',
  },
  take: {
    kind: 'value',
    value: 'N',
    help: "use plan N of 'gridnode quote'; fail if it is no longer available",
  },
}

export interface Choice {
  readonly plan: PlanRow
  /** Measured from the time of submission. */
  readonly doneInMs: number
  /** The constraints to sign with the job. */
  readonly change: JobChange
}

interface Numbered {
  readonly number: number
}

const settleMs = 200
const settleTries = 600

/**
 * Returns the job's times as specified, or '' if there are none. The form is stable across runs of a
 * command, and a plan is valid only for the same begin time.
 */
export function quotedTimes({ deadline, startBy, begin }: JobOptions): string {
  const limits = [deadline, startBy].map((time) => (time ? beginText(time) : 'any time'))
  const times = deadline || startBy ? limits.join(', ') : ''
  return begin ? `${times}; from ${beginText(begin)}` : times
}

export function requestQuote(
  context: Context,
  { document, constraints, times, pieces }: QuotedJob,
): Promise<QuoteResponse> {
  return context.client().call('POST /v1/quotes', {
    body: {
      job: unshape(document),
      wishes: unshape(constraints),
      ...(times !== '' && { times }),
      ...(pieces && { pieces }),
    },
  })
}

/** Returns the plan selected by --choose or --take, or undefined if neither is given. */
export async function choiceOf(context: Context, job: QuotedJob): Promise<Choice | undefined> {
  const { args } = context
  const number = args.value('take')
  if (!args.flag('choose') && number === undefined) return undefined
  if (args.flag('choose') && number !== undefined) {
    throw usageFailure('--choose and --take are mutually exclusive')
  }
  const {
    plan,
    madeEpochMs,
    beginsEpochMs = madeEpochMs,
  } = number === undefined
    ? await promptForPlan(context, job)
    : await planNamed(context, job, number)
  const sites = plan.sites.map(({ site }) => site as SiteName)
  const budget = BigInt(plan.atMost) as Microcredits
  const doneInMs = plan.doneEpochMs - madeEpochMs
  // Adds a margin, because a site may briefly have one slot fewer.
  const whole = Math.ceil(((plan.doneEpochMs - beginsEpochMs) / 1_000) * 1.05) + 60
  return { plan, doneInMs, change: { sites, budget, whole } }
}

interface SelectedPlan extends Pick<QuoteResponse, 'madeEpochMs' | 'beginsEpochMs'> {
  readonly plan: PlanRow
}

async function planNamed(context: Context, job: QuotedJob, number: string): Promise<SelectedPlan> {
  const hash = quoteKey(job.document, job.constraints, job.times)
  const cached = context.client().call('GET /v1/quotes/:hash', { hash })
  const response = await cached.catch((error: unknown) => {
    if (!hasCode(error, 'not_found')) throw error
    throw failure('no_quote', `${error.message}: ${sameCommand(context, 'quote')}`)
  })
  const plan = planOf(response.plans, number)
  if (plan) return { ...response, plan }
  throw usageFailure(`--take: expected ${rangeText(response.plans)}, got '${number}'`)
}

export function rangeText(plans: readonly Numbered[]): string {
  return plans.length === 1 ? '1' : `1 to ${plans.length}`
}

function planOf<Plan extends Numbered>(plans: readonly Plan[], number: string): Plan | undefined {
  return /^[0-9]{1,3}$/.test(number)
    ? plans.find((plan) => plan.number === Number(number))
    : undefined
}

async function promptForPlan(context: Context, job: QuotedJob): Promise<SelectedPlan> {
  const {
    terminal: { keyboard, err },
  } = context
  if (!keyboard?.tty) {
    throw usageFailure(
      `--choose requires a terminal on standard input; run ${sameCommand(context, 'quote')}, ` +
        'then submit --take N',
    )
  }
  const response = await requestQuote(context, job)
  const best = response.plans.find((plan) => plan.best) ?? response.plans[0]
  if (!best) throw noPlan(job, response)
  // Prompts go to stderr, because stdout may be redirected to a file.
  await err.write(
    `${sizeText(job.document, response.tasks)}\n${plansText(context, response, false)}`,
  )
  const prompt = `Select a plan [${best.number}]: `
  const plan = await promptForNumber(keyboard, err, { plans: response.plans, prompt, best })
  if (plan) return { ...response, plan }
  throw failure('not_chosen', 'no plan selected; the job was not submitted')
}

/** Prompts until the user selects a plan; Enter selects `best`. Returns undefined at end of file. */
export async function promptForNumber<Plan extends Numbered>(
  keyboard: Keyboard,
  err: Sink,
  {
    plans,
    prompt,
    best = plans[0],
  }: { readonly plans: readonly Plan[]; readonly prompt: string; readonly best?: Plan },
): Promise<Plan | undefined> {
  await err.write(prompt)
  for await (const line of linesOf(keyboard)) {
    const plan = line.trim() === '' ? best : planOf(plans, line.trim())
    if (plan) return plan
    await err.write(`expected ${rangeText(plans)}; press Ctrl-C to abort\n${prompt}`)
  }
  return undefined
}

/** Yields lines of keyboard input until end of file. */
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

/** Waits for the first auction round, which determines whether the plan is still available. */
export async function settleChoice(
  context: Context,
  job: string,
  request: QuotedJob & { readonly choice: Choice },
): Promise<void> {
  for (let tries = 0; tries < settleTries; tries++) {
    const { state, note } = await context.client().call('GET /v1/jobs/:id', { id: job })
    if (state === 'expired') throw await planUnavailable(context, request, note)
    if (state !== 'auctioning') return
    await context.terminal.sleep(settleMs)
  }
}

/**
 * Creates an error that reports what has changed since the quote, with the command for a new plan.
 */
async function planUnavailable(
  context: Context,
  { choice: { plan }, ...job }: QuotedJob & { readonly choice: Choice },
  note: string,
): Promise<Error> {
  const response = await requestQuote(context, job)
  const names = plan.sites.map(({ site }) => site)
  const same = response.plans.find(
    ({ sites }) => sites.map(({ site }) => site).join(' ') === names.join(' '),
  )
  const withdrawn = response.sites.find(
    ({ site, verdict }) => verdict !== 'bid' && names.includes(site),
  )
  const isCostlier = same && BigInt(same.atMost) > BigInt(plan.atMost)
  const why = isCostlier
    ? `${names.join(' and ')} now charge${names.length === 1 ? 's' : ''} ` +
      `${formatCredits(BigInt(same.atMost))}, but the selected plan was ` +
      `${formatCredits(BigInt(plan.atMost))}`
    : withdrawn
      ? `${withdrawn.site} no longer bids: ` +
        `${withdrawn.detail ?? withdrawn.reason ?? withdrawn.verdict}`
      : undefined
  const next = same ?? response.plans.find(({ best }) => best) ?? response.plans[0]
  const command = next && sameCommand(context, 'submit', ['--take', String(next.number)])
  // The job's note already states that nothing ran.
  const text = why === undefined ? `${note}.` : `${why}. The job did not run and was not charged.`
  return failure(
    'dearer',
    text +
      (command === undefined
        ? ''
        : ` ${same ? 'To accept the new price' : 'Alternative plan'}: ${command}`),
  )
}

/** Options that the target command does not have, or that `suggest` adds itself. */
const omittedOptions = {
  submit: new Set(['take', 'choose', 'all', 'dir', 'json']),
  rent: new Set(['take', 'dir', 'json']),
  quote: new Set(['take', 'choose', 'dir', 'json', 'wait', 'fetch', 'quiet']),
}

/** Rebuilds the current command line as another command, with additional options. */
export function sameCommand(
  { args, suggest }: Context,
  command: keyof typeof omittedOptions,
  more: readonly string[] = [],
): string {
  const options = args.given
    .filter(({ name }) => !omittedOptions[command].has(name))
    .flatMap(({ name, value }) =>
      value === undefined ? [`--${name}`] : [`--${name}`, shellWord(value)],
    )
  const work = args.rest === undefined ? args.words : ['--', ...args.rest]
  return suggest(command, ...more, ...options, ...work.map(shellWord))
}
