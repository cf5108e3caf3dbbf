// Requests the user's own account from a site: keys, projects and allowances.

import type { AccountResponse } from '../../node/http/api/users.ts'
import type { Context } from '../base/command.ts'
import { valueOf, type Constraint } from './job-home.ts'

/** If this site does not know the key, the client proves it by the login and asks again. */
export function askAccount(
  context: Context,
  site: string,
  constraint?: Constraint,
): Promise<AccountResponse> {
  return valueOf<AccountResponse>(context, {
    site,
    verb: 'account',
    job: '',
    ...(constraint && { wish: constraint }),
  })
}
