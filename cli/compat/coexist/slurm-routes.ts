// Routes the Slurm commands between gridnode and the site's own Slurm.

import { formatRanges } from '../../../protocol/base/ranges.ts'
import { failure } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { splitIds } from '../../batch/job-ids.ts'
import { openNativeRecords } from '../../batch/native/native-records.ts'
import type { Parsed } from '../batch/getopt.ts'
import { clusterName } from '../slurm/clusters.ts'
import {
  aboutCluster,
  listReal,
  namesFederation,
  optionWords,
  runReal,
  type Call,
  type Routes,
} from './call.ts'
import { control, controlSelected, type Control } from './control.ts'
import { headedTable, jsonLayout, linesOf, textLayout, type Entry, type Layout } from './layouts.ts'
import { list } from './listing.ts'
import { sortIds } from './ownership.ts'

export const slurmRoutes: Routes = {
  squeue,
  sacct,
  scancel,
  scontrol,
  seff: (call) => report(call, call.args.slice(-1), (ids) => [...call.args.slice(0, -1), ...ids]),
  async sstat(call) {
    const { parsed, ids } = (await import('../slurm/sstat.ts')).readSstat(call.args)
    const options = optionWords(parsed, 'jobs')
    return report(call, ids, (some) => [...options, `--jobs=${some.join(',')}`])
  },
  sinfo: (call) => aboutSlurm(call, valuesOf(call, /^(-[pn]|--part\w*=?|--nodes=?)/)),
  sshare: (call) => aboutSlurm(call, []),
  sacctmgr: (call) => aboutSlurm(call, []),
}

/** Separates the columns that identify a job from those that the user requested. */
const mark = '\x1f'
const keyFields = ['JobID', 'JobName']
const keyWidth = 200

async function squeue(call: Call): Promise<number> {
  const { readSqueue } = await import('../slurm/squeue.ts')
  const { dateLine } = await import('../slurm/queries.ts')
  const { parsed, ids: named, format, longFormat } = readSqueue(call.context, call.args)
  const ids = named ?? []
  const alone = await forOneCluster(call, parsed, ids)
  if (alone !== undefined) return alone
  if (await namesFederation(call, parsed.values('nodelist')))
    return call.own(call.context, call.args)
  // With a single id, squeue fails if the job is unknown.
  const jobs = (some: readonly string[]): string[] =>
    some.length === 0
      ? []
      : [`--jobs=${(some.length < ids.length ? [...some, some[0]] : some).join(',')}`]
  const options = (...omitted: string[]): string[] => optionWords(parsed, 'jobs', ...omitted)
  const key =
    longFormat === undefined
      ? `--format=%i${mark}%j${mark}${format}`
      : `--Format=${parsed.has('steps') ? 'StepID' : 'JobArrayID'}:0${mark},` +
        `${parsed.has('steps') ? 'StepName' : 'Name'}:0${mark},${longFormat}`
  // squeue rejects --long beside a format, so the date that it prints is added here.
  const hasDate = parsed.has('long') && !parsed.has('noheader')
  const date = hasDate ? `${dateLine(call.context.terminal.nowEpochMs())}\n` : ''
  const layout = keyedLayout((line) => {
    const [id = '', name = '', ...rest] = line.split(mark)
    return rest.length === 0 ? ['', '', line] : [id, name, rest.join(mark)]
  })
  return list(call, {
    ids,
    argsFor: (some) => [...options(), ...jobs(some)],
    ownArgsFor: (some) => [...options('clusters'), ...jobs(some)],
    noJobs: /Invalid job id specified/,
    ...(parsed.has('json')
      ? { layout: documentLayout }
      : {
          layout: ownLayout(parsed.has('noheader') ? 0 : parsed.has('long') ? 2 : 1),
          keyed: {
            argsFor: (some) => [...options('format', 'Format', 'long'), key, ...jobs(some)],
            layout: (text) => layout(text === '' ? text : date + text),
          },
        }),
  })
}

