// Gives homes slices of a project's allowance, at the authority that has it [SLICE-2] [SLICE-3].
//
// Invariant: a slice is worked out in the step that issues it. What tasks hold and what other homes
// got until then is in its books, so together they never are more than the project gets.

import { allowanceFor } from '../home/allowances.ts'
import { slicesOf } from '../home/allocations.ts'
import type { EventOf } from '../model/events.ts'
import type { Turn } from '../model/turn.ts'
import { answer } from '../model/turn.ts'
import { nextSlice } from '../../rules/jobs/slices.ts'
import { projectKey } from '../../rules/jobs/project-name.ts'
import { onGrantRequested } from './charter.ts'

/** The answer is the allocation's sid, or '' when there is none now. */
export function onSliceRequested(turn: Turn, event: EventOf<'sliceRequested'>): void {
  const { view, self, now } = turn
  const { request, project, grantee, wanted } = event
  const rules = self.people?.projects.get(project)
  const own = allowanceFor(turn, { user: '', project })
  const slice = rules?.allowance && own && nextSlice({ ...rules, allowance: own.payer.allowance }, {
    slices: slicesOf(view, { authority: self.site, project }),
    used: own.standing.spent + own.standing.held,
    grantee, wanted, nowMs: now,
  })
  if (!slice) return answer(turn, request, { kind: 'done', detail: '' })
  const { amount, untilEpochMs: until } = slice
  onGrantRequested(turn, {
    kind: 'grantRequested', at: event.at, request,
    grant: { grantee, name: projectKey(project), amount, starts: now, until },
  })
}
