// Parses the options of qsub (PBS Pro and Torque), except for -l (resources.ts).

import { readPosixBegin } from '../options/begin-time.ts'
import { readPbsDependency } from '../options/dependency-syntax.ts'
import {
  badValue,
  integerIn,
  readArray,
  readName,
  readProject,
  readQueue,
} from '../options/job-options.ts'
import { takeMail, takeMailUser } from '../options/mail-events.ts'
import {
  applyOption,
  applyValue,
  entry,
  expected,
  ignore,
  rejectLocal,
  unsupported,
  type ParsedOption,
  type PbsFlavor,
  type Reading,
} from '../options/parser-state.ts'
import { readPath, readPriority, readTaskRange, readVariables } from '../options/quantities.ts'

const ignoredLetters: Readonly<Record<string, string>> = {
  b: 'it applies only to the submission command',
  C: 'the prefix can be changed only on the command line',
  c: 'checkpointing is not supported',
  E: 'it applies only to the submission command',
  f: 'it applies only to the submission command',
  k: "output is stored with the results; download it with 'gridnode fetch'",
  R: 'output files are returned as the host left them',
  T: 'it is a host-specific label',
  u: 'the host chooses the user account',
}

const notSupported = 'not supported'
const unsupportedLetters: Readonly<Record<string, string>> = {
  D: `${notSupported}: a task cannot change its root directory`,
  G: `${notSupported}: jobs have no display`,
  i: 'standard input is empty; stage the file with #GRID --in and redirect it in the script',
  I: 'batch jobs are not interactive',
  K: `${notSupported}: remove the line`,
  L: `${notSupported}: use -l nodes=…:ppn=…`,
  n: `${notSupported}: request all cores and memory of a node instead`,
  X: `${notSupported}: jobs have no display`,
  x: 'batch jobs are not interactive',
}

export function treatPbsOption(reading: Reading, option: ParsedOption, flavor: PbsFlavor): void {
  const { name, value } = option
  switch (name) {
    case 'a':
      return applyValue(reading, option, readPosixBegin(value))
    case 'A':
      return applyValue(reading, option, readProject(value))
    case 'd':
    case 'w':
      return applyValue(reading, option, readPath('workDirectory', value))
    case 'e':
      return applyValue(reading, option, readPath('stderrPath', pathOf(value)))
    case 'F':
      reading.switches.scriptArguments = value
      return
    case 'h':
      return applyOption(reading, option, { hold: true })
    case 'j':
      return takeJoin(reading, option)
    case 'J':
      return flavor === 'pbs'
        ? takeRange(reading, option)
        : unsupported(reading, option, 'Torque does not support this array syntax; use -t')
    case 'm':
      return takeMail(reading, option, /[af]/)
    case 'M':
      return takeMailUser(reading, option)
    case 'N':
      return takeName(reading, option)
    case 'o':
      return applyValue(reading, option, readPath('stdoutPath', pathOf(value)))
    case 'p':
      return applyValue(reading, option, readPriority(value.trim()))
    case 'P':
      return flavor === 'pbs'
        ? applyValue(reading, option, readProject(value))
        : ignore(reading, option, 'the host chooses the user account')
    case 'q':
      return takeQueue(reading, option)
    case 'r':
      return takeRerun(reading, option)
    case 'S':
      return takeShell(reading, option)
    case 't':
      return takeTorqueArray(reading, option)
    case 'v':
      return applyValue(reading, option, readVariables(value))
    case 'V':
      return applyOption(reading, option, { wholeEnvironment: true })
    case 'W':
      return takeAttributes(reading, option)
    case 'z':
      reading.switches.quiet = true
      return
    case 'C':
      if (option.line === 0) return
      break
  }
  const why = entry(ignoredLetters, name)
  if (why !== undefined) ignore(reading, option, why)
  else unsupported(reading, option, entry(unsupportedLetters, name) ?? notSupported)
}

/** Strips the destination host from `host:path`. */
function pathOf(text: string): string {
  return text.replace(/^[A-Za-z0-9_.-]*:/, '')
}

function takeJoin(reading: Reading, option: ParsedOption): void {
  if (option.value === 'eo') reading.switches.joinsIntoError = true
  if (option.value === 'n') applyOption(reading, option, { joinStreams: false })
  else if (/^(oe|eo)$/.test(option.value)) applyOption(reading, option, { joinStreams: true })
  else expected(reading, option, 'oe, eo or n')
}

