// Describes what a motion changes and who voted for it, for the commands, the console and the audit.

import type { SiteName } from '../../base/ids.ts'
import { plural } from '../../base/units.ts'
import { honorsGrant } from './decisions.ts'
import { governorsOf, type Motion } from './motion.ts'

/** The part of a motion that takes effect, and the members that it excludes [GOVERN-5]. */
export type Policy = Omit<Motion, 'fed' | 'term' | 'after' | 'version'> & {
  readonly excluded: readonly SiteName[]
}

/** Returns one phrase for each difference, and at least one. */
export function policyChanges({ before, after }: Record<'before' | 'after', Policy>): string[] {
  const listed = (of: (policy: Policy) => readonly string[], adds: string, removes: string) => {
    const only = (one: Policy, other: Policy): string[] => {
      const others = new Set(of(other))
      return of(one).filter((site) => !others.has(site))
    }
    return [
      ...only(after, before).map((site) => `${adds} ${site}`),
      ...only(before, after).map((site) => `${removes} ${site}`),
    ]
  }
  const counted = (key: 'threshold' | 'quorum', name: string): string[] =>
    before[key] === after[key] ? [] : [`changes ${name} from ${before[key]} to ${after[key]}`]
  const rekeyed = after.governors.filter(({ site, key }) =>
    before.governors.some((one) => one.site === site && one.key !== key),
  )
  const changes = [
    ...listed(({ expelled }) => expelled.map(({ site }) => site), 'expels', 'readmits'),
    ...listed(({ excluded }) => excluded, 'excludes', 'no longer excludes'),
    ...listed(governorsOf, 'adds governor', 'removes governor'),
    ...counted('threshold', 'the required votes'),
    ...rekeyed.map(({ site }) => `replaces the voting key of ${site}`),
    ...listed(({ witnesses }) => witnesses, 'adds witness', 'removes witness'),
    ...counted('quorum', 'the quorum of witnesses'),
    ...listed(({ authorities }) => authorities, 'adds authority', 'removes authority'),
    ...before.former
      .filter((grant) => !honorsGrant(after, { ...grant, from: grant.site }))
      .map(({ site }) => `cancels allocations granted by ${site}`),
  ]
  return changes.length > 0 ? changes : ['keeps the policy, and rejects the competing motions']
}

/** @param unrecorded the number of required votes for which no consent is known [GOVERN-10] */
export function votesText(voters: readonly string[], unrecorded = 0): string {
  if (voters.length === 0) return 'not recorded'
  const rest = unrecorded > 0 ? ` (${plural(unrecorded, 'more vote')} not recorded)` : ''
  return voters.join(', ') + rest
}
