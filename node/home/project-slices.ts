// Manages projects that several sites share. The home requests slices of the project's allowance
// and the list of its users from the project's authority [SLICE-1]. The authority issues
// allocations, which every member accepts. While the authority is unreachable, the home continues
// with the allocations that it has.

import type { SiteName } from '../../protocol/base/ids.ts'
import { zeroMicrocredits } from '../../protocol/base/units.ts'
import { allowanceFor } from '../../protocol/machine/home/users/allowances.ts'
import { projectName, projectOf } from '../../protocol/machine/model/payers.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { Period } from '../../protocol/rules/jobs/users/allowance.ts'
import { periodLimitOf, usersAt } from '../../protocol/rules/jobs/users/slices.ts'
import { isOver, termState } from '../../protocol/rules/jobs/users/term.ts'
import type { Loop } from '../loop/loop.ts'
import { viewOf } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import type { Network } from '../net/interface.ts'
import { openRate } from '../net/rate.ts'
import { clock } from '../system/clock.ts'
import type { Logger } from '../system/logger.ts'
import { sliceDemand } from './slice-demand.ts'
import {
  encodeProjectResponse,
  parseProjectRequest,
  queryProject,
  type ProjectRequest,
  type ProjectResponse,
} from './slice-request.ts'
import { readUsageReport, usageAcknowledged, usagePrefix, usageReporter } from './usage-reports.ts'

/** Interval at which the site checks whether a request is due. */
const pollMs = 5_000
/** Minimum interval between requests for a slice, or for the user list if no slice is needed. */
const requestIntervalMs = { slice: 60_000, people: 600_000 } as const
const requestMs = 30_000

export interface ProjectSlicesParts {
  /** Returns the values of the current configuration. */
  self(): Pick<Self, 'site' | 'people'>
  readonly loop: Loop
  readonly watchers: Watchers
  readonly network: Pick<Network, 'request'>
  readonly logger: Logger
}

export interface ProjectSlices {
  /** Handles a request from another site. */
  answer(from: SiteName, payload: string): Promise<string>
  stop(): void
}

export function openProjectSlices(parts: ProjectSlicesParts): ProjectSlices {
  const { self, loop, watchers, network, logger } = parts
  const requestedAt = new Map<string, number>()
  const checkedAt = new Map<string, number>()
  const lastRequested = new Map<string, bigint>()
  const rate = openRate(60, 10_000)

  const requestIfDue = async (project: string, of: SiteName): Promise<void> => {
    if (clock.monotonicMs() - (checkedAt.get(project) ?? -Infinity) < requestIntervalMs.slice)
      return
    // Set before the computation, so that the next poll does not start a second one.
    checkedAt.set(project, clock.monotonicMs())
    const wanted = await sliceDemand(self().site, loop.tables, project, lastRequested.get(project))
    if (wanted === 0n) {
      checkedAt.delete(project)
      lastRequested.delete(project)
    }
    const kind = wanted > 0n ? 'slice' : 'people'
    const key = `${kind} ${project}`
    if (clock.monotonicMs() - (requestedAt.get(key) ?? -Infinity) < requestIntervalMs[kind]) return
    requestedAt.set(key, clock.monotonicMs())
    try {
      await queryAuthority(of, { project, wanted })
      // Recorded only on success: an unreachable authority has not refused the amount.
      if (wanted > 0n) lastRequested.set(project, wanted)
    } catch (error) {
      // Retry in one minute, whatever the kind of request.
      requestedAt.set(key, clock.monotonicMs() - requestIntervalMs[kind] + requestIntervalMs.slice)
      throw error
    }
  }

  const queryAuthority = async (
    of: SiteName,
    { project, wanted }: { readonly project: string; readonly wanted: bigint },
  ): Promise<void> => {
    const request = (payload: string): Promise<string> =>
      network.request(of, payload, { timeoutMs: requestMs })
    const response = await queryProject(request, { project, wanted })
    const { known, people, each, most, slow, term } = response
    if (known === 0) throw new Error('the authority has no such project')
    loop.push({
      kind: 'projectReceived',
      project,
      heard: {
        people,
        ...(each && { each: { amount: each.amount, period: each.period as Period } }),
        ...(most !== undefined && { most }),
        ...(slow && { isSlow: true }),
        ...(term && {
          term: {
            start: term.start,
            end: term.end,
            fromEpochMs: term.from_ms,
            untilEpochMs: term.until_ms,
            ...(term.removed_ms !== undefined && { removedEpochMs: term.removed_ms }),
          },
        }),
      },
    })
  }

  const reportUsage = usageReporter((authority, text) =>
    network.request(authority, text, { timeoutMs: requestMs }),
  )

  const poll = (): void => {
    reportUsage(viewOf(loop.tables), self().site, clock.monotonicMs()).catch((error: unknown) =>
      logger.warn('cannot report allocation usage to the authority', { error }),
    )
    for (const [project, { of }] of self().people?.projects ?? []) {
      if (of === undefined) continue
      requestIfDue(project, of).catch((error: unknown) =>
        logger.warn('cannot query the project authority', { project, of, error }),
      )
    }
  }
  const timer = clock.every(pollMs, poll)

  const grant = async (
    from: SiteName,
    { project: named, wanted }: ProjectRequest,
  ): Promise<ProjectResponse> => {
    const context = { self: self(), view: viewOf(loop.tables), now: clock.now() }
    const project = projectName(context, named) ?? named
    const rules = projectOf(context, project)
    const users = rules ? usersAt(rules, from) : []
    if (!rules || users.length === 0) return { known: rules ? 1 : 0, people: [] }
    if (wanted > 0n) {
      const done = await watchers.request(loop, {
        kind: 'sliceRequested',
        project,
        grantee: from,
        wanted,
      })
      if (done.kind === 'refused') {
        const message =
          'cannot grant a project slice; check that the policy lists this site as an authority'
        logger.warn(message, { project, why: done.detail })
      }
    }
    const { each, allowance } = rules
    const { term, period = 'total' } = allowance ?? {}
    // A home that ignores `term` lets its jobs expire if no task fits into `most`.
    const hasEnded = term && isOver(termState(term, context.now))
    const isSlow = allowanceFor(context, { user: '', project })?.standing.isSlow
    return {
      known: 1,
      people: users,
      ...(each !== undefined && period !== 'total' && { each: { amount: each, period } }),
      ...(allowance && { most: hasEnded ? zeroMicrocredits : periodLimitOf(allowance) }),
      ...(term && {
        term: {
          start: term.start,
          end: term.end,
          from_ms: term.fromEpochMs,
          until_ms: term.untilEpochMs,
          ...(term.removedEpochMs !== undefined && { removed_ms: term.removedEpochMs }),
        },
      }),
      ...(isSlow && { slow: 1 }),
    }
  }

  return {
    async answer(from, payload) {
      if (payload.startsWith(usagePrefix)) {
        const usage = rate.allow(from) ? readUsageReport(payload) : undefined
        if (usage) loop.push({ kind: 'usageReported', home: from, usage })
        return usage ? usageAcknowledged : ''
      }
      const read = parseProjectRequest(payload)
      if (!read || !rate.allow(from)) return ''
      return encodeProjectResponse(await grant(from, read))
    },
    stop: () => timer.stop(),
  }
}
