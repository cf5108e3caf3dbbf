// Fakes the commands that a driver uses of IBM Spectrum LSF 10.1, from its manual, and of volclava 2.2,
// as observed. Array indexes start at 1; a job that is not an array has index 0.

import {
  isActive,
  type FakeJob,
  type FakeMachine,
  type FakeTask,
} from '../batch-commands/machine.ts'
import { dashed, has, valueOf, type Options } from '../batch-commands/options.ts'
import type { Answer, Call, Dialect } from '../batch-commands/service.ts'
import { jobBlock } from './job-blocks.ts'

const mebibyte = 1024 * 1024

const submitWords = {
  '-J': 'value',
  '-Jd': 'value',
  '-q': 'value',
  '-n': 'value',
  '-R': 'value',
  '-W': 'value',
  '-M': 'value',
  '-P': 'value',
  '-o': 'value',
  '-e': 'value',
  '-oo': 'value',
  '-eo': 'value',
  '-i': 'value',
  '-cwd': 'value',
  '-env': 'value',
  '-gpu': 'value',
  '-m': 'value',
  '-w': 'value',
  '-b': 'value',
  '-t': 'value',
  '-u': 'value',
  '-L': 'value',
  '-sp': 'value',
  '-app': 'value',
  '-We': 'value',
  '-c': 'value',
  '-v': 'value',
  '-g': 'value',
  '-G': 'value',
  '-U': 'value',
  '-H': 'flag',
  '-r': 'flag',
  '-rn': 'flag',
  '-x': 'flag',
  '-N': 'flag',
  '-B': 'flag',
  '-K': 'flag',
  '-I': 'flag',
} as const

/** The product, and the settings of lsf.conf and lsb.params that decide what a memory request means. */
export interface LsfSettings {
  readonly isVolclava?: boolean
  readonly unit?: 'MB' | 'GB'
  readonly reservesPerTask?: boolean
}

export function lsf(machine: FakeMachine, settings: LsfSettings = {}): Dialect {
  const isIbm = !settings.isVolclava
  // A requeued task is listed as EXIT once, and is pending from the next bjobs on.
  const requeued = new Map<FakeTask, 'new' | 'listed'>()
  machine.mayStart = (task) => !requeued.has(task)
  const requeue: Act = (_, task) => {
    if (!isActive(task)) return undefined
    requeued.set(task, 'new')
    machine.requeue(task)
    return 'requeued'
  }
  const show =
    (isHistory: boolean): Show =>
    (task) => {
      const isRequeuing = task.state === 'queued' && requeued.has(task)
      if (isRequeuing) requeued.set(task, 'listed')
      return jobBlock(task, { isIbm, isHistory, isRequeuing })
    }
  const version = isIbm ? 'IBM Spectrum LSF Standard 10.1.0.14' : 'volclava project 2.2'
  const answers: Readonly<Record<string, (call: Call) => Answer>> = {
    bsub: (call) => bsub(machine, call, settings),
    lsid: () => ({ stdout: `${version}\n\nMy cluster name is test\nMy master name is n1\n` }),
    bparams: (call) =>
      !isIbm && call.words.includes('-a')
        ? usage(call)
        : {
            stdout: `\tRESOURCE_RESERVE_PER_TASK = ${settings.reservesPerTask ? 'Y' : 'N'}\n`,
          },
    bjobs(call) {
      for (const [task, stage] of requeued) if (stage === 'listed') requeued.delete(task)
      machine.schedule()
      return bjobs(machine, call, show(false))
    },
    bkill: (call) => each(machine, call, { '-s': 'value', '-r': 'flag', '-u': 'value' }, kill),
    bmod: (call) => each(machine, call, { '-b': 'value', '-wn': 'flag', '-J': 'value' }, modify),
    bstop: (call) => each(machine, call, { '-u': 'value' }, stop),
    bresume: (call) => each(machine, call, { '-u': 'value' }, resume),
    brequeue: (call) => each(machine, call, { '-r': 'flag', '-e': 'flag', '-u': 'value' }, requeue),
    bhist: (call) => bhist(machine, call, show(true)),
    bhosts: (call) => bhosts(machine, call, isIbm),
    bqueues: () => ({
      stdout: machine.queues.map((queue) => showQueue(machine, queue)).join('\n'),
    }),
    lshosts: () => lshosts(machine),
  }
  return {
    programs: Object.keys(answers),
    readers: ['bsub'],
    answer: (call) => answers[call.program]?.(call) ?? { code: 127 },
    // The commands try LSB_NTRIES times, and the driver sets it to 1.
    down: (program) => ({
      stdout: '',
      code: 255,
      stderr: program.startsWith('ls')
        ? 'ls_gethostinfo: LIM is down; try later\n'
        : 'LSF is down. Please wait ...\nbatch system daemon not responding ... still trying\n' +
          `${program === 'bsub' ? '' : `${program}: `}` +
          'Failed in an LSF library call: A socket operation has failed: Connection refused' +
          `${program === 'bsub' ? '. Job not submitted.' : ''}\n`,
    }),
  }
}

