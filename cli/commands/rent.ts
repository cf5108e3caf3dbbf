// `gridnode rent`: searches for starts at which sites have machines free, and reserves one of them.

import type { RentalPlan } from '../../protocol/api/quotes.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { amountText } from '../../protocol/base/amount-text.ts'
import { rangesSize } from '../../protocol/base/ranges.ts'
import { unshape } from '../../protocol/base/shape.ts'
import { rentalMachinesMax, rentalSitesMax } from '../../protocol/rules/jobs/constraints.ts'
import { piecesOf } from '../../protocol/rules/market/locality/pieces.ts'
import { noDirectives } from '../../protocol/scripts/directives.ts'
import type { OptionName } from '../../protocol/scripts/options/option-table.ts'
import { numberOption, type OptionTable } from '../base/arguments.ts'
import { underHeading, type Command, type Context } from '../base/command.ts'
import { exitCodes, failure, usageFailure } from '../base/failure.ts'
import { inLocalTime, jsonText, printable } from '../base/output.ts'
import { allowanceText } from '../jobs/allowance-text.ts'
import { mergedOptions, readWorkOrFail, type Work } from '../submit/job-script.ts'
import { hangingText } from '../submit/notes.ts'
import { jobOptionTable, showingOnly } from '../submit/option-help.ts'
import { promptForNumber, rangeText, sameCommand } from '../submit/plan-selection.ts'
import { printNotes } from '../submit/preflight.ts'
import { checkedJob, prepareJob, printDraft } from '../submit/prepared-job.ts'
import { book, type Booked } from '../submit/rentals/booking.ts'
import {
  checkMachines,
  rejectedOptions,
  rentalNotices,
  rentalRequest,
  startRange,
  typedRange,
} from '../submit/rentals/rental-request.ts'
import { noRental, planText, tableText, type Search } from '../submit/rentals/rental-table.ts'
import { watchJob } from './jobs/watch.ts'

/** The help of the options of `submit` that have another meaning or default here. */
const helpForRentals: Readonly<Record<string, string>> = {
  name: 'job name, at most 128 bytes (default: rental)',
  each: 'rent one machine per local or s3:// match, whose path is in $GRIDNODE_INPUT',
  cores: 'cores per machine (default: 1)',
  memory: 'memory per machine (default: 1GiB)',
  walltime: 'length of the rental: 90s, 2h (default: 1h)',
  gpus: 'GPUs per machine',
  out: 'files to return (default: new and changed files)',
  begin: "earliest start: now+2hours, 'fri 16:00', 2030-01-20T12:00+01:00 (default: now)",
  'start-by': 'latest start; it may equal --begin',
  'start-within': 'latest start, counted from --begin (default: 7d)',
  notify:
    "as for 'gridnode submit', and ending (10 minutes before the end); default: start,ending,end",
} satisfies Partial<Record<OptionName, string>>

const options: OptionTable = {
  ...underHeading('Machines', {
    machines: {
      kind: 'value',
      value: 'N',
      help: `number of machines, 1 to ${rentalMachinesMax} (default: 1); they are the tasks 0 to N-1`,
    },
    at: {
      kind: 'list',
      value: 'SITE=N',
      help: `rent N machines at this site, numbered in this order (up to ${rentalSitesMax} times)`,
    },
  }),
  ...Object.fromEntries(
    Object.entries(jobOptionTable)
      .filter(([name]) => !Object.hasOwn(rejectedOptions, name))
      .map(([name, spec]) => [name, { ...spec, help: helpForRentals[name] ?? spec.help }]),
  ),
  take: { kind: 'value', value: 'N', help: 'book line N of the table without prompting' },
  wait: { kind: 'flag', short: 'w', help: "show progress and exit with the rental's exit code" },
  fetch: { kind: 'value', value: 'DIR', help: 'wait, then download the results into DIR' },
  'dry-run': { kind: 'flag', help: 'print the job document without contacting any site' },
  quiet: { kind: 'flag', short: 'q', help: 'print only the id of the rental' },
}

