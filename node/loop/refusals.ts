// Words the refusals of the core and of the chunk store as those of the local API.

import type { Answer } from '../../protocol/machine/model/effects.ts'
import type { RequestRefusal } from '../../protocol/rules/jobs/request.ts'
import { refused, type ApiReason, type ApiRefused } from '../http/refusal.ts'
import { codeOf, messageOf } from '../system/failure.ts'

const reasons: Readonly<Record<string, ApiReason>> = {
  not_found: 'not_found',
  ambiguous: 'ambiguous',
  too_many_jobs: 'busy',
  id_taken: 'conflict',
  not_member: 'not_found',
  bad_dependency: 'malformed',
  bad_wish: 'malformed',
  too_late: 'too_late',
  queue_unknown: 'malformed',
  queue_access: 'not_owner',
  queue_size: 'malformed',
  queue_full: 'busy',
  key_removed: 'not_yours',
  not_yours: 'not_yours',
  name_taken: 'not_yours',
  too_many_keys: 'busy',
  other_person: 'other_person',
}

export const requestReasons: Readonly<Record<RequestRefusal['reason'], ApiReason>> = {
  malformed: 'malformed',
  bad_signature: 'bad_signature',
  too_old: 'conflict',
  not_here: 'malformed',
}

/** An answer of the core that is not the one that was expected. */
export function refusalOf(answer: Answer): ApiRefused {
  if (answer.kind === 'refused') return refused(reasons[answer.code] ?? 'conflict', answer.detail)
  return refused('internal', 'the node gave an answer that does not fit')
}

/** @throws what is no refusal */
export function stagingRefusal(error: unknown): ApiRefused {
  const code = codeOf(error)
  if (code === 'SPOOL_FULL') return refused('spool_full', messageOf(error))
  if (code === 'CHUNK_MISSING') return refused('conflict', messageOf(error))
  if (code === 'CHUNK_MISMATCH' || code === 'TREE_REFUSED') {
    return refused('malformed', messageOf(error))
  }
  throw error
}
