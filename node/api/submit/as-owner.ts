// Checks a job's request to run with its owner's access at this site [OWNER-1].
//
// Invariant: such tasks can do nothing that their submitter could not already do on this machine.

import { ok } from '../../../protocol/base/outcome.ts'
import type { ConstrainedJob } from '../../../protocol/machine/model/current-job.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import { accountFor } from '../../../protocol/rules/jobs/users/account-map.ts'
import type { Viewer } from '../../http/caller.ts'
import { refused, type ApiRefused } from '../../http/refusal.ts'
import type { Loop } from '../../loop/loop.ts'
import { get } from '../../loop/tables.ts'
import { accountNamed } from '../../users/login-proof.ts'

interface Submitter {
  readonly self: Self
  readonly loop: Loop
  /** False if only the daemon's account can open the socket. */
  readonly mustProve: boolean
  readonly viewer: Viewer | undefined
}

/** Returns undefined if the request is granted. */
export async function checkAsOwner(
  submitter: Submitter,
  job: ConstrainedJob,
): Promise<ApiRefused | undefined> {
  const why = await whyNotAsOwner(submitter, job)
  return why === undefined ? undefined : refused('not_owner', `cannot run in place: ${why}`)
}

async function whyNotAsOwner(
  { self, loop, mustProve, viewer }: Submitter,
  { as_owner: asOwner, user, key, project = '', data, rental, dialect }: ConstrainedJob,
): Promise<string | undefined> {
  const { accounts, site } = self
  if (!asOwner || !accounts?.inPlace) return 'accounts.in_place is not set'
  if (rental || data?.image || (asOwner.in_place && (data || !dialect)))
    return 'the job needs a directory of its own'
  const known = get(loop.tables, 'keys', key)
  if (viewer || (known && !['login', 'ssh', 'bound'].includes(known.how)))
    return "the job was not submitted on the site's machine"
  const daemon = process.getuid?.()
  const isProven =
    (!mustProve && asOwner.uid === daemon) ||
    (known?.how === 'login' && known.account === asOwner.uid)
  if (!isProven) return `key ${key.slice(0, 8)} was not proven by the login of uid ${asOwner.uid}`
  if (accounts.map.length === 0)
    return asOwner.uid === daemon ? undefined : "tasks run under the daemon's account"
  const mapped = accountFor(accounts, { home: site, user, project }, () => ok(''))
  const uid = mapped.ok && mapped.value !== '' ? await accountNamed(mapped.value) : undefined
  return uid === asOwner.uid ? undefined : `accounts.map gives ${user} another account`
}
