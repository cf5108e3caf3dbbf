// Decides at the home whether a key may enter the tasks of a job, and returns the vouch notes with
// which the host verifies that [ASK-4] [LOGIN-4]. Also signs the notes of tokens whose key the
// daemon has.

import { toHex, type KeyPair } from '../../protocol/base/crypto.ts'
import type { JobId, SiteName } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { isSameToken } from '../../protocol/machine/home/users/token-budgets.ts'
import { isActive, keysOf, mayControl } from '../../protocol/machine/home/users/users.ts'
import { vouchesFor, vouchOfToken } from '../../protocol/machine/home/users/vouches.ts'
import { documentNow } from '../../protocol/machine/model/current-job.ts'
import type { StoredAssignment } from '../../protocol/machine/model/home-records.ts'
import type { KnownKey, StoredVouch } from '../../protocol/machine/model/user-records.ts'
import type { JobRequest } from '../../protocol/rules/jobs/request.ts'
import { maySubmit } from '../../protocol/rules/jobs/users/token.ts'
import {
  vouchChainMax,
  vouchOutlastsMs,
  type Vouch,
} from '../../protocol/rules/jobs/users/vouch.ts'
import { outOfScope } from '../http/caller.ts'
import { refused, type ApiRefusal, type ApiRefused } from '../http/refusal.ts'
import { get, viewOf } from '../loop/tables.ts'
import { clock } from '../system/clock.ts'
import { assignedTo } from '../views/jobs/assignees.ts'

/** Returns the refusal if the key is that of a token that may not change jobs [TOKEN-2]. */
export function checkMayWrite(tables: Tables, key: string): ApiRefused | undefined {
  const token = get(tables, 'keys', key)?.token
  return token && !maySubmit(token.scope) ? { ok: false, refusal: outOfScope(token) } : undefined
}

/** Limit on the user's keys for which a token or a browser vouches. They fit in one key request. */
const ownerKeysMax = vouchChainMax

/**
 * Returns the notes for the user's keys that a bearer token lacks, because it was created in a
 * browser or by the administrator.
 */
export function missingVouches(tables: Tables, home: SiteName, key: KeyPair): StoredVouch[] {
  const token = get(tables, 'keys', toHex(key.publicKey))
  if (!token || token.vouches?.length) return []
  return commandKeysOf(tables, token.user)
    .filter(([, known]) => known.sinceEpochMs < token.sinceEpochMs)
    .slice(0, ownerKeysMax)
    .map(([to]) => vouchOfToken(key, { untilEpochMs: clock.now(), ...token }, { home, to }))
}

/** Returns the notes that a browser has yet to sign, so that the user's commands enter its tasks. */
export function missingBrowserVouches(
  tables: Tables,
  key: string,
): Pick<Vouch, 'to' | 'until_ms'>[] {
  const browser = get(tables, 'keys', key)
  if (browser?.untilEpochMs === undefined) return []
  const until_ms = browser.untilEpochMs + vouchOutlastsMs
  const hasNote = (to: string, known: KnownKey): boolean =>
    [...(browser.vouches ?? []), ...(known.vouches ?? [])].some(
      (one) => one.from === key && one.to === to && one.untilEpochMs >= until_ms,
    )
  return commandKeysOf(tables, browser.user)
    .slice(0, ownerKeysMax)
    .flatMap(([to, known]) => (hasNote(to, known) ? [] : [{ to, until_ms }]))
}

/** Returns the newest key first. */
function commandKeysOf(tables: Tables, user: string): (readonly [string, KnownKey])[] {
  return keysOf(viewOf(tables), user)
    .filter(([, known]) => isCommandKey(known))
    .sort(([, a], [, b]) => b.sinceEpochMs - a.sinceEpochMs)
}

/** A browser or a token needs notes for the tasks of the user's other keys [TOKEN-5]. */
function isCommandKey(known: KnownKey | undefined): boolean {
  if (!known || known.token || known.ssh !== undefined || known.how === 'browser') return false
  return isActive(known, clock.now())
}

/** [ASSIGN-1] Returns the assignment with which a user other than the owner enters a machine. */
export function entryAssignment(
  tables: Tables,
  key: string,
  { job, task }: { readonly job: string; readonly task: number },
): Outcome<StoredAssignment, ApiRefusal> {
  const own = isCommandKey(get(tables, 'keys', key)) ? assignedTo(tables, job, key) : []
  const assignment = own.find((one) => one.task === task)
  if (!assignment) return refused('not_owner', `machine ${task} of ${job} is not assigned to you`)
  const signer = get(tables, 'keys', assignment.key)
  return signer && !isActive(signer, clock.now())
    ? refused(
        'not_owner',
        `the key that assigned machine ${task} has ended; ask the owner to assign it again`,
      )
    : ok(assignment)
}

/** [ASSIGN-1] Only a key that may enter all machines of a rental can assign them. */
export function checkMayAssign(
  tables: Tables,
  job: JobId,
  { key, home, assignments = [] }: JobRequest,
): ApiRefused | undefined {
  if (assignments.length === 0) return undefined
  const machines = documentNow(viewOf(tables), job)?.rental?.machines ?? []
  const isAtHome = machines.every(({ site }) => site === home)
  const vouches = entryVouches(tables, key, { job, isAtHome })
  return vouches.ok ? undefined : vouches
}

/** The list is empty if the key signed the job, or if the task is at the home and needs none. */
export function entryVouches(
  tables: Tables,
  key: string,
  { job, isAtHome }: { readonly job: string; readonly isAtHome: boolean },
): Outcome<readonly string[], ApiRefusal> {
  const view = viewOf(tables)
  const owner = view.get('jobNotes', job)?.document.key ?? ''
  if (!mayControl(view, key, owner)) {
    return refused('not_owner', `only the job's owner can enter the tasks of job ${job}`)
  }
  const notes = vouchesFor(view, key, owner, clock.now())
  if (notes) return ok(notes)
  if (isAtHome && (isCommandKey(view.get('keys', key)) || isSameToken(view, key, owner)))
    return ok([])
  const about = view.get('keys', owner)?.about
  return refused(
    'not_owner',
    `job ${job} was submitted with key ${owner.slice(0, 8)}${about ? ` (${about})` : ''}, which ` +
      'has not vouched for this key; only that key, and the logins and tokens connected with it, ' +
      `can enter this task; use 'gridnode job peek' or 'gridnode logs' to inspect it`,
  )
}