function usage({ program }: Call): Answer {
  return { stderr: `${program}: invalid option\nUsage: ${program} [-h]\n`, code: 255 }
}

function volclavaRefusal(options: Options): string | undefined {
  const requirements = options.given.filter(({ name }) => name === '-R')
  if (has(options, '-cwd')) return 'wd: Bad CPULIMIT specification'
  if (has(options, '-rn') || has(options, '-gpu')) return 'bsub: illegal option'
  if (/\D/.test(valueOf(options, '-M') ?? '')) return 'MEMLIMT value should be a positive integer'
  if (requirements.length > 1) return 'Invalid syntax; the -R option was used more than once'
  if (/mem=\d+[A-Z]|\{/.test(valueOf(options, '-R') ?? '')) return 'Bad resource requirement syntax'
  return /^\d{4}:/.test(valueOf(options, '-b') ?? '') ? 'Bad time specification' : undefined
}

function refused(words: string): Answer {
  return { stderr: `${words}. Job not submitted.\n`, code: 255 }
}

/** bsub's own options end where the command begins. */
function splitCommand(words: readonly string[]): [readonly string[], readonly string[]] {
  let at = 0
  while (at < words.length && words[at]?.startsWith('-')) {
    const kind = submitWords[words[at] as keyof typeof submitWords]
    at += kind === 'value' ? 2 : 1
  }
  return [words.slice(0, at), words.slice(at)]
}

function bsub(
  machine: FakeMachine,
  call: Call,
  { isVolclava, unit = isVolclava ? 'MB' : undefined }: LsfSettings,
): Answer {
  const [own, command] = splitCommand(call.words)
  const options = dashed(submitWords, own)
  if (options.fault !== undefined) {
    return { stderr: `Illegal option -- ${options.fault}\nUsage: bsub [-h]\n`, code: 255 }
  }
  const queueName = valueOf(options, '-q') ?? machine.queues[0]?.name ?? ''
  const queue = machine.queues.find((one) => one.name === queueName)
  if (!queue) return refused(`${queueName}: No such queue`)
  const wish = (isVolclava && volclavaRefusal(options)) || readWish(options)
  if (typeof wish === 'string') return refused(wish)
  const walltime = valueOf(options, '-W')
  const minutes = walltime === undefined ? undefined : readMinutes(walltime)
  if (walltime !== undefined && minutes === undefined) {
    return refused(`${walltime}: Bad run limit specification`)
  }
  if ((minutes ?? 0) * 60 > (queue.walltimeSecondsMax ?? Infinity)) {
    return refused("RUNLIMIT: Cannot exceed queue's hard limit(s)")
  }
  const title = /^([^[\]]+)(?:\[([\d,:-]+)\](?:%(\d+))?)?$/.exec(valueOf(options, '-J') ?? 'job')
  const indexes = title?.[2] === undefined ? [0] : readIndexes(title[2])
  if (!title?.[1] || !indexes) return refused('Bad job name')
  const open = machine.tasks().filter((task) => task.state !== 'ended')
  if (open.length + indexes.length > (queue.tasksMax ?? Infinity)) {
    return refused('The destination queue has reached its job limit')
  }
  const [name, array] = [title[1], title[2] !== undefined]
  const text = command.length > 0 ? command.join(' ') : call.input
  const job = machine.submit(
    {
      name,
      owner: call.user,
      queue: queueName,
      nodes: 1,
      coresPerNode: wish.cores,
      memoryBytes: wish.memoryBytes,
      array,
      indexes,
      walltimeSeconds: minutes === undefined ? undefined : minutes * 60,
      limit: title[3] === undefined ? undefined : Number(title[3]),
      held: has(options, '-H'),
      parent: machine.jobs.get(Number(/^done\((\d+)\)$/.exec(valueOf(options, '-w') ?? '')?.[1])),
      walltimeSignal: 'SIGUSR2',
      command: (task) => ['/bin/sh', task.job.script],
      // Jobs get the submitter's environment.
      environment: (task) => ({
        ...call.environment,
        LSB_JOBID: String(task.job.id),
        LSB_JOBINDEX: String(task.index),
        LSB_JOBNAME: array ? `${name}[${task.index}]` : name,
        LSB_QUEUE: queueName,
        LSB_BATCH_JID: array ? `${task.job.id}[${task.index}]` : String(task.job.id),
      }),
      directory: valueOf(options, '-cwd') ?? call.directory,
      stdout: valueOf(options, '-o') ?? '/dev/null',
      stderr: valueOf(options, '-e') ?? valueOf(options, '-o') ?? '/dev/null',
      attributes: {
        limit: (valueOf(options, '-M') ?? '').replace(
          /^(\d+)(\w?)\w?$/,
          (_, count: string, own: string) => `${count} ${own || (unit ?? 'K')[0]}`,
        ),
        requirement: options.given.flatMap((one) => (one.name === '-R' ? one.value : [])).join(' '),
      },
    },
    text,
  )
  const which = valueOf(options, '-q') === undefined ? 'default queue' : 'queue'
  const line = `Job <${job.id}> is submitted to ${which} <${queueName}>.\n`
  if ('BSUB_QUIET' in call.environment) return {}
  return 'BSUB_STDERR' in call.environment ? { stderr: line } : { stdout: line }
}

/** Parses `-n`, `-R` and `-M`, and returns an error message if they are invalid. */
function readWish(options: Options): { cores: number; memoryBytes: number } | string {
  const cores = Number(valueOf(options, '-n') ?? 1)
  if (!Number.isSafeInteger(cores) || cores < 1) return `${valueOf(options, '-n')}: Bad argument`
  let memoryBytes = 0
  for (const { value } of options.given.filter(({ name }) => name === '-R')) {
    const sections = value.replaceAll(/\d+\*\{|\}|\+/g, ' ')
    for (const section of sections.trim().split(/\s+(?=[a-z]+\[)/)) {
      const match = /^(select|rusage|span|affinity|order|same|cu)\[([^\]]*)\]$/.exec(section.trim())
      if (!match) return `Error near "${section}" : syntax error`
      const memory = /mem=(\d+)MB/.exec(match[2] ?? '')
      if (match[1] === 'rusage' && memory) memoryBytes = Number(memory[1]) * mebibyte
      if (match[1] === 'span' && !/^(hosts=1|ptile=\d+)$/.test(match[2] ?? '')) {
        return 'Error in span section'
      }
    }
  }
  const limit = valueOf(options, '-M')
  if (limit !== undefined && !/^\d+(KB?|MB?|GB?)?$/i.test(limit)) {
    return `${limit}: Bad MEMLIMIT specification`
  }
  return { cores, memoryBytes }
}

/** Parses `90` or `1:30`, optionally followed by `/host`. */
function readMinutes(text: string): number | undefined {
  const match = /^(?:(\d+):)?(\d+)(?:\/\w+)?$/.exec(text)
  return match ? Number(match[1] ?? 0) * 60 + Number(match[2]) : undefined
}

/** Parses `1-4,7` or `1-9:2`. Indexes start at 1. */
function readIndexes(text: string): number[] | undefined {
  const found: number[] = []
  for (const part of text.split(',')) {
    const match = /^(\d+)(?:-(\d+)(?::(\d+))?)?$/.exec(part)
    if (!match || Number(match[1]) < 1) return undefined
    const step = Number(match[3] ?? 1)
    for (let at = Number(match[1]); at <= Number(match[2] ?? match[1]); at += step) found.push(at)
  }
  return found
}

interface Named {
  readonly id: string
  readonly tasks: readonly FakeTask[]
}

function lookUp(machine: FakeMachine, operand: string): Named | undefined {
  machine.tasks()
  return among(machine.jobs, operand)
}

function among(jobs: ReadonlyMap<number, FakeJob>, operand: string): Named | undefined {
  const match = /^(\d+)(?:\[([\d,:-]+)\])?$/.exec(operand)
  const job = jobs.get(Number(match?.[1]))
  if (!match || !job) return undefined
  if (match[2] === undefined) return { id: operand, tasks: job.tasks }
  const indexes = readIndexes(match[2])
  const tasks = job.tasks.filter((task) => indexes?.includes(task.index))
  return tasks.length === 0 ? undefined : { id: operand, tasks }
}

/** Returns undefined if the action is impossible because the task has ended. */
type Act = (machine: FakeMachine, task: FakeTask, options: Options) => string | undefined

/** Supports the limit of an array, a begin time to the month, and the removal of a dependency. */
const modify: Act = (machine, task, options) => {
  if (task.state !== 'queued') return undefined
  if (has(options, '-J')) task.job.limit = Number(valueOf(options, '-J')!.slice(1))
  if (has(options, '-b')) {
    const months = Number.parseInt(valueOf(options, '-b')!) - 1 - new Date().getUTCMonth()
    task.isDeferred = (months + 12) % 12 > 1
  }
  if (has(options, '-wn')) task.job.parent = undefined
  machine.schedule()
  return 'changed'
}

function each(
  machine: FakeMachine,
  call: Call,
  words: Readonly<Record<string, 'flag' | 'value'>>,
  act: Act,
): Answer {
  const options = dashed(words, call.words)
  if (options.fault !== undefined || options.operands.length === 0) {
    return { stderr: `Illegal option -- ${options.fault}\nUsage: ${call.program}\n`, code: 255 }
  }
  let [stdout, stderr, code] = ['', '', 0]
  for (const operand of options.operands) {
    const named = lookUp(machine, operand)
    if (!named) {
      stderr += `Job <${operand}>: No matching job found\n`
      code = 255
      continue
    }
    if (act === kill && named.tasks.every((task) => isActive(task) && task.ending === 'deleted')) {
      stderr += `Job <${operand}>: Operation is in progress\n`
      code = 255
      continue
    }
    const done = named.tasks.map((task) => act(machine, task, options)).find((said) => said)
    if (done === undefined) {
      const over = named.tasks.every((task) => task.state === 'ended')
      const words = over ? 'Job has already finished' : 'Job has not started yet'
      stderr += `Job <${operand}>: ${words}\n`
      code = 255
    } else stdout += `Job <${operand}> is being ${done}\n`
  }
  return { stdout, stderr, code }
}

const kill: Act = (machine, task, options) => {
  if (task.state === 'ended') return undefined
  const name = valueOf(options, '-s')
  if (name !== undefined) {
    machine.signal(task, `SIG${name.replace(/^SIG/, '')}` as NodeJS.Signals)
    return 'signaled'
  }
  // LSF sends SIGINT, SIGTERM and SIGKILL at intervals of JOB_TERMINATE_INTERVAL. The fake omits
  // SIGTERM.
  const remark = 'TERM_OWNER: job killed by owner'
  machine.end(task, 'deleted', { signal: 'SIGINT', remark })
  return 'terminated'
}

const stop: Act = (machine, task) => {
  if (task.state === 'queued') machine.hold(task)
  else if (isActive(task)) machine.suspend(task)
  else return undefined
  return 'stopped'
}

const resume: Act = (machine, task) => {
  if (task.state === 'suspended') machine.resume(task)
  else if (task.state === 'queued' && task.held) machine.release(task)
  else return undefined
  return 'resumed'
}

type Show = (task: FakeTask) => string

const separator = `${'-'.repeat(78)}\n`

function bjobs(machine: FakeMachine, call: Call, show: Show): Answer {
  const options = dashed(
    { '-a': 'flag', '-p': 'flag', '-u': 'value', '-J': 'value', '-UF': 'flag' },
    call.words,
  )
  if (options.fault !== undefined || !has(options, '-UF')) return usage(call)
  const user = valueOf(options, '-u') ?? call.user
  const name = valueOf(options, '-J')
  const tasks = machine
    .tasks()
    .filter((task) => !has(options, '-p') || task.state === 'queued')
    .filter(
      (task) =>
        (has(options, '-a') || task.state !== 'ended') &&
        (user === 'all' || task.job.owner === user) &&
        (options.operands.length === 0 || options.operands.includes(String(task.job.id))) &&
        (name === undefined || matches(task.job.name, name)),
    )
  const unknown = options.operands.filter((id) => !machine.jobs.has(Number(id)))
  const stderr =
    unknown.map((id) => `Job <${id}> is not found\n`).join('') ||
    (tasks.length === 0 ? 'No job found\n' : '')
  return { stdout: tasks.map(show).join(separator), stderr, code: stderr === '' ? 0 : 255 }
}

/** A name may end with an asterisk. */
function matches(name: string, pattern: string): boolean {
  return pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern
}

function bhist(machine: FakeMachine, call: Call, show: Show): Answer {
  const options = dashed({ '-l': 'flag', '-a': 'flag', '-u': 'value', '-n': 'value' }, call.words)
  if (options.fault !== undefined) return usage(call)
  const known = new Map(machine.accounted.map((job) => [job.id, job]))
  const tasks = options.operands.flatMap(
    (operand) => lookUp(machine, operand)?.tasks ?? among(known, operand)?.tasks ?? [],
  )
  if (tasks.length === 0) return { stderr: 'No matching job found\n', code: 255 }
  const text = tasks.map(show).join(separator)
  return { stdout: text.replaceAll(/^.{79}(?=.)/gm, `$&\n${' '.repeat(21)}`) }
}

function bhosts(machine: FakeMachine, call: Call, isIbm: boolean): Answer {
  const options = dashed(
    { '-w': 'flag', ...(isIbm && { '-o': 'value', '-X': 'flag' }) },
    call.words,
  )
  if (options.fault !== undefined) return usage(call)
  const group = {
    name: 'group',
    cores: machine.nodes.reduce((sum, node) => sum + node.cores, 0),
    memoryBytes: 0,
  }
  // All hosts are in one condensed group.
  const rows = (has(options, '-X') || !isIbm ? machine.nodes : [group]).map((node) => {
    const busy = machine.coresBusy(node)
    return `${node.name} ${busy >= node.cores ? 'closed_Full' : 'ok'} - ${node.cores} ${busy} ${busy} 0 0 0\n`
  })
  return { stdout: `HOST_NAME STATUS JL/U MAX NJOBS RUN SSUSP USUSP RSV\n${rows.join('')}` }
}

function showQueue(machine: FakeMachine, queue: FakeMachine['queues'][number]): string {
  const jobs = machine.tasks().filter(({ job }) => job.queue === queue.name)
  const slots = (holds: (task: FakeTask) => boolean): number =>
    jobs.filter(holds).reduce((sum, { job }: { job: FakeJob }) => sum + job.coresPerNode, 0)
  const waiting = slots((task) => task.state === 'queued')
  const running = slots(isActive)
  const numbers = [waiting + running, waiting, running, 0, 0, 0]
    .map((value) => String(value).padStart(6))
    .join('')
  const minutes = (queue.walltimeSecondsMax ?? 0) / 60
  return [
    '',
    `QUEUE: ${queue.name}`,
    '  -- For normal low priority jobs.',
    '',
    'PARAMETERS/STATISTICS',
    'PRIO NICE STATUS          MAX JL/U JL/P JL/H NJOBS  PEND   RUN SSUSP USUSP  RSV ',
    ` 30    0  Open:Active       -    -    -    -${numbers}`,
    'Interval for a host to accept two jobs is 0 seconds',
    '',
    ...(minutes === 0 ? [] : ['MAXIMUM LIMITS:', ' RUNLIMIT', ` ${minutes.toFixed(1)} min`, '']),
    'SCHEDULING PARAMETERS',
    '           r15s   r1m  r15m   ut      pg    io   ls    it    tmp',
    ' loadSched   -     -     -     -       -     -    -     -     -',
    '',
    'USERS: all',
    'HOSTS:  all',
    '',
  ].join('\n')
}

function lshosts(machine: FakeMachine): Answer {
  const lines = machine.nodes.map(
    (node) =>
      `${node.name.padEnd(24)} X86_64  Intel_E  60.0 ${String(node.cores).padStart(5)} ` +
      `${String(node.memoryBytes / mebibyte)}M      -    Yes (mg)`,
  )
  const head = 'HOST_NAME           type    model  cpuf ncpus maxmem maxswp server RESOURCES'
  return { stdout: `${head}\n${lines.join('\n')}\n` }
}
