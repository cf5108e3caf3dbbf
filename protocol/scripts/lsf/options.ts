// Reads the options of LSF's bsub, except for slots, memory and resources (resources.ts).

import { ok } from '../../base/outcome.ts'
import { readAs, readLsfBegin } from '../options/begin-time.ts'
import { readLsfDependency } from '../options/dependency-syntax.ts'
import {
  badValue,
  integerIn,
  readArray,
  readJobOption,
  readProject,
} from '../options/job-options.ts'
import { notTold, takeMailUser } from '../options/mail-events.ts'
import { readFirstQueue, readLsfTime, readPath, readVariables } from '../options/quantities.ts'
import {
  cameFrom,
  entry,
  faultOf,
  honour,
  ignore,
  local,
  note,
  noteQueues,
  take,
  unsupported,
  type Ask,
  type Reading,
} from '../options/reading.ts'

const hostLimit = "the limits are the host's"
const placement = 'which of its nodes and processors it takes is for the host to decide'
const ignoredOptions: Readonly<Record<string, string>> = {
  notify: notTold,
  C: hostLimit,
  c: 'the walltime limits the job',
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
  eptl: 'a pending job is announced until --start-within',
  freq: placement,
  G: 'accounts are the ' + "federation's: see --allocation",
  g: 'jobs are grouped by their names',
  Jd: 'a note for people',
  json: 'it is for the submitting ' + 'command',
  L: 'a script is run by its interpreter',
  mig: 'a running task is not moved',
  network: placement,
  pack: 'it is for the submitting command',
  ptl: 'a pending job is announced until --start-within',
  jobaff: placement,
  step_cgroup: placement,
  smt: placement,
  We: 'the walltime is the one of -W',
  wt: 'no warning is sent before the walltime ends',
  ti: 'the queue is the policy of each site',
  wa: 'no warning is sent before the walltime ends',
  core_isolation: placement,
  Q: 'a task that fails is not started again',
  rnc: 'tries are counted by the home',
  U: 'a reservation is of one cluster: the job waits for its turn',
  V: 'it is for the submitting command',
}

const later = 'cannot be honoured'
const localOptions = /^(a|app|clusters|hostfile|Lp|m|sla)$/
const interactive = 'a job of a script is not interactive'
const refusedOptions: Readonly<Record<string, string>> = {
  data: 'bring files with #GRID --in',
  E: `${later}: begin the script with that command`,
  Ep: `${later}: end the script with that command`,
  f: 'bring files with #GRID --in, and results with #GRID --out',
  I: interactive,
  IS: interactive,
  ISp: interactive,
  ISs: interactive,
  IX: interactive,
  Ip: interactive,
  Is: interactive,
  XF: interactive,
  tty: interactive,
  i: 'standard input is empty; bring the file with #GRID --in and redirect it in the script',
  is: 'standard input is empty; bring the file with #GRID --in and redirect it in the script',
  k: `${later}: no checkpoints are made`,
  s: `${later}; a task gets SIGTERM at its walltime, and SIGKILL some time after`,
}

