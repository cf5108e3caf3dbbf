// Draws the users, projects and allowances of a simulation from its seed.

import { microcredits } from '../../../protocol/base/units.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Allowance, UsersRules } from '../../../protocol/rules/jobs/users/allowance.ts'
import type { Profile } from '../profile.ts'
import { seededRandom } from '../random.ts'

export const project = 'physics'
const term = {
  start: '2000-01-01',
  end: '2099-12-31',
  fromEpochMs: Date.UTC(2000, 0),
  untilEpochMs: Date.UTC(2100, 0),
}
const plenty = 10n ** 15n

/** Selects a job's user and project, in runs with allowances. */
export function drawnOwner(profile: Profile, index: number): Partial<JobDocument> {
  if (!profile.allowances) return {}
  const random = seededRandom(profile.seed, `owner ${index}`)
  return { user: random.pick(['ada', 'bob']), ...(random.bernoulli(400) && { project }) }
}

/**
 * Returns a site's user config. With `isOpen`, all allowances are large enough for every job to
 * end.
 */
export function peopleOf(
  profile: Profile,
  at: number,
  { isOpen }: { readonly isOpen: boolean },
): UsersRules | undefined {
  if (!profile.allowances) return undefined
  const random = seededRandom(profile.seed, `people ${at}`) // verbatim
  const isDated = seededRandom(profile.seed, `term ${at}`).bernoulli(400)
  const drawn = (): Allowance => {
    const gets = microcredits(random.pick([0n, 30_000n, 200_000n, 2_000_000n]))
    const beyond = random.pick(['stop', 'stop', 'slow', 'warn'] as const)
    const recurring: Allowance = {
      gets: isOpen ? microcredits(plenty) : gets,
      period: random.pick(['month', 'year']),
      beyond,
      over: microcredits(gets / 2n),
    }
    return isDated ? { ...recurring, period: 'total', term } : recurring
  }
  const each = microcredits(isOpen ? plenty : random.pick([50_000n, 500_000n]))
  return {
    ownWorkPermille: random.pick([0, 500, 1_000]),
    everybody: drawn(),
    people: new Map([['bob', drawn()]]),
    projects: new Map([[project, { people: ['ada', 'bob'], allowance: drawn(), each }]]),
  }
}
