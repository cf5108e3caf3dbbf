// Requests the user's own account from a site: keys, projects and allowances.

import type { NodeInfo } from '../../node/http/api/jobs.ts'
import type { AccountAnswer } from '../../node/http/api/people.ts'
import type { Context } from '../console/command.ts'
import { CommandFailure, failure } from '../console/failure.ts'
import { proveLogin } from '../console/prove-login.ts'
import type { Wish } from './job-home.ts'
import { valueOf } from './job-home.ts'

/**
 * Asks the site. If it does not know the key, the user's login proves it, and it is asked again.
 */
export async function askAccount(
  context: Context, site: string, wish?: Wish,
): Promise<AccountAnswer> {
  const question = { site, verb: 'account' as const, job: '', ...(wish && { wish }) }
  try {
    return await valueOf<AccountAnswer>(context, question)
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.code !== 'unproven') throw error
    if (site !== '' && site !== (await context.client().get<NodeInfo>('/v1/info')).site) {
      const how = `gridnode account claim @${site} --ssh FILE`
      throw failure('unproven', `${site} does not know your key; an SSH key that it knows can `
        + `vouch for it: ${how}`)
    }
    await proveLogin(context.client(), context.terminal)
    return valueOf<AccountAnswer>(context, question)
  }
}
