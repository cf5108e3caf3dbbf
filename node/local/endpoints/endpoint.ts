// Makes the entries of the table of endpoints (table.ts).

import type { Outcome } from '../../../protocol/base/outcome.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { Caller } from '../../http/endpoint.ts'
import { endpointsFor } from '../../http/endpoint.ts'
import type { ApiRefusal, ApiRefused, Reply } from '../../http/refusal.ts'
import { refused } from '../../http/refusal.ts'
import { get } from '../../loop/tables.ts'
import type { LocalNode } from '../local-node.ts'
import type { JobPart, Reader } from '../readers.ts'
import { maySee, readerOf, seesOnlyOwn } from '../readers.ts'

export const endpoint = endpointsFor<LocalNode>()

/** Finds the job that `:id` in the path means, and checks that the caller may see `part` of it. */
export function ofJob<Asked extends { readonly id: string }, T>(
  answer: (
    node: LocalNode, job: Job, asked: Asked,
    caller: Caller & { readonly reader: Reader | undefined },
  ) => Reply<T>,
  part: JobPart = 'control',
): (node: LocalNode, asked: Asked, caller: Caller) => Reply<T> {
  return async (node, asked, caller) => {
    const reader = readerOf(node, caller)
    // For a browser a job without the right to `part` does not exist.
    const job = jobNamed(node.tables, asked.id, reader, caller.viewer ? part : 'summary')
    if (!job.ok) return job
    const refusal = reader && !caller.viewer && whyPrivate(node, job.value, reader, part)
    return refusal || answer(node, job.value, asked, { ...caller, reader })
  }
}

/** Refuses a list of all users' jobs where `console.others` is "none". */
export function whyHidden(node: LocalNode, caller: Caller): ApiRefused | undefined {
  return seesOnlyOwn(readerOf(node, caller))
    ? refused('not_admin', 'at this site only operators see the jobs of other users') : undefined
}

/** Refuses a response with private details of all users' jobs. */
export function whyNotAdmin(node: LocalNode, caller: Caller): ApiRefused | undefined {
  return readerOf(node, caller)?.isAdmin === false
    ? refused('not_admin', 'only operators see these details of other users\' jobs') : undefined
}

function whyPrivate(
  { tables, people }: LocalNode, job: Job, reader: Reader, part: JobPart,
): ApiRefused | undefined {
  if (maySee(tables, job.id, reader, 'control')) return undefined
  // The command proves a new key of the owner, and repeats the request.
  if (job.user === reader.user && !get(tables, 'keys', reader.key)) {
    return people.whyUnproven(reader.key, reader.user)
  }
  return maySee(tables, job.id, reader, part) ? undefined : refused('not_owner',
    `job ${job.id} belongs to ${job.user}; only its owner and operators may read its contents`)
}

function jobNamed(
  tables: Tables, id: string, reader: Reader | undefined, part: JobPart,
): Outcome<Job, ApiRefusal> {
  const exact = get(tables, 'jobs', id)
  if (exact && maySee(tables, id, reader, part)) return ok(exact)
  const found: Job[] = []
  for (const [key, job] of (tables.get('jobs') ?? new Map()) as Map<string, Job>) {
    if (key.startsWith(id) && maySee(tables, key, reader, part)) found.push(job)
  }
  if (found.length > 1) {
    return refused('ambiguous', `${found.length} jobs begin with ${id}; add digits`)
  }
  const only = found[0]
  return only ? ok(only) : refused('not_found', `no job ${id} at this site; see gridnode status`)
}
