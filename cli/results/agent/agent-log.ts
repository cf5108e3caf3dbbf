// Writes the agent's log, and the errors that `status` shows.
//
// Invariants: the log and its one predecessor are bounded and private. An error is logged when it
// begins and when it ends. A failure to write does not stop the agent.

import { appendFileSync, copyFileSync, rmSync, statSync, truncateSync } from 'node:fs'
import { clip } from '../../../protocol/base/clip.ts'
import { minuteMs } from '../../../protocol/base/units.ts'
import { messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { replaceThrough, uniqueSuffix } from '../../base/shared-files.ts'
import type { AgentError } from '../../jobs/agent-text.ts'
import { agentFiles, type AgentPlace } from './agent-files.ts'

export type AgentLog = ReturnType<typeof openAgentLog>

const logBytesMax = 512 * 1024
const [messageBytesMax, lineBytesMax] = [1_000, 4_000]
const errorsMax = 100
/** An error that has not recurred for this long concerned work that no longer exists. */
const recurrenceMsMax = 30 * minuteMs

export function openAgentLog(place: AgentPlace) {
  const { terminal } = place
  const files = agentFiles(place)
  const errors = new Map<string, { readonly error: AgentError; lastEpochMs: number }>()
  const warnings = new Set<string>()
  let isSaved = false
  let lostLines = 0

  const note = (text: string): void => {
    const lost = lostLines > 0 ? `(${lostLines} lines could not be written) ` : ''
    const lines = clip(text.trimEnd(), lineBytesMax).split('\n').map(printable).join('\n  ')
    const time = new Date(terminal.nowEpochMs()).toISOString()
    try {
      // The file is truncated and not renamed, because it is also the agent's standard error.
      if ((statSync(files.log, { throwIfNoEntry: false })?.size ?? 0) > logBytesMax) {
        copyFileSync(files.log, `${files.log}.1`)
        truncateSync(files.log)
      }
      appendFileSync(files.log, `${time} ${lost}${lines}\n`, { mode: 0o600 })
      lostLines = 0
    } catch {
      lostLines++
    }
  }
  const save = (): void => {
    const all = [...errors.values()].map(({ error }) => error)
    const part = `${files.errors}.${uniqueSuffix()}`
    try {
      if (all.length === 0) rmSync(files.errors, { force: true })
      else replaceThrough({ path: files.errors, part }, JSON.stringify(all))
      isSaved = true
    } catch (error) {
      if (isSaved) note(`cannot store the errors: ${messageOf(error)}`)
      isSaved = false
    }
  }

  return {
    note,
    /** Logs what a command would print, unless it has been logged recently. */
    warn(text: string): void {
      if (warnings.size >= errorsMax) warnings.clear()
      if (text !== '' && !warnings.has(text)) note(text)
      warnings.add(text)
    },
    failed(subject: string, cause: unknown): void {
      const [message, epochMs] = [clip(messageOf(cause), messageBytesMax), terminal.nowEpochMs()]
      const known = errors.get(subject)
      if (known?.error.message === message) return void (known.lastEpochMs = epochMs)
      if (!known && errors.size >= errorsMax) return
      // Failures of the daemon, the network and the file system have a code; bugs do not.
      const isBug = cause instanceof Error && !('code' in cause)
      note(`error: ${subject}: ${isBug ? (cause.stack ?? message) : message}`)
      errors.delete(subject)
      errors.set(subject, { error: { subject, message, epochMs }, lastEpochMs: epochMs })
      save()
    },
    succeeded(subject: string): void {
      if (!errors.delete(subject)) return
      note(`recovered: ${subject}`)
      save()
    },
    /** Removes the errors that no longer occur, including those of the previous agent. */
    expire(): void {
      const { size } = errors
      for (const [subject, { lastEpochMs }] of errors) {
        if (terminal.nowEpochMs() - lastEpochMs > recurrenceMsMax) errors.delete(subject)
      }
      if (!isSaved || errors.size < size) save()
    },
  }
}
