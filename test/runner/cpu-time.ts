// Measures the CPU time of a test process and its descendants. The kernel adds a child's time to
// its parent's only if the parent waits for it, which excludes detached daemons, their tasks, and
// the processes of a PID namespace that is destroyed. Those are found by sampling /proc.

import { living, usesFolder } from './leftovers.ts'

const sampleMs = 1_000
/** All watchers share one reading of /proc. */
const watchers = new Set<(all: ReturnType<typeof living>) => void>()
setInterval(() => {
  const all = living({ withZombies: true })
  for (const sample of watchers) sample(all)
}, sampleMs).unref()

/**
 * Sums the increases of the total time of all descendants. The total decreases only when a process
 * ends without being counted by its parent, which loses at most one sampling interval.
 *
 * @returns a function that takes the CPU seconds of the ended process, and adds the descendants
 */
export function watchDescendants(root: number, folder: string): (ownSeconds: number) => number {
  let members = new Set([root])
  let [previous, sum] = [0, 0]
  const sample = (all: ReturnType<typeof living>, endedSeconds = 0): void => {
    const children = Map.groupBy(all, ({ parent }) => parent)
    const found = new Set(
      all.filter(
        ({ pid, parent }) => members.has(pid) || (parent === 1 && usesFolder(pid, folder)),
      ),
    )
    for (const { pid } of found) for (const child of children.get(pid) ?? []) found.add(child)
    members = new Set([...found].map(({ pid }) => pid))
    const total = [...found].reduce((seconds, one) => seconds + one.cpuSeconds, endedSeconds)
    sum += Math.max(0, total - previous)
    previous = total
  }
  watchers.add(sample)
  return (ownSeconds) => {
    watchers.delete(sample)
    sample(living({ withZombies: true }), ownSeconds)
    return sum
  }
}
