// Lists the options parsed from a script as rows of text: each requested value, and the line or
// default that it comes from.

import { formatRanges, rangesSize } from '../base/ranges.ts'
import { formatCredits, formatDuration } from '../base/units.ts'
import { ceilingsText } from '../rules/jobs/constraints.ts'
import type { Directives } from './directives.ts'
import { jobDefaults, sizeOf } from './job-document.ts'
import type { OptionLayers } from './option-layers.ts'
import { withoutQuery, type UrlOption } from './options/data-options.ts'
import type { BeginOption, JobOptions } from './options/job-options.ts'
import { tasksVariable } from './slurm/layout.ts'

export interface ExplainRow {
  /** Identifies the row in `explain --json` and in the web console, so it must not change. */
  readonly what: string
  readonly value: string
  /** Source of the setting. `line` means a line of the script. */
  readonly from: 'line' | 'command line' | 'site' | 'default'
  /** The line number, starting at 1; 0 if the value does not come from the script. */
  readonly line: number
  /** The option as written; '' for a default. */
  readonly option: string
}

export interface Explained {
  readonly directives: Directives
  readonly options: OptionLayers
  readonly fallbackName: string
  readonly interpreter: string
}

export function explainRows(explained: Explained): ExplainRow[] {
  const {
    directives,
    options: { merged },
    fallbackName,
    interpreter,
  } = explained
  const rows: ExplainRow[] = []
  const add = (what: string, value: string, ...keys: readonly (keyof JobOptions)[]): void => {
    rows.push({ what, value, ...sourceOf(explained, keys) })
  }
  add('name', merged.name ?? fallbackName, 'name')
  if (directives.dialect !== undefined) {
    add('interpreter', interpreter, 'shell')
  }
  if (merged.array) add('tasks', arrayText(merged.array), 'array')
  if (merged.each !== undefined) add('each', merged.each, 'each')
  if (merged.image !== undefined) add('image', merged.image, 'image')
  addSize(merged, add)
  add(
    'walltime',
    formatDuration(merged.walltimeSeconds ?? jobDefaults.walltimeSeconds),
    'walltimeSeconds',
  )
  if (merged.gpuModel !== undefined) add('GPU model', merged.gpuModel, 'gpuModel')
  if (merged.licences) {
    const parts = merged.licences.map(({ name, count }) => `${name}:${count}`)
    add('licences', parts.join(', '), 'licences')
  }
  if (merged.queue !== undefined) add('queue', merged.queue, 'queue')
  if (merged.project !== undefined) add('project', merged.project, 'project')
  addWhen(merged, add)
  addFiles(merged, add)
  addMarket(merged, add)
  return rows
}

const plural = (count: number, one: string): string => `${count} ${count === 1 ? one : `${one}s`}`

type Add = (what: string, value: string, ...keys: readonly (keyof JobOptions)[]) => void

function arrayText({ tasks, atOnce }: NonNullable<JobOptions['array']>): string {
  const list = formatRanges(tasks)
  const shown = list.length > 60 ? `${list.slice(0, 57)}...` : list
  const limit = atOnce > 0 ? `, at most ${atOnce} concurrently` : ''
  return `${shown} (${plural(rangesSize(tasks), 'task')}${limit})`
}

function addSize(merged: JobOptions, add: Add): void {
  const size = sizeOf(merged)
  if (size.chunks) {
    const nodes = size.chunks.reduce((sum, chunk) => sum + chunk.nodes, 0)
    const parts = size.chunks.map((chunk) => {
      const gpus = chunk.gpus > 0 ? `, ${plural(chunk.gpus, 'GPU')}` : ''
      return `${chunk.nodes} x (${plural(chunk.cores, 'core')}, ${mib(chunk.memory_mib)}${gpus})`
    })
    add('nodes', `${nodes}: ${parts.join(' + ')}`, 'chunks')
  }
  add('cores', String(size.cores), 'cores', 'chunks')
  const memoryKeys = ['memoryMib', 'memoryMibPerCore'] as const
  add('memory', mib(size.memory_mib), ...memoryKeys)
  if (size.gpus > 0) add('GPUs', String(size.gpus), 'gpus', 'chunks')
  const tasks = merged.runVariables?.find(({ name }) => name === tasksVariable)
  if (tasks) add('processes', tasks.value, 'cores', 'chunks')
}

export function mib(count: number): string {
  return count % 1_024 === 0 ? `${count / 1_024} GiB` : `${count} MiB`
}

function addWhen(merged: JobOptions, add: Add): void {
  const { dependencies, begin, deadline, startBy, late, hold, priority, rerun } = merged
  if (dependencies) {
    const parts = dependencies.list.map(({ kind, job, delaySeconds }) => {
      const delay = delaySeconds > 0 ? ` + ${formatDuration(delaySeconds)}` : ''
      return job === '' ? kind : `${kind} ${job}${delay}`
    })
    add('after', parts.join(dependencies.any ? ' or ' : ' and '), 'dependencies')
  }
  if (begin) add('begin', beginText(begin), 'begin')
  if (deadline) add('done by', beginText(deadline), 'deadline')
  if (startBy) add('start by', beginText(startBy), 'startBy')
  if (late !== undefined) add('late tasks', late, 'late')
  if (hold === true) add('hold', 'until gridnode release', 'hold')
  if (priority !== undefined) add('priority', String(priority), 'priority')
  if (rerun !== undefined) add('rerun', rerun ? 'yes' : 'no', 'rerun')
}

