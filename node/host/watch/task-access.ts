// Gives a home access to a running task of its job: it can list and read the files in the task's
// directory, and run a process of the owner alongside the task. The files of a finished task can be
// read while they are kept [RUN-18].
//
// Invariants: nothing outside the task's directory is read, and no link is followed.

import type { Duplex } from 'node:stream'
import { toBase64 } from '../../../protocol/base/crypto.ts'
import { decode, encode } from '../../../protocol/base/encoding.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { integer, literal, record, shaped, text, trancheId } from '../../../protocol/base/shape.ts'
import { requestBytesMax } from '../../../protocol/rules/jobs/request.ts'
import type { Loop } from '../../loop/loop.ts'
import { get } from '../../loop/tables.ts'
import type { InspectedPath } from '../../staging/inspect.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { messageOf } from '../../system/failure.ts'
import type { KeptTasks } from '../accounts/kept-tasks.ts'
import { openSessions, type SessionDriver, type SessionRequest } from '../sessions/registry.ts'
import { serveSession } from '../sessions/streamed.ts'

interface TaskAccessParts {
  readonly site: SiteName
  readonly loop: Loop
  readonly workspace: Workspace
  readonly kept?: KeptTasks
  readonly driver: SessionDriver
}

export interface TaskAccess {
  handles(request: string): boolean
  answer(from: SiteName, request: string): Promise<string>
  /** Serves a streamed session whose first frame has been read. */
  serve(stream: Duplex, request: SessionRequest): void
  stop(): void
}

/** Prefix that distinguishes task requests from other requests between sites. */
export const taskRequestPrefix = 'gridnode/task\n'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const requestShape = record({
  kind: literal('look'),
  tranche: trancheId(),
  task: integer({ min: 0, max: limits.taskNumberMax }),
  /** '' is the directory itself. */
  path: text({ bytesMax: limits.pathBytes }),
  offset: count,
})

const readBytesMax = 256 * 1024

type TaskResponse = Readonly<Record<string, string | number>>

export function openTaskAccess({
  site,
  loop,
  workspace,
  kept,
  driver,
}: TaskAccessParts): TaskAccess {
  const sessions = openSessions({ site, loop, driver })

  return {
    handles: (request) => request.startsWith(taskRequestPrefix),
    async answer(from, request) {
      const value = decode(request.slice(taskRequestPrefix.length), {
        bytesMax: 2 * requestBytesMax,
      })
      const params = value.ok ? shaped(requestShape, value.value) : value
      if (!params.ok) return encode(refused(params.refusal.detail))
      const { tranche, task } = params.value
      const isKept = kept?.homeOf(params.value) === from
      if (!isKept && get(loop.tables, 'hostTranches', tranche)?.home !== from) return encode(over())
      try {
        const { path, offset } = params.value
        const inPlace = get(loop.tables, 'hostTranches', tranche)?.asOwner?.in_place
        if (inPlace) return encode(refused(`the task runs in place; see ${inPlace.directory}`))
        const range = { offset, bytesMax: readBytesMax }
        const seen = isKept
          ? await kept.inspect(params.value, path, range)
          : await workspace.inspect(workspace.directory(tranche, task), path, range)
        return encode(responseOf(seen))
      } catch (error) {
        return encode(refused(messageOf(error)))
      }
    },
    serve: (stream, request) => serveSession(sessions, stream, request),
    stop: () => sessions.stop(),
  }
}

function over(): TaskResponse {
  return { kind: 'over' }
}

function refused(detail: string): TaskResponse {
  return { kind: 'refused', detail: detail.slice(0, 500) }
}

function responseOf(seen: InspectedPath): TaskResponse {
  if (seen.kind === 'directory') {
    const entries = JSON.stringify(seen.entries)
    return { kind: 'directory', entries }
  }
  return { kind: 'file', bytes: toBase64(seen.bytes), size: seen.sizeBytes }
}
