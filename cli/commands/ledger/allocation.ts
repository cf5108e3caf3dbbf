// `gridnode billing allocation`: lists, sets and removes the dated allocations of projects and users.

import type {
  AllocationChange,
  AllocationName,
  AllocationsPage,
  DatedAllocation,
} from '../../../protocol/api/users.ts'
import { amountText, roundedCredits } from '../../../protocol/base/amount-text.ts'
import { exhaustionActions } from '../../../protocol/rules/jobs/users/allowance.ts'
import { creditsArgument } from '../../base/argument-values.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { failure, usageFailure } from '../../base/failure.ts'
import { itemTable, printable } from '../../base/output.ts'
import { hangingText } from '../../submit/notes.ts'

const settings = {
  amount: { kind: 'value', value: 'CREDITS', help: 'set: the total' },
  start: { kind: 'value', value: 'DATE', help: "set: the first day, in the site's time zone" },
  end: { kind: 'value', value: 'DATE', help: 'set: the last day, inclusive' },
  add: { kind: 'flag', help: 'set: add a further grant, with its own amount and dates' },
  member: {
    kind: 'list',
    value: 'MEMBER',
    help: 'set: USER, USER@SITE, %GROUP or claim:GROUP; repeat it to name all members',
  },
  'per-user-limit': {
    kind: 'value',
    value: 'CREDITS',
    help: 'set: the limit of each member, or none',
  },
  'on-exhaustion': {
    kind: 'value',
    value: 'ACTION',
    help: 'set: stop (default), deprioritize or warn',
  },
  overdraft: { kind: 'value', value: 'CREDITS', help: 'set: with deprioritize (default: a tenth)' },
} as const

const options = {
  project: { kind: 'value', value: 'PROJECT', help: "select this project's allocation" },
  user: { kind: 'value', value: 'USER', help: "select this user's personal allocation" },
  ...settings,
  reason: { kind: 'value', value: 'TEXT', help: 'reason recorded in the admin log' },
} as const

export const allocation: Command = {
  usage: ['[list] [options]', 'show [options]', 'set [options]', 'remove [options]'],
  about:
    'Manages dated allocations: a total that a project or user may spend between two dates. ' +
    "'set' creates one, or changes the given values and keeps the spending. A later --start " +
    "renews it: on that day, spending begins at zero. 'remove' ends it immediately. " +
    'Administrators only.',
  options,
  notes:
    'Jobs wait for the start. After the end or a removal, new jobs are rejected, placed tasks ' +
    'finish, and pending jobs expire after 7 days. A project or user with a section in the ' +
    'configuration can be changed only there.',
  examples: [
    [
      'gridnode billing allocation set --project physics --amount 5000 --start 2027-01-01 --end 2027-12-31 --member %physics',
      'grant an allocation',
    ],
    ['gridnode billing allocation set --project physics --end 2028-03-31', 'extend it'],
    ['gridnode billing allocation', 'list all dated allocations'],
  ],
  run: runAllocation,
}

const subcommands = new Map([
  ['list', { run: list, takes: [] }],
  ['show', { run: show, takes: ['project', 'user'] }],
  ['set', { run: set, takes: Object.keys(options) }],
  ['remove', { run: remove, takes: ['project', 'user', 'reason'] }],
])

async function runAllocation(context: Context): Promise<number> {
  const { words, given } = context.args
  const action = words.join(' ') || 'list'
  const subcommand = subcommands.get(action)
  if (!subcommand) {
    throw usageFailure(
      `expected list, or show, set or remove with --project or --user, got '${action}'`,
    )
  }
  const extra = given.find(({ name }) => name in options && !subcommand.takes.includes(name))
  if (extra) throw usageFailure(`--${extra.name} does not apply to 'billing allocation ${action}'`)
  return subcommand.run(context)
}

/** Reads `--project` or `--user`. */
export function payerOption({ args }: Context): AllocationName {
  const [user, project] = [args.value('user'), args.value('project')]
  if ((user === undefined) === (project === undefined))
    throw usageFailure('expected either --user or --project')
  return { payer: user === undefined ? 'project' : 'user', name: user ?? project! }
}

async function list(context: Context): Promise<number> {
  const rows: DatedAllocation[] = []
  for (let after: string | undefined = ''; after !== undefined;) {
    const page: AllocationsPage = await context
      .client()
      .call('GET /v1/allocations', { query: { after } })
    rows.push(...page.allocations)
    after = page.next
  }
  return printResult(context, rows, () =>
    rows.length === 0
      ? "no dated allocations; 'gridnode billing project' lists recurring ones\n"
      : itemTable(context, rows, [
          {
            title: 'NAME',
            shrinkTo: 12,
            cell: ({ payer, name }) => (payer === 'user' ? `user ${name}` : name),
          },
          { title: 'STATE', cell: ({ state }) => state },
          { title: 'START', cell: ({ start }) => start },
          { title: 'END', cell: ({ end }) => end },
          { title: 'TOTAL', align: 'right', cell: (row) => roundedCredits(totalOf(row)) },
          { title: 'SPENT', align: 'right', cell: ({ spent }) => roundedCredits(spent) },
          {
            title: 'LEFT',
            align: 'right',
            cell: ({ left }) => (left === undefined ? '-' : roundedCredits(left)),
          },
        ]),
  )
}