export function beginText(begin: BeginOption): string {
  if (begin.kind === 'in') return `${formatDuration(begin.seconds)} after submission`
  const two = (value: number): string => String(value).padStart(2, '0')
  const clock = `${two(begin.hour)}:${two(begin.minute)}:${two(begin.second)}`
  if (begin.tomorrow) return `the day after submission, at ${clock}`
  if (begin.day === undefined) return `the next ${clock}`
  const month = begin.month === undefined ? 'day' : two(begin.month)
  const year = begin.year === undefined ? '' : `${begin.year}-`
  return begin.month === undefined
    ? `${month} ${begin.day} of the month, at ${clock}`
    : `${year}${month}-${two(begin.day)} ${clock}`
}

function urlText({ url, name, sha256, bytes, token }: UrlOption): string {
  const options = { name, sha256, bytes: bytes && `${bytes.first}-${bytes.last}`, token }
  const set = Object.entries(options).filter(([, value]) => value !== undefined)
  return [withoutQuery(url), ...set.map((pair) => pair.join('='))].join(',')
}

function addFiles(merged: JobOptions, add: Add): void {
  const { inputs, outputs, environment, wholeEnvironment } = merged
  if (inputs) {
    const parts = inputs.map(({ path, name, source }) => {
      if (source) return urlText(source)
      return name === undefined ? path : `${path}=${name}`
    })
    add('in', parts.join(', '), 'inputs')
  }
  if (outputs) add('out', outputs.join(', '), 'outputs')
  if (merged.checkpoint) add('checkpoint', merged.checkpoint.join(', '), 'checkpoint')
  if (merged.outTo) add('out to', urlText(merged.outTo), 'outTo')
  const variables = (environment ?? []).map(({ name, value }) =>
    value === undefined ? name : `${name}=${value}`,
  )
  if (wholeEnvironment === true) {
    add(
      'variables',
      ['entire environment', ...variables].join(', '),
      'wholeEnvironment',
      'environment',
    )
  } else if (variables.length > 0) add('variables', variables.join(', '), 'environment')
  if (merged.stdoutPath !== undefined) add('stdout', merged.stdoutPath, 'stdoutPath')
  if (merged.joinStreams === true) add('stderr', 'with stdout', 'joinStreams')
  else if (merged.stderrPath !== undefined) add('stderr', merged.stderrPath, 'stderrPath')
  const appended = [merged.appendStdout && 'stdout', merged.appendStderr && 'stderr'].filter(
    Boolean,
  )
  if (appended.length > 0) {
    add(
      'append',
      `${appended.join(', ')} (by the batch commands)`,
      merged.appendStdout ? 'appendStdout' : 'appendStderr',
    )
  }
  if (merged.workDirectory !== undefined) {
    const own =
      merged.workDirectory === '.' ? "submission directory (the task's copy)" : merged.workDirectory
    add('directory', own, 'workDirectory')
  }
}

function addMarket(merged: JobOptions, add: Add): void {
  if (merged.requirements !== undefined) add('require', merged.requirements, 'requirements')
  if (merged.cpuFeatures) add('CPU features', merged.cpuFeatures.join(', '), 'cpuFeatures')
  if (merged.rank !== undefined) add('rank', merged.rank, 'rank')
  add('policy', merged.policy ?? jobDefaults.policy, 'policy')
  add('budget', formatCredits(merged.budget ?? jobDefaults.budget), 'budget')
  if (merged.allocation !== undefined) add('allocation', merged.allocation, 'allocation')
  if (merged.maySubmit) add('may submit', formatCredits(merged.maySubmit), 'maySubmit')
  if (merged.sitesMax !== undefined) add('max sites', String(merged.sitesMax), 'sitesMax')
  if (merged.interruptible) add('interruptible', 'hosts may preempt its tasks', 'interruptible')
  if (merged.atMost) add('at most', ceilingsText(merged.atMost), 'atMost')
  const selected = [...new Set(merged.nodeSelection?.map(({ kind, value }) => `${kind} ${value}`))]
  if (selected.length > 0) add('node selection', selected.join('; '), 'nodeSelection')
  if (merged.place === 'home') add('place', merged.place, 'place', 'nodeSelection')
  else add('place', merged.place ?? jobDefaults.place, 'place')
  if (merged.sites) add('sites', merged.sites.join(', '), 'sites')
  add(
    'start within',
    formatDuration(merged.startWithinSeconds ?? jobDefaults.startWithinSeconds),
    'startWithinSeconds',
  )
}

function sourceOf(
  { directives, options: { commandLine, site } }: Explained,
  keys: readonly (keyof JobOptions)[],
): Pick<ExplainRow, 'from' | 'line' | 'option'> {
  for (const key of keys) {
    if (commandLine[key] !== undefined) return { from: 'command line', line: 0, option: '' }
  }
  for (const key of keys) {
    const line = directives.lines[key]
    const option = directives.written[key] ?? ''
    if (line !== undefined) return { from: line > 0 ? 'line' : 'command line', line, option }
  }
  const isSite = keys.some((key) => site[key] !== undefined)
  return { from: isSite ? 'site' : 'default', line: 0, option: '' }
}
