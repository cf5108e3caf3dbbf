// Looks up projects and allowances. They come from the configuration, or else from the records that
// commands and the API have stored [ALLOW-12].

import type { Allowance, DatedAllowance, Payer, Project } from '../../rules/jobs/users/allowance.ts'
import { configuredName, projectKey } from '../../rules/jobs/users/project-name.ts'
import type { Turn } from './turn.ts'
import type { PayerName, StoredAllowance } from './user-records.ts'

interface Rules {
  readonly view: Pick<Turn['view'], 'get' | 'entries'>
  readonly self: Pick<Turn['self'], 'people'>
}
type RulesAt = Rules & Pick<Turn, 'now'>

export interface JobPayer {
  readonly user: string
  readonly project?: string
  readonly allocation?: string
}

export function payerKey({ payer, name }: PayerName): string {
  return `${payer}/${payer === 'project' ? projectKey(name) : name}`
}

export function payerName({ name, isProject }: Payer): PayerName {
  return { payer: isProject ? 'project' : 'user', name }
}

/** Returns false if the site has no projects or allowances, and local work is free. */
export function hasUserRules({ view, self }: Rules): boolean {
  return self.people !== undefined || !view.entries('allowances')[Symbol.iterator]().next().done
}

export function isConfigured(rules: Rules['self']['people'], { payer, name }: PayerName): boolean {
  return (payer === 'project' ? configuredName(rules, name) : rules?.people.get(name)) !== undefined
}

export function isRemoved({ allowance }: Pick<Project, 'allowance'>): boolean {
  return allowance?.term?.removedEpochMs !== undefined
}

export function currentOf({ allowance, renewal }: StoredAllowance, now: number): DatedAllowance {
  return renewal && now >= Math.min(renewal.term.fromEpochMs, allowance.term.untilEpochMs)
    ? renewal
    : allowance
}

/** [ALLOW-1] Returns the project's own spelling, or undefined if the name is only a label. */
export function projectName({ view, self }: Rules, name: string | undefined): string | undefined {
  if (name === undefined) return undefined
  return (
    configuredName(self.people, name) ??
    view.get('allowances', payerKey({ payer: 'project', name }))?.name
  )
}

/** @param name the project's own spelling */
export function projectOf({ view, self, now }: RulesAt, name: string): Project | undefined {
  const configured = self.people?.projects.get(name)
  const stored = view.get('allowances', payerKey({ payer: 'project', name }))
  if (configured || !stored) return configured
  const { members, each } = stored
  return { people: members, allowance: currentOf(stored, now), ...(each !== undefined && { each }) }
}

/** Returns the projects, or the users with an allowance of their own. Removed ones are omitted. */
export function payerNames({ view, self }: Rules, payer: PayerName['payer']): string[] {
  const names = [
    ...((payer === 'project' ? self.people?.projects : self.people?.people)?.keys() ?? []),
  ]
  for (const [, stored] of view.entries('allowances')) {
    if (stored.payer === payer && !isRemoved(stored) && !isConfigured(self.people, stored))
      names.push(stored.name)
  }
  return names
}

/**
 * [ALLOW-1] Selects the allowance that pays for a job: that of its project, or else the owner's.
 * Jobs paid by an allocation use none. Returns undefined if there is no limit.
 */
export function payerOf(
  rules: RulesAt,
  { user, project, allocation }: JobPayer,
): Payer | undefined {
  if (allocation !== undefined) return undefined
  const name = projectName(rules, project)
  if (name !== undefined) {
    const { allowance, each } = projectOf(rules, name)!
    return allowance && { name, isProject: true, allowance, ...(each !== undefined && { each }) }
  }
  const allowance = personalAllowance(rules, user)
  return allowance && { name: user, isProject: false, allowance }
}

/** [ALLOW-14] Without a default, a removed allowance still applies, so the user is not unlimited. */
function personalAllowance({ view, self, now }: RulesAt, name: string): Allowance | undefined {
  const configured = self.people?.people.get(name)
  const stored = view.get('allowances', payerKey({ payer: 'user', name }))
  if (configured || !stored) return configured ?? self.people?.everybody
  return isRemoved(stored) ? (self.people?.everybody ?? stored.allowance) : currentOf(stored, now)
}