async function sacct(call: Call): Promise<number> {
  const { readSacct, sacctColumns } = await import('../slurm/sacct.ts')
  const { parsed, format } = readSacct(call.context, call.args)
  if (parsed.has('helpformat')) return runReal(call)
  const steps = splitIds(parsed.values('jobs'))
  const ids = [...new Set(steps.map(withoutStep))]
  const alone = await forOneCluster(call, parsed, ids)
  if (alone !== undefined) return alone
  const argsFor = (some: readonly string[], ...omitted: string[]): string[] => [
    ...optionWords(parsed, 'jobs', ...omitted),
    ...(some.length > 0
      ? [`--jobs=${steps.filter((id) => some.includes(withoutStep(id))).join(',')}`]
      : []),
  ]
  const isParsable = parsed.has('parsable') || parsed.has('parsable2')
  const columns = sacctColumns('sacct', format)
  // sacct has one width for all columns of a field, so the user's copies of the keys are wide too.
  const copies = columns.filter(({ title }) => keyFields.includes(title))
  const keyedFormat = [...keyFields.map((title) => ({ title, word: '' })), ...columns]
    .map(({ title, word }) => (keyFields.includes(title) ? `${title}%${keyWidth}` : word))
    .join(',')
  const split = (line: string): readonly [string, string, string] => {
    if (isParsable) {
      const [id = '', name = '', ...rest] = line.split(mark)
      return rest.length === 0
        ? ['', '', line]
        : [id, name, rest.join(parsed.value('delimiter') ?? '|')]
    }
    const keys = [0, keyWidth + 1].map((at) => line.slice(at, at + keyWidth + 1))
    const isHeader = keys.every((key, at) => key.trim() === keyFields[at] || !/[^- ]/.test(key))
    const rest = copies.reduce(
      (text, { title, width }) => {
        const wide = keys[keyFields.indexOf(title)]!
        return text.replace(wide, () => `${sacctCell(wide.trim(), width, isHeader ? '' : '+')} `)
      },
      line.slice(2 * keyWidth + 2),
    )
    return [keys[0]!.trim(), keys[1]!.trim(), rest]
  }
  return list(call, {
    ids,
    argsFor: (some) => argsFor(some),
    ownArgsFor: (some) => argsFor(some, 'clusters'),
    noJobs: /accounting storage is disabled/,
    ...(parsed.has('json')
      ? { layout: documentLayout }
      : {
          layout: ownLayout(parsed.has('noheader') ? 0 : isParsable ? 1 : 2),
          keyed: {
            argsFor: (some) => [
              ...argsFor(some, 'format', 'brief', 'long', 'delimiter'),
              `--format=${keyedFormat}`,
              ...(isParsable ? [`--delimiter=${mark}`] : []),
            ],
            layout: keyedLayout(split),
          },
        }),
  })
}

/** @param ellipsis replaces the end of a text that does not fit */
function sacctCell(text: string, width: number, ellipsis: string): string {
  const size = Math.abs(width)
  const cut = text.length > size ? text.slice(0, size - ellipsis.length) + ellipsis : text
  return width < 0 ? cut.padEnd(size) : cut.padStart(size)
}

async function scancel(call: Call): Promise<number> {
  const { context } = call
  const { parsed, ids, isCancel } = (await import('../slurm/scancel.ts')).readScancel(
    context,
    call.args,
  )
  const alone = await forOneCluster(call, parsed, ids)
  if (alone !== undefined) return alone
  const isByTask = !isCancel || parsed.has('state') || parsed.has('nodelist')
  const rules = { scope: isByTask ? 'tasks' : 'cancel', taskIds } as const
  if (ids.length > 0) {
    return control(call, { ...rules, ids, argsFor: (some) => [...optionWords(parsed), ...some] })
  }
  if (await namesFederation(call, parsed.values('nodelist'))) return call.own(context, call.args)
  const user = parsed.has('me') ? userName(context.terminal) : parsed.value('user')
  const filters = ['user', 'name', 'jobname', 'partition', 'account', 'qos']
  const selection = filters.flatMap((name) =>
    parsed.values(name).map((value) => `--${name.replace('jobname', 'name')}=${value}`),
  )
  return controlSelected(
    call,
    { user, select: () => jobNumbers(call, [...selection, ...(parsed.has('me') ? ['--me'] : [])]) },
    { ...rules, argsFor: (some) => [...optionWords(parsed, 'me', ...filters), ...some] },
  )
}

