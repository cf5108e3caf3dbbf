// Parses the native job options, which have the same name in `#GRID` lines, on the command line and
// in the web console: those of job-options.ts, and those that use a scheduler's syntax.

import { ok, type Outcome } from '../../base/outcome.ts'
import { readAs, readSlurmBegin } from './begin-time.ts'
import { readLicenses, readSlurmDependency } from './dependency-syntax.ts'
import {
  badValue,
  isJobOptionName,
  jobOptionNames,
  readJobOption,
  type BadValue,
  type JobOptions,
} from './job-options.ts'
import { readSlurmTime } from './quantities.ts'

const others: Readonly<Record<string, (text: string) => Outcome<JobOptions, BadValue>>> = {
  after: readSlurmDependency,
  begin: readSlurmBegin,
  deadline: (text) => readAs('deadline', readSlurmBegin(text)),
  'start-by': (text) => readAs('startBy', readSlurmBegin(text)),
  licences: readLicenses,
  interruptible: flag('interruptible'),
  'no-share': flag('noShare'),
}

function flag(key: 'interruptible' | 'noShare'): (typeof others)[string] {
  return (text) =>
    text === 'true' || text === 'false'
      ? ok({ [key]: text === 'true' })
      : badValue('no value, true or false', text)
}

/** Options that need no value, which means `true`. */
export const ownFlagNames: readonly string[] = ['interruptible', 'no-share']

export const ownOptionNames: readonly string[] = [...jobOptionNames, ...Object.keys(others)]

/** Parses a native option. Returns undefined if the name is unknown. */
export function readOwnOption(
  name: string,
  text: string,
): Outcome<JobOptions, BadValue> | undefined {
  if (isJobOptionName(name)) return readJobOption(name, text)
  return Object.hasOwn(others, name) ? others[name]!(text) : undefined
}

export interface OwnOptionAlias {
  readonly name: string
  /** The option that the alias sets. */
  readonly option: string
  /** Describes how `convert` interprets the value, for the help. */
  readonly note?: string
  /** Converts the value to the syntax of `option`. */
  readonly convert?: (text: string) => Outcome<string, BadValue>
}

/** Slurm-style spellings, accepted on the command line and in `#GRID` lines. */
export const slurmAliases = {
  cpus: { name: 'cpus', option: 'cores' },
  mem: {
    name: 'mem',
    option: 'memory',
    note: 'a number without a unit means MiB',
    convert: (text) => ok(/^0*[1-9][0-9]*$/.test(text) ? `${text}MiB` : text),
  },
  time: {
    name: 'time',
    option: 'walltime',
    convert: convertTime,
    note: "also accepts Slurm's formats: MINUTES, M:S, H:M:S, D-H, D-H:M and D-H:M:S",
  },
} as const satisfies Record<string, OwnOptionAlias>

export const ownOptionAliases: readonly OwnOptionAlias[] = [
  ...Object.values(slurmAliases),
  { name: 'max-price', option: 'at-most' },
  { name: 'max-sites', option: 'sites-max' },
  { name: 'licenses', option: 'licences' },
]

/** A value that `--walltime` accepts keeps its meaning, so the two options never disagree. */
function convertTime(text: string): Outcome<string, BadValue> {
  if (readJobOption('walltime', text).ok) return ok(text)
  const read = readSlurmTime(text)
  if (read.ok) return ok(`${read.value.walltimeSeconds! / 60}m`)
  return badValue(
    'a time limit such as 30 (minutes), 1:30:00, 2-12 (days-hours) or 2h, up to 366d',
    text,
  )
}
