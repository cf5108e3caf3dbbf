// Isolates the tasks of the embedded executor and enforces resource limits. Detects which
// mechanisms work on this machine, and builds the report that other sites see.
//
// A task can harm the entire machine with too many processes or open files, or with a file that
// fills the disk. The kernel limits for these are inherited, so they are set once on the process
// that starts all tasks, at no cost per task. Processes are counted per cgroup if the task has one.
// Otherwise the kernel counts them per account, which in the sandbox of an unprivileged account
// means per task. The kernel does not limit root, so the executor also checks the count itself
// (sample.ts).

import { readFileSync, statfsSync } from 'node:fs'
import type { Isolation } from '../driver.ts'
import { run } from '../processes/exec.ts'
import { openMemoryGroups, type MemoryGroups } from '../processes/memory-groups.ts'
import { openSandbox, type SandboxOptions } from '../processes/sandbox.ts'

export interface TaskLimits {
  /** Maximum number of concurrent processes and threads. */
  readonly processesMax: number
  /** Limit per process. */
  readonly openFilesMax: number
  /** Limit per file. Default: half the size of the disk. */
  readonly fileBytesMax?: number | undefined
}

export interface IsolationConfig {
  readonly stateDirectory: string
  /** Sandbox settings. `auto` uses bubblewrap if it works. Default: no sandbox. */
  readonly sandbox?: { readonly kind: 'auto' | 'bubblewrap' } & SandboxOptions
  /** Default: no limits. */
  readonly limits?: TaskLimits
}

export interface OpenIsolation {
  readonly sandbox: SandboxOptions | undefined
  readonly groups: MemoryGroups | undefined
  /** Argument prefix for the program that starts tasks. */
  readonly prefix: readonly string[]
  readonly report: Isolation
}

/**
 * @throws SchedulerFailure `missing` if the configuration requires a sandbox and it does not work
 */
export async function openIsolation(config: IsolationConfig): Promise<OpenIsolation> {
  const { limits, stateDirectory } = config
  const { sandbox, error, outboundError } = await openSandbox(config.sandbox)
  const groups = openMemoryGroups(limits?.processesMax)
  const report: Isolation = {
    sandbox: sandbox ? 'bubblewrap' : 'none',
    ...(error !== undefined && { sandboxFault: error }),
    memoryKeptBy: groups ? 'cgroups' : 'sampling',
    connected: sandbox ? sandbox.outbound === true : true,
    ...(outboundError !== undefined && { outboundFault: outboundError }),
  }
  if (!limits) return { sandbox, groups, prefix: [], report }
  const own = readFileSync('/proc/self/limits', 'latin1')
  const isCounted = groups?.countsProcesses ?? false
  const processes = lowerLimit(own, 'nproc', isCounted ? Infinity : limits.processesMax)
  const files = lowerLimit(own, 'nofile', limits.openFilesMax)
  const size = lowerLimit(own, 'fsize', limits.fileBytesMax ?? halfOfDisk(stateDirectory))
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
 * Returns the prlimit(1) options that lower a limit to `requested` if it is higher, and the
 * resulting limit.
 *
 * @param own contents of `/proc/self/limits`
 */
export function lowerLimit(
  own: string,
  name: keyof typeof rows,
  requested: number,
): { options: string[]; most: number } {
  const [, soft = 'unlimited', hard = 'unlimited'] =
    new RegExp(`^${rows[name]} +(\\w+) +(\\w+) `, 'm').exec(own) ?? []
  const most = Math.min(limitOf(hard), requested)
  if (limitOf(hard) <= requested) return { options: [], most }
  return { options: [`--${name}=${Math.min(limitOf(soft), most)}:${most}`], most }
}

function limitOf(text: string): number {
  return text === 'unlimited' ? Infinity : Number(text)
}
