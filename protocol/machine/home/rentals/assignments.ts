// Records which user may enter each machine of a rental [ASSIGN-1]. Assignments are part of the open
// state of a job, so they end with it, and the archive has no names of other users.

import type { SiteName } from '../../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import { rangesHave, type Ranges } from '../../../base/ranges.ts'
import type { Draft } from '../../../base/tables.ts'
import { plural } from '../../../base/units.ts'
import type { JobRequest } from '../../../rules/jobs/request.ts'
import {
  readAssignment,
  unisolatedText,
  type Assignment,
} from '../../../rules/jobs/users/assignment.ts'
import type { Job, StoredAssignment } from '../../model/home-records.ts'
import type { CoreTables } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { changeJob, documentOf } from '../records.ts'

interface Refused {
  readonly reason: 'state' | 'malformed'
  readonly detail: string
}

export function assignmentsOf(job: Job | undefined): readonly StoredAssignment[] {
  return (job?.rental && job.state.kind === 'open' && job.state.assignments) || []
}

const hasAssignments = (job: Job): boolean => assignmentsOf(job).length > 0

export function rentalsAssignedTo(view: Draft<CoreTables>, user: string): Job[] {
  return view
    .where('jobs', hasAssignments)
    .filter((job) => assignmentsOf(job).some((one) => one.user === user))
}

/** Replaces the assignments of `tasks` with those of the request, whose key may enter the tasks. */
export function assignMachines(
  turn: Turn,
  {
    job,
    tasks,
    request,
  }: { readonly job: Job; readonly tasks: Ranges; readonly request: JobRequest },
): Outcome<{ readonly detail: string; readonly told: [] }, Refused> {
  const { rental, may_submit } = documentOf(turn, job.id)
  const notes = request.assignments ?? []
  if (request.change) return reject('malformed', '--assign cannot be combined with other changes')
  if (!rental)
    return reject('state', `${job.id} is not a rental; only rented machines can be assigned`)
  if (may_submit && notes.length > 0) {
    return reject(
      'state',
      `the machines of ${job.id} can submit jobs as ${job.user}; rent without --may-submit`,
    )
  }
  const hosts = rental.machines.flatMap(({ site, count }) => Array<SiteName>(count).fill(site))
  const added: StoredAssignment[] = []
  for (const note of notes) {
    const read = readAssignment(note, { home: turn.self.site, job: job.id })
    if (!read.ok) return reject('malformed', read.refusal)
    const { task, assignee, key, user } = read.value
    const host = rangesHave(tasks, task) ? hosts[task] : undefined
    if (
      !host ||
      key !== request.key ||
      user !== job.user ||
      added.some((one) => one.task === task)
    ) {
      return reject('malformed', `the assignment of machine ${task} does not match the request`)
    }
    const why = whyHostRefuses(turn, host, read.value)
    if (why !== undefined) return reject('state', `cannot assign machine ${task}: ${why}`)
    added.push({ task, user: assignee, key, note })
  }
  // Nothing below can fail.
  const kept = assignmentsOf(job).filter(({ task }) => !rangesHave(tasks, task))
  const revoked = assignmentsOf(job).filter(
    (old) =>
      !kept.includes(old) &&
      !added.some(({ task, user }) => task === old.task && user === old.user),
  )
  setAssignments(turn, job, [...kept, ...added])
  const detail = `assigned: ${plural(added.length, 'machine')}; revoked: ${revoked.length}`
  return ok({ detail, told: [] })
}

/** [NAME-9] */
export function revokeAssignmentsTo(turn: Turn, user: string): void {
  for (const job of rentalsAssignedTo(turn.view, user)) {
    setAssignments(
      turn,
      job,
      assignmentsOf(job).filter((one) => one.user !== user),
    )
  }
}

function setAssignments(turn: Turn, { id }: Job, all: readonly StoredAssignment[]): void {
  const assignments = all.toSorted((a, b) => a.task - b.task)
  changeJob(turn, id, { state: { kind: 'open', assignments } })
}

/** [ASSIGN-2] The host decides at each entry, but the owner must learn it before the start. */
function whyHostRefuses(
  { view }: Turn,
  host: SiteName,
  assignment: Assignment,
): string | undefined {
  const offer = view.get('offers', host)?.offer
  if (!offer) return `${host} has no current offer; try again later`
  const isIsolated = (offer.machine.sandbox ?? 'none') !== 'none'
  return isIsolated || assignment.shared_account === 1 ? undefined : unisolatedText(host)
}

function reject(reason: Refused['reason'], detail: string): Outcome<never, Refused> {
  return refuse({ reason, detail })
}
