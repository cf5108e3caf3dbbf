// Identifies the machine, its boot and the pid namespace, outside which a pid has no meaning.

import { readFileSync, readlinkSync } from 'node:fs'
import { hostname } from 'node:os'

/** Returns the host name and the machine id, which distinguishes machines with the same name. */
export function machineName(): string {
  try {
    return `${hostname()} ${readFileSync('/etc/machine-id', 'utf8').trim()}`
  } catch {
    return hostname()
  }
}

/** Returns the boot id and the pid namespace, separated by a space; '' without /proc. */
export function bootId(): string {
  try {
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
    return `${boot} ${readlinkSync('/proc/self/ns/pid')}`
  } catch {
    return ''
  }
}
