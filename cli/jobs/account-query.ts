// Requests the user's own account from a site: keys, projects and allowances.

import type { AccountResponse } from '../../protocol/api/users.ts'
import type { Context } from '../base/command.ts'
import { requestValue, type RequestParams } from './job-home.ts'

/** If the site does not know the key, the client registers it through the login and retries. */
export function requestAccount(
  context: Context,
  site: string,
  params?: RequestParams,
): Promise<AccountResponse> {
  return requestValue(context, {
    site,
    verb: 'account',
    job: '',
    ...(params && { params }),
  })
}
