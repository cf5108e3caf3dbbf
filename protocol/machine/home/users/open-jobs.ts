// [SHARE-1] Limits the number and the size of the open jobs of a site, and each user's share of them.

import { limits } from '../../../base/limits.ts'
import { formatBytes } from '../../../base/units.ts'
import { shareOf } from '../../../rules/jobs/users/share.ts'
import type { Turn } from '../../model/turn.ts'
import { shareUseOf } from '../queue/priority.ts'

const advice = 'wait for some to finish'

export function openJobsShare(
  reader: Pick<Turn, 'view'> & { readonly self: Pick<Turn['self'], 'jobsOpenMax'> },
  user: string,
): { readonly openJobs: number; readonly openJobsMax: number } {
  const [own, all] = [shareUseOf(reader, user).jobs, shareUseOf(reader).jobs]
  return { openJobs: own, openJobsMax: shareOf({ own, all, max: reader.self.jobsOpenMax }) }
}

/** Returns why a job whose signed document has this length is rejected, if it is. */
export function whyTooManyJobs(turn: Turn, user: string, length: number): string | undefined {
  const [own, all, max] = [shareUseOf(turn, user), shareUseOf(turn), turn.self.jobsOpenMax]
  if (all.jobs >= max) return `this site has reached its limit of ${max} active jobs; ${advice}`
  if (own.jobs >= openJobsShare(turn, user).openJobsMax) {
    return `${user} has ${own.jobs} active jobs, which is one user's share of this site's limit of ${max}; ${advice}`
  }
  const share = shareOf({ own: own.characters, all: all.characters, max: limits.openJobCharacters })
  if (own.characters + length <= share) return undefined
  return (
    `the scripts and environments of the active jobs of ${user} exceed the user's share of ` +
    `${formatBytes(share)}; ${advice}, or submit an array`
  )
}
