// Emulates the Grid Engine commands `qsub`, `qstat`, `qacct`, `qdel`, `qhold`, `qrls`, `qalter`,
// `qmod`, `qconf` and `qselect`, with the output formats that their callers parse.

import { formatRanges } from '../../../protocol/base/ranges.ts'
import { formatDirectiveError, readArguments } from '../../../protocol/scripts/directives.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { keepExitCodeOf } from '../../base/terminal.ts'
import { userName } from '../../base/user-key.ts'
import { splitIds, withTasks } from '../../batch/job-ids.ts'
import { submitNative } from '../../batch/native/submit-native.ts'
import {
  directoryOf,
  elapsedSeconds,
  filesOf,
  findLines,
  hasEnded,
  isPending,
  type Line,
  type LineState,
} from '../../batch/rows.ts'
import { refused } from '../../batch/script.ts'
import { submitBatch } from '../../batch/submission.ts'
import { waitForJob } from '../../batch/wait.ts'
import { badUsage, getopt, type Parsed } from '../batch/getopt.ts'
import { alterJobs, sendToEachJob, type ControlRequest } from '../batch/job-requests.ts'
import { namedIds } from '../batch/named-ids.ts'
import { cell, ctime, escaped, slurmInstant, usInstant } from '../batch/value-text.ts'

const queueName = 'gridnode'

export async function qsub(context: Context, args: readonly string[]): Promise<number> {
  const read = await submitNative(context, 'grid_engine', args)
  if (typeof read === 'number') return read
  const { job, directives } = read
  const { out } = context.terminal
  const { parsable: terse, testOnly } = directives.switches
  if (testOnly) {
    await out.write(`The job ("${job.fallbackName}") is valid, and was not submitted\n`)
    return exitCodes.done
  }
  const id = read.id ?? (await submitBatch(context, job)).id
  keepExitCodeOf('qsub')
  const { array } = directives.options
  const tasks = array === undefined ? '' : `.${stepped(array.tasks)}`
  const kind = array === undefined ? 'job' : 'job-array'
  await out.write(
    terse
      ? `${id}${tasks}\n`
      : `Your ${kind} ${id}${tasks} ("${job.fallbackName}") has been submitted\n`,
  )
  if (!directives.switches.wait) return exitCodes.done
  const code = await waitForJob(context, id)
  if (!terse) await out.write(`Job ${id} exited with exit code ${code}.\n`)
  return code
}

/** Formats task ranges as `1-9:2`. */
function stepped(tasks: readonly (readonly [number, number])[]): string {
  const [first, second] = tasks
  if (!first) return '1-1:1'
  if (tasks.length === 1) return `${first[0]}-${first[1]}:1`
  const step = second![0] - first[0]
  const even = tasks.every(([from, to], index) => from === to && from === first[0] + index * step)
  return even ? `${first[0]}-${tasks.at(-1)![1]}:${step}` : `${formatRanges(tasks)}:1`
}

const states: Readonly<Record<LineState, string>> = {
  waiting: 'qw',
  parked: 'hqw',
  held: 'hqw',
  running: 'r',
  suspended: 's',
  returning: 'r',
  done: 'z',
  failed: 'z',
  cancelled: 'z',
  walltime: 'z',
  memory: 'z',
  lost: 'Eqw',
}

const qstatOptions = [
  'j - ?',
  'u - =',
  's - =',
  'q - =',
  'r -',
  'f -',
  'ext -',
  'g - =',
  'xml -',
  'pri -',
  'urg -',
  't -',
  'ne -',
  'l - =',
  'pe - =',
  'F -',
  'help -',
]

/** `jobs` are the ids and names after -j. */
export function readQstat(args: readonly string[]) {
  // -j takes an optional list of ids.
  const at = args.indexOf('-j')
  const rest = at < 0 ? args : args.filter((_, index) => index < at || index > at + 1)
  const parsed = getopt(rest, { command: 'qstat', options: qstatOptions, words: true })
  return { parsed, jobs: at < 0 ? undefined : splitIds([args[at + 1] ?? '']) }
}

