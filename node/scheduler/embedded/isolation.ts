// Keeps tasks of the embedded executor apart and within limits. Finds out which means work on this
// machine, and what other sites learn about them.
//
// One task can harm a whole machine by endless processes, open files, or one file that fills the
// disk. The kernel's limits for that are inherited. So they are set once, for the process that
// starts all tasks, and cost a task nothing. Processes are counted for the task's control group, if
// it has one. Otherwise the kernel counts those of an account; in the sandbox of a plain account
// these are those of the task. It does not limit root, so the executor checks the number itself
// (sample.ts).

import { readFileSync, statfsSync } from 'node:fs'
import type { Isolation } from '../driver.ts'
import { run } from '../processes/exec.ts'
import { openMemoryGroups, type MemoryGroups } from '../processes/memory-groups.ts'
import { openSandbox, type SandboxOptions } from '../processes/sandbox.ts'

export interface TaskLimits {
  /** Processes and threads at once. */
  readonly processesMax: number
  /** For one process. */
  readonly openFilesMax: number
  /** For one file; half of the disk when left out. */
  readonly fileBytesMax?: number | undefined
}

export interface IsolationConfig {
  readonly stateDirectory: string
  /** `auto`: used where bubblewrap works. No sandbox when left out. */
  readonly sandbox?: { readonly kind: 'auto' | 'bubblewrap' } & SandboxOptions
  /** None when left out. */
  readonly limits?: TaskLimits
}

export interface OpenIsolation {
  readonly sandbox: SandboxOptions | undefined
  readonly groups: MemoryGroups | undefined
  /** The arguments before the program that starts tasks. */
  readonly prefix: readonly string[]
  readonly report: Isolation
}

/** @throws SchedulerFailure `missing`: the config demands a sandbox, and it does not work */
export async function openIsolation(config: IsolationConfig): Promise<OpenIsolation> {
  const { limits, stateDirectory } = config
  const { sandbox, fault } = await openSandbox(config.sandbox)
  const groups = openMemoryGroups(limits?.processesMax)
  const report: Isolation = {
    sandbox: sandbox ? 'bubblewrap' : 'none',
    ...(fault !== undefined && { sandboxFault: fault }),
    memoryKeptBy: groups ? 'cgroups' : 'sampling',
    connected: sandbox?.network ?? true,
  }
  if (!limits) return { sandbox, groups, prefix: [], report }
  const own = readFileSync('/proc/self/limits', 'latin1')
  const isCounted = groups?.countsProcesses ?? false
  const processes = lowered(own, 'nproc', isCounted ? Infinity : limits.processesMax)
  const files = lowered(own, 'nofile', limits.openFilesMax)
  const size = lowered(own, 'fsize', limits.fileBytesMax ?? halfOfDisk(stateDirectory))
  const all = [processes, files, size].flatMap(({ options }) => options)
  if (!(await works(limitArguments(all)))) return { sandbox, groups, prefix: [], report }
  const isRoot = process.getuid?.() === 0
  const processesMax = Math.min(limits.processesMax, processes.most)
  const inside = sandbox !== undefined && !isRoot ? processes.options : []
  return {
    groups,
    sandbox: sandbox && { ...sandbox, before: limitArguments(inside) },
    prefix: limitArguments(all.filter((option) => !inside.includes(option))),
    report: {
      ...report,
      openFilesMax: files.most,
      ...(size.most < Infinity && { fileBytesMax: size.most }),
      ...((isCounted || !isRoot) && { processesMax }),
    },
  }
}

function limitArguments(options: readonly string[]): string[] {
  return options.length === 0 ? [] : ['prlimit', ...options]
}

async function works(prefix: readonly string[]): Promise<boolean> {
  try {
    return (await run([...prefix, 'true'], { timeoutMs: 10_000 })).code === 0
  } catch {
    return false
  }
}

function halfOfDisk(directory: string): number {
  const { blocks, bsize } = statfsSync(directory)
  // Some file systems do not report their size.
  return blocks === 0 ? Infinity : Math.floor(blocks / 2) * bsize
}

const rows = { nofile: 'Max open files', fsize: 'Max file size', nproc: 'Max processes' } as const

/**
 * The options of prlimit(1) that lower a limit to `wanted` if it is higher, and the limit that
 * results.
 *
 * @param own `/proc/self/limits`
 */
export function lowered(
  own: string,
  name: keyof typeof rows,
  wanted: number,
): { options: string[]; most: number } {
  const [, soft = 'unlimited', hard = 'unlimited'] =
    new RegExp(`^${rows[name]} +(\\w+) +(\\w+) `, 'm').exec(own) ?? []
  const most = Math.min(limitOf(hard), wanted)
  if (limitOf(hard) <= wanted) return { options: [], most }
  return { options: [`--${name}=${Math.min(limitOf(soft), most)}:${most}`], most }
}

function limitOf(text: string): number {
  return text === 'unlimited' ? Infinity : Number(text)
}
