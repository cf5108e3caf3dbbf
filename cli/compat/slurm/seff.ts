// Emulates `seff`: prints the CPU and memory efficiency of a job or an array task, with the labels
// and exit codes that scripts expect from Slurm's command.

import { jobLabel } from '../../../protocol/api/shown-state.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import type { TaskMetrics } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes } from '../../base/failure.ts'
import { findLines, hasEnded, isPending, type Line } from '../../batch/rows.ts'
import { liveSamples } from '../../jobs/usage-text.ts'
import { getopt } from '../batch/getopt.ts'
import { findField, sacctState, sacctTime } from './fields.ts'

const usage =
  'Usage: seff [Options] <Jobid>\n' +
  '  -h  print this help\n' +
  '  -v  print the version\n' +
  '  -d  also print the accounting fields\n'
const debugFields = 'JobID User State NCPUS NNodes ReqMem TotalCPU Elapsed MaxRSS ExitCode'
const notFoundExitCode = 2

export async function seff(context: Context, args: readonly string[]): Promise<number> {
  const { terminal } = context
  const parsed = getopt(args, { command: 'seff', options: ['help h', 'version v', 'debug d'] })
  if (parsed.has('version') || parsed.has('help') || parsed.operands.length !== 1) {
    await terminal.out.write(parsed.has('version') ? 'seff Version 2.1-gridnode\n' : usage)
    return exitCodes.failed
  }
  const { lines } = await findLines(context, { ids: parsed.operands, state: 'all' })
  // In Slurm, the id of an array is also the id of its last task.
  const line = lines.findLast(({ startedEpochMs }) => startedEpochMs !== undefined) ?? lines.at(-1)
  if (!line) {
    await terminal.err.write('Job not found.\n')
    return notFoundExitCode
  }
  const now = terminal.nowEpochMs()
  const field = (name: string): string => findField(name)!.value(line, now)
  const { user, cores, nodes, array } = line.row
  const values = debugFields.split(' ').map((name) => field(name) || '-')
  const report = [
    ...(parsed.has('debug')
      ? [`Slurm data: ${debugFields}`, `Slurm data: ${values.join(' ')}`, '']
      : []),
    `Job ID: ${field('JobIDRaw')}`,
    ...(array ? [`Array Job ID: ${field('JobID')}`] : []),
    `Cluster: ${field('Cluster')}`,
    `User/Group: ${user}/${user}`,
    `State: ${sacctState(line)}${hasEnded(line) ? ` (exit code ${field('ExitCode').split(':')[0]})` : ''}`,
    ...(cores === 1
      ? ['Cores: 1']
      : [`Nodes: ${nodes}`, `Cores per node: ${Math.floor(cores / nodes)}`]),
    ...(isPending(line)
      ? ['Efficiency not available for jobs in the PENDING state.']
      : efficiencyLines(line, await measured(context, line))),
  ]
  await terminal.out.write(`${report.join('\n')}\n`)
  if (lines.length > 1) {
    await terminal.err.write(
      `seff: this is one task; for all: ${context.suggest('status', jobLabel(line.row))}\n`,
    )
  }
  return exitCodes.done
}

type Measured = TaskMetrics & { readonly elapsedMs: number }

async function measured(context: Context, line: Line): Promise<Measured> {
  const { startedEpochMs: start, endedEpochMs: end = context.terminal.nowEpochMs() } = line
  const isLive = line.state === 'running' || line.state === 'suspended'
  const samples = isLive ? await liveSamples(context, line.row.job) : []
  const sample = samples.find(({ task }) => task === (line.task ?? task))
  return sample ?? { ...line, elapsedMs: Math.max(0, end - (start ?? end)) }
}

function efficiencyLines(line: Line, measurement: Measured): string[] {
  const { cpuMs, memoryBytesPeak: peak, elapsedMs, gpuPercent, partial = [] } = measurement
  const { cores, nodes, memoryMib } = line.row
  const seconds = Math.floor(elapsedMs / 1_000)
  const memory = memoryMib * mebibyte
  const percent = (used: number | undefined, all: number): string =>
    used === undefined ? 'N/A' : `${(all === 0 ? 0 : (100 * used) / all).toFixed(2)}%`
  return [
    `CPU Utilized: ${cpuMs === undefined ? 'N/A' : sacctTime(Math.round(cpuMs / 1_000))}`,
    `CPU Efficiency: ${percent(cpuMs, elapsedMs * cores)} of ${sacctTime(seconds * cores)} core-walltime`,
    `Job Wall-clock time: ${sacctTime(seconds)}`,
    `Memory Utilized: ${peak === undefined ? 'N/A' : sizeText(peak)}`,
    `Memory Efficiency: ${percent(peak, memory)} of ${sizeText(memory)} (${sizeText(memory / nodes)}/node)`,
    ...(gpuPercent === undefined ? [] : [`GPU Efficiency: ${percent(gpuPercent, 100)}`]),
    ...(partial.length > 0
      ? [`WARNING: Measured for only part of the job: ${partial.join(', ')}.`]
      : []),
    ...(hasEnded(line) ? [] : ['WARNING: The job has not ended, so these values are not final.']),
  ]
}

/** The units are binary, despite their names. */
function sizeText(bytes: number): string {
  const power = bytes === 0 ? 2 : Math.max(1, Math.floor(Math.log2(bytes) / 10))
  return `${(bytes / 1_024 ** power).toFixed(2)} ${'KMGTP'[power - 1]}B`
}
