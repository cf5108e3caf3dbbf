// Decides whether a command asks that its job run with the user's own access at the home [OWNER-1].

import { userInfo } from 'node:os'
import type { SharePolicy } from '../../protocol/api/quotes.ts'
import type { AsOwner } from '../../protocol/rules/jobs/users/as-owner.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { printNote } from './notes.ts'

/** Returns undefined unless the home would run the job under the account of this process. */
export function asOwnerAt(
  { client }: Context,
  { inPlace, account, site }: SharePolicy,
  { place, sites = [], image }: JobOptions,
): AsOwner | undefined {
  const mayStay = place !== 'remote' && (sites.length === 0 || sites.includes(site))
  if (!inPlace || !mayStay || image !== undefined || client().remote) return undefined
  const { username, uid } = userInfo()
  return account === username ? { uid } : undefined
}

/** Reports that the home has refused the request, so that the job is submitted without it. */
export function warnOfCopy({ terminal }: Context, { message }: Error): Promise<void> {
  return printNote(terminal, `gridnode: warning: ${message}; the job runs in a copy`)
}
