// Decides whether a user is a member of a project: by name, by a Unix group, by a group of the
// sign-on provider [ALLOW-15], or according to the project's authority.

import { formatDuration } from '../../protocol/base/units.ts'
import { keysOf } from '../../protocol/machine/home/users/users.ts'
import { projectOf } from '../../protocol/machine/model/payers.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import { claimPrefix, isClaim } from '../../protocol/rules/jobs/users/members.ts'
import type { SignOnConfig } from '../config/sign-on.ts'
import type { Loop } from '../loop/loop.ts'
import { viewOf } from '../loop/tables.ts'
import { clock } from '../system/clock.ts'
import { openGroups } from './groups.ts'

export interface MembershipParts {
  self(): Pick<Self, 'people'>
  claims(): SignOnConfig['groups']
  readonly loop: Pick<Loop, 'tables'>
}

/** The memberships of one user. It looks up the user's groups once, for any number of projects. */
export interface Member {
  /** Returns undefined if the directory service or the project's authority has not responded yet. */
  isIn(project: string): Promise<boolean | undefined>
  /** Tells a user who is not a member what to do. */
  advice(project: string): string
}

export function openMembership({ self, claims, loop }: MembershipParts): (user: string) => Member {
  const groups = openGroups()
  let configured = self()
  return (user) => {
    // Each reload creates a new object.
    if (configured !== self()) groups.expire()
    configured = self()
    const [view, now, provider] = [viewOf(loop.tables), clock.now(), claims()]
    const rulesOf = (project: string) => projectOf({ view, now, self: self() }, project)
    const claimed = view.get('claimedGroups', user)
    const isCurrent =
      claimed &&
      provider &&
      claimed.source === provider.source &&
      now < claimed.epochMs + provider.lifetimeSeconds * 1_000
    const names = new Set([
      user,
      ...(isCurrent ? claimed.groups.map((one) => claimPrefix + one) : []),
    ])
    const lookUp = async (): Promise<readonly string[] | undefined> => {
      const keys = keysOf(view, user).flatMap(([, key]) => (key.state === 'forgotten' ? [] : key))
      const found = await groups.of(keys.find(({ login }) => login !== undefined)?.login ?? user)
      // A user of the provider may have no account, which is no failure of the directory service.
      return found ?? (claimed && keys.every(({ account }) => account < 0) ? [] : undefined)
    }
    let unixGroups: ReturnType<typeof lookUp> | undefined
    return {
      async isIn(project) {
        const rules = rulesOf(project)
        const remote = rules?.of === undefined ? [] : view.get('projects', project)?.people
        if (!rules || remote?.includes(user) || rules.people.some((one) => names.has(one)))
          return true
        if (!rules.people.some((one) => one.startsWith('%'))) return remote && false
        const own = await (unixGroups ??= lookUp())
        return own?.some((name) => rules.people.includes(`%${name}`)) || (own && remote && false)
      },
      advice(project) {
        if (!provider || !rulesOf(project)?.people.some(isClaim)) return 'contact its administrator'
        return (
          `groups of the identity provider apply for ${formatDuration(provider.lifetimeSeconds)} ` +
          "after a sign-in, so sign in to the web console again, or contact the project's administrator"
        )
      },
    }
  }
}
