// Erases a user's personal data at the home [NAME-9]: deletes the user's jobs, and replaces the
// name in usage records and keys with a pseudonym.
//
// Invariant: all usage and cost totals stay the same. The ledger contains no user names.

import { eraseUsage, hasUsage } from '../../ledger/job-usage.ts'
import { countSpending } from '../../ledger/spending.ts'
import { eraseTermSpending } from '../../ledger/term-spending.ts'
import type { EventOf } from '../../model/events.ts'
import { payerKey } from '../../model/payers.ts'
import { answer, type Turn } from '../../model/turn.ts'
import { userOfOwner } from '../archive/job-records.ts'
import { purgeJob, whyRetained } from '../archive/purge.ts'
import { rentalsAssignedTo, revokeAssignmentsTo } from '../rentals/assignments.ts'
import { eraseAllowance } from './stored-allowances.ts'
import { countTokens } from './token-budgets.ts'

export function eraseUser(turn: Turn, event: EventOf<'userErased'>): void {
  const { request, user, pseudonym, archived = [], deleted = 0 } = event
  const { view } = turn
  const jobs = [...view.entries('jobs')].map(([, job]) => job).filter((job) => job.user === user)
  const keys = [...view.entries('keys')].filter(([, key]) => key.user === user)
  const hasArchived = (): boolean => view.countHaving('archivedOwners', userOfOwner, user) > 0
  const count = jobs.length + keys.length + deleted + rentalsAssignedTo(view, user).length
  const hasRecord =
    view.get('claimedGroups', user) ??
    view.get('allowances', payerKey({ payer: 'user', name: user }))
  if (count === 0 && !hasRecord && !hasArchived() && !hasUsage(turn, user)) {
    const detail = `this site has no records of ${user}`
    return answer(turn, request, { kind: 'refused', code: 'not_found', detail })
  }
  for (const job of jobs) {
    const why =
      job.state.kind === 'ended'
        ? whyRetained(turn, job)
        : `is still active; run gridnode users remove --cancel ${user} and wait for it to end`
    if (why === undefined) continue
    return answer(turn, request, { kind: 'refused', code: 'state', detail: `job ${job.id} ${why}` })
  }
  // Nothing below can fail.
  for (const id of archived) {
    const job = view.get('archivedJobs', id) && view.get('jobs', id)
    if (job?.user === user) purgeJob(turn, job)
  }
  if (hasArchived())
    return answer(turn, request, { kind: 'refused', code: 'more', detail: 'archived jobs remain' })
  for (const job of jobs) purgeJob(turn, job)
  for (const [id, { ssh, how, sinceEpochMs }] of keys) {
    // A revoked user key stays on record, so that it never becomes valid again.
    if (ssh !== undefined) view.remove('keys', id)
    else {
      view.put('keys', id, {
        user: pseudonym,
        account: -1,
        about: '',
        how,
        sinceEpochMs,
        state: 'forgotten',
      })
    }
  }
  revokeAssignmentsTo(turn, user)
  eraseUsage(turn, event)
  eraseAllowance(turn, user)
  eraseTermSpending(turn, user)
  for (const table of ['used', 'claimedGroups'] as const) {
    if (view.get(table, user)) view.remove(table, user)
  }
  for (const [key] of Array.from(view.entries('allowancesTold'))) {
    if (key.endsWith(`/${user}`)) view.remove('allowancesTold', key)
  }
  countSpending(turn)
  countTokens(turn)
  const detail = `erased ${user} and ${deleted + archived.length + jobs.length} jobs; reports show the usage as ${pseudonym}`
  answer(turn, request, { kind: 'done', detail })
}
