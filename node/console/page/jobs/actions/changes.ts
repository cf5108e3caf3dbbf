// Lists what `gridnode alter` can change, and converts form input into the signed change. The
// daemon parses the options shared with `gridnode submit`, so that the syntax is the same
// everywhere.

import type { DraftResponse, Value } from '../../../../../protocol/api/drafts.ts'
import type { JobDetail } from '../../../../../protocol/api/jobs.ts'
import {
  formatDuration,
  parseCredits,
  parseDurationSeconds,
} from '../../../../../protocol/base/units.ts'
import { clockText, credits } from '../../shared/format.ts'

type Members = Readonly<Record<string, Value>>

export interface Change {
  /** Name of the `gridnode alter` option. */
  readonly option: string
  readonly label: string
  /** Field name in the signed change. */
  readonly name: string
  /** Returns the current value. */
  readonly now?: (job: JobDetail) => string | undefined
  readonly choices?: readonly string[]
  /** Parses the input and returns undefined if it is invalid. If absent, the daemon parses it. */
  readonly read?: (text: string) => Value | undefined
  readonly expected: string
  /** A valid value, shown as the placeholder and in the error message. */
  readonly example?: string
  /** Value that `none` stands for; absent if the setting cannot be removed. */
  readonly none?: Value
}

const count =
  (max: number) =>
  (text: string): number | undefined =>
    /^[0-9]{1,7}$/.test(text) && Number(text) <= max ? Number(text) : undefined
const anyText = (text: string): string => text
const clock = (at: number | undefined): string | undefined =>
  at === undefined ? undefined : clockText(at)
const time = { expected: 'a time', example: '16:00 or now+2hours' } as const

export const changes: readonly Change[] = [
  {
    option: 'rename',
    label: 'name',
    name: 'name',
    now: ({ name }) => name,
    read: anyText,
    expected: '',
  },
  {
    option: 'priority',
    label: 'priority',
    name: 'priority',
    read: count(2_047),
    expected: '0 to 2047',
  },
  {
    option: 'walltime',
    label: 'walltime',
    name: 'walltime_seconds',
    read: parseDurationSeconds,
    now: ({ walltimeSeconds }) => formatDuration(walltimeSeconds),
    expected: 'a duration',
    example: '90m or 1:30:00',
  },
  {
    option: 'budget',
    label: 'budget (cr)',
    name: 'budget',
    now: ({ budget }) => credits(budget),
    read: (text) => parseCredits(text)?.toString(),
    expected: 'credits',
    example: '12.50',
  },
  {
    option: 'may-submit',
    label: 'budget of child jobs (cr)',
    name: 'may_submit',
    read: (text) => parseCredits(text)?.toString(),
    expected: 'credits',
    example: '50',
  },
  {
    option: 'at-once',
    label: 'max concurrent tasks',
    name: 'tasks_at_once',
    read: count(1_000_000),
    none: 0,
    expected: 'a number',
  },
  { option: 'begin', label: 'earliest start', name: 'begin_ms', ...time },
  {
    option: 'start-by',
    label: 'start by',
    name: 'start_by_ms',
    none: 0,
    ...time,
    now: ({ startByEpochMs }) => clock(startByEpochMs),
  },
  {
    option: 'deadline',
    label: 'deadline',
    name: 'deadline_ms',
    none: 0,
    ...time,
    now: ({ deadlineEpochMs }) => clock(deadlineEpochMs),
  },
  {
    option: 'late',
    label: 'late tasks',
    name: 'late',
    choices: ['end', 'finish'],
    read: anyText,
    expected: '',
  },
  {
    option: 'after',
    label: 'dependencies',
    name: 'after',
    none: [],
    expected: 'a dependency',
    example: 'afterok:3f2a',
  },
  {
    option: 'at-most',
    label: 'max price',
    name: 'at_most',
    none: {},
    expected: 'a price limit',
    example: 'core-hour=2',
  },
  {
    option: 'sites',
    label: 'sites',
    name: 'sites',
    none: [],
    expected: 'comma-separated names',
  },
  {
    option: 'sites-max',
    label: 'max sites',
    name: 'sites_max',
    none: 0,
    read: count(3),
    now: ({ sitesMax }) => sitesMax?.toString(),
    expected: '1 to 3',
  },
  {
    option: 'require',
    label: 'requirements',
    name: 'requirements',
    none: '',
    read: anyText,
    now: ({ requirements }) => requirements,
    expected: 'an expression',
  },
  {
    option: 'to-queue',
    label: 'queue',
    name: 'queue',
    now: ({ queue }) => queue,
    read: anyText,
    expected: 'a queue name',
  },
  {
    option: 'notify',
    label: 'notify on',
    name: 'notify',
    none: [],
    expected: 'events',
    example: 'end,fail,budget',
  },
  {
    option: 'notify-to',
    label: 'mail address',
    name: 'notify_to',
    read: anyText,
    expected: 'an address',
  },
]

interface Read {
  readonly change: Members
  /** Error messages by option; '' for errors that belong to no option. */
  readonly error: Readonly<Record<string, string>>
}

/** @param understood has the daemon parse `submit` options, with times resolved to timestamps */
export async function readChange(
  typed: Readonly<Record<string, string>>,
  parseOptions: (
    options: Readonly<Record<string, string>>,
  ) => Promise<Pick<DraftResponse, 'wrong' | 'faults'> & { readonly fields?: Members }>,
): Promise<Read> {
  const change: Record<string, Value> = {}
  const error: Record<string, string> = {}
  const unparsed: Record<string, string> = {}
  for (const { option, name, read, none, expected, example } of changes) {
    const text = (typed[option] ?? '').trim()
    if (text === '') continue
    if (text === 'none' && none !== undefined) {
      change[name] = none
      if (name === 'after') change['after_any'] = 0
    } else if (!read) unparsed[option] = text
    else {
      const value = read(text)
      const suffix = example === undefined ? '' : ` such as ${example}`
      if (value === undefined) error[option] = `expected ${expected}${suffix}`
      else change[name] = value
    }
  }
  if (Object.keys(unparsed).length === 0) return { change, error }
  const { wrong: refused, faults, fields = {} } = await parseOptions(unparsed)
  for (const { option, name } of changes) {
    if (option in unparsed && fields[name] !== undefined) change[name] = fields[name]
  }
  if ('after' in unparsed) change['after_any'] = fields['after_any'] ?? 0
  const [problem] = faults
  return { change, error: { ...error, ...refused, ...(problem && { '': problem.words }) } }
}
