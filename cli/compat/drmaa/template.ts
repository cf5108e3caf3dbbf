// Parses a DRMAA job template: the command and its arguments, the attributes, and the native
// specification, which contains options of the emulated scheduler.

import { isAbsolute, join, relative, resolve } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import { rangesOf } from '../../../protocol/base/ranges.ts'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { literalPattern } from '../../../protocol/rules/jobs/output-paths.ts'
import type { BeginOption, JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { mailUser } from '../../../protocol/scripts/options/mail-events.ts'
import { splitWords } from '../../../protocol/scripts/options/script-lines.ts'
import type { GeneratedScript } from '../../batch/script.ts'
import { jobEnvironment, variablesOf } from './environment.ts'
import { DrmaaError, drmaaErrors } from './errors.ts'
import { aboveIndex, indexPlaceholder, taskScript } from './task-script.ts'

export interface Template {
  /** Native options in the dialect's syntax. */
  readonly native: readonly string[]
  readonly generated: GeneratedScript
  /** The client's environment at submission. */
  readonly env: Readonly<Record<string, string>>
  /** Variables in `drmaa_v_env` that are not exported to the job. */
  readonly dropped: readonly string[]
  /** Resolves a relative output file pattern against the task's working directory. */
  readonly inTaskDirectory: (pattern: string) => string
}

interface RawTemplate {
  readonly dialect: Dialect
  /** A task range such as `1-10:2`; '' for a non-array job. */
  readonly tasks: string
  /** The client's working directory. */
  readonly cwd: string
  /** Alternating names and values. A vector attribute has one pair per value. */
  readonly pairs: readonly string[]
}

/** Each dialect's placeholder for the task number in an output file pattern. */
const taskPatterns: Readonly<Record<Dialect, string>> = {
  slurm: '%a',
  pbs: '^array_index^',
  torque: '$PBS_ARRAYID',
  grid_engine: '$TASK_ID',
  lsf: '%I',
}

export function readTemplate({ dialect, tasks, cwd, pairs }: RawTemplate): Template {
  const given = Map.groupBy(
    pairs.flatMap((name, at) => (at % 2 === 0 ? [{ name, value: pairs[at + 1] ?? '' }] : [])),
    ({ name }) => name.replace(/^drmaa_/, ''),
  )
  const all = (name: string): readonly string[] => given.get(name)?.map(({ value }) => value) ?? []
  const one = (name: string): string => all(name)[0] ?? ''
  const client = variablesOf(all('env'))
  const { env, dropped, options: variables } = jobEnvironment(variablesOf(all('v_env')), client)
  const homeAs = (text: string): string =>
    text.replaceAll('$drmaa_hd_ph$', () => client['HOME'] ?? '/')
  const working = resolve(cwd, homeAs(one('wd')))
  // The tasks of a bulk job share one snapshot, which must contain all their directories.
  const directory = aboveIndex(working)
  const subdirectory = relative(directory, working)
  const path = (name: string): string =>
    homeAs(one(name).replace(/^[^:/]*:/, '')).replaceAll('$drmaa_wd_ph$', () => working)
  const numbers = tasks === '' ? [] : readTasks(tasks)
  for (const name of tasks === '' ? ['wd', 'input_path'] : []) {
    if (!one(name).includes(indexPlaceholder)) continue
    throw bad(`drmaa_${name}`, `${indexPlaceholder} only in a bulk job`, one(name))
  }
  const command = one('remote_command')
  if (command === '') throw bad('drmaa_remote_command', 'a command', '')
  if (one('job_category') !== '') {
    throw bad(
      'drmaa_job_category',
      'no category (use the native specification instead)',
      one('job_category'),
    )
  }
  const native = splitWords(one('native_specification'), { comments: false })
  if (!native) {
    throw bad('drmaa_native_specification', 'balanced quotes', one('native_specification'))
  }
  const [out, error] = ['output_path', 'error_path'].map((name) => patternOf(dialect, path(name)))
  const options: JobOptions = {
    ...(one('job_name') !== '' && { name: one('job_name') }),
    ...(one('js_state') === 'drmaa_hold' && { hold: true }),
    ...(tasks !== '' && { array: { tasks: rangesOf(numbers), atOnce: 0 } }),
    ...(out && { stdoutPath: out }),
    ...(error && { stderrPath: error }),
    ...(one('join_files') === 'y' && { joinStreams: true }),
    ...variables,
    ...(one('start_time') !== '' && { begin: readInstant('drmaa_start_time', one('start_time')) }),
    ...(one('deadline_time') !== '' && {
      deadline: readInstant('drmaa_deadline_time', one('deadline_time')),
    }),
    ...(one('wct_hlimit') !== '' && { walltimeSeconds: readDuration(one('wct_hlimit')) }),
    ...(one('block_email') === '1' ? { notify: [] } : readAddresses(all('v_email'))),
    workDirectory: directory,
  }
  const script = taskScript({
    command: homeAs(command),
    args: all('v_argv'),
    directory,
    subdirectory,
    input: path('input_path'),
    tasks: numbers,
    hasFunctions: all('v_env').some((entry) => entry.startsWith('BASH_FUNC_')),
  })
  const inTaskDirectory = (pattern: string): string =>
    subdirectory === '' || pattern === '' || isAbsolute(pattern)
      ? pattern
      : join(patternOf(dialect, subdirectory), pattern)
  return { native, env, dropped, inTaskDirectory, generated: { script, command, options } }
}

/**
 * Converts a path to an output pattern. As in Grid Engine's own library, `$JOB_ID` and similar
 * variables are passed through for that dialect.
 */
function patternOf(dialect: Dialect, path: string): string {
  return path
    .split(indexPlaceholder)
    .map((part) => (dialect === 'grid_engine' ? part : literalPattern(part)))
    .join(taskPatterns[dialect])
}

function bad(name: string, expected: string, got: string): DrmaaError {
  return new DrmaaError(drmaaErrors.badValue, `${name}: expected ${expected}, got '${got}'`)
}

function readAddresses(all: readonly string[]): JobOptions {
  const addresses = all.filter((address) => address !== '')
  if (addresses.length === 0) return {}
  const options = addresses.every(mailUser) && mailUser(addresses.join(','))
  if (!options) throw bad('drmaa_v_email', 'a short list of email addresses', addresses.join(' '))
  return { notify: ['end'], ...options }
}

function readTasks(text: string): readonly number[] {
  const [first = 0, last = 0, step = 0] = text.split(/[-:]/).map(Number)
  const count = Math.floor((last - first) / step) + 1
  if (!(first >= 1 && step >= 1 && count >= 1 && count <= limits.tasksPerJob)) {
    throw new DrmaaError(
      drmaaErrors.argument,
      `expected 1 to ${limits.tasksPerJob} tasks, numbered from 1 upward, got ${text}`,
    )
  }
  return Array.from({ length: count }, (_, at) => first + at * step)
}

const instantForm = new RegExp(
  String.raw`^(?:(?:(?:(\d\d)?(\d\d)/)?(0?[1-9]|1[0-2])/)?` +
    String.raw`(0?[1-9]|[12]\d|3[01]) +)?([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d|6[01]))?` +
    String.raw`(?: *([-+])(0?\d|1[0-4]):([0-5]\d))?$`,
)

/** Parses `[[[[CC]YY/]MM/]DD] hh:mm[:ss] [{-|+}UU:uu]`. Without an offset, the time is local. */
function readInstant(name: string, text: string): BeginOption {
  const match = instantForm.exec(text.trim())
  if (!match) throw bad(name, 'a time such as 2026/11/30 18:00', text)
  const [century = '20', year, month, day, hour, minute, second = '0'] = match.slice(1)
  const [sign, offsetHours, offsetMinutes] = match.slice(8)
  const offset = Number(offsetHours) * 60 + Number(offsetMinutes)
  return {
    kind: 'at',
    ...(year !== undefined && { year: Number(century + year) }),
    ...(month !== undefined && { month: Number(month) }),
    ...(day !== undefined && { day: Number(day) }),
    hour: Number(hour),
    minute: Number(minute),
    second: Number(second),
    ...(sign !== undefined && { utcOffsetMinutes: sign === '-' ? -offset : offset }),
  }
}

function readDuration(text: string): number {
  const match = /^(?:(?:(\d+):)?(\d+):)?(\d+)$/.exec(text.trim())
  if (!match) throw bad('drmaa_wct_hlimit', 'hours, minutes and seconds such as 2:00:00', text)
  const [hours = '0', minutes = '0', seconds = '0'] = match.slice(1)
  return Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds)
}
