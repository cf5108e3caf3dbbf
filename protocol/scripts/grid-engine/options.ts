// Parses the options of Grid Engine's qsub, except for resources, slots and tasks (resources.ts).

import { ok } from '../../base/outcome.ts'
import { readAs, readGridEngineBegin } from '../options/begin-time.ts'
import { readHoldJid } from '../options/dependency-syntax.ts'
import { badValue, readName, readProject, readQueue } from '../options/job-options.ts'
import { takeMail, takeMailUser } from '../options/mail-events.ts'
import {
  applyOption,
  applyValue,
  entry,
  expected,
  ignore,
  note,
  noteQueues,
  rejectLocal,
  selectNodes,
  unsupported,
  type ParsedOption,
  type Reading,
} from '../options/parser-state.ts'
import { readPath, readPriority, readVariables, signalBefore } from '../options/quantities.ts'

const command = 'it applies only to the submission command'
const ignoredOptions: Readonly<Record<string, string>> = {
  A: 'it is a cluster-specific accounting label',
  ac: 'job context variables are cluster-specific',
  C: 'the prefix can be changed only on the command line',
  c: 'checkpointing is not supported',
  ckpt: 'checkpointing is not supported',
  dc: 'job context variables are cluster-specific',
  display: 'jobs have no display',
  js: 'each site sets its own scheduling policy',
  jsv: command,
  noshell: 'scripts always run with their interpreter',
  R: 'the host decides whether to reserve cores',
  sc: 'job context variables are cluster-specific',
  shell: 'scripts always run with their interpreter',
  u: 'the host chooses the user account',
  verbose: command,
  w: 'unsatisfiable requests are reported at the call for bids',
}

const notSupported = 'not supported'
const unsupportedOptions: Readonly<Record<string, string>> = {
  '@': `${notSupported}: put the options from that file in the script`,
  help: command,
  inherit: command,
  pty: 'batch jobs are not interactive',
}

export function treatGridEngineOption(reading: Reading, option: ParsedOption): void {
  const { name, value } = option
  const { switches } = reading
  switch (name) {
    case 'a':
      return applyValue(reading, option, readGridEngineBegin(value))
    case 'dl':
      return takeStartBy(reading, option)
    case 'ar':
    case 'masterq':
      return rejectLocal(reading, option)
    case 'cwd':
      return applyOption(reading, option, { workDirectory: '.' })
    case 'wd':
      return applyValue(reading, option, readPath('workDirectory', value))
    case 'e':
      return applyValue(
        reading,
        option,
        readPath('stderrPath', pathOf(value), { appendStderr: true }),
      )
    case 'o':
      return applyValue(
        reading,
        option,
        readPath('stdoutPath', pathOf(value), { appendStdout: true }),
      )
    case 'h':
      return applyOption(reading, option, { hold: true })
    case 'hold_jid':
      return applyValue(reading, option, readHoldJid(value, false))
    case 'hold_jid_ad':
      return takeByTask(reading, option)
    case 'i':
      return value === '/dev/null'
        ? applyOption(reading, option, {})
        : unsupported(
            reading,
            option,
            'standard input is empty; stage the file with #GRID --in and redirect it in the script',
          )
    case 'j':
      return yesNo(reading, option, (joinStreams) => applyOption(reading, option, { joinStreams }))
    case 'm':
      return takeMail(reading, option, /a/)
    case 'M':
      return takeMailUser(reading, option)
    case 'N':
      return takeName(reading, option)
    case 'notify':
      return applyOption(reading, option, signalBefore('USR2', 60))
    case 'p':
      return takePriority(reading, option)
    case 'P':
      return applyValue(reading, option, readProject(value))
    case 'q':
      return takeQueue(reading, option)
    case 'r':
      return yesNo(reading, option, (rerun) => applyOption(reading, option, { rerun }))
    case 'S':
      return takeShell(reading, option)
    case 'v':
      return applyValue(reading, option, readVariables(value))
    case 'V':
      return applyOption(reading, option, { wholeEnvironment: true })
    case 'terse':
      switches.parsable = true
      return
    case 'verify':
      switches.testOnly = true
      return
    case 'b':
      return yesNo(reading, option, (isCommand) => (switches.command = isCommand))
    case 'sync':
      return yesNo(reading, option, (wait) => (switches.wait = wait))
    case 'now':
      return yesNo(reading, option, (now) => {
        if (now) unsupported(reading, option, 'no site can guarantee an immediate start')
      })
    case 'nostdin':
      return
  }
  const why = entry(ignoredOptions, name)
  if (why !== undefined) ignore(reading, option, why)
  else unsupported(reading, option, entry(unsupportedOptions, name) ?? notSupported)
}

