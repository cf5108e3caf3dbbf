// Parses the options of LSF's bsub, except for slots, memory and resources (resources.ts).

import { readAs, readLsfBegin } from '../options/begin-time.ts'
import { readLsfDependency } from '../options/dependency-syntax.ts'
import { badValue, integerIn, readArray, readName, readProject } from '../options/job-options.ts'
import { takeMailUser, unsupportedMailEvent } from '../options/mail-events.ts'
import {
  applyOption,
  applyValue,
  entry,
  expected,
  ignore,
  note,
  noteQueues,
  recordSetting,
  recordSource,
  rejectLocal,
  selectNodes,
  unsupported,
  type ParsedOption,
  type Reading,
} from '../options/parser-state.ts'
import { readFirstQueue, readLsfTime, readPath, readVariables } from '../options/quantities.ts'

const hostLimit = 'the host sets resource limits'
const placement = 'the host selects the nodes and CPUs'
const ignoredOptions: Readonly<Record<string, string>> = {
  notify: unsupportedMailEvent,
  C: hostLimit,
  c: 'the job is limited by its walltime',
  D: hostLimit,
  F: hostLimit,
  S: hostLimit,
  alloc_flags: placement,
  T: hostLimit,
  p: hostLimit,
  v: hostLimit,
  ul: hostLimit,
  cn_cu: placement,
  cn_mem: placement,
  csm: placement,
  ext: placement,
  extsched: placement,
  jsm: placement,
  ln_mem: placement,
  ln_slots: placement,
  eptl: 'the pending time is limited by --start-within',
  freq: placement,
  G: 'accounts are managed by the federation; see --allocation',
  g: 'jobs are grouped by name',
  Jd: 'it is only a comment',
  json: 'it applies only to the submission command',
  L: 'scripts always run with their interpreter',
  mig: 'running tasks are not migrated',
  network: placement,
  pack: 'it applies only to the submission command',
  ptl: 'the pending time is limited by --start-within',
  jobaff: placement,
  step_cgroup: placement,
  smt: placement,
  We: 'the walltime is set by -W',
  wt: 'no warning is sent before the walltime expires',
  ti: 'each site sets its own queue policy',
  wa: 'no warning is sent before the walltime expires',
  core_isolation: placement,
  Q: 'failed tasks are not requeued',
  rnc: 'the home site counts attempts, so this has no effect',
  U: 'reservations are cluster-specific; the job is queued normally',
  V: 'it applies only to the submission command',
}

const notSupported = 'not supported'
const localOptions = /^(a|app|clusters|hostfile|Lp|m|sla)$/
const interactive = 'batch jobs are not interactive'
const unsupportedOptions: Readonly<Record<string, string>> = {
  data: 'stage input files with #GRID --in',
  E: `${notSupported}: run that command at the start of the script`,
  Ep: `${notSupported}: run that command at the end of the script`,
  f: 'stage input files with #GRID --in, and output files with #GRID --out',
  I: interactive,
  IS: interactive,
  ISp: interactive,
  ISs: interactive,
  IX: interactive,
  Ip: interactive,
  Is: interactive,
  XF: interactive,
  tty: interactive,
  i: 'standard input is empty; stage the file with #GRID --in and redirect it in the script',
  is: 'standard input is empty; stage the file with #GRID --in and redirect it in the script',
  k: `${notSupported}: checkpointing is not available`,
  s: `${notSupported}; a task receives SIGTERM at its time limit, and SIGKILL after a grace period`,
}

