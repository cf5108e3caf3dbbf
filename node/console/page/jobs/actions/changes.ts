// Lists what `gridnode job alter` can change, and converts form input into the signed change. The daemon
// resolves times and dependencies, as it does for a new job.

import type { DraftResponse, Members, Value } from '../../../../../protocol/api/drafts.ts'
import type { JobDetail } from '../../../../../protocol/api/jobs.ts'
import { limits } from '../../../../../protocol/base/limits.ts'
import { ok } from '../../../../../protocol/base/outcome.ts'
import { unshape } from '../../../../../protocol/base/shape.ts'
import { formatDuration } from '../../../../../protocol/base/units.ts'
import { badValue, integerIn } from '../../../../../protocol/scripts/options/job-options.ts'
import {
  entriesOf,
  optionTable,
  readAlteration,
  type AlterableName,
} from '../../../../../protocol/scripts/options/option-table.ts'
import { clockText, credits } from '../../shared/format.ts'

export const changeGroups = ['Limits', 'Schedule', 'Placement', 'Name and mail'] as const

interface ChangeText {
  readonly group: (typeof changeGroups)[number]
  readonly label: string
  /** Returns the current value. */
  readonly now?: (job: JobDetail) => string | undefined
  readonly choices?: readonly string[]
  readonly expected?: string
  /** A valid value, shown as the placeholder and in the error message. */
  readonly example?: string
}

export interface Change extends ChangeText {
  /** Name of the `gridnode job alter` option. */
  readonly option: string
  readonly name: AlterableName | 'at-once'
}

const clock = (at: number | undefined): string | undefined =>
  at === undefined ? undefined : clockText(at)
const time = { group: 'Schedule', expected: 'a time', example: '16:00 or now+2hours' } as const

/** `at-once` is not a job option: a submission sets it as part of `--array`. */
const changeTexts: Readonly<Record<Change['name'], ChangeText>> = {
  name: { group: 'Name and mail', label: 'name', now: ({ name }) => name },
  priority: { group: 'Schedule', label: 'priority', expected: '0 to 2047' },
  walltime: {
    group: 'Limits',
    label: 'walltime',
    now: ({ walltimeSeconds }) => formatDuration(walltimeSeconds),
    expected: 'a duration',
    example: '90m or 1:30:00',
  },
  budget: {
    group: 'Limits',
    label: 'budget (cr)',
    now: ({ budget }) => credits(budget),
    expected: 'credits',
    example: '12.50',
  },
  'may-submit': {
    group: 'Name and mail',
    label: 'budget of child jobs (cr)',
    expected: 'credits',
    example: '50',
  },
  'at-once': { group: 'Limits', label: 'max concurrent tasks', expected: 'a number' },
  begin: { ...time, label: 'earliest start' },
  'start-by': { ...time, label: 'start by', now: ({ startByEpochMs }) => clock(startByEpochMs) },
  deadline: { ...time, label: 'deadline', now: ({ deadlineEpochMs }) => clock(deadlineEpochMs) },
  late: { group: 'Schedule', label: 'late tasks', choices: ['end', 'finish'] },
  after: {
    group: 'Schedule',
    label: 'dependencies',
    expected: 'a dependency',
    example: 'afterok:3f2a',
  },
  'at-most': {
    group: 'Limits',
    label: 'max price',
    expected: 'a price limit',
    example: 'core-hour=2',
  },
  sites: { group: 'Placement', label: 'sites', expected: 'comma-separated names' },
  'sites-max': {
    group: 'Placement',
    label: 'max sites',
    now: ({ sitesMax }) => sitesMax?.toString(),
    expected: '1 to 3',
  },
  require: {
    group: 'Placement',
    label: 'requirements',
    now: ({ requirements }) => requirements,
    expected: 'an expression',
  },
  queue: {
    group: 'Placement',
    label: 'queue',
    now: ({ queue }) => queue,
    expected: 'a queue name',
  },
  notify: {
    group: 'Name and mail',
    label: 'notify on',
    expected: 'events',
    example: 'end,fail,budget',
  },
  'notify-to': { group: 'Name and mail', label: 'mail address', expected: 'an address' },
}

export const changes: readonly Change[] = entriesOf(changeTexts).map(([name, text]) => ({
  ...text,
  name,
  option: name === 'at-once' ? name : (optionTable[name].alter?.name ?? name),
}))

interface Read {
  readonly change: Members
  /** Error messages by option; '' for errors that belong to no option. */
  readonly error: Readonly<Record<string, string>>
}

/** @param parseOptions has the daemon parse `submit` options, with times resolved to timestamps */
export async function readChange(
  typed: Readonly<Record<string, string>>,
  parseOptions: (
    options: Readonly<Record<string, string>>,
  ) => Promise<Pick<DraftResponse, 'wrong' | 'faults'> & { readonly fields?: Members }>,
): Promise<Read> {
  const change: Record<string, Value> = {}
  const error: Record<string, string> = {}
  const unparsed: Record<string, string> = {}
  const resolvedFields: string[] = []
  for (const { option, name, expected, example } of changes) {
    const text = (typed[option] ?? '').trim()
    if (text === '') continue
    const read = name === 'at-once' ? readAtOnce(text) : readAlteration(name, text)
    if (!read.ok) {
      error[option] = example ? `expected ${expected} such as ${example}` : read.refusal.detail
    } else if (read.value.change) Object.assign(change, unshape(read.value.change))
    else if (name !== 'at-once') {
      unparsed[name] = text
      resolvedFields.push(optionTable[name].stored!.field)
    }
  }
  if (resolvedFields.length === 0) return { change, error }
  const { wrong: refused, faults, fields = {} } = await parseOptions(unparsed)
  for (const field of resolvedFields) {
    if (fields[field] !== undefined) change[field] = fields[field]
  }
  if ('after' in unparsed) change['after_any'] = fields['after_any'] ?? 0
  const [problem] = faults
  return { change, error: { ...error, ...refused, ...(problem && { '': problem.words }) } }
}

function readAtOnce(text: string): ReturnType<typeof readAlteration> {
  const count = text === 'none' ? 0 : integerIn(text, { min: 0, max: limits.tasksPerJob })
  if (count === undefined) return badValue(`a number from 0 to ${limits.tasksPerJob}`, text)
  return ok({ change: { tasks_at_once: count }, options: {} })
}
