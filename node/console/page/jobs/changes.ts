// What `gridnode alter` can change, and how a person's words become the signed change. The site
// reads what it also reads for `gridnode submit`, so that one form of words counts everywhere.

import {
  formatDuration,
  parseCredits,
  parseDurationSeconds,
} from '../../../../protocol/base/units.ts'
import type { DraftResponse, Value } from '../../../http/api/drafts.ts'
import type { JobDetail } from '../../../http/api/jobs.ts'
import { clockText, credits } from '../shared/format.ts'

type Members = Readonly<Record<string, Value>>

export interface Change {
  /** As the option of `gridnode alter` is called. */
  readonly option: string
  readonly label: string
  /** Of the signed change. */
  readonly name: string
  /** What it is now. */
  readonly now?: (job: JobDetail) => string | undefined
  readonly choices?: readonly string[]
  /** Undefined when it does not fit. Without it the site reads the words. */
  readonly read?: (text: string) => Value | undefined
  readonly expected: string
  /** A valid value, shown as the placeholder and in the error message. */
  readonly example?: string
  /** What `none` makes of it; absent: it cannot be taken away. */
  readonly none?: Value
}

const count =
  (most: number) =>
  (text: string): number | undefined =>
    /^[0-9]{1,7}$/.test(text) && Number(text) <= most ? Number(text) : undefined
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
    label: 'budget',
    name: 'budget',
    now: ({ budget }) => credits(budget),
    read: (text) => parseCredits(text)?.toString(),
    expected: 'credits',
    example: '12.50',
  },
  {
    option: 'at-once',
    label: 'tasks at once',
    name: 'tasks_at_once',
    read: count(1_000_000),
    none: 0,
    expected: 'a number',
  },
  { option: 'begin', label: 'not before', name: 'begin_ms', ...time },
  {
    option: 'start-by',
    label: 'started by',
    name: 'start_by_ms',
    none: 0,
    ...time,
    now: ({ startByEpochMs }) => clock(startByEpochMs),
  },
  {
    option: 'deadline',
    label: 'done by',
    name: 'deadline_ms',
    none: 0,
    ...time,
    now: ({ deadlineEpochMs }) => clock(deadlineEpochMs),
  },
  {
    option: 'late',
    label: 'tasks that are late',
    name: 'late',
    choices: ['end', 'finish'],
    read: anyText,
    expected: '',
  },
  {
    option: 'after',
    label: 'after other jobs',
    name: 'after',
    none: [],
    expected: 'a dependency',
    example: 'afterok:3f2a',
  },
  {
    option: 'at-most',
    label: 'a bid may ask',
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
    expected: 'names with commas',
  },
  {
    option: 'sites-max',
    label: 'sites at a time',
    name: 'sites_max',
    none: 0,
    read: count(3),
    now: ({ sitesMax }) => sitesMax?.toString(),
    expected: '1 to 3',
  },
  {
    option: 'require',
    label: 'require',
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
    expected: 'its name',
  },
  {
    option: 'notify',
    label: 'tell me of',
    name: 'notify',
    none: [],
    expected: 'events',
    example: 'end,fail,budget',
  },
  {
    option: 'notify-to',
    label: 'by mail to',
    name: 'notify_to',
    read: anyText,
    expected: 'an address',
  },
]

interface Read {
  readonly change: Members
  /** By option; '' for what belongs to none. */
  readonly wrong: Readonly<Record<string, string>>
}

/** @param understood asks the site about options of `submit`, with moments for times */
export async function readChange(
  typed: Readonly<Record<string, string>>,
  understood: (
    options: Readonly<Record<string, string>>,
  ) => Promise<Pick<DraftResponse, 'wrong' | 'faults'> & { readonly fields?: Members }>,
): Promise<Read> {
  const change: Record<string, Value> = {}
  const wrong: Record<string, string> = {}
  const asked: Record<string, string> = {}
  for (const { option, name, read, none, expected, example } of changes) {
    const text = (typed[option] ?? '').trim()
    if (text === '') continue
    if (text === 'none' && none !== undefined) {
      change[name] = none
      if (name === 'after') change['after_any'] = 0
    } else if (!read) asked[option] = text
    else {
      const value = read(text)
      const suffix = example === undefined ? '' : ` such as ${example}`
      if (value === undefined) wrong[option] = `expected ${expected}${suffix}`
      else change[name] = value
    }
  }
  if (Object.keys(asked).length === 0) return { change, wrong }
  const { wrong: refused, faults, fields = {} } = await understood(asked)
  for (const { option, name } of changes) {
    if (option in asked && fields[name] !== undefined) change[name] = fields[name]
  }
  if ('after' in asked) change['after_any'] = fields['after_any'] ?? 0
  const [fault] = faults
  return { change, wrong: { ...wrong, ...refused, ...(fault && { '': fault.words }) } }
}
