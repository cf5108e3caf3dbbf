// Enforces exact memory limits with cgroups(7), version 1 or 2. The daemon creates a cgroup for
// each task before it starts, and the supervisor's child joins it. Version 2 also limits the number
// of processes.
//
// Cgroups are created only in a subtree that is delegated to the daemon: the daemon must run in a
// cgroup named `gridnode-node` and be allowed to subdivide its parent. systemd sets this up with
// `DelegateSubgroup=gridnode-node`. No other hierarchy is modified.
//
// Invariants: a cgroup is removed with its task, and its remaining processes are killed. Cgroups of
// a previous daemon process are removed at startup. A task that runs as another account cannot
// leave its cgroup, because it has no write access.

import { mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { clock } from '../../system/clock.ts'
import { codeOf } from '../../system/failure.ts'
import { readKernelFile, sendSignal } from './process-table.ts'

export interface MemoryGroups {
  /** Parent directory of the task cgroups, which are named after the task records. */
  readonly directory: string
  /**
   * Cgroup file whose `oom_kill` line counts the processes killed for exceeding the memory limit.
   */
  readonly events: string
  /** Whether the cgroups also limit the number of processes. */
  readonly countsProcesses: boolean
  /** Creates a cgroup. Does nothing if that fails; the task's memory is then sampled instead. */
  add(name: string, memoryBytes: number): void
  /**
   * Returns 'killed' if the kernel has killed processes in the cgroup, or undefined if the cgroup
   * does not exist.
   */
  status(name: string): 'within' | 'killed' | undefined
  /** Returns the memory in use without the page cache, or 0 if the cgroup does not exist. */
  usedBytes(name: string): number
  /**
   * Removes a cgroup and kills its remaining processes. Returns its peak memory usage, if the
   * kernel reports it.
   */
  remove(name: string): number | undefined
  /** Removes the cgroups of a previous daemon process, except `names`. */
  removeExcept(names: ReadonlySet<string>): void
}

const ownGroupName = 'gridnode-node'

interface Version {
  readonly limit: string
  readonly peak: string
  readonly events: string
}

const versions: Readonly<Record<'one' | 'two', Version>> = {
  one: {
    limit: 'memory.limit_in_bytes',
    peak: 'memory.max_usage_in_bytes',
    events: 'memory.oom_control',
  },
  two: { limit: 'memory.max', peak: 'memory.peak', events: 'memory.events' },
}

/** A cgroup becomes empty only shortly after its processes are killed. */
const retryMs = 100
const retriesMax = 100

/**
 * Returns undefined if no cgroup subtree is delegated to the daemon or its memory cannot be
 * limited.
 *
 * @param processesMax limit on a task's processes and threads; unlimited if undefined
 */
export function openMemoryGroups(processesMax?: number): MemoryGroups | undefined {
  const found = findTree()
  if (!found) return undefined
  const { directory, version } = found
  const enableController = (controller: string): boolean => {
    try {
      writeFileSync(join(directory, 'cgroup.subtree_control'), `+${controller}`)
      return true
    } catch {
      return false
    }
  }
  const isTwo = version === versions.two
  // Version 2 requires this, and rejects it if the parent cgroup itself contains processes.
  if (isTwo && !enableController('memory')) return undefined
  const counts = isTwo && processesMax !== undefined && enableController('pids')
  const groups = memoryGroups(directory, version, counts ? processesMax : undefined)
  const probe = 'gridnode-probe'
  groups.add(probe, 2 ** 30)
  const works = groups.status(probe) !== undefined
  groups.remove(probe)
  return works ? groups : undefined
}

/** Returns the parent of the daemon's cgroup, if that cgroup has the expected name. */
function findTree(): { directory: string; version: Version } | undefined {
  const mounts = readFileSync('/proc/self/mountinfo', 'utf8').split('\n')
  for (const line of readFileSync('/proc/self/cgroup', 'utf8').split('\n')) {
    // Each line is HIERARCHY:CONTROLLERS:PATH, or `0::PATH` for version 2.
    const [, controllers, path] = /^\d+:([^:]*):(.*)$/.exec(line) ?? []
    const isTwo = controllers === ''
    if (path === undefined || basename(path) !== ownGroupName) continue
    if (!isTwo && !controllers?.split(',').includes('memory')) continue
    for (const mount of mounts) {
      const [, , , root = '', point = ''] = mount.split(' ')
      const [, type, , options = ''] = /- (\S+) (\S+) (\S+)$/.exec(mount) ?? []
      const matches = isTwo
        ? type === 'cgroup2'
        : type === 'cgroup' && options.split(',').includes('memory')
      const subpath = relative(root, dirname(path))
      if (!matches || subpath.startsWith('..')) continue
      return { directory: join(point, subpath), version: isTwo ? versions.two : versions.one }
    }
  }
  return undefined
}

function memoryGroups(
  directory: string,
  { limit, peak, events }: Version,
  processesMax: number | undefined,
): MemoryGroups {
  const read = (name: string, file: string): string | undefined =>
    readKernelFile(join(directory, name, file))
  const empty = (name: string, retries = 0): void => {
    const path = join(directory, name)
    try {
      rmdirSync(path)
    } catch (cause) {
      if (codeOf(cause) !== 'EBUSY' || retries === retriesMax) return
      for (const pid of processesIn(path)) sendSignal(pid, 'SIGKILL')
      clock.after(retryMs, () => empty(name, retries + 1))
    }
  }
  return {
    directory,
    events,
    countsProcesses: processesMax !== undefined,
    add(name, memoryBytes) {
      const path = join(directory, name)
      try {
        mkdirSync(path, { recursive: true })
        writeFileSync(join(path, limit), String(memoryBytes))
        if (processesMax !== undefined) writeFileSync(join(path, 'pids.max'), String(processesMax))
      } catch {
        empty(name)
      }
    },
    status(name) {
      const text = read(name, events)
      if (text === undefined) return undefined
      return /^oom_kill [1-9]/m.test(text) ? 'killed' : 'within'
    },
    usedBytes(name) {
      const counters = (read(name, 'memory.stat') ?? '').matchAll(/^(?:rss|anon|shmem) (\d+)$/gm)
      return [...counters].reduce((sum, [, bytes]) => sum + Number(bytes), 0)
    },
    remove(name) {
      const [peakText, now = ''] = [read(name, peak), read(name, 'memory.stat')]
      empty(name)
      const files = /^(?:total_cache|file) (\d+)$/m.exec(now)?.[1] ?? '0'
      return peakText === undefined ? undefined : peakOfTask(Number(peakText), Number(files))
    },
    removeExcept(names) {
      for (const entry of readdirSync(directory, { withFileTypes: true })) {
        const { name } = entry
        if (entry.isDirectory() && name !== ownGroupName && !names.has(name)) empty(name)
      }
    },
  }
}

/**
 * Returns a task's peak memory usage. Returns undefined if the page cache accounts for most of the
 * cgroup's peak, which then does not reflect the task's usage.
 *
 * @param fileBytes size of the page cache when the task finished
 */
export function peakOfTask(peakBytes: number, fileBytes: number): number | undefined {
  return 2 * fileBytes > peakBytes ? undefined : peakBytes
}

function processesIn(path: string): number[] {
  const text = readKernelFile(join(path, 'cgroup.procs')) ?? ''
  return text.split('\n').filter(Boolean).map(Number)
}
