// Formats a changed resource request as gridnode options and as directives of a script's dialect.
// Directives use the script's own spelling, such as `--mem-per-cpu`, so that they replace its lines.

import { divUp } from '../../base/units.ts'
import type { Dialect, JobDocument } from '../../rules/jobs/job.ts'

/** `cores` requires `memoryMib`, because a script may request its memory per core. */
export interface RequestChange {
  readonly cores?: number
  /** Per node. */
  readonly memoryMib?: number
  /** A multiple of 60. */
  readonly walltimeSeconds?: number
}

type Script = Pick<JobDocument, 'script' | 'dialect' | 'cores' | 'gpus' | 'chunks'>

interface Current {
  /** Per node. */
  readonly cores: number
  readonly nodes: number
  readonly gpus: number
  /** Returns the first group of the first match in the script's directives. */
  find(pattern: RegExp): string | undefined
}

type Writer = (change: RequestChange, current: Current) => readonly (string | 0 | undefined)[]

/** Returns the values by option name. */
export function optionValues(change: RequestChange): Readonly<Record<string, string>> {
  const { cores, memoryMib, walltimeSeconds: seconds } = change
  return {
    ...(cores && { cores: String(cores) }),
    ...(memoryMib && { memory: sizeText(memoryMib) }),
    ...(seconds && { walltime: seconds % 3_600 ? `${seconds / 60}m` : `${seconds / 3_600}h` }),
  }
}

export function optionsText(change: RequestChange): string {
  return Object.entries(optionValues(change))
    .map(([name, value]) => `--${name} ${value}`)
    .join(' ')
}

/** Returns no lines if a change of memory affects nodes of different sizes. */
export function directiveLines(change: RequestChange, job: Script): readonly string[] {
  if (job.dialect === undefined) return [`#GRID ${optionsText(change)}`]
  if (change.memoryMib && job.chunks && job.chunks.length > 1) return []
  const [prefix, write] = writers[job.dialect]
  const directives = job.script
    .split('\n')
    .filter((line) => line.startsWith(prefix))
    .join('\n')
  const { nodes, cores, gpus = 0 } = job.chunks?.[0] ?? { ...job, nodes: 1 }
  const find = (pattern: RegExp): string | undefined => pattern.exec(directives)?.[1]
  return write(change, { nodes, cores: change.cores ?? cores, gpus, find }).flatMap((text) =>
    text ? `${prefix} ${text}` : [],
  )
}

const slurm: Writer = ({ cores, memoryMib, walltimeSeconds }, current) => {
  const ranks = current.find(/\s(-n|--ntasks|--ntasks-per-node)[= ]{0,9}(?!1\b)\d/)
  // Further processes would need more memory, and a program may depend on their number.
  const stated = ranks && current.find(new RegExp(`\\s${ranks}[= ]{0,9}([1-9]\\d{0,8})`))
  const processes = Math.min(current.cores, Number(stated ?? 1))
  const perCore = current.find(/(--mem-per-cpu)/)
  const perGpu = current.gpus > 0 ? current.find(/(--mem-per-gpu)/) : undefined
  const shares = perCore ? current.cores : perGpu ? current.gpus : 1
  return [
    cores && ranks && `${ranks === '-n' ? '--ntasks' : ranks}=${processes}`,
    cores && `--cpus-per-task=${divUp(cores, processes)}`,
    memoryMib && `${perCore ?? perGpu ?? '--mem'}=${sizeText(divUp(memoryMib, shares))}`,
    walltimeSeconds && `--time=${clockText(walltimeSeconds)}:00`,
  ]
}

const pbs: Writer = ({ cores, memoryMib, walltimeSeconds }, current) => {
  const { nodes, gpus } = current
  const size = (mib: number): string => `${sizeText(mib).toLowerCase()}b`
  const time = walltimeSeconds && `-l walltime=${clockText(walltimeSeconds)}:00`
  if (!memoryMib) return [time]
  if (current.find(/\b(select)=/)) {
    const ranks = Math.min(current.cores, Number(current.find(/\bmpiprocs=(\d+)/) ?? 0))
    const more = `${ranks ? `:mpiprocs=${ranks}` : ''}${gpus ? `:ngpus=${gpus}` : ''}`
    return [`-l select=${nodes}:ncpus=${current.cores}:mem=${size(memoryMib)}${more}`, time]
  }
  const count = current.find(/\b(ncpus|procs)=/)
  return [
    cores && `-l ${count ?? 'nodes=1:ppn'}=${cores}${gpus && !count ? `:gpus=${gpus}` : ''}`,
    current.find(/\b(pmem)=/)
      ? `-l pmem=${size(divUp(memoryMib, current.cores))}`
      : `-l mem=${size(memoryMib * nodes)}`,
    time,
  ]
}

const lsf: Writer = ({ cores, memoryMib, walltimeSeconds }, current) => [
  cores && `-n ${cores}`,
  memoryMib && `-R "rusage[mem=${sizeText(memoryMib)}B]"`,
  memoryMib && current.find(/\s(-M)/) && `-M ${sizeText(memoryMib)}B`,
  walltimeSeconds && `-W ${clockText(walltimeSeconds)}`,
]

const gridEngine: Writer = ({ cores, memoryMib, walltimeSeconds }, current) => {
  const resource = current.find(/[ ,]([a-z_]{0,4}mem[a-z_]{0,10}|h_data|h_rss|vf)=/) ?? 'h_vmem'
  return [
    cores && `-pe ${current.find(/-pe +([\w.*-]{1,32}) /) ?? 'smp'} ${cores}`,
    memoryMib && `-l ${resource}=${sizeText(divUp(memoryMib, current.cores))}`,
    walltimeSeconds && `-l h_rt=${clockText(walltimeSeconds)}:00`,
  ]
}

const writers: Readonly<Record<Dialect, readonly [prefix: string, Writer]>> = {
  slurm: ['#SBATCH', slurm],
  pbs: ['#PBS', pbs],
  torque: ['#PBS', pbs],
  lsf: ['#BSUB', lsf],
  grid_engine: ['#$', gridEngine],
}

function sizeText(mib: number): string {
  return mib % 1_024 === 0 ? `${mib / 1_024}G` : `${mib}M`
}

/** Returns `HH:MM`. */
function clockText(seconds: number): string {
  return [Math.floor(seconds / 3_600), (seconds / 60) % 60]
    .map((count) => String(count).padStart(2, '0'))
    .join(':')
}
