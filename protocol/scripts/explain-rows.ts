// Lists the options parsed from a script as rows of text: each requested value, and the line or
// default that it comes from.

import { plural } from '../base/units.ts'
import { signalText } from '../rules/jobs/process-settings.ts'
import type { Directives } from './directives.ts'
import { jobDefaults, sizeOf } from './job-document.ts'
import type { OptionLayers } from './option-layers.ts'
import type { JobOptions } from './options/job-options.ts'
import { optionNames, optionTable, rowOf, type OptionName } from './options/option-table.ts'
import { mib } from './options/table/resources.ts'
import { runVariablesOf } from './options/uniform-nodes.ts'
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

type Key = keyof JobOptions
/** A row without a value is omitted. */
type Row = readonly [what: string, value: string | undefined | false, ...keys: Key[]]

export function explainRows(explained: Explained): ExplainRow[] {
  const { merged } = explained.options
  const { cores, memory_mib: memoryMib, gpus } = sizeOf(merged)
  const name = merged.name ?? explained.fallbackName
  const effective = { ...jobDefaults, ...merged, name, cores, memoryMib, gpus }
  const following = directiveRows(explained)
  return optionNames
    .flatMap((option) => [optionRow(option, effective), ...(following[option] ?? [])])
    .flatMap(([what, value, ...keys]) =>
      typeof value === 'string' ? { what, value, ...sourceOf(explained, keys) } : [],
    )
}

/** A scheduler's directive can determine the value of an option through another key. */
function optionRow(name: OptionName, options: JobOptions): Row {
  const entry = optionTable[name]
  const [what, value, { key }] = [rowOf(name), entry.explain(options), entry]
  if (key === 'cores') return [what, value, key, 'processesPerNode', 'nodes', 'chunks']
  if (key === 'gpus') return [what, value, key, 'chunks']
  if (key === 'memoryMib') return [what, value, key, 'memoryMibPerCore']
  if (key === 'place' && options.place === 'home') return [what, value, key, 'nodeSelection']
  if (key === 'environment' && options.wholeEnvironment) {
    return [what, `entire environment${value ? `, ${value}` : ''}`, 'wholeEnvironment', key]
  }
  return [what, value, key]
}

/** Returns the rows of the settings that only schedulers' directives have, by the option they follow. */
function directiveRows({
  directives,
  interpreter,
  options: { merged },
}: Explained): Partial<Record<OptionName, readonly Row[]>> {
  const { rerun, joinStreams, appendStdout, appendStderr, workDirectory } = merged
  const processes = runVariablesOf(merged, directives.dialect).find(
    ({ name }) => name === tasksVariable,
  )
  const appended = [appendStdout && 'stdout', appendStderr && 'stderr'].filter(Boolean).join(', ')
  const selected = new Set(merged.nodeSelection?.map(({ kind, value }) => `${kind} ${value}`))
  const directory = workDirectory === '.' ? "submission directory (the task's copy)" : workDirectory
  return {
    name: [['interpreter', directives.dialect !== undefined && interpreter, 'shell']],
    image: [['nodes', nodesText(merged), 'nodes', 'chunks']],
    gpus: [['processes', processes?.value, 'processesPerNode', 'nodes', 'cores', 'chunks']],
    walltime: [['GPU model', merged.gpuModel, 'gpuModel']],
    priority: [['rerun', rerun !== undefined && (rerun ? 'yes' : 'no'), 'rerun']],
    env: [
      ['signal', merged.warningSignal && signalText(merged.warningSignal), 'warningSignal'],
      ['umask', merged.umask, 'umask'],
      ['propagated limits', merged.propagate, 'propagate'],
      ['stdout', merged.stdoutPath, 'stdoutPath'],
      joinStreams
        ? ['stderr', 'with stdout', 'joinStreams']
        : ['stderr', merged.stderrPath, 'stderrPath'],
      [
        'append',
        appended !== '' && `${appended} (by the batch commands)`,
        appendStdout ? 'appendStdout' : 'appendStderr',
      ],
      ['directory', directory, 'workDirectory'],
    ],
    require: [['CPU features', merged.cpuFeatures?.join(', '), 'cpuFeatures']],
    'at-most': [['node selection', selected.size > 0 && [...selected].join('; '), 'nodeSelection']],
  }
}

function nodesText(options: JobOptions): string | undefined {
  const { chunks } = sizeOf(options)
  if (!chunks) return undefined
  const parts = chunks.map((chunk) => {
    const gpus = chunk.gpus > 0 ? `, ${plural(chunk.gpus, 'GPU')}` : ''
    return `${chunk.nodes} x (${plural(chunk.cores, 'core')}, ${mib(chunk.memory_mib)}${gpus})`
  })
  return `${chunks.reduce((sum, chunk) => sum + chunk.nodes, 0)}: ${parts.join(' + ')}`
}

function sourceOf(
  { directives, options: { commandLine, site } }: Explained,
  keys: readonly Key[],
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