export async function qstat(context: Context, args: readonly string[]): Promise<number> {
  const { parsed, jobs } = readQstat(args)
  const unsupported = ['F', 'l', 'pe'].find((name) => parsed.has(name))
  if (unsupported) throw badUsage('qstat', `-${unsupported} is not supported by gridnode`)
  if (parsed.value('g') === 'c')
    throw badUsage('qstat', "-g c is not supported; use 'gridnode sites'")
  if (jobs && parsed.has('xml')) throw badUsage('qstat', '-xml cannot be combined with -j')
  if (jobs) return showJobs(context, await namedIds(context, jobs))
  const users = parsed.values('u').flatMap((text) => text.split(','))
  if (users.length === 0) users.push(userName(context.terminal))
  const allUsers = users.includes('*')
  const kinds = parsed.value('s') ?? 'prs'
  const { lines } = await findLines(context, {
    state: kinds.includes('z') ? 'all' : 'open',
    user: allUsers || users.length > 1 ? undefined : users[0],
  })
  const shown = lines.filter(
    (line) => (allUsers || users.includes(line.row.user)) && isOfKind(line, kinds),
  )
  if (parsed.has('xml')) await context.terminal.out.write(xmlOf(shown))
  else if (shown.length > 0) await context.terminal.out.write(table(shown))
  return exitCodes.done
}

/** Applies the `-s` filter: `p`ending, `r`unning, `s`uspended, `h`eld, `z` finished, `a`ll. */
function isOfKind(line: Line, kinds: string): boolean {
  const { state } = line
  if (hasEnded(line)) return kinds.includes('z')
  const is = (letter: string): boolean => kinds.includes(letter) || kinds.includes('a')
  if (state === 'running' || state === 'returning') return is('r')
  if (state === 'suspended') return is('s')
  return is('p') || (state !== 'waiting' && is('h'))
}

function table(lines: readonly Line[]): string {
  const head =
    'job-ID  prior   name       user         state submit/start at     ' +
    'queue                          slots ja-task-ID '
  const rows = lines.map((line) => {
    const { row } = line
    const since = line.startedEpochMs ?? row.submittedEpochMs
    const queue = line.site === '' ? '' : `${queueName}@${line.site}`
    const task =
      line.task === undefined ? line.waiting.replace(/^(.+)$/, '$1:1') : String(line.task)
    return [
      line.id.padStart(7),
      (row.priority / 2_048).toFixed(5),
      cell(row.name, 10),
      cell(row.user, 12),
      states[line.state].padEnd(5),
      usInstant(since),
      queue.padEnd(30),
      String(row.cores).padStart(5),
      task,
    ].join(' ')
  })
  return `${[head, '-'.repeat(head.length), ...rows].join('\n')}\n`
}

/** Formats `qstat -xml` output. Running jobs are in `queue_info`, pending jobs in `job_info`. */
function xmlOf(lines: readonly Line[]): string {
  const element = (name: string, text: string): string =>
    `      <${name}>${escaped(text)}</${name}>\n`
  const job = (line: Line): string => {
    const { row } = line
    const runs = line.startedEpochMs !== undefined
    const since = slurmInstant(line.startedEpochMs ?? row.submittedEpochMs)
    const tasks = line.task === undefined ? line.waiting : String(line.task)
    return (
      `    <job_list state="${runs ? 'running' : 'pending'}">\n` +
      element('JB_job_number', line.id) +
      element('JAT_prio', (row.priority / 2_048).toFixed(5)) +
      element('JB_name', row.name) +
      element('JB_owner', row.user) +
      element('state', states[line.state]) +
      element(runs ? 'JAT_start_time' : 'JB_submission_time', since) +
      element('queue_name', runs ? `${queueName}@${line.site}` : '') +
      element('slots', String(row.cores)) +
      (tasks === '' ? '' : element('tasks', tasks)) +
      '    </job_list>\n'
    )
  }
  const [run, wait] = [true, false].map((runs) =>
    lines
      .filter(({ startedEpochMs }) => (startedEpochMs !== undefined) === runs)
      .map(job)
      .join(''),
  )
  return (
    `<?xml version='1.0'?>\n<job_info>\n  <queue_info>\n${run}  </queue_info>\n` +
    `  <job_info>\n${wait}  </job_info>\n</job_info>\n`
  )
}

