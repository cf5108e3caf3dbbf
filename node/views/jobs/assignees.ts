// Finds the machines of rentals that are assigned to the user of a key [ASSIGN-1].

import type { Tables } from '../../../protocol/base/tables.ts'
import {
  assignmentsOf,
  rentalsAssignedTo,
} from '../../../protocol/machine/home/rentals/assignments.ts'
import { isActive, isKeyOf } from '../../../protocol/machine/home/users/users.ts'
import type { StoredAssignment } from '../../../protocol/machine/model/home-records.ts'
import { refused, type ApiRefused } from '../../http/refusal.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'

/** A token has none. */
export function assignedTo(tables: Tables, job: string, key: string): readonly StoredAssignment[] {
  const known = get(tables, 'keys', key)
  if (!known || !isActive(known, clock.now())) return []
  // An archived job has no assignments, so it is not read from disk.
  const open = tables.get('jobs')?.has(job) ? get(tables, 'jobs', job) : undefined
  return assignmentsOf(open).filter(({ user }) => isKeyOf(viewOf(tables), key, user))
}

/** An assignee may never have used the site. On this refusal, the command proves its key. */
export function checkAssigneeProven(
  tables: Tables,
  { user, key }: { readonly user: string; readonly key: string },
): ApiRefused | undefined {
  if (get(tables, 'keys', key) || rentalsAssignedTo(viewOf(tables), user).length === 0)
    return undefined
  return refused(
    'unproven',
    `key ${key.slice(0, 8)} is not registered for ${user}; run gridnode account`,
  )
}
