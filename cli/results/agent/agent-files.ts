// Locates the lock, the log and the errors of a user's agents, and determines whether one works.
// Each login node has its own files for each daemon.

import { mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseJson } from '../../../node/system/decoding.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Context } from '../../base/command.ts'
import { holderOf } from '../../base/lock-file.ts'
import { isOwnProcess, loginNodeId } from '../../base/lock-holder.ts'
import { stateDirectory } from '../../base/state-directory.ts'
import type { AgentError, AgentStatus } from '../../jobs/agent-text.ts'

export type AgentPlace = Pick<Context, 'terminal' | 'directory'>

const startMsMax = 60_000
/** A lock is renewed every two seconds. */
const [silenceMsMax, renewalWaitMs] = [15_000, 3_000]

export function agentFiles({ terminal, directory }: AgentPlace, loginNode = loginNodeId()) {
  const state = stateDirectory(terminal)
  const name = `${sha256Hex(directory).slice(0, 16)}-${loginNode}`
  const [locks, own] = [join(state, 'helpers'), join(state, 'agents')]
  const path = (suffix: string): string => join(own, `${name}.${suffix}`)
  return {
    name,
    lock: join(locks, name),
    log: path('log'),
    errors: path('errors'),
    /** Contains the pid of an agent that does not have the lock yet. */
    starting: path('starting'),
    /** An agent with more duties holds this lock while it waits for the first. */
    successor: path('successor'),
    directories: [locks, own] as const,
    create: () => [locks, own].forEach((one) => mkdirSync(one, { recursive: true, mode: 0o700 })),
  }
}

/** Returns whether this login node has an agent that a new one would not replace. */
export function hasAgent(place: AgentPlace): boolean {
  const { liveness = 'dead' } = holderOf(agentFiles(place).lock) ?? {}
  return (liveness !== 'dead' && liveness !== 'stopped') || isStarting(place)
}

function readErrors(path: string): readonly AgentError[] {
  const errors = parseJson(readIfPresent(path))
  return Array.isArray(errors) ? (errors as AgentError[]) : []
}

/** The agent of any login node serves all of the user's jobs. */
export async function agentStatus(place: AgentPlace): Promise<AgentStatus> {
  const own = agentFiles(place)
  own.create()
  const prefix = own.name.slice(0, -loginNodeId().length)
  const others = readdirSync(own.directories[0])
    .filter((name) => name.startsWith(prefix) && name !== own.name)
    .map((name) => agentFiles(place, name.slice(prefix.length)))
  const statusOf = (state: AgentStatus['state'], { errors, log } = own): AgentStatus => {
    const error = readErrors(errors).at(-1)
    return { state, ...(error && { error }), log }
  }
  // An agent takes the lock before it removes this file.
  if (holderOf(own.lock)?.liveness !== 'stopped' && isStarting(place)) return statusOf('running')
  const holders = [own, ...others].map((files) => ({ files, holder: holderOf(files.lock) }))
  const possible = holders.filter(
    ({ holder }) => holder?.liveness === 'alive' || holder?.liveness === 'unknown',
  )
  let working = possible.find(({ files }) => ageMs(place, files.lock) < silenceMsMax)
  // The clock of the file server may be wrong.
  if (!working && possible.length > 0) {
    await place.terminal.sleep(renewalWaitMs)
    working = possible.find(
      ({ files, holder }) => holderOf(files.lock)?.version !== holder!.version,
    )
  }
  if (working) return statusOf('running', working.files)
  return statusOf((holders[0]!.holder?.liveness ?? 'dead') === 'dead' ? 'absent' : 'unresponsive')
}

function isStarting(place: AgentPlace): boolean {
  const { starting } = agentFiles(place)
  return ageMs(place, starting) < startMsMax && isOwnProcess(Number(readIfPresent(starting)))
}

function ageMs({ terminal }: AgentPlace, path: string): number {
  return terminal.nowEpochMs() - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? -Infinity)
}

function readIfPresent(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    if (['ENOENT', 'ESTALE'].includes((error as NodeJS.ErrnoException).code ?? '')) return ''
    throw error
  }
}
