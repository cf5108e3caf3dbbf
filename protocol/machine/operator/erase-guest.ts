// Replaces the name of another site's user with a pseudonym in the pool accounts [NAME-9].

import type { Holder } from '../../rules/jobs/users/account-pool.ts'
import type { Turn } from '../model/turn.ts'
import { conflict, notFound, succeeded, type OperatorResult } from './responses.ts'

/** `guest` is `USER@SITE`. */
export function eraseGuest(
  { view }: Turn,
  { guest, pseudonym }: { readonly guest: string; readonly pseudonym: string },
): OperatorResult {
  for (const [id, { job, document }] of view.entries('hostJobs')) {
    if (`${document.user}@${view.get('hostContracts', id)?.home}` !== guest) continue
    return conflict(
      `job ${job} of ${guest} is still at this site; see 'gridnode admin guests', and try again when it has been paid`,
    )
  }
  const isGuest = (one: Holder | undefined): boolean => `${one?.user}@${one?.home}` === guest
  const renamed = (one: Holder): Holder => (isGuest(one) ? { ...one, user: pseudonym } : one)
  const accounts = [...view.entries('poolAccounts')].filter(
    ([, { holder, previous }]) => isGuest(holder) || isGuest(previous),
  )
  if (accounts.length === 0) return notFound(`this site has no records of ${guest}`)
  // Nothing below can fail.
  for (const [name, { holder, previous, ...rest }] of accounts) {
    view.put('poolAccounts', name, {
      ...rest,
      holder: renamed(holder),
      ...(previous && { previous: renamed(previous) }),
    })
  }
  return succeeded(`erased ${guest}`)
}
