// [HANDLE-1] Collects what the handling of a job depends on if the daemon gets it.

import { userInfo } from 'node:os'
import type { SharePolicy } from '../../../protocol/api/quotes.ts'
import type { HomeFacts, JobFacts } from '../../../protocol/handling/job-facts.ts'
import type { Context } from '../../base/command.ts'
import { printNote } from '../notes.ts'

export type FactsAtHome = JobFacts & { readonly home: HomeFacts }

export function factsAtHome(
  { client, terminal }: Context,
  policy: SharePolicy,
  { way, options, ...job }: Pick<JobFacts, 'way' | 'options'> & Partial<HomeFacts>,
): FactsAtHome {
  const { site, inPlace, account, isAlone } = policy
  const isOwnAccount = !!inPlace && account === userInfo().username && !client().remote
  const home = { isOwnAccount, isAlone: !!isAlone, ...job }
  return { way, options, env: terminal.env, site, home }
}

/** Reports that the home has refused the owner's access, so that the job is submitted without it. */
export function warnOfCopy({ terminal }: Context, { message }: Error): Promise<void> {
  return printNote(terminal, `gridnode: warning: ${message}; the job runs in a copy`)
}
