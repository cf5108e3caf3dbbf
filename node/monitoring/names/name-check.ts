// Checks the names in the config of a running site: at startup, after a reload, and for `health`.
// A name never prevents a reload: `rob` may be a new user rather than a misspelling of `bob`.
// The allocations that commands and the API have set are also checked.

import type { UnknownName } from '../../../protocol/api/health.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { currentOf, payerNames } from '../../../protocol/machine/model/payers.ts'
import type { StoredAllowance } from '../../../protocol/machine/model/user-records.ts'
import { isOver, termState } from '../../../protocol/rules/jobs/users/term.ts'
import type { Config } from '../../config/config.ts'
import { memberReferences, referencesOf, type Reference } from '../../config/names/references.ts'
import { viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import type { Logger } from '../../system/logger.ts'
import { orTimeout } from '../../system/waiting.ts'
import { checkLicensedModules, uncheckedModules } from './licensed-modules.ts'
import type { KnownNames } from './lookups.ts'
import { unknownNames } from './unknown-names.ts'

export interface NameCheck {
  /** Returns the unknown names of the config in effect, and logs them once for each config. */
  current(): Promise<readonly UnknownName[]>
  /** Returns the unknown names of an allocation that has changed, and discards the cached result. */
  changed(
    allocation: Grantees,
    options: Pick<KnownNames, 'isBrief'>,
  ): Promise<readonly UnknownName[]>
}

type Grantees = Pick<StoredAllowance, 'payer' | 'name' | 'members'>

interface Checked {
  readonly config: Config
  readonly members: number
  readonly names: Promise<readonly UnknownName[]>
  untilMs: number
}

const cacheMs = { usual: 600_000, faulty: 30_000 }
/** Large module trees take long to read. */
const modulesMs = { cache: 3_600_000, wait: 15_000 }
export const namesShownMax = 20

export function isWrong({ verdict }: UnknownName): boolean {
  return verdict === 'misspelled' || verdict === 'missing'
}

export function openNameCheck(parts: {
  readonly tables: Tables
  readonly logger: Logger
  config(): Config
}): NameCheck {
  const { tables, logger } = parts
  let last: Checked | undefined
  let modules: Omit<Checked, 'members'> | undefined
  return {
    async current() {
      const [config, members] = [parts.config(), tables.get('members')?.size ?? 0]
      const [isNew, nowMs] = [last?.config !== config, clock.monotonicMs()]
      if (!isNew && last?.members === members && nowMs < last.untilMs) return await last.names
      if (modules?.config !== config || nowMs > modules.untilMs)
        modules = { config, names: checkLicensedModules(config), untilMs: nowMs + modulesMs.cache }
      const ofModules = orTimeout(modules.names, modulesMs.wait)
      const names = unknownNames(config, knownNames(tables, config), [
        ...referencesOf(config),
        ...storedReferences(tables, config),
      ]).then(async (others) => [
        ...((await ofModules) ?? uncheckedModules("still reading; run 'gridnode health' later")),
        ...others,
      ])
      const checked = (last = { config, members, names, untilMs: nowMs + cacheMs.usual })
      const found = await names
      if (found.some(isWrong) || !(await ofModules)) checked.untilMs = nowMs + cacheMs.faulty
      for (const one of isNew ? found.slice(0, namesShownMax) : []) {
        logger[isWrong(one) ? 'warn' : 'info']('unknown name in the config', { detail: one.text })
      }
      return found
    },
    changed(allocation, options) {
      // A copy, because a check in progress still updates the original.
      last &&= { ...last, untilMs: 0 }
      const config = parts.config()
      return unknownNames(
        config,
        { ...sitesAndUsers(tables), ...options },
        granteeReferences(config, allocation),
      )
    },
  }
}

function storedReferences(tables: Tables, config: Config): Reference[] {
  const now = clock.now()
  return Array.from(viewOf(tables).entries('allowances')).flatMap(([, stored]) =>
    isOver(termState(currentOf(stored, now).term, now)) ? [] : granteeReferences(config, stored),
  )
}

function granteeReferences({ site }: Config, { payer, name, members }: Grantees): Reference[] {
  return memberReferences(site.name, `allocation of ${name}`, payer === 'user' ? [name] : members)
}

function knownNames(tables: Tables, { people }: Config): KnownNames {
  const projects = payerNames({ view: viewOf(tables), self: { people } }, 'project')
  return { ...sitesAndUsers(tables), projects }
}

function sitesAndUsers(tables: Tables): KnownNames {
  const view = viewOf(tables)
  return {
    sites: Array.from(view.entries('members'), ([site]) => site),
    users: Array.from(view.entries('keys'), ([, { user }]) => user),
  }
}
