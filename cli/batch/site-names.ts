// Lists the names that select a site in a scheduler's options.

import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import type { Context } from '../base/command.ts'
import { hasCode } from '../base/failure.ts'

/** A site keeps its name while it is down and has no offer. */
export async function siteNames(context: Context): Promise<{ info: DaemonInfo; known: string[] }> {
  const client = context.client()
  const [info, members] = await Promise.all([
    client.call('GET /v1/info'),
    client.call('GET /v1/peers').catch((error: unknown) => {
      // A token can list only the offers.
      if (!hasCode(error, 'not_allowed')) throw error
      return client.call('GET /v1/offers')
    }),
  ])
  return { info, known: [info.site, ...members.map(({ site }) => site)] }
}