async function scontrol(call: Call): Promise<number> {
  const { context } = call
  const { readScontrol } = await import('../slurm/scontrol.ts')
  const { parsed, verb, entity, names, ids, isAboutJobs } = readScontrol(call.args)
  if (!isAboutJobs) {
    return aboutSlurm(call, verb === 'show' && /^(node|partition)$/.test(entity) ? names : [])
  }
  const alone = await forOneCluster(call, parsed, ids)
  if (alone !== undefined) return alone
  const options = optionWords(parsed)
  if (verb === 'show') {
    return list(call, {
      ids,
      argsFor: (some) => [...options, 'show', 'job', ...some],
      layout: textLayout({
        starts: /^JobId=/,
        identify: (text) => ({
          number: (/ ArrayJobId=(\d+)/.exec(text) ?? /^JobId=(\d+)/.exec(text))?.[1],
          tasks: / ArrayTaskId=(\S+)/.exec(text)?.[1],
          name: / JobName=(\S+)/.exec(text)?.[1],
        }),
      }),
      noJobs: /No jobs in the system|Invalid job id specified/,
    })
  }
  if (verb === 'write') return report(call, ids, () => call.args)
  await requireKnownParents(call, ids, names)
  const byName = ids.map((id) => id.replace(/^(job)?name=/i, ''))
  const user = `--user=${userName(context.terminal)}`
  return control(call, {
    ids: byName,
    argsFor: (some) =>
      verb === 'update'
        ? [...options, verb, `JobId=${some.join(',')}`, ...names]
        : [...options, verb, ...names, some.join(',')],
    // A priority releases a hold.
    scope: verb === 'update' && !names.some((word) => /^prio/i.test(word)) ? 'change' : 'tasks',
    taskIds,
    idsNamed: (name) => jobNumbers(call, [user, `--name=${name}`]),
  })
}

/** Slurm takes a job that it does not know for finished. */
async function requireKnownParents(
  call: Call,
  ids: readonly string[],
  settings: readonly string[],
): Promise<void> {
  const parents = settings.flatMap((word) => (/^dep/i.test(word) && word.match(/(?<=:)\d+/g)) || [])
  const { held } = openNativeRecords(call.context)
  // Once a job has ended elsewhere, Slurm has only its cancelled placeholder.
  const own = (await sortIds(call, parents)).find(
    ({ kind, job }) => kind === 'own' || (kind === 'both' && !held.get(job!)),
  )
  if (!own || (await sortIds(call, ids)).every(({ kind }) => kind === 'own')) return
  throw failure('unknown_job', `Job dependency problem: Slurm does not have job ${own.text}`)
}

function report(call: Call, ids: readonly string[], argsFor: Control['argsFor']): Promise<number> {
  return control(call, { ids, argsFor, scope: 'report', taskIds })
}

function taskIds(number: string, tasks: Parameters<Control['taskIds']>[1]): readonly string[] {
  return [`${number}_[${formatRanges(tasks)}]`]
}

async function jobNumbers(call: Call, filters: readonly string[]): Promise<readonly string[]> {
  // The user's defaults for squeue do not apply to other commands.
  const { terminal } = call.context
  const variables = Object.entries(terminal.env).filter(([name]) => !name.startsWith('SQUEUE_'))
  const context = { ...call.context, terminal: { ...terminal, env: Object.fromEntries(variables) } }
  const args = ['--noheader', '--all', '--format=%F', ...filters]
  return [...new Set((await listReal({ ...call, context }, 'squeue', args)).match(/\d+/g))]
}

