// Projects that several sites share. The home asks the project's authority for slices of its
// allowance and for the people who belong to it [SLICE-1]; the authority answers with allocations,
// which every member believes. When the authority is away, a home goes on with what it has.

import type { SiteName } from '../../protocol/base/ids.ts'
import { allowanceFor } from '../../protocol/machine/home/users/allowances.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { Period } from '../../protocol/rules/jobs/users/allowance.ts'
import { configuredName } from '../../protocol/rules/jobs/users/project-name.ts'
import { mostOf, usersAt } from '../../protocol/rules/jobs/users/slices.ts'
import type { Loop } from '../loop/loop.ts'
import { viewOf } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import type { Network } from '../net/interface.ts'
import { openRate } from '../net/rate.ts'
import { clock } from '../system/clock.ts'
import type { Logger } from '../system/logger.ts'
import { wantedFor } from './slice-demand.ts'
import {
  answerTo,
  askAboutProject,
  readProjectQuestion,
  type ProjectQuestion,
  type ProjectResponse,
} from './slice-request.ts'
import { readUsageReport, usageMark, usageReporter, usageTaken } from './usage-reports.ts'

/** How often this site looks whether there is something to ask. */
const lookMs = 5_000
/** At most so often it asks for a slice, and for the people when it needs none. */
const askMs = { slice: 60_000, people: 600_000 } as const
const requestMs = 30_000

export interface ProjectSlicesParts {
  /** As the config is now. */
  self(): Pick<Self, 'site' | 'people'>
  readonly loop: Loop
  readonly watchers: Watchers
  readonly network: Pick<Network, 'request'>
  readonly logger: Logger
}

export interface ProjectSlices {
  /** Another member's node asks. */
  answer(from: SiteName, question: string): Promise<string>
  stop(): void
}

export function openProjectSlices(parts: ProjectSlicesParts): ProjectSlices {
  const { self, loop, watchers, network, logger } = parts
  const asked = new Map<string, number>()
  const looked = new Map<string, number>()
  const constraints = new Map<string, bigint>()
  const rate = openRate(60, 10_000)

  const askFor = async (project: string, of: SiteName): Promise<void> => {
    if (clock.monotonicMs() - (looked.get(project) ?? -Infinity) < askMs.slice) return
    // Until it is known: the next look must not begin another one.
    looked.set(project, clock.monotonicMs())
    const wanted = await wantedFor(self().site, loop.tables, project, constraints.get(project))
    if (wanted === 0n) {
      looked.delete(project)
      constraints.delete(project)
    }
    const about = wanted > 0n ? 'slice' : 'people'
    const key = `${about} ${project}`
    if (clock.monotonicMs() - (asked.get(key) ?? -Infinity) < askMs[about]) return
    asked.set(key, clock.monotonicMs())
    try {
      await hearFrom(of, { project, wanted })
      // Who was not reached has refused nothing.
      if (wanted > 0n) constraints.set(project, wanted)
    } catch (error) {
      // Once more in a minute, whatever it was about.
      asked.set(key, clock.monotonicMs() - askMs[about] + askMs.slice)
      throw error
    }
  }

  const hearFrom = async (
    of: SiteName,
    { project, wanted }: { readonly project: string; readonly wanted: bigint },
  ): Promise<void> => {
    const request = (question: string): Promise<string> =>
      network.request(of, question, { timeoutMs: requestMs })
    const answer = await askAboutProject(request, { project, wanted })
    const { known, people, each, most, slow } = answer
    if (known === 0) throw new Error('it has no such project')
    loop.push({
      kind: 'projectHeard',
      project,
      heard: {
        people,
        ...(each && { each: { amount: each.amount, period: each.period as Period } }),
        ...(most !== undefined && { most }),
        ...(slow && { isSlow: true }),
      },
    })
  }

  const reportUsage = usageReporter((authority, text) =>
    network.request(authority, text, { timeoutMs: requestMs }),
  )

  const look = (): void => {
    reportUsage(viewOf(loop.tables), self().site, clock.monotonicMs()).catch((error: unknown) =>
      logger.warn('cannot report the use of allocations to their authority', { error }),
    )
    for (const [project, { of }] of self().people?.projects ?? []) {
      if (of === undefined) continue
      askFor(project, of).catch((error: unknown) =>
        logger.warn('the authority of a project cannot be asked', { project, of, error }),
      )
    }
  }
  const timer = clock.every(lookMs, look)

  const give = async (
    from: SiteName,
    { project: named, wanted }: ProjectQuestion,
  ): Promise<ProjectResponse> => {
    const project = configuredName(self().people, named) ?? named
    const rules = self().people?.projects.get(project)
    const users = rules ? usersAt(rules, from) : []
    if (!rules || users.length === 0) return { known: rules ? 1 : 0, people: [] }
    if (wanted > 0n) {
      const done = await watchers.ask((request) =>
        loop.push({ kind: 'sliceRequested', request, project, grantee: from, wanted }),
      )
      if (done.kind === 'refused') {
        const what = 'a project gives other sites no money; is this one an authority of the policy?'
        logger.warn(what, { project, why: done.detail })
      }
    }
    const { each, allowance } = rules
    const books = { self: self(), view: viewOf(loop.tables), now: clock.now() }
    const isSlow = allowanceFor(books, { user: '', project })?.standing.isSlow
    return {
      known: 1,
      people: users,
      ...(each !== undefined && allowance && { each: { amount: each, period: allowance.period } }),
      ...(allowance && { most: mostOf(allowance) }),
      ...(isSlow && { slow: 1 }),
    }
  }

  return {
    async answer(from, question) {
      if (question.startsWith(usageMark)) {
        const usage = rate.allow(from) ? readUsageReport(question) : undefined
        if (usage) loop.push({ kind: 'usageReported', home: from, usage })
        return usage ? usageTaken : ''
      }
      const read = readProjectQuestion(question)
      if (!read || !rate.allow(from)) return ''
      return answerTo(question, await give(from, read))
    },
    stop: () => timer.stop(),
  }
}
