// Requests the user's own account from a site: keys, projects and allowances.

import type { AccountResponse } from '../../node/http/api/users.ts'
import type { Context } from '../base/command.ts'
import { valueOf, type Constraint } from './job-home.ts'

/** If the site does not know the key, the client registers it through the login and retries. */
export function askAccount(
  context: Context,
  site: string,
  params?: Constraint,
): Promise<AccountResponse> {
  return valueOf<AccountResponse>(context, {
    site,
    verb: 'account',
    job: '',
    ...(params && { wish: params }),
  })
}