async function find(context: Context, query: AllocationName): Promise<DatedAllocation | undefined> {
  return (await context.client().call('GET /v1/allocations', { query })).allocations[0]
}

async function show(context: Context): Promise<number> {
  const who = payerOption(context)
  const row = await find(context, who)
  if (!row) throw failure('not_found', `${who.payer} ${who.name} has no dated allocation`)
  return printResult(context, row, () => `${row.payer} ${row.name}\n${detailsOf(context, row)}`)
}

async function set(context: Context): Promise<number> {
  const { args } = context
  const who = payerOption(context)
  const known = await find(context, who)
  const base = known?.renewal && known.renewal.start === args.value('start') ? known.renewal : known
  const required = known
    ? args.flag('add')
      ? ['amount', 'start', 'end']
      : []
    : ['amount', 'start', 'end', ...(who.payer === 'project' ? ['member'] : [])]
  const missing = required.filter((option) => !args.given.some(({ name }) => name === option))
  if (missing.length > 0) {
    throw usageFailure(
      known
        ? `--add requires --${missing.join(', --')}`
        : `${who.payer} ${who.name} has no dated allocation; a new one requires --${missing.join(', --')}`,
    )
  }
  const action = args.value('on-exhaustion') ?? base?.onExhaustion ?? 'stop'
  const onExhaustion = exhaustionActions.find((one) => one === action)
  if (!onExhaustion)
    throw usageFailure(`--on-exhaustion: expected stop, deprioritize or warn, got '${action}'`)
  const credits = (option: string): string | undefined =>
    args.value(option) === undefined ? undefined : creditsArgument(args.value(option))
  const body = {
    ...who,
    amount: credits('amount') ?? base!.amount,
    start: args.value('start') ?? base!.start,
    end: args.value('end') ?? base!.end,
    members: args.list('member').length > 0 ? args.list('member') : known?.members,
    perUserLimit:
      args.value('per-user-limit') === 'none'
        ? undefined
        : (credits('per-user-limit') ?? known?.perUserLimit),
    onExhaustion,
    ...(args.flag('add') && { add: 1 }),
    overdraft: credits('overdraft') ?? (action === 'deprioritize' ? base?.overdraft : undefined),
    reason: args.value('reason'),
  }
  return printChange(context, 'set', await context.client().call('PUT /v1/allocations', { body }))
}

async function remove(context: Context): Promise<number> {
  const body = { ...payerOption(context), reason: context.args.value('reason') }
  return printChange(
    context,
    'removed',
    await context.client().call('POST /v1/allocations/remove', { body }),
  )
}

async function printChange(
  context: Context,
  verb: string,
  change: AllocationChange,
): Promise<number> {
  const { changed, allocation: row, notes } = change
  const what = `the allocation of ${row.payer} ${row.name}`
  const columns = context.terminal.out.columns()
  return printResult(context, change, () =>
    changed
      ? `${verb} ${what}\n${detailsOf(context, row)}` +
        notes.map((note) => hangingText(`note: ${printable(note)}`, columns)).join('')
      : `${what} is unchanged\n`,
  )
}

function totalOf({ amount, toppedUp }: DatedAllocation): bigint {
  return BigInt(amount) + BigInt(toppedUp)
}

function detailsOf({ terminal }: Context, row: DatedAllocation): string {
  const { renewal, toppedUp, left, perUserLimit, overdraft } = row
  const facts = {
    dates: `${row.start} to ${row.end} (${row.state})`,
    total:
      amountText(totalOf(row)) +
      (toppedUp === '0' ? '' : `, including top-ups of ${amountText(toppedUp)}`),
    grants: row.grants
      ?.map((one) => `${amountText(one.amount)} from ${one.start} to ${one.end} (${one.state})`)
      .join('; '),
    spent: amountText(row.spent),
    reserved: amountText(row.held),
    left: left && amountText(left),
    'if spent': row.onExhaustion + (overdraft ? `, overdraft ${amountText(overdraft)}` : ''),
    members: row.payer === 'project' && (row.members.join(', ') || 'none'),
    'per user': perUserLimit && amountText(perUserLimit),
    renewal: renewal && `${amountText(renewal.amount)} from ${renewal.start} to ${renewal.end}`,
    source: row.source === 'config' && "the site's configuration",
  }
  return Object.entries(facts)
    .map(([label, value]) =>
      value ? hangingText(`  ${label.padEnd(10)}${printable(value)}`, terminal.out.columns()) : '',
    )
    .join('')
}
