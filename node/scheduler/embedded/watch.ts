// Notices the end of tasks that an earlier node has started, whose supervisors are not our
// children. Watches the directory of their records, and also checks each process now and then,
// because the watch may miss something.

import { watch, type FSWatcher } from 'node:fs'
import { join } from 'node:path'
import { clock, type Timer } from '../../system/clock.ts'

export interface AdoptedWatch {
  add(base: string): void
  remove(base: string): void
  close(): void
}

const rescanMs = 2_000

/** Calls `onChange` with the path of a task's records when they should be read. */
export function adoptedWatch(directory: string, onChange: (base: string) => void): AdoptedWatch {
  const bases = new Set<string>()
  let watcher: FSWatcher | undefined
  let timer: Timer | undefined
  const close = (): void => {
    watcher?.close()
    timer?.stop()
    watcher = undefined
    timer = undefined
  }
  const open = (): void => {
    timer = clock.every(rescanMs, () => {
      for (const base of bases) onChange(base)
    })
    try {
      watcher = watch(directory, (_event, name) => {
        if (!name?.endsWith('.end')) return
        const base = join(directory, name.slice(0, -'.end'.length))
        if (bases.has(base)) onChange(base)
      })
      // The machine may have too many watches, for example. Then only the regular check is left.
      watcher.on('error', () => watcher?.close())
    } catch {
      watcher = undefined
    }
  }
  return {
    add(base) {
      bases.add(base)
      if (!timer) open()
    },
    remove(base) {
      if (bases.delete(base) && bases.size === 0) close()
    },
    close() {
      bases.clear()
      close()
    },
  }
}
