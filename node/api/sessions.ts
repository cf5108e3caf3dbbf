// Routes streamed sessions [STREAM-1]: from a user's connection to the job's home, and from there to
// the task's host. A site reads only the first frame; after that it copies bytes.
//
// Invariants: the home checks a request as it checks a polled one [ASK-1]. The number of streams and
// the wait for their first frame are bounded. If one side of a session closes, so does the other.

import type { Duplex } from 'node:stream'
import type { JobId, SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { assignmentsOf } from '../../protocol/machine/home/rentals/assignments.ts'
import { protocolGapOf } from '../../protocol/machine/links/protocols.ts'
import type { StoredAssignment } from '../../protocol/machine/model/home-records.ts'
import { readSigned } from '../../protocol/rules/jobs/request.ts'
import {
  encodeFrame,
  isWithinShare,
  parseFrame,
  sessionBounds,
  type SessionFrame,
} from '../../protocol/rules/jobs/session-frames.ts'
import { refuseSession } from '../host/sessions/streamed.ts'
import type { TaskAccess } from '../host/watch/task-access.ts'
import { checkSigner, type Viewer } from '../http/caller.ts'
import { refused, type ApiRefused } from '../http/refusal.ts'
import { requestReasons } from '../loop/refusals.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { SessionStreams } from '../net/interface.ts'
import { openRate } from '../net/rate.ts'
import { addCount } from '../system/add-count.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Users } from '../users/users.ts'
import { readFrames } from '../web/session.ts'
import type { RequestParts } from './job-requests.ts'
import { checkReachable } from './request-forwarding.ts'
import { jobFor, runningTask, verifyRequest } from './request-target.ts'

interface SessionRouterParts extends Pick<RequestParts, 'self' | 'loop' | 'watchers'> {
  readonly streams: SessionStreams
  readonly tasks: Pick<TaskAccess, 'serve'>
  readonly users: Pick<Users, 'watchKey'>
}

export interface SessionRouter {
  /** Serves a user's connection. A remote caller, `viewer`, must have signed the request. */
  accept(
    stream: Duplex,
    params: { readonly job: string; readonly viewer: Viewer | undefined },
  ): void
}

type Routed = Promise<Outcome<undefined, { readonly reason: string; readonly detail: string }>>

const firstFrameMs = 20_000
const connectMs = 30_000
const lingerMs = 10_000
/** Limit on the streams from each other site, and on those of all users together. */
const streamsPerSource = 2 * sessionBounds.perHost
const streamsMax = 4 * sessionBounds.perHost
const requestsPerMinute = 6_000

export function openSessionRouter(parts: SessionRouterParts): SessionRouter {
  const { self, loop, streams, tasks } = parts
  const { site } = self
  const rate = openRate(requestsPerMinute, limits.sitesMax)
  const counts = new Map<SiteName, number>()
  /** The streams of this site's users, by name or, for an unregistered key, by key. */
  const userCounts = new Map<string, number>()
  let total = 0

  function serve(from: SiteName, stream: Duplex, route: (first: SessionFrame) => Routed): void {
    const count = (change: number): void => {
      total += change
      addCount(counts, from, change)
    }
    if (stream.destroyed) return
    if (total >= streamsMax || (counts.get(from) ?? 0) >= streamsPerSource || !rate.allow(from)) {
      const detail = `${site} has too many sessions; try again later`
      return refuseSession(stream, { reason: 'busy', detail })
    }
    count(1)
    const timeout = clock.after(firstFrameMs, () => stream.destroy())
    stream.once('close', () => {
      count(-1)
      timeout.stop()
    })
    const onFrame = async (bytes: Uint8Array): Promise<void> => {
      stopReading()
      timeout.stop()
      if (stream.destroyed) return
      const first = parseFrame(bytes)
      const routed = first.ok ? await route(first.value) : first
      if (!routed.ok) refuseSession(stream, routed.refusal)
    }
    const stopReading = readFrames(
      stream,
      (bytes) => void onFrame(bytes).catch(() => stream.destroy()),
      (refusal) => refuseSession(stream, refusal),
    )
  }

  /** [STREAM-2] Counts the stream toward the user's share, unless that is exhausted. */
  function checkShare(stream: Duplex, key: string): ApiRefused | undefined {
    const user = get(loop.tables, 'keys', key)?.user ?? key
    const own = userCounts.get(user) ?? 0
    const others = (counts.get(site) ?? 1) - 1
    if (!isWithinShare({ own, used: others, limit: streamsPerSource })) {
      return refused('busy', `too many sessions (${own} of yours, ${others} at ${site}); close one`)
    }
    addCount(userCounts, user, 1)
    stream.once('close', () => addCount(userCounts, user, -1))
    return undefined
  }

  async function forward(stream: Duplex, to: SiteName, first: SessionFrame): Routed {
    const gap = protocolGapOf({ view: viewOf(loop.tables), self }, to)
    if (gap) return refused('conflict', gap.detail)
    try {
      const next = await streams.open(to, clock.deadline(connectMs))
      next.write(encodeFrame(first))
      join(stream, next)
      return ok(undefined)
    } catch (error) {
      return refused('peer_down', `${to} did not respond: ${messageOf(error)}`)
    }
  }

  function closeWithKey(stream: Duplex, key: string): void {
    // [TOKEN-3] A socket that only the daemon's account can open also admits unregistered keys.
    if (!get(loop.tables, 'keys', key)) return
    const stopWatching = parts.users.watchKey(key, () => stream.destroy())
    stream.once('close', stopWatching)
  }

  /** [ASSIGN-3] */
  function closeWithAssignment(
    stream: Duplex,
    job: JobId,
    { task, user, key }: StoredAssignment,
  ): void {
    const stopWatching = parts.watchers.watch(job, () => {
      const current = assignmentsOf(get(loop.tables, 'jobs', job))
      if (!current.some((one) => one.task === task && one.user === user)) stream.destroy()
    })
    stream.once('close', stopWatching)
    closeWithKey(stream, key)
  }

  async function toHost(from: SiteName, stream: Duplex, note: string): Routed {
    const read = verifyRequest(note, { site, from })
    if (!read.ok) return read
    if (read.value.verb !== 'exec') return refused('malformed', 'expected an exec request')
    const job = await jobFor(loop.tables, read.value, { admitsAssignees: true })
    if (!job.ok) return job
    const found = runningTask(loop.tables, job.value, read.value)
    if (!found.ok) return found
    const { host, tranche, task, vouches, assignment } = found.value
    const request = {
      note,
      tranche,
      task,
      vouches,
      ...(assignment && { assignment: assignment.note }),
    }
    if (stream.destroyed) return ok(undefined)
    closeWithKey(stream, read.value.key)
    if (assignment) closeWithAssignment(stream, job.value.id, assignment)
    if (host !== site) return forward(stream, host, { kind: 'start', ...request })
    tasks.serve(stream, { from: site, ...request })
    return ok(undefined)
  }

  streams.onIncoming((from, stream) =>
    serve(from, stream, async (first) => {
      if (first.kind === 'request') return toHost(from, stream, first.note)
      if (first.kind !== 'start') return unexpected(first)
      tasks.serve(stream, { ...first, from })
      return ok(undefined)
    }),
  )
  return {
    accept: (stream, { job, viewer }) =>
      serve(site, stream, async (first) => {
        if (first.kind !== 'request') return unexpected(first)
        const read = readSigned(first.note)
        if (!read.ok) return refused(requestReasons[read.refusal.reason], read.refusal.detail)
        const foreign = checkSigner(viewer, read.value)
        if (foreign) return foreign
        const names = [job, get(loop.tables, 'jobs', job)?.native?.idAtHosts]
        if (!names.includes(read.value.job))
          return refused('malformed', 'the request is for another job')
        const exhausted = checkShare(stream, read.value.key)
        if (exhausted) return exhausted
        if (read.value.home === site) return toHost(site, stream, first.note)
        if (viewer?.token) {
          const detail = `the token ${viewer.token.name} is valid only for jobs of ${site}`
          return refused('not_allowed', detail)
        }
        const home = checkReachable(parts, read.value.home)
        return home.ok ? forward(stream, home.value, first) : home
      }),
  }
}

function unexpected({ kind }: SessionFrame): ApiRefused {
  return refused('malformed', `expected a request as the first frame, got ${kind}`)
}

/** Copies bytes both ways. When one stream closes, the other first delivers what it has. */
function join(one: Duplex, other: Duplex): void {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    const onClose = (): void => {
      if (to.destroyed) return
      const linger = clock.after(lingerMs, () => to.destroy())
      to.unpipe(from).resume().end()
      to.once('close', () => linger.stop())
    }
    from.pipe(to)
    if (from.destroyed) onClose()
    else from.once('close', onClose)
  }
}