const commonOptions = [
  'machines',
  'at',
  'name',
  'cores',
  'memory',
  'walltime',
  'gpus',
  'in',
  'image',
  'out',
  'begin',
  'sites',
  'take',
]

export const rent: Command = {
  usage: ['[options]', '[options] SCRIPT [args...]', '[options] -- COMMAND [args...]'],
  about:
    'Rents machines for a fixed time, at one site or at several that start together. It shows a ' +
    'table of possible starts with their prices, prompts for a line, and waits until the sites ' +
    'have confirmed it. A rental is a job, and each machine is one of its tasks. The machines run ' +
    "SCRIPT or COMMAND, or sleep so that you can use 'gridnode job shell' and 'gridnode job exec'.",
  options: showingOnly(commonOptions, options),
  rejectedOptions,
  stopAtWord: true,
  examples: [
    [
      'gridnode rent --machines 4 --cores 4 --walltime 8h --begin 18:00',
      'compare offers from 18:00 on, and select one',
    ],
    [
      'gridnode rent --at b.example=2 --at c.example=2 --take 1 coupled.sh',
      'run a script at two sites, from their first common start',
    ],
    ['gridnode job shell 41cb --task 2', 'open a shell on a machine once the rental has begun'],
  ],
  notes:
    'AT MOST is the amount that is reserved; the charge cannot exceed it. A machine is charged from ' +
    "the start until its script ends, the time is over or you run 'gridnode cancel'. Cancelling " +
    'before the start is free. Ctrl-C during the booking cancels the rental.',
  advanced: {
    notes:
      'Without --take ' +
      'and without a terminal, or with --json, only the table is printed. For ten minutes, --take ' +
      'then refers to that table, and fails if the line is no longer available.\n\nExit codes: 0 ' +
      'the rental is confirmed; 1 nothing is rented, also if only the table was printed; 2 usage ' +
      'error; 3 the daemon is not running; 130 interrupted.',
  },
  run: runRent,
}

/** The walltime ends the machine. */
const sleepScript = '#!/bin/sh\nexec sleep 2147483647\n'

async function runRent(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const take = numberOption(args, 'take', {})
  const work = { ...(await workOf(context)), fallbackName: 'rental' }
  const layers = await mergedOptions(context, work.directives)
  const request = rentalRequest(args, work.directives, layers)
  const { at } = request
  // Reports invalid times before the inputs are read.
  startRange(request, terminal.nowEpochMs())
  const isDry = args.flag('dry-run')
  if (isDry && take !== undefined) throw usageFailure('--dry-run and --take are mutually exclusive')
  const notifies = !isDry && (await context.client().call('GET /v1/info')).tellsOwners === true
  const merged = { ...(notifies && { notify: rentalNotices }), ...request.options }
  const prepared = await prepareJob(context, {
    work,
    layers: { ...layers, merged },
    command: { name: 'rent', options },
  })
  try {
    const { array } = prepared.options
    checkMachines(request, array ? rangesSize(array.tasks) : 1)
    if (isDry) return await printDraft(context, prepared)
    const { user, document, notes } = await checkedJob(context, prepared)
    // The table shows the cost, and postJob has its own note.
    const redundant = ['budget_raised', 'budget_limited', 'no_notifications']
    await printNotes(
      context,
      notes.filter(({ code }) => !redundant.includes(code)),
    )
    const { earliestEpochMs, latestEpochMs } = startRange(request, terminal.nowEpochMs())
    const dataList = prepared.data?.list
    const pieces = piecesOf({ ...prepared.snapshot, dataList, owner: document.key })
    const search = async (line?: number): Promise<Search> => {
      const quote = await context.client().call('POST /v1/quotes/rental', {
        body: {
          job: unshape(document),
          wishes: unshape(prepared.constraints ?? {}),
          times: typedRange(request),
          ...(pieces && { pieces }),
          begin_ms: earliestEpochMs,
          start_by_ms: latestEpochMs,
          machines: at,
          take: line,
        },
      })
      return { document, at, earliestEpochMs, latestEpochMs, quote }
    }
    let found = await search(take)
    let plan = take === undefined ? await offer(context, found) : planNumbered(found, take)
    while (plan) {
      const booked = await book(context, { prepared, document, user, plan, at })
      if (booked.kind === 'confirmed')
        return await finish(context, booked, { plan, user: user.name })
      const taken = `line ${plan.number} is no longer available: ${booked.why}`
      if (json) throw failure('taken', taken)
      await terminal.err.write(`${printable(inLocalTime(taken, terminal.nowEpochMs()))}\n`)
      found = await search()
      plan = await offer(context, found)
    }
    return exitCodes.failed
  } finally {
    prepared.data?.localImage?.close()
  }
}