/** Implements `qstat -j` for unfinished jobs. qacct shows finished jobs. */
async function showJobs(context: Context, ids: readonly string[]): Promise<number> {
  const { lines } = await findLines(context, {
    ...(ids.length > 0 && { ids }),
    state: 'open',
  })
  const open = lines.filter((line) => !hasEnded(line))
  const byJob = Map.groupBy(open, ({ id }) => id)
  const missing = ids.filter((id) => !byJob.has(id.replace(/\..*/, '')))
  if (missing.length > 0) {
    throw failure('not_found', `Following jobs do not exist: \n${missing.join(', ')}`)
  }
  const now = context.terminal.nowEpochMs()
  for (const [id, own] of byJob) {
    const [first] = own
    const { row, record } = first!
    const facts: readonly (readonly [string, string])[] = [
      ['job_number', id],
      ['exec_file', record?.command ?? 'NONE'],
      ['submission_time', ctime(row.submittedEpochMs)],
      ['owner', row.user],
      ['uid', String(process.getuid?.() ?? 0)],
      ['sge_o_workdir', directoryOf(first!)],
      ['account', 'sge'],
      ['cwd', directoryOf(first!)],
      ['hard resource_list', `h_rt=${row.walltimeSeconds},h_vmem=${row.memoryMib}M`],
      ['job_name', row.name],
      ['stdout_path_list', record?.streams.out ?? ''],
      ['priority', String(row.priority - 1_024)],
      ['env_list', 'TERM=NONE'],
      ...own
        .filter(({ startedEpochMs }) => startedEpochMs !== undefined)
        .map(
          (line) =>
            [`usage    ${line.task ?? 1}`, `wallclock=${elapsedSeconds(line, now)}s`] as const,
        ),
      ...own
        .filter(isPending)
        .slice(0, 1)
        .map(({ detail }) => ['scheduling info', printable(detail)] as const),
    ]
    await context.terminal.out.write(
      `${'='.repeat(62)}\n` +
        facts.map(([name, value]) => `${`${name}:`.padEnd(28)}${value}\n`).join(''),
    )
  }
  return exitCodes.done
}

export const qacctOptions = ['j - =', 't - =']

export async function qacct(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, { command: 'qacct', options: qacctOptions, words: true })
  const [id, ...others] = splitIds(parsed.values('j'))
  if (id === undefined || others.length > 0) {
    throw badUsage('qacct', 'expected -j with one job id or name')
  }
  const ids = await namedIds(context, [id], 'all')
  const { lines } = await findLines(context, {
    ids: ids.map((one) => withTasks(one, parsed.value('t'))),
    state: 'all',
  })
  const ended = lines.filter(hasEnded)
  if (ended.length === 0) {
    const open = lines.length > 0 ? ' (it has not ended)' : ''
    throw failure('not_found', `error: job id ${id} not found${open}`)
  }
  for (const line of ended) await context.terminal.out.write(account(line))
  return exitCodes.done
}

const failures: Readonly<Partial<Record<LineState, string>>> = {
  cancelled: '100 : assumedly after job',
  memory: '100 : assumedly after job',
  walltime: '37  : qmaster enforced h_rt, h_cpu, or h_vmem limit',
  lost: '26  : opening input/output file',
}

function account(line: Line): string {
  const { row, record, state } = line
  const code =
    state === 'cancelled' || state === 'walltime' || state === 'memory' ? 137 : line.exitCode
  const seconds = elapsedSeconds(line, line.endedEpochMs ?? 0)
  const at = (epochMs: number | undefined): string =>
    epochMs === undefined ? '-/-' : ctime(epochMs)
  const facts: readonly (readonly [string, string])[] = [
    ['qname', queueName],
    ['hostname', line.site || 'unknown'],
    ['group', row.user],
    ['owner', row.user],
    ['project', row.project || 'NONE'],
    ['department', 'defaultdepartment'],
    ['jobname', row.name],
    ['jobnumber', line.id],
    ['taskid', line.task === undefined ? 'undefined' : String(line.task)],
    ['account', 'sge'],
    ['priority', String(row.priority - 1_024)],
    ['cwd', directoryOf(line)],
    ['submit_cmd', record?.command ?? ''],
    ['qsub_time', at(row.submittedEpochMs)],
    ['start_time', at(line.startedEpochMs)],
    ['end_time', at(line.endedEpochMs)],
    ['granted_pe', 'NONE'],
    ['slots', String(row.cores)],
    ['failed', failures[state] ?? '0'],
    ['exit_status', String(code)],
    ['ru_wallclock', String(seconds)],
    ...(line.memoryBytesPeak === undefined
      ? []
      : [['ru_maxrss', String(Math.ceil(line.memoryBytesPeak / 1_024))] as const]),
    ...(line.cpuMs === undefined ? [] : [['cpu', (line.cpuMs / 1_000).toFixed(3)] as const]),
    ['stdout_path', filesOf(line).out],
  ]
  return `${'='.repeat(62)}\n${facts
    .map(([name, value]) => `${name.padEnd(13)}${value}\n`)
    .join('')}`
}

function controlRequest(
  command: string,
  verb: ControlRequest['verb'],
  done: ControlRequest['done'] & {},
): ControlRequest {
  return {
    command,
    verb,
    done,
    unknownCode: 1,
    unknown: (text) => `denied: job "${text}" does not exist`,
  }
}

