// Identifies the process that holds a lock, and determines whether it still runs.

import { readFileSync, readlinkSync } from 'node:fs'
import { readProcess } from '../../node/scheduler/processes/process-table.ts'
import { bootId, machineName } from '../../node/system/machine-identity.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'

/** `unknown`: the process runs on another node or in another pid namespace. */
export type Liveness = 'alive' | 'stopped' | 'dead' | 'unknown'

type Identity = Readonly<Record<'machine' | 'boot' | 'namespace' | 'born', string>>

let identity: Identity | undefined

/** Identifies this login node or container. It stays the same when a node is rebooted. */
export function loginNodeId(): string {
  const { machine, namespace } = ownIdentity()
  return `${machine}-${namespace}`
}

/** Names this process. `livenessOf` ignores further fields, which follow a hyphen. */
export function holderName(): string {
  const { boot, born } = ownIdentity()
  return `${loginNodeId()}-${boot}-${process.pid}-${born}`
}

export function pidOf(holder: string): number {
  return Number(holder.split('-')[3])
}

export function livenessOf(holder: string): Liveness {
  const own = ownIdentity()
  const [machine, namespace, boot, pid, born] = holder.split('-')
  if (machine !== own.machine) return 'unknown'
  if (boot !== own.boot) return boot && own.boot ? 'dead' : 'unknown'
  if (namespace !== own.namespace) return 'unknown'
  if (!born || !own.born) return isOwnProcess(Number(pid)) ? 'unknown' : 'dead'
  if (readProcess(Number(pid))?.born !== Number(born)) return 'dead'
  const status = orEmpty(() => readFileSync(`/proc/${pid}/status`, 'latin1'))
  return /^State:\s+t/im.test(status) ? 'stopped' : 'alive'
}

/** Returns whether this user has a process with this id. */
export function isOwnProcess(pid: number): boolean {
  try {
    return pid > 0 && process.kill(pid, 0)
  } catch {
    return false
  }
}

function ownIdentity(): Identity {
  if (identity) return identity
  const short = (text = ''): string => text && sha256Hex(text).slice(0, 12)
  const [boot, namespace] = bootId().split(' ')
  // /proc may be missing, or belong to an outer pid namespace.
  const isListed = orEmpty(() => readlinkSync('/proc/self')) === String(process.pid)
  return (identity = {
    machine: short(machineName()),
    boot: short(boot),
    namespace: short(namespace),
    born: isListed ? String(readProcess(process.pid)?.born ?? '') : '',
  })
}

function orEmpty(read: () => string): string {
  try {
    return read()
  } catch {
    return ''
  }
}