function workOf(context: Context): Promise<Work> | Work {
  const { args, terminal } = context
  if (args.words.length > 0 || args.rest || args.value('template') !== undefined) {
    return readWorkOrFail(context, 'rent')
  }
  return {
    script: sleepScript,
    isUtf8: true,
    args: [],
    fallbackName: '',
    scriptDirectory: terminal.cwd,
    directives: noDirectives,
  }
}

function planNumbered(search: Search, number: number): RentalPlan {
  const { plans } = search.quote
  if (plans.length === 0) throw noRental(search)
  const plan = plans[number - 1]
  if (plan) return plan
  throw usageFailure(`--take: expected ${rangeText(plans)}, got '${number}'`)
}

/** Shows the table. Returns the line that the user selects, or undefined if there is no prompt. */
async function offer(context: Context, search: Search): Promise<RentalPlan | undefined> {
  const { args, terminal, json } = context
  const { keyboard, out, err } = terminal
  const { plans } = search.quote
  if (json) await out.write(jsonText(search.quote))
  if (plans.length === 0) throw noRental(search)
  if (json) return undefined
  if (keyboard?.tty && args.value('take') === undefined) {
    // Prompts go to stderr, because stdout may be redirected to a file.
    await err.write(tableText(context, search, err))
    const plan = await promptForNumber(keyboard, err, { plans, prompt: 'Which? [1] ' })
    if (plan) return plan
    throw failure('not_chosen', 'no line selected; nothing is rented')
  }
  const sink = args.flag('quiet') ? err : out
  await sink.write(tableText(context, search, sink))
  await err.write(
    `nothing is rented; to book a line: ${sameCommand(context, 'rent', ['--take', '1'])}\n`,
  )
  return undefined
}

async function finish(
  context: Context,
  { response, detail }: Extract<Booked, { kind: 'confirmed' }>,
  { plan, user }: { readonly plan: RentalPlan; readonly user: string },
): Promise<number> {
  const { args, terminal, json, style } = context
  const { job, allowance } = response
  const [quiet, fetchInto] = [args.flag('quiet'), args.value('fetch')]
  const waits = args.flag('wait') || fetchInto !== undefined
  if (json) {
    const { sites, atMost } = plan
    const result = { ...response, rental: detail.rental, sites, atMost }
    await terminal.out.write(waits ? '' : jsonText(result))
  } else if (quiet) await terminal.out.write(`${job}\n`)
  else {
    await terminal.out.write(
      hangingText(
        `rental ${style.bold(jobLabel(response))} is confirmed: ${planText(plan, terminal.nowEpochMs())}; ` +
          `${amountText(BigInt(plan.atMost))} reserved`,
        terminal.out.columns(),
      ) + (allowance ? `  ${allowanceText(allowance, user)}\n` : ''),
    )
  }
  return waits
    ? watchJob(context, { job, label: jobLabel(response), fetchInto, announce: json, quiet })
    : exitCodes.done
}