/**
 * Handles `-dl`. Grid Engine raises the job's urgency until that time, but does not cancel a job
 * that starts later.
 */
function takeStartBy(reading: Reading, option: ParsedOption): void {
  const read = readAs('startBy', readGridEngineBegin(option.value))
  applyValue(reading, option, read.ok ? ok({ ...read.value, late: 'finish' }) : read)
}

function yesNo(reading: Reading, option: ParsedOption, apply: (yes: boolean) => void): void {
  if (/^(y|yes)$/i.test(option.value)) apply(true)
  else if (/^(n|no)$/i.test(option.value)) apply(false)
  else expected(reading, option, 'y or n')
}

/** Returns the first path of a comma-separated list of `[host]:path` values. */
function pathOf(text: string): string {
  return text.split(',')[0]!.replace(/^[A-Za-z0-9_.-]*:/, '')
}

function takeByTask(reading: Reading, option: ParsedOption): void {
  const read = readHoldJid(option.value, true)
  applyValue(reading, option, read)
  if (read.ok) {
    const why = 'a task starts only if the corresponding task of the other job succeeded'
    note(reading, option.line, why)
  }
}

function takeName(reading: Reading, option: ParsedOption): void {
  if (/^[0-9]|[\s/\\@:*?]/.test(option.value) || option.value === '') {
    const form = 'a name that does not start with a digit and contains no spaces or / \\ @ : * ?'
    return applyValue(reading, option, badValue(form, option.value, 'name'))
  }
  applyValue(reading, option, readName(option.value))
}

/** Parses a priority from -1023 to 1024. The upper end exceeds the maximum job priority by one. */
function takePriority(reading: Reading, option: ParsedOption): void {
  if (/^-0*1024$/.test(option.value)) {
    return applyValue(reading, option, badValue('a priority from -1023 to 1024', option.value))
  }
  if (/^\+?0*1024$/.test(option.value))
    note(reading, option.line, 'priority 1024 is treated as 1023')
  applyValue(reading, option, readPriority(option.value))
}

/** Handles `QUEUE@HOST,…`. Only the hosts are selected: the site determines the queues of its jobs. */
function takeQueueInstances(reading: Reading, option: ParsedOption, first: string): void {
  const hosts = option.value.split(',').map((one) => /^[^@]*@(.+)$/.exec(one)?.[1])
  if (hosts.includes(undefined)) return rejectLocal(reading, option, first)
  selectNodes(reading, option, { kind: 'complex', value: `hostname=${hosts.join('|')}` }, first)
  const [queue = ''] = first.split('@')
  if (!/^\*?$/.test(queue)) note(reading, option.line, `the queue ${queue} is not requested`)
}

/** Uses the first queue in the list, since any of them is acceptable. */
function takeQueue(reading: Reading, option: ParsedOption): void {
  const [first = ''] = option.value.split(',')
  if (/^\*(@\*)?$/.test(first)) return applyOption(reading, option, {})
  if (/[@*?[|&!]/.test(first)) return takeQueueInstances(reading, option, first)
  noteQueues(reading, option)
  applyValue(reading, option, readQueue(first))
}

function takeShell(reading: Reading, option: ParsedOption): void {
  const shell = option.value.split(',').find((part) => !/^[^/]*:/.test(part)) ?? option.value
  if (/^\/\S*$/.test(shell)) applyOption(reading, option, { shell })
  else if (/^[A-Za-z0-9._-]+$/.test(shell))
    applyOption(reading, option, { shell: `/usr/bin/env ${shell}` })
  else expected(reading, option, 'an absolute path')
}
