// Grants slices of a project's allowance to homes. Runs at the project's authority [SLICE-2]
// [SLICE-3].
//
// Invariant: a slice is computed in the step that issues it. That step sees all credit reserved by
// tasks and granted to other homes, so the total never exceeds the project's allowance.

import { monthAfter, monthOf } from '../../base/months.ts'
import { projectKey } from '../../rules/jobs/users/project-name.ts'
import { nextSlice } from '../../rules/jobs/users/slices.ts'
import { slicesOf } from '../home/users/allocations.ts'
import { allowanceFor } from '../home/users/allowances.ts'
import { isOfCurrentEpoch } from '../links/epoch-start.ts'
import type { EventOf } from '../model/events.ts'
import { projectOf } from '../model/payers.ts'
import { answer, type Turn } from '../model/turn.ts'
import { onGrantRequested } from './charter.ts'

const monthsRetained = 120

/** Responds with the sid of the new allocation, or '' if no slice is available now. */
export function onSliceRequested(turn: Turn, event: EventOf<'sliceRequested'>): void {
  const { view, self, now } = turn
  const { request, project, grantee, wanted } = event
  const rules = projectOf(turn, project)
  const own = allowanceFor(turn, { user: '', project })
  const slice =
    rules?.allowance &&
    own &&
    nextSlice(
      { ...rules, allowance: own.payer.allowance },
      {
        // A restored home may be unable to spend its last slice, so it is exempt from the hourly
        // wait.
        slices: slicesOf(view, { authority: self.site, project }).filter(
          (one) => one.grantee !== grantee || isOfCurrentEpoch(view, one),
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

/** [SLICE-5] Stores the parts of a home's usage report that concern allocations from this site. */
export function onUsageReported(turn: Turn, { home, usage }: EventOf<'usageReported'>): void {
  const { view, self, now } = turn
  const granted = [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter(({ authority, grantee }) => authority === self.site && grantee === home)
  const sids = new Set(granted.map(({ sid }) => sid))
  const names = new Set(granted.map(({ name }) => name))
  for (const one of usage.allocations) {
    if (sids.has(one.sid)) view.put('allocationUsage', one.sid, one)
  }
  const [first, last] = [monthAfter(monthOf(now), 1 - monthsRetained), monthAfter(monthOf(now))]
  for (const { month, users, project: name } of usage.months) {
    const project = projectKey(name)
    if (!names.has(project) || month < first || month > last) continue
    view.put('projectUsage', `${project}/${home}/${month}`, { project, home, month, users })
  }
  for (const [key, { month }] of Array.from(view.entries('projectUsage'))) {
    if (month < first) view.remove('projectUsage', key)
  }
}
