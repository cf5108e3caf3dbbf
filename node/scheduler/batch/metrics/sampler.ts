// Generates the shell code that samples a running task on its node, and parses its record.
//
// A sample is one run of awk in the background, so it cannot delay the walltime or a signal. It
// continues the totals of the previous sample, and overwrites them in `<base>.usage` with a single
// write. The file is never truncated, so a killed sampler loses nothing.

import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import type { TaskMetrics } from '../../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { readProgram } from '../../../system/program-file.ts'
import { chunksOf, type Resources } from '../../driver.ts'

export interface Sample {
  readonly elapsedMs: number
  /** CPU time of the task's process tree. */
  readonly cpuMs: number
  /** CPU time of the job's cgroup, including its earlier tasks. */
  readonly groupCpuMs: number | undefined
  /** Slurm starts job steps outside that tree. `hidden`: srun was seen, but no step's process. */
  readonly steps: 'none' | 'hidden' | 'seen'
  /** A lower bound, because a step may end between samples. */
  readonly stepCpuMs: number
  readonly memoryBytes: number
  readonly memoryBytesPeak: number
  readonly gpu: Pick<TaskMetrics, 'gpuPercent' | 'gpuMemoryBytesPeak' | 'gpuMemoryBytesTotal'>
  /** The part of the elapsed time for which the GPUs were measured. */
  readonly gpuMs: number
}

/** Shorter tasks are never sampled. */
export const firstSampleMs = 2_000

/**
 * Defines `gn_sample PID BASE ELAPSED`, which takes a sample if one is due. PID is the task's first
 * process, and ELAPSED is in hundredths of a second. The interval grows to about 10 s, and to 30 s
 * after ten minutes. `$gn_cpu_file` may name the CPU counter of the job's cgroup.
 */
export function sampleFunction(resources: Resources): string {
  const gpus = chunksOf(resources)[0]!.gpusPerNode
  const gpuPart = gpus > 0 ? `BEGIN { gpu_count = ${gpus} }\n${sumGpus}` : ''
  const program = [sumProcesses, gpuPart, writeTotals].join('\n')
  return `gn_first_due=${firstSampleMs / 10} gn_sample_program=${quotedWord(program)}\n${sample}`
}

const sample = readProgram('./sample.sh', import.meta.url)
const sumProcesses = readProgram('./sum-processes.awk', import.meta.url)
const sumGpus = readProgram('./sum-gpus.awk', import.meta.url)

/** Some versions of awk limit `%d` to 32 bits. */
const writeTotals = String.raw`BEGIN {
  printf "usage${' %.0f'.repeat(12)} done\n", elapsed, cpu["tree"], group_ms,
    steps, old[6] + max(0, cpu["step"] - old[7]), cpu["step"], memory, max(peak, memory),
    gpu_time, gpu_sum, gpu_peak, gpu_size
}`

/** Returns undefined for an invalid record. The remains of a longer record may follow the line. */
export function parseSample(text: string): Sample | undefined {
  const fields = /^usage((?: \d{1,12}){12}) done\n/.exec(text)?.[1]?.trim().split(' ').map(Number)
  if (!fields) return undefined
  const [elapsed = 0, ticks = 0, groupMs = 0, steps = 0, stepTicks = 0] = fields
  const [kib = 0, kibPeak = 0, gpuTime = 0, gpuSum = 0, mibPeak = 0, mibTotal = 0] = fields.slice(6)
  const hasGpus = gpuTime > 0 && mibPeak <= mibTotal && mibTotal < 2 ** 32
  return {
    elapsedMs: elapsed * 10,
    cpuMs: ticks * 10,
    groupCpuMs: groupMs || undefined,
    steps: steps === 0 ? 'none' : steps === 1 ? 'hidden' : 'seen',
    stepCpuMs: stepTicks * 10,
    memoryBytes: kib * 1_024,
    memoryBytesPeak: kibPeak * 1_024,
    gpuMs: gpuTime * 10,
    gpu: {
      ...(hasGpus && {
        gpuPercent: Math.min(100, Math.round(gpuSum / gpuTime)),
        gpuMemoryBytesPeak: mibPeak * 2 ** 20,
        gpuMemoryBytesTotal: mibTotal * 2 ** 20,
      }),
    },
  }
}
