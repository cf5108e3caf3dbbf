// Detects the exit of tasks that a previous daemon process started, whose supervisors are not child
// processes. Watches the record directory, and also polls each task because the watch may miss
// events.

import { watch, type FSWatcher } from 'node:fs'
import { join } from 'node:path'
import { clock, type Timer } from '../../system/clock.ts'

export interface AdoptedWatch {
  add(base: string): void
  remove(base: string): void
  close(): void
}

const rescanMs = 2_000

/** Calls `onChange` with the path of a task's records whenever they should be reread. */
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
      // The watch can fail, for example at the system's watch limit. Polling then takes over.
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
