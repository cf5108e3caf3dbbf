// Records the demo's processes in `demo.json` in its directory. The file is updated before the next
// process starts, so that `--stop` can stop them all even if the demo was killed.

import { readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { usageFailure } from '../base/failure.ts'
import { isAlive, type ProcessIdentity } from './process-identity.ts'

export const directoryPrefix = 'gridnode-demo-'
const stateFileName = 'demo.json'
const processesMax = 1_000

interface DemoState {
  readonly demo: 'gridnode'
  /** The process that created the directory. */
  readonly owner: ProcessIdentity
  /** Whether the sites are meant to outlive that process (`--keep`). */
  readonly kept: boolean
  readonly processes: readonly ProcessIdentity[]
}

export function writeState(directory: string, state: DemoState): void {
  const path = join(directory, stateFileName)
  writeFileSync(`${path}.new`, `${JSON.stringify(state)}\n`, { mode: 0o600 })
  renameSync(`${path}.new`, path)
}

/** @throws a usage failure unless `directory` was created by a demo of the current user */
export function readState(directory: string): DemoState {
  const invalid = (reason: string): Error =>
    usageFailure(`${directory} is not a demo directory: ${reason}`)
  const status = statSync(directory, { throwIfNoEntry: false })
  if (!status?.isDirectory()) throw invalid('no such directory')
  if (!basename(directory).startsWith(directoryPrefix)) {
    throw invalid(`its name does not start with ${directoryPrefix}`)
  }
  if (status.uid !== process.getuid?.()) throw invalid('it belongs to another user')
  let value: unknown
  try {
    value = JSON.parse(readFileSync(join(directory, stateFileName), 'utf8'))
  } catch (cause) {
    throw invalid(`cannot read ${stateFileName} (${(cause as Error).message})`)
  }
  if (!isState(value)) throw invalid(`${stateFileName} is corrupt`)
  return value
}

/** Returns the directories under `parent` left by this user's demos that were killed. */
export function abandonedDemos(parent: string): string[] {
  const names = readdirSync(parent).filter((name) => name.startsWith(directoryPrefix))
  return names
    .map((name) => join(parent, name))
    .filter((directory) => {
      try {
        const { kept, owner } = readState(directory)
        return !kept && !isAlive(owner)
      } catch {
        return false
      }
    })
}

function isState(value: unknown): value is DemoState {
  const state = value as Partial<DemoState> | null
  return (
    state?.demo === 'gridnode' &&
    typeof state.kept === 'boolean' &&
    isIdentity(state.owner) &&
    Array.isArray(state.processes) &&
    state.processes.length <= processesMax &&
    state.processes.every(isIdentity)
  )
}

function isIdentity(value: unknown): value is ProcessIdentity {
  const { pid, born, boot } = (value ?? {}) as Partial<ProcessIdentity>
  return (
    Number.isSafeInteger(pid) &&
    (pid ?? 0) > 1 &&
    Number.isSafeInteger(born) &&
    typeof boot === 'string' &&
    boot !== ''
  )
}
