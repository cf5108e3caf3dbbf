// Identifies the current boot. Data that was written but not synced survives the end of a process, so
// it can be trusted for as long as this id stays the same.

import { readFileSync } from 'node:fs'

let known: string | undefined

/** Returns '' if the system has no such id. */
export function bootId(): string {
  try {
    return (known ??= readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim())
  } catch {
    return (known = '')
  }
}