export function treatLsfOption(reading: Reading, ask: Ask): void {
  const { name, value } = ask
  switch (name) {
    case 'a':
      return takeStarter(reading, ask)
    case 'b':
      return take(reading, ask, readLsfBegin(value))
    case 'cwd':
      return take(
        reading,
        ask,
        readPath(value, (workDirectory) => ({ workDirectory })),
      )
    case 'e':
    case 'eo':
      return take(
        reading,
        ask,
        readPath(value, (stderrPath) => ({ stderrPath, appendStderr: name === 'e' })),
      )
    case 'o':
    case 'oo':
      return take(
        reading,
        ask,
        readPath(value, (stdoutPath) => ({ stdoutPath, appendStdout: name === 'o' })),
      )
    case 'env':
      return takeEnvironment(reading, ask)
    case 'H':
      return honour(reading, ask, { hold: true })
    case 'J':
      return takeName(reading, ask)
    case 'B':
      return honour(reading, ask, { notify: ['start'] })
    case 'N':
      return honour(reading, ask, { notify: ['end'] })
    case 'Ne':
      return honour(reading, ask, { notify: ['fail'] })
    case 'u':
      return takeMailUser(reading, ask)
    case 'K':
      reading.switches = { ...reading.switches, wait: true }
      return
    case 'outdir':
      return ignore(reading, ask, 'results are put where gridnode fetch is told to')
    case 'P':
      return take(reading, ask, readProject(value))
    case 'q':
      noteQueues(reading, ask)
      return take(reading, ask, readFirstQueue(value))
    case 'r':
      return honour(reading, ask, { rerun: true })
    case 'rn':
      return honour(reading, ask, { rerun: false })
    case 'sp':
      return takePriority(reading, ask)
    case 't':
      note(
        reading,
        ask.line,
        'a task that could not end by then is not started, and one that ' + 'runs is not ended',
      )
      return take(reading, ask, readAs('deadline', readLsfBegin(value)))
    case 'W':
      return take(reading, ask, readLsfTime(value))
    case 'w':
      return take(reading, ask, readLsfDependency(value))
    case 'Zs':
      return honour(reading, ask, {})
  }
  const why = entry(ignoredOptions, name)
  if (why !== undefined) ignore(reading, ask, why)
  else if (localOptions.test(name)) local(reading, ask)
  else unsupported(reading, ask, entry(refusedOptions, name) ?? later)
}

/** The script starts MPI itself. Other programs that change a submission belong to one cluster. */
function takeStarter(reading: Reading, ask: Ask): void {
  if (/^(\w*mpi\w*|mpich\w*|mvapich\w*|poe)$/i.test(ask.value)) {
    ignore(reading, ask, 'how processes are started is for the script')
  } else {
    local(reading, ask)
  }
}

/** `name`, `name[1-10:2,20]%5`, `[1-10]`. */
function takeName(reading: Reading, ask: Ask): void {
  const match = /^([^[\]]*)(?:\[([0-9,:\s-]+)\]\s*(?:%\s*([0-9]+))?)?$/.exec(ask.value.trim())
  if (!match) {
    return take(reading, ask, badValue('a name, or name[1-10:2]%5 for an array', ask.value))
  }
  const [, before = '', list, limit] = match
  const name = before.trim()
  if (name !== '') take(reading, ask, readJobOption('name', name))
  if (list === undefined) return
  const text = `${list.replaceAll(/\s/g, '')}${limit === undefined ? '' : `%${limit}`}`
  if (/^0|,0/.test(text)) {
    return take(reading, ask, badValue('task numbers from 1', ask.value))
  }
  const array = readArray(text)
  if (!array.ok) return take(reading, ask, array)
  reading.options.push(array.value)
  cameFrom(reading, 'array', ask)
  if (name === '') reading.settings.push({ line: ask.line, option: ask.written, value: ask.value })
}

/** `all`, `none`, or names with or without values; `~NAME` excludes one. */
function takeEnvironment(reading: Reading, ask: Ask): void {
  const parts = ask.value.split(',').map((part) => part.trim())
  const isWhole = parts.some((part) => part === 'all')
  const named = parts.filter((part) => part !== 'all' && part !== 'none' && !part.startsWith('~'))
  const read = readVariables(named.join(','))
  if (!read.ok) return take(reading, ask, read)
  take(reading, ask, ok({ ...read.value, ...(isWhole && { wholeEnvironment: true }) }))
}

/** The larger, the sooner. Jobs without a priority come last. */
function takePriority(reading: Reading, ask: Ask): void {
  const value = integerIn(ask.value, { min: 1, max: 2 ** 31 })
  if (value === undefined) {
    faultOf(reading, ask, 'bad_value', `expected a number from 1, got '${ask.value}'`)
  } else {
    honour(reading, ask, { priority: Math.min(2_047, 1_024 + value) })
  }
}