/** Routes a query about the cluster. `-M` with a site or `gridnode` selects the federation. */
async function aboutSlurm(call: Call, places: readonly string[]): Promise<number> {
  const isOwn = await namesOwnCluster(call, valuesOf(call, /^(-M|--clusters?=?)/))
  return isOwn ? call.own(call.context, call.args) : aboutCluster(call, places)
}

/** Runs a command whose `-M` excludes one side. Returns undefined if both sides are meant. */
async function forOneCluster(
  call: Call,
  parsed: Parsed,
  ids: readonly string[],
): Promise<number | undefined> {
  const names = parsed.value('clusters')?.toLowerCase().split(',')
  if (!names || names.includes('all')) return undefined
  if (await namesOwnCluster(call, names)) return call.own(call.context, call.args)
  const config = await listReal(call, 'scontrol', ['show', 'config'])
  if (names.includes(/^ClusterName *= *(\S+)/m.exec(config)?.[1] ?? '')) return undefined
  // sbatch ignores a cluster that it does not know, so gridnode may have such a job.
  const isOwn = ids.length > 0 && (await sortIds(call, ids)).every(({ kind }) => kind === 'own')
  return isOwn ? call.own(call.context, call.args) : runReal(call)
}

async function namesOwnCluster(call: Call, names: readonly string[]): Promise<boolean> {
  if (names.length === 0) return false
  const federation = clusterName(await call.context.client().call('GET /v1/info')).toLowerCase()
  return names.some((name) => name.toLowerCase() === federation) || namesFederation(call, names)
}

/** Returns the values of an option without parsing the others, which only Slurm may know. */
function valuesOf({ args }: Call, option: RegExp): string[] {
  return args.flatMap((word, at) =>
    option.test(word) ? word.replace(option, '') || (args[at + 1] ?? []) : [],
  )
}

function withoutStep(id: string): string {
  return id.replace(/\.\w+$/, '')
}

function ownLayout(headLines: number): Layout {
  return (text) => {
    const lines = linesOf(text)
    const entries = lines.slice(headLines).map((line) => ({ text: line }))
    return headedTable(lines.slice(0, headLines).join(''), entries)
  }
}

/** @param split returns the id and name in a line, and the line without them */
function keyedLayout(split: (line: string) => readonly [string, string, string]): Layout {
  return (text) => {
    const all = linesOf(text).map((line): Entry => {
      const [id, name, rest] = split(line)
      const [, number, one, several] = /^(\d+)(?:_(\d+)|_\[([^\]]*))?/.exec(id) ?? []
      return { text: rest, number, tasks: one ?? several, name }
    })
    const first = all.findIndex(({ number }) => number !== undefined)
    const head = all.splice(0, first < 0 ? all.length : first)
    return headedTable(head.map((entry) => entry.text).join(''), all)
  }
}

/** Later versions of Slurm wrap a number in an object. */
function numberIn(value: unknown): string | undefined {
  const { set = true, number = value } = (value ?? {}) as { set?: boolean; number?: unknown }
  return set && typeof number === 'number' ? String(number) : undefined
}

const documentLayout = jsonLayout({
  key: 'jobs',
  identify(job) {
    const array = (job['array'] ?? {}) as Readonly<Record<string, unknown>>
    const parent = numberIn(job['array_job_id'] ?? array['job_id']) ?? '0'
    const pending = job['array_task_string'] ?? array['task']
    return {
      number: parent === '0' ? numberIn(job['job_id']) : parent,
      tasks:
        (typeof pending === 'string' && pending) ||
        numberIn(job['array_task_id'] ?? array['task_id']),
      name: String(job['name']),
    }
  },
})