/** Parses PBS Pro's `X-Y[:Z][%max]`, which must span more than one task. */
function takeRange(reading: Reading, option: ParsedOption): void {
  const [run = '', limit] = option.value.split('%')
  const atOnce = limit === undefined ? 0 : integerIn(limit, { min: 1, max: 100_000 })
  const match = /^([0-9]+)-([0-9]+)/.exec(run)
  if (!match || Number(match[1]) >= Number(match[2]) || atOnce === undefined) {
    return expected(reading, option, 'a range such as 1-100:2')
  }
  applyValue(reading, option, readTaskRange(run, atOnce))
}

/** Parses a Torque task list such as 0-4,9%2. */
function takeTorqueArray(reading: Reading, option: ParsedOption): void {
  applyValue(reading, option, readArray(option.value.replaceAll(' ', '')))
}

function takeName(reading: Reading, option: ParsedOption): void {
  const form = 'a name without spaces that starts with a letter, a digit or one of _.+-'
  if (!/^[A-Za-z0-9_.+-][^\s]{0,229}$/.test(option.value)) {
    return applyValue(reading, option, badValue(form, option.value, 'name'))
  }
  applyValue(reading, option, readName(option.value))
}

function takeQueue(reading: Reading, option: ParsedOption): void {
  const [queue = '', server] = option.value.split('@')
  if (server !== undefined && server !== '') {
    ignore(reading, option, `server ${server} is not contacted; select sites with #GRID --sites`)
  }
  if (queue !== '') applyValue(reading, option, readQueue(queue))
}

function takeRerun(reading: Reading, option: ParsedOption): void {
  if (option.value === 'y' || option.value === 'n')
    applyOption(reading, option, { rerun: option.value === 'y' })
  else expected(reading, option, 'y or n')
}

/** Parses `path[@host],…`, preferring the entry without a host. */
function takeShell(reading: Reading, option: ParsedOption): void {
  const parts = option.value.split(',')
  const shell = parts.find((part) => !part.includes('@')) ?? parts[0]!.split('@')[0]!
  if (/^\/[^\s]*$/.test(shell)) applyOption(reading, option, { shell })
  else expected(reading, option, 'an absolute path')
}

const ignoredAttributes: Readonly<Record<string, string>> = {
  group_list: 'the host chooses the user account and its groups',
  job_radix: 'the host decides how processes are started',
  release_nodes_on_stageout: 'nodes are released when the task finishes',
  run_count: 'the home site counts attempts, so this has no effect',
  sandbox: 'every task has its own directory',
  tolerate_node_failures: 'a task fails if it loses a node',
  Keep_Files: 'output is stored with the results',
  keep_files: 'output is stored with the results',
  Mail_Users: 'use -M',
}

/** Parses `-W name=value[,name=value…]`. The values of depend and stagein may contain commas. */
function takeAttributes(reading: Reading, option: ParsedOption): void {
  const parts = option.value.trim().split(/,(?=[A-Za-z_]+=)/)
  for (const part of parts) {
    const match = /^\s*([A-Za-z_]+)\s*=\s*([^]*)$/.exec(part)
    if (!match) {
      expected(reading, option, 'name=value', part)
      continue
    }
    const [, name = '', value = ''] = match
    const own = { ...option, written: `${option.written} ${name}`, value }
    const why = entry(ignoredAttributes, name)
    if (why !== undefined) ignore(reading, own, why)
    else takeAttribute(reading, own, name)
  }
}

function takeAttribute(reading: Reading, option: ParsedOption, name: string): void {
  const { value } = option
  switch (name) {
    case 'depend':
      return applyValue(reading, option, readPbsDependency(value))
    case 'umask': {
      const [, digits] = /^0?([0-7]{1,3})$/.exec(value) ?? []
      if (digits === undefined) return expected(reading, option, 'an octal mask')
      return applyOption(reading, option, { umask: digits.padStart(3, '0') })
    }
    case 'block':
      if (/^true$/i.test(value)) reading.switches.wait = true
      return
    case 'max_run_subjobs': {
      const atOnce = integerIn(value, { min: 1, max: 100_000 })
      if (atOnce === undefined) return expected(reading, option, 'a positive integer')
      const array = reading.options.findLast((one) => one.array)?.array
      return array
        ? applyOption(reading, option, { array: { ...array, atOnce } })
        : ignore(reading, option, 'the job is not an array')
    }
    case 'interactive':
      return /^false$/i.test(value)
        ? applyOption(reading, option, {})
        : unsupported(reading, option, 'batch jobs are not interactive')
    case 'stagein':
    case 'stageout':
      return unsupported(reading, option, `use #GRID ${name === 'stagein' ? '--in' : '--out'}`)
    case 'x':
      return rejectLocal(reading, option)
  }
  return unsupported(reading, option, notSupported)
}