export function treatLsfOption(reading: Reading, option: ParsedOption): void {
  const { name, value } = option
  switch (name) {
    case 'a':
      return takeStarter(reading, option)
    case 'b':
      return applyValue(reading, option, readLsfBegin(value))
    case 'cwd':
      return applyValue(reading, option, readPath('workDirectory', value))
    case 'e':
    case 'eo':
      return applyValue(
        reading,
        option,
        readPath('stderrPath', value, { appendStderr: name === 'e' }),
      )
    case 'o':
    case 'oo':
      return applyValue(
        reading,
        option,
        readPath('stdoutPath', value, { appendStdout: name === 'o' }),
      )
    case 'env':
      return takeEnvironment(reading, option)
    case 'H':
      return applyOption(reading, option, { hold: true })
    case 'J':
      return takeName(reading, option)
    case 'B':
      return applyOption(reading, option, { notify: ['start'] })
    case 'N':
      return applyOption(reading, option, { notify: ['end'] })
    case 'Ne':
      return applyOption(reading, option, { notify: ['fail'] })
    case 'u':
      return takeMailUser(reading, option)
    case 'K':
      reading.switches.wait = true
      return
    case 'outdir':
      return ignore(reading, option, "choose the output directory when you run 'gridnode fetch'")
    case 'P':
      return applyValue(reading, option, readProject(value))
    case 'q':
      noteQueues(reading, option)
      return applyValue(reading, option, readFirstQueue(value))
    case 'r':
      return applyOption(reading, option, { rerun: true })
    case 'rn':
      return applyOption(reading, option, { rerun: false })
    case 'sp':
      return takePriority(reading, option)
    case 't':
      note(
        reading,
        option.line,
        'a task that cannot finish by this time is not started, but a running task is not ' +
          'terminated',
      )
      return applyValue(reading, option, readAs('deadline', readLsfBegin(value)))
    case 'W':
      return applyValue(reading, option, readLsfTime(value))
    case 'w':
      return applyValue(reading, option, readLsfDependency(value))
    case 'Zs':
      return applyOption(reading, option, {})
  }
  if (name === 'U') reading.switches.reservation = value
  const why = entry(ignoredOptions, name)
  if (why !== undefined) ignore(reading, option, why)
  else if (name === 'm') selectNodes(reading, option, { kind: 'hosts', value: value.trim() })
  else if (localOptions.test(name)) rejectLocal(reading, option)
  else unsupported(reading, option, entry(unsupportedOptions, name) ?? notSupported)
}

/** Handles `-a`. The script starts MPI itself; other submission filters are cluster-specific. */
function takeStarter(reading: Reading, option: ParsedOption): void {
  if (/^(\w*mpi\w*|mpich\w*|mvapich\w*|poe)$/i.test(option.value)) {
    ignore(reading, option, 'the script starts its own processes')
  } else {
    rejectLocal(reading, option)
  }
}

/** Parses `name`, `name[1-10:2,20]%5` or `[1-10]`. */
function takeName(reading: Reading, option: ParsedOption): void {
  const match = /^([^[\]]*)(?:\[([0-9,:\s-]+)\]\s*(?:%\s*([0-9]+))?)?$/.exec(option.value.trim())
  if (!match) {
    return applyValue(
      reading,
      option,
      badValue('a name, or name[1-10:2]%5 for an array', option.value),
    )
  }
  const [, before = '', list, limit] = match
  const name = before.trim()
  if (name !== '') applyValue(reading, option, readName(name))
  if (list === undefined) return
  const text = `${list.replaceAll(/\s/g, '')}${limit === undefined ? '' : `%${limit}`}`
  if (/^0|,0/.test(text)) {
    return applyValue(reading, option, badValue('task numbers of at least 1', option.value))
  }
  const array = readArray(text)
  if (!array.ok) return applyValue(reading, option, array)
  reading.options.push(array.value)
  recordSource(reading, 'array', option)
  if (name === '') recordSetting(reading, option)
}

/** Parses `all`, `none`, or names with optional values. `~NAME` entries are skipped. */
function takeEnvironment(reading: Reading, option: ParsedOption): void {
  const parts = option.value.split(',').map((part) => part.trim())
  const isWhole = parts.some((part) => part === 'all')
  const named = parts.filter((part) => part !== 'all' && part !== 'none' && !part.startsWith('~'))
  const read = readVariables(named.join(','))
  if (!read.ok) return applyValue(reading, option, read)
  applyOption(reading, option, { ...read.value, ...(isWhole && { wholeEnvironment: true }) })
}

/** Higher values run first, and all of them before jobs without a priority. */
function takePriority(reading: Reading, option: ParsedOption): void {
  const value = integerIn(option.value, { min: 1, max: 2 ** 31 })
  if (value === undefined) {
    expected(reading, option, 'a positive integer')
  } else {
    applyOption(reading, option, { priority: Math.min(2_047, 1_024 + value) })
  }
}
