// Reads the options of Grid Engine's qsub, except for resources, slots and tasks (resources.ts).

import { ok } from '../../base/outcome.ts'
import { readAs, readGridEngineBegin } from '../options/begin-time.ts'
import { readHoldJid } from '../options/dependency-syntax.ts'
import { badValue, readJobOption, readProject, readQueue } from '../options/job-options.ts'
import { mailOptions, takeMail, takeMailUser } from '../options/mail-events.ts'
import { readPath, readPriority, readVariables, signalBefore } from '../options/quantities.ts'
import {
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

const command = 'it is for the submitting command'
const ignoredOptions: Readonly<Record<string, string>> = {
  A: "a label for one cluster's accounting",
  ac: 'a note for programs of one cluster',
  C: 'a prefix is changed on the command line only',
  c: 'no checkpoints are made',
  ckpt: 'no checkpoints are made',
  dc: 'a note for programs of one cluster',
  display: 'a job has no display',
  js: 'the order of jobs is the policy of each site',
  jsv: command,
  noshell: 'a script is run by its interpreter',
  R: 'whether cores are kept free for it is for the host to decide',
  sc: 'a note for programs of one cluster',
  shell: 'a script is run by its interpreter',
  u: 'the account is for the host to choose',
  verbose: command,
  w: 'what no site can run is said when the job is announced',
}

const later = 'cannot be honoured'
const refusedOptions: Readonly<Record<string, string>> = {
  '@': `${later}: write the options of that file here`,
  help: command,
  inherit: command,
  pty: 'a job of a script is not interactive',
}

export function treatGridEngineOption(reading: Reading, ask: Ask): void {
  const { name, value } = ask
  switch (name) {
    case 'a':
      return take(reading, ask, readGridEngineBegin(value))
    case 'dl':
      return takeStartBy(reading, ask)
    case 'ar':
    case 'masterq':
      return local(reading, ask)
    case 'cwd':
      return honour(reading, ask, { workDirectory: '.' })
    case 'wd':
      return take(
        reading,
        ask,
        readPath(value, (workDirectory) => ({ workDirectory })),
      )
    case 'e':
      return take(
        reading,
        ask,
        readPath(pathOf(value), (stderrPath) => ({ stderrPath, appendStderr: true })),
      )
    case 'o':
      return take(
        reading,
        ask,
        readPath(pathOf(value), (stdoutPath) => ({ stdoutPath, appendStdout: true })),
      )
    case 'h':
      return honour(reading, ask, { hold: true })
    case 'hold_jid':
      return take(reading, ask, readHoldJid(value, false))
    case 'hold_jid_ad':
      return takeByTask(reading, ask)
    case 'i':
      return value === '/dev/null'
        ? honour(reading, ask, {})
        : unsupported(
            reading,
            ask,
            'standard input is empty; bring the file with #GRID --in and redirect it in the script',
          )
    case 'j':
      return yesNo(reading, ask, (joinStreams) => honour(reading, ask, { joinStreams }))
    case 'm':
      return takeMail(
        reading,
        ask,
        mailOptions({
          start: value.includes('b'),
          end: value.includes('e'),
          fail: value.includes('a'),
          none: value.includes('n'),
        }),
      )
    case 'M':
      return takeMailUser(reading, ask)
    case 'N':
      return takeName(reading, ask)
    case 'notify':
      return honour(reading, ask, signalBefore('USR2', 60))
    case 'p':
      return takePriority(reading, ask)
    case 'P':
      return take(reading, ask, readProject(value))
    case 'q':
      return takeQueue(reading, ask)
    case 'r':
      return yesNo(reading, ask, (rerun) => honour(reading, ask, { rerun }))
    case 'S':
      return takeShell(reading, ask)
    case 'v':
      return take(reading, ask, readVariables(value))
    case 'V':
      return honour(reading, ask, { wholeEnvironment: true })
  }
  if (takeSwitch(reading, ask)) return
  const why = entry(ignoredOptions, name)
  if (why !== undefined) ignore(reading, ask, why)
  else unsupported(reading, ask, entry(refusedOptions, name) ?? later)
}

/** Until then the job gets more and more urgent there. It is not ended when it starts later. */
function takeStartBy(reading: Reading, ask: Ask): void {
  const read = readAs('startBy', readGridEngineBegin(ask.value))
  take(reading, ask, read.ok ? ok({ ...read.value, late: 'finish' }) : read)
}

function takeSwitch(reading: Reading, ask: Ask): boolean {
  const set = (made: Partial<Reading['switches']>): boolean => {
    reading.switches = { ...reading.switches, ...made }
    return true
  }
  switch (ask.name) {
    case 'terse':
      return set({ parsable: true })
    case 'verify':
      return set({ testOnly: true })
    case 'b':
      yesNo(reading, ask, (isCommand) => set({ command: isCommand }))
      return true
    case 'sync':
      yesNo(reading, ask, (wait) => set({ wait }))
      return true
    case 'now':
      yesNo(reading, ask, (now) => {
        if (now) unsupported(reading, ask, 'no site can promise to start at once')
      })
      return true
    case 'clear':
    case 'hard':
    case 'soft':
    case 'nostdin':
      return true
  }
  return false
}

function yesNo(reading: Reading, ask: Ask, make: (yes: boolean) => void): void {
  if (/^(y|yes)$/i.test(ask.value)) make(true)
  else if (/^(n|no)$/i.test(ask.value)) make(false)
  else faultOf(reading, ask, 'bad_value', `expected y or n, got '${ask.value}'`)
}

/** The first of several `[host]:path` between commas. */
function pathOf(text: string): string {
  return text.split(',')[0]!.replace(/^[A-Za-z0-9_.-]*:/, '')
}

function takeByTask(reading: Reading, ask: Ask): void {
  const read = readHoldJid(ask.value, true)
  take(reading, ask, read)
  if (read.ok) {
    const why = 'a task begins only if the same task of the other job was done'
    note(reading, ask.line, why)
  }
}

function takeName(reading: Reading, ask: Ask): void {
  if (/^[0-9]|[\s/\\@:*?]/.test(ask.value) || ask.value === '') {
    const form = 'a name that begins with no digit and has no blank and none of / \\ @ : * ?'
    return take(reading, ask, badValue(form, ask.value, 'name'))
  }
  take(reading, ask, readJobOption('name', ask.value))
}

/** From -1023 to 1024, which is one more than a job's priority allows. */
function takePriority(reading: Reading, ask: Ask): void {
  if (/^-0*1024$/.test(ask.value)) {
    return take(reading, ask, badValue('a priority from -1023 to 1024', ask.value))
  }
  if (/^\+?0*1024$/.test(ask.value)) note(reading, ask.line, 'the priority 1024 counts as 1023')
  take(reading, ask, readPriority(ask.value))
}

/** Any of them would do, so the first that names a queue is taken. */
function takeQueue(reading: Reading, ask: Ask): void {
  const [first = ''] = ask.value.split(',')
  if (/^\*(@\*)?$/.test(first)) return honour(reading, ask, {})
  if (/[@*?[|&!]/.test(first)) return local(reading, ask, first)
  noteQueues(reading, ask)
  take(reading, ask, readQueue(first))
}

function takeShell(reading: Reading, ask: Ask): void {
  const shell = ask.value.split(',').find((part) => !/^[^/]*:/.test(part)) ?? ask.value
  if (/^\/\S*$/.test(shell)) honour(reading, ask, { shell })
  else if (/^[A-Za-z0-9._-]+$/.test(shell)) honour(reading, ask, { shell: `/usr/bin/env ${shell}` })
  else faultOf(reading, ask, 'bad_value', `expected an absolute path, got '${ask.value}'`)
}
