// Gives homes slices of a project's allowance, at the authority that has it [SLICE-2] [SLICE-3].
//
// Invariant: a slice is worked out in the step that issues it. What tasks hold and what other homes
// got until then is in its books, so together they never are more than the project gets.

import { monthAfter, monthOf } from '../../base/months.ts'
import { projectKey } from '../../rules/jobs/users/project-name.ts'
import { nextSlice } from '../../rules/jobs/users/slices.ts'
import { slicesOf } from '../home/users/allocations.ts'
import { allowanceFor } from '../home/users/allowances.ts'
import { isOfPresentEpoch } from '../links/epoch-start.ts'
import type { EventOf } from '../model/events.ts'
import { answer, type Turn } from '../model/turn.ts'
import { onGrantRequested } from './charter.ts'

const monthsKept = 120

/** The answer is the allocation's sid, or '' when there is none now. */
export function onSliceRequested(turn: Turn, event: EventOf<'sliceRequested'>): void {
  const { view, self, now } = turn
  const { request, project, grantee, wanted } = event
  const rules = self.people?.projects.get(project)
  const own = allowanceFor(turn, { user: '', project })
  const slice =
    rules?.allowance &&
    own &&
    nextSlice(
      { ...rules, allowance: own.payer.allowance },
      {
        // A restored home may be unable to spend its last slice, so it need not wait an hour.
        slices: slicesOf(view, { authority: self.site, project }).filter(
          (one) => one.grantee !== grantee || isOfPresentEpoch(view, one),
        ),
        used: own.standing.spent + own.standing.held,
        grantee,
        wanted,
        nowMs: now,
      },
    )
  if (!slice) return answer(turn, request, { kind: 'done', detail: '' })
  const { amount, untilEpochMs: until } = slice
  onGrantRequested(turn, {
    kind: 'grantRequested',
    at: event.at,
    request,
    grant: { grantee, name: projectKey(project), amount, starts: now, until },
  })
}

/** [SLICE-5] Stores a home's report, as far as it concerns allocations that this site gave it. */
export function onUsageReported(turn: Turn, { home, usage }: EventOf<'usageReported'>): void {
  const { view, self, now } = turn
  const given = [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter(({ authority, grantee }) => authority === self.site && grantee === home)
  const sids = new Set(given.map(({ sid }) => sid))
  const names = new Set(given.map(({ name }) => name))
  for (const one of usage.allocations) {
    if (sids.has(one.sid)) view.put('allocationUsage', one.sid, one)
  }
  const [first, last] = [monthAfter(monthOf(now), 1 - monthsKept), monthAfter(monthOf(now))]
  for (const { month, users, project: name } of usage.months) {
    const project = projectKey(name)
    if (!names.has(project) || month < first || month > last) continue
    view.put('projectUsage', `${project}/${home}/${month}`, { project, home, month, users })
  }
  for (const [key, { month }] of Array.from(view.entries('projectUsage'))) {
    if (month < first) view.remove('projectUsage', key)
  }
}
