// Finds the commands that wrappers such as `srun`, `mpirun`, `env` and `timeout` run.

import { textAt } from './arguments.ts'
import { digits, type Values } from './values.ts'

export interface Unwrapped {
  /** The wrapper's own arguments. */
  readonly options: readonly Values[]
  readonly command: readonly Values[]
}

interface Wrapper {
  /** The options whose value is the next word. */
  readonly valued?: RegExp
  /** The number of operands before the command. */
  readonly operandCount?: number
}

const mpi: Wrapper = {
  valued:
    /^--?(n|np|am|tune|c|N|H|x|f|ppn|rr|hosts?|hostfile|machinefile|rankfile|rf|configfile|app|wd|wdir|path|prefix|npernode|npersocket|perhost|(map|bind|rank)-(by|to)|binding|bootstrap|launcher|iface|[g]?envlist|output-filename|cpu-(set|bind|list)|depth|d)$/,
}

const wrappers = new Map<string, Wrapper>(
  Object.entries({
    srun: {
      valued:
        /^(-[ABCDGJLMNSTWabcdeimnopqrtwx]|--(ntasks.*|nodes|cpus-per-.*|gpus.*|gres|mem|mem-.*|time|partition|account|job-name|output|error|input|chdir|mpi|cpu[-_]bind|gpu-bind|distribution|export|nodelist|exclude|constraint|qos|hint|jobid|threads-per-core|container.*))$/,
    },
    mpirun: mpi,
    mpiexec: mpi,
    'mpiexec.hydra': mpi,
    mpiexec_mpt: mpi,
    orterun: mpi,
    mpprun: mpi,
    gerun: mpi,
    ibrun: { valued: /^-[no]$/ },
    aprun: { valued: /^-(cc|[nNdjSeLF])$/ },
    jsrun: { valued: /^-[nacgrbdlpEKhoke]$/ },
    time: { valued: /^(-[fo]|--format|--output)$/ },
    env: { valued: /^(-[uC]|--unset|--chdir)$/ },
    timeout: { valued: /^(-[sk]|--signal|--kill-after)$/, operandCount: 1 },
    stdbuf: { valued: /^-[ioe]$/ },
    numactl: { valued: /^-[mNCip]$/ },
    taskset: { operandCount: 1 },
    flock: { valued: /^-[wE]$/, operandCount: 1 },
    'xvfb-run': { valued: /^-[nsef]$/ },
    exec: { valued: /^-a$/ },
    nice: {},
    ionice: {},
    nohup: {},
    setsid: {},
    command: {},
    builtin: {},
    valgrind: {},
    xargs: { valued: /^-[aIdEnLPs]$/ },
    parallel: {
      valued:
        /^(-[ajnNISdCP]|--(jobs|joblog|colsep|delay|sshloginfile|slf|workdir|wd|results|tmpdir|env|halt|timeout|retries|arg-file))$/,
    },
  }),
)

const twoValues = /^--?(g?mca|g?env)$/

export function unwrap(program: string, args: readonly Values[]): Unwrapped | undefined {
  const wrapper = wrappers.get(program)
  if (!wrapper || (program === 'command' && /^-[vV]/.test(textAt(args, 0)))) return undefined
  let operandCount = wrapper.operandCount ?? 0
  let at = 0
  for (; at < args.length; at++) {
    const text = textAt(args, at)
    if (text === '--') return { options: args.slice(0, at), command: args.slice(at + 1) }
    if (twoValues.test(text) && wrapper === mpi) at += textAt(args, at + 1).includes('=') ? 1 : 2
    else if (text.startsWith('-')) at += !text.includes('=') && wrapper.valued?.test(text) ? 1 : 0
    else if (operandCount > 0) operandCount--
    else if (text !== digits && !/^\d+$|^\w+=/.test(text)) break
  }
  return { options: args.slice(0, at), command: args.slice(at) }
}

/** Splits the programs of one MPI job, which `:` separates. */
export function segmentsOf(
  program: string,
  args: readonly Values[],
): readonly (readonly Values[])[] {
  if (program !== 'srun' && wrappers.get(program) !== mpi) return [args]
  const segments: Values[][] = [[]]
  for (const field of args) {
    if (field[0] === ':') segments.push([])
    else segments.at(-1)?.push(field)
  }
  return segments
}
