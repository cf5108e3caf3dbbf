// Reads a job template of DRMAA: a command with its arguments, and attributes beside the native
// specification, which has options of the scheduler whose commands this is.

import { isAbsolute, join, relative, resolve } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import { rangesOf } from '../../../protocol/base/ranges.ts'
import { literalPattern } from '../../../protocol/rules/jobs/output-paths.ts'
import type { BeginOption, JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { mailUser } from '../../../protocol/scripts/options/mail-events.ts'
import { splitWords } from '../../../protocol/scripts/options/script-lines.ts'
import type { Dialect } from '../batch/records.ts'
import type { MadeScript } from '../batch/script.ts'
import { jobEnvironment, variablesOf } from './environment.ts'
import { DrmaaError, drmaaErrors } from './errors.ts'
import { aboveIndex, indexPlaceholder, taskScript } from './task-script.ts'

export interface Template {
  /** Options of the dialect. */
  readonly native: readonly string[]
  readonly made: MadeScript
  /** The variables of the client when it handed the job in. */
  readonly env: Readonly<Record<string, string>>
  /** Names in `drmaa_v_env` that the job does not get. */
  readonly dropped: readonly string[]
  /** Moves a relative pattern for an output file into the working directory of its task. */
  readonly inTaskDirectory: (pattern: string) => string
}

interface Said {
  readonly dialect: Dialect
  /** `1-10:2`; '' for a single job. */
  readonly tasks: string
  /** The client's own directory. */
  readonly cwd: string
  /** Names and values by turns. A vector has a pair for each value. */
  readonly pairs: readonly string[]
}

/** The number of a task in a pattern for its output. */
const taskPatterns: Readonly<Record<Dialect, string>> = {
  slurm: '%a',
  pbs: '^array_index^',
  torque: '$PBS_ARRAYID',
  grid_engine: '$TASK_ID',
  lsf: '%I',
}

export function readTemplate({ dialect, tasks, cwd, pairs }: Said): Template {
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
  // The tasks of a bulk job share one snapshot, which has to contain the directories of them all.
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
      'none, but options in the native specification',
      one('job_category'),
    )
  }
  const native = splitWords(one('native_specification'), { comments: false })
  if (!native) {
    throw bad('drmaa_native_specification', 'closed quotes', one('native_specification'))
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
  return { native, env, dropped, inTaskDirectory, made: { script, command, options } }
}

/** Grid Engine's own library passes `$JOB_ID` and the like on to the scheduler, too. */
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
  if (!options) throw bad('drmaa_v_email', 'a short list of mail addresses', addresses.join(' '))
  return { notify: ['end'], ...options }
}

function readTasks(text: string): readonly number[] {
  const [first = 0, last = 0, step = 0] = text.split(/[-:]/).map(Number)
  const count = Math.floor((last - first) / step) + 1
  if (!(first >= 1 && step >= 1 && count >= 1 && count <= limits.tasksPerJob)) {
    throw new DrmaaError(
      drmaaErrors.argument,
      `expected 1 to ${limits.tasksPerJob} tasks with numbers from 1 on, got ${text}`,
    )
  }
  return Array.from({ length: count }, (_, at) => first + at * step)
}

const instantForm = new RegExp(
  String.raw`^(?:(?:(?:(\d\d)?(\d\d)/)?(0?[1-9]|1[0-2])/)?` +
    String.raw`(0?[1-9]|[12]\d|3[01]) +)?([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d|6[01]))?` +
    String.raw`(?: *([-+])(0?\d|1[0-4]):([0-5]\d))?$`,
)

/** `[[[[CC]YY/]MM/]DD] hh:mm[:ss] [{-|+}UU:uu]`; without an offset it is local time. */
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
