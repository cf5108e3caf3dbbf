// Limits memory exactly, by the kernel's control groups (cgroups(7)), version 1 or 2. The node
// makes a group for each task before it starts, and the supervisor's child joins it. Version 2 also
// limits the number of processes there.
//
// Groups are made only in a tree that was delegated to the node: it has been started in a group
// named `gridnode-node`, and may divide the group above. systemd does that with
// `DelegateSubgroup=gridnode-node`. Any other tree is left alone.
//
// Invariants: a group is removed with its task, and all that is left in it is ended. Groups of an
// earlier node are removed at the start. A task of another account cannot leave its group, because
// it may not write there.

import { mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { clock } from '../../system/clock.ts'
import { codeOf } from '../../system/failure.ts'
import { sendSignal } from './process-table.ts'

export interface MemoryGroups {
  /** The directory of the tasks' groups, which have the names of their records. */
  readonly directory: string
  /**
   * The file of a group in which the line `oom_kill` counts processes that were killed for its
   * memory.
   */
  readonly events: string
  /** Whether the groups limit processes, too. */
  readonly countsProcesses: boolean
  /** Does nothing where there can be no group. Then the task's memory is checked instead. */
  add(name: string, memoryBytes: number): void
  /**
   * 'killed' when the kernel has killed processes of the group; undefined when there is no group.
   */
  look(name: string): 'within' | 'killed' | undefined
  /**
   * Ends the processes that are left in it. Returns the peak of its memory, if the kernel has one.
   */
  remove(name: string): number | undefined
  /** Removes the groups of an earlier node, except these. */
  keep(names: ReadonlySet<string>): void
}

export const ownGroupName = 'gridnode-node'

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

/** Killed processes need a moment until their group counts as empty. */
const retryMs = 100
const retriesMax = 100

/**
 * Undefined when no tree was delegated to us, or its memory cannot be limited.
 *
 * @param processesMax of a task, with their threads; no limit when undefined
 */
export function openMemoryGroups(processesMax?: number): MemoryGroups | undefined {
  const found = findTree()
  if (!found) return undefined
  const { directory, version } = found
  const divide = (controller: string): boolean => {
    try {
      writeFileSync(join(directory, 'cgroup.subtree_control'), `+${controller}`)
      return true
    } catch {
      return false
    }
  }
  const isTwo = version === versions.two
  // Version 2 needs this, and refuses it where processes are beside the groups.
  if (isTwo && !divide('memory')) return undefined
  const counts = isTwo && processesMax !== undefined && divide('pids')
  const groups = memoryGroups(directory, version, counts ? processesMax : undefined)
  const probe = 'gridnode-probe'
  groups.add(probe, 2 ** 30)
  const works = groups.look(probe) !== undefined
  groups.remove(probe)
  return works ? groups : undefined
}

/** The group above ours, if ours has the agreed name. */
function findTree(): { directory: string; version: Version } | undefined {
  const mounts = readFileSync('/proc/self/mountinfo', 'utf8').split('\n')
  for (const line of readFileSync('/proc/self/cgroup', 'utf8').split('\n')) {
    // A line is HIERARCHY:CONTROLLERS:PATH; that of version 2 is `0::PATH`.
    const [, controllers, path] = /^\d+:([^:]*):(.*)$/.exec(line) ?? []
    const isTwo = controllers === ''
    if (path === undefined || basename(path) !== ownGroupName) continue
    if (!isTwo && !controllers?.split(',').includes('memory')) continue
    for (const mount of mounts) {
      const [, , , root = '', point = ''] = mount.split(' ')
      const [, type, , options = ''] = /- (\S+) (\S+) (\S+)$/.exec(mount) ?? []
      const fits = isTwo
        ? type === 'cgroup2'
        : type === 'cgroup' && options.split(',').includes('memory')
      const way = relative(root, dirname(path))
      if (!fits || way.startsWith('..')) continue
      return { directory: join(point, way), version: isTwo ? versions.two : versions.one }
    }
  }
  return undefined
}

function memoryGroups(
  directory: string,
  { limit, peak, events }: Version,
  processesMax: number | undefined,
): MemoryGroups {
  const read = (name: string, file: string): string | undefined => {
    try {
      return readFileSync(join(directory, name, file), 'latin1')
    } catch {
      return undefined
    }
  }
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
    look(name) {
      const text = read(name, events)
      if (text === undefined) return undefined
      return /^oom_kill [1-9]/m.test(text) ? 'killed' : 'within'
    },
    remove(name) {
      const [most, now = ''] = [read(name, peak), read(name, 'memory.stat')]
      empty(name)
      const files = /^(?:total_cache|file) (\d+)$/m.exec(now)?.[1] ?? '0'
      return most === undefined ? undefined : peakOfTask(Number(most), Number(files))
    },
    keep(names) {
      for (const entry of readdirSync(directory, { withFileTypes: true })) {
        const { name } = entry
        if (entry.isDirectory() && name !== ownGroupName && !names.has(name)) empty(name)
      }
    },
  }
}

/**
 * The peak without the files that the kernel kept in memory for the group. Undefined if these were
 * most of it: then it does not show what the task used.
 *
 * @param fileBytes at the end of the task
 */
export function peakOfTask(peakBytes: number, fileBytes: number): number | undefined {
  return 2 * fileBytes > peakBytes ? undefined : peakBytes
}

function processesIn(path: string): number[] {
  try {
    const text = readFileSync(join(path, 'cgroup.procs'), 'latin1')
    return text.split('\n').filter(Boolean).map(Number)
  } catch {
    return []
  }
}