export async function qdel(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'qdel',
    options: ['f -', ...selectionOptions],
    words: true,
  })
  const user = userName(context.terminal)
  return sendToEachJob(
    context,
    await selectedIds(context, 'qdel', parsed),
    controlRequest('qdel', 'cancel', (id) => `${user} has registered the job ${id} for deletion`),
  )
}

export const selectionOptions = ['u - =', 't - =']

/**
 * Returns the ids selected by the arguments: all jobs of a user, or the specified jobs or tasks.
 */
async function selectedIds(
  context: Context,
  command: string,
  parsed: Parsed,
): Promise<readonly string[]> {
  const words = splitIds(parsed.operands)
  if (words.length === 0 && !parsed.has('u')) {
    throw badUsage(command, 'expected a job id or name')
  }
  const users = parsed.values('u').flatMap((text) => text.split(','))
  const ids = await namedIds(context, words)
  if (users.length === 0) return ids.map((id) => withTasks(id, parsed.value('t')))
  const { lines } = await findLines(context, { ...(ids.length > 0 && { ids }), state: 'open' })
  return [
    ...new Set(
      lines
        .filter(({ row }) => users.includes('*') || users.includes(row.user))
        .map(({ id }) => withTasks(id, parsed.value('t'))),
    ),
  ]
}

export function qholdOf(verb: 'hold' | 'release') {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const command = verb === 'hold' ? 'qhold' : 'qrls'
    const parsed = getopt(args, { command, options: ['h - =', ...selectionOptions], words: true })
    return sendToEachJob(
      context,
      await selectedIds(context, command, parsed),
      controlRequest(command, verb, (id) => `modified hold of job ${id}`),
    )
  }
}

/** Suspends (`-sj`), resumes (`-usj`) or requeues (`-rj`) jobs. */
export async function qmod(context: Context, args: readonly string[]): Promise<number> {
  const [option = '', ...words] = args
  const verb = { '-sj': 'suspend', '-usj': 'resume', '-rj': 'requeue' }[option] as
    | 'suspend'
    | 'resume'
    | 'requeue'
    | undefined
  if (!verb)
    throw badUsage('qmod', `'${option}' is not supported by gridnode; use -sj, -usj or -rj`)
  return sendToEachJob(
    context,
    await namedIds(context, splitIds(words)),
    controlRequest('qmod', verb, (id) => `job ${id}: ${verb}`),
  )
}

export async function qalter(context: Context, args: readonly string[]): Promise<number> {
  const read = readArguments('grid_engine', args)
  if (!read.ok) throw refused('qalter', read.refusal.faults.map(formatDirectiveError))
  const { options, operands } = read.value
  const ids = await namedIds(context, splitIds(operands))
  return alterJobs(context, ids, options, (verb) =>
    controlRequest(
      'qalter',
      verb,
      (id) => `modified ${verb === 'alter' ? '' : 'hold of '}job ${id}`,
    ),
  )
}

/**
 * Shows the settings that callers query before submitting: queues, parallel environments, hosts.
 */
export async function qconf(context: Context, args: readonly string[]): Promise<number> {
  const [option = '', name = ''] = args
  const { out } = context.terminal
  switch (option) {
    case '-sql':
      await out.write(`${queueName}\n`)
      return exitCodes.done
    case '-spl':
      await out.write('smp\n')
      return exitCodes.done
    case '-sp':
      if (name !== 'smp') throw badUsage('qconf', `parallel environment "${name}" does not exist`)
      await out.write(
        'pe_name            smp\nslots              999\n' +
          'allocation_rule    $pe_slots\ncontrol_slaves     FALSE\n',
      )
      return exitCodes.done
    case '-sss':
    case '-sh':
    case '-ss':
    case '-sel': {
      const { site } = await context.client().call('GET /v1/info')
      const offers = await context.client().call('GET /v1/offers')
      const names = option === '-sel' ? offers.map((row) => row.site) : [site]
      await out.write(`${names.join('\n')}\n`)
      return exitCodes.done
    }
    default:
      throw badUsage(
        'qconf',
        `'${option}' is not supported by gridnode; use -sql, -spl, -sp, -ss, -sh, -sel or -sss`,
      )
  }
}

export async function qselect(context: Context, args: readonly string[]): Promise<number> {
  getopt(args, {
    command: 'qselect',
    options: ['q - =', 'l - =', 'pe - =', 's - =', 'U - ='],
    words: true,
  })
  const offers = await context.client().call('GET /v1/offers')
  await context.terminal.out.write(offers.map(({ site }) => `${queueName}@${site}\n`).join(''))
  return exitCodes.done
}
