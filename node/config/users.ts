// The allowance sections of the config: `[users]` for all users, `[user.NAME]` and
// `[project.NAME]`.

import * as v from 'valibot'
import { assert } from '../../protocol/base/assert.ts'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { microcreditsMax } from '../../protocol/base/units.ts'
import type { Zone } from '../../protocol/rules/jobs/hours.ts'
import { projectPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import {
  exhaustionActions,
  limitsOf,
  parseAllowanceAmount,
  type Allowance,
  type Project,
  type UsersRules,
} from '../../protocol/rules/jobs/users/allowance.ts'
import { homeOf, isClaim, whyNoMember } from '../../protocol/rules/jobs/users/members.ts'
import { parseDate, termOf } from '../../protocol/rules/jobs/users/term.ts'
import { userPattern } from '../../protocol/rules/jobs/users/user-note.ts'
import * as fields from './fields.ts'
import { key, optionalKey, requiredKey } from './fields.ts'
import { buildZone, type ZoneRead } from './queues.ts'

const date = fields.textAs('a date such as 2027-03-31', (text) =>
  parseDate(text) === undefined ? undefined : text,
)

const allowance = {
  allocation: optionalKey(
    'Allocation per period, such as "100 cr a month"; the period may also be "a quarter" or "a ' +
      'year". A total, such as "5000 cr", requires start and end. Jobs that run at this site are ' +
      'free, unless users.local_price_factor is set.',
    fields.textAs('an amount such as "100 cr a month" or "5000 cr"', parseAllowanceAmount),
    { otherwise: 'no limit', example: '"100 cr a month"' },
  ),
  start: optionalKey('First day of a total allocation, in site.time_zone.', date, {
    otherwise: 'none',
    example: '"2027-01-01"',
  }),
  end: optionalKey('Last day of a total allocation, inclusive.', date, {
    otherwise: 'none',
    example: '"2027-12-31"',
  }),
  on_exhaustion: key(
    'Action to take when the allocation is exhausted. "stop": jobs wait for the next period. ' +
      '"deprioritize": jobs get the lowest priority and may use the overdraft. "warn": jobs ' +
      'continue.',
    fields.word(...exhaustionActions),
    'stop',
  ),
  overdraft: optionalKey(
    'Amount by which the allocation may be exceeded with on_exhaustion = "deprioritize".',
    fields.credits(microcreditsMax),
    {
      otherwise: 'one tenth of the allocation',
      example: '"10 cr"',
    },
  ),
}

const ownWork = key(
  "Fraction of this site's prices, excluding the load factor, that its own users pay for jobs " +
    'run here: 0 is free, 1 is the guest price. The charge counts against budgets and ' +
    'allocations, but creates no debt between sites.',
  fields.permille({ min: 0, max: 1_000 }),
  0,
)

export const userSchema = v.strictObject(allowance)
export const projectSchema = v.strictObject({
  authority: optionalKey(
    "Authority that owns the project. It defines the project's members and grants this site " +
      'slices of the allocation.',
    fields.siteName(),
    { otherwise: 'this site', example: '"council.example"' },
  ),
  members: key(
    'Users who may charge jobs to the project: user names, local groups as %name, groups of ' +
      'sign_on.groups_claim as claim:name, and users of other sites as user@site.',
    fields.lines('users', (text) => {
      const detail = whyNoMember(text)
      return detail === undefined ? ok(text) : refuse({ detail })
    }),
    [],
  ),
  ...allowance,
  per_user_limit: optionalKey(
    'Maximum amount that one user may spend per period, or of a total allocation.',
    fields.credits(microcreditsMax),
    {
      otherwise: 'no limit',
      example: '"1000 cr"',
    },
  ),
})

export const usersSections = {
  users: v.object({ ...allowance, local_price_factor: ownWork }),
  user: requiredKey(
    'Allocations of individual users, each defined in a [user.NAME] section. They override ' +
      '[users].',
    fields.tableOf(
      'users',
      {
        expected: 'a user name',
        ok: (one) => userPattern.test(one),
        max: 10_000,
      },
      fields.section('user.NAME', userSchema),
    ),
  ),
  project: requiredKey(
    'Projects to which jobs can be charged, each defined in a [project.NAME] section. Any ' +
      'other project name in a job is only a label. Names are case-insensitive.',
    fields.tableOf(
      'projects',
      {
        expected: 'a project name',
        ok: (one) => projectPattern.test(one),
        max: 10_000,
      },
      fields.section('project.NAME', projectSchema),
    ),
  ),
}

type AllowanceRead = v.InferOutput<typeof userSchema>
interface UsersRead extends ZoneRead {
  readonly sign_on: { readonly method: string; readonly groups_claim: string }
  readonly users: AllowanceRead & { readonly local_price_factor: number }
  readonly user: readonly (readonly [string, AllowanceRead])[]
  readonly project: readonly (readonly [string, v.InferOutput<typeof projectSchema>])[]
}

/** Returns undefined if no allowance, project or charge for local work is configured. */
export function buildUsers(config: UsersRead): UsersRules | undefined {
  const { users, user, project } = config
  const zone = buildZone(config)
  const everybody = allowanceOf(users, zone)
  const { local_price_factor: ownWorkPermille } = users
  const isFree = ownWorkPermille === 0
  if (!everybody && user.length === 0 && project.length === 0 && isFree) return undefined
  return {
    ...(!isFree && { ownWorkPermille }),
    ...(everybody && { everybody }),
    people: new Map(
      user.flatMap(([name, read]) => {
        const own = allowanceOf(read, zone)
        return own ? [[name, own] as const] : []
      }),
    ),
    projects: new Map(
      project.map(([name, read]): [string, Project] => {
        const own = allowanceOf(read, zone)
        const { per_user_limit: each, authority: of } = read
        return [
          name,
          {
            people: read.members,
            ...(own && { allowance: own }),
            ...(each !== undefined && { each }),
            ...(of !== undefined && { of }),
          },
        ]
      }),
    ),
  }
}

/** Yields the contradictions within the sections of users and projects. */
export function* projectIssues({
  users,
  user,
  project,
  sign_on: signOn,
}: UsersRead): fields.Issues {
  const hasClaims = signOn.method === 'oidc' && signOn.groups_claim !== ''
  yield* termIssues(['users'], users)
  for (const [name, read] of user) yield* termIssues(['user', name], read)
  for (const [name, read] of project) {
    yield* termIssues(['project', name], read)
    const { members, on_exhaustion: action, authority } = read
    for (const key of authority === undefined
      ? []
      : (['allocation', 'per_user_limit', 'overdraft'] as const)) {
      if (read[key] !== undefined)
        yield [['project', name, key], "only the project's authority can set this key"]
    }
    if (authority !== undefined && action !== 'stop') {
      yield [['project', name, 'on_exhaustion'], "only the project's authority can set this key"]
    }
    const hasTermLimit = read.allocation?.period === 'total' && read.per_user_limit !== undefined
    for (const [key, message] of memberIssues(members, { action, hasTermLimit, hasClaims })) {
      yield [['project', name, key], message]
    }
  }
}

/**
 * Yields the keys that contradict a project's members, also for the API. A slice is a fixed amount,
 * so a shared allowance is a hard limit, and other homes count per-user limits only by month.
 */
export function* memberIssues(
  members: readonly string[],
  project: {
    readonly action: AllowanceRead['on_exhaustion']
    readonly hasTermLimit: boolean
    readonly hasClaims: boolean
  },
): Iterable<readonly [key: string, message: string]> {
  const isShared = members.some((one) => homeOf(one) !== '')
  if (isShared && project.action === 'warn') {
    yield ['on_exhaustion', '"warn" is not allowed for a project with users of other sites']
  }
  if (isShared && project.hasTermLimit) {
    yield [
      'per_user_limit',
      'a dated allocation with users of other sites cannot have a per-user limit',
    ]
  }
  const claim = members.find(isClaim)
  if (claim !== undefined && !project.hasClaims) {
    yield ['members', `${claim} requires sign_on.method = "oidc" and sign_on.groups_claim`]
  }
}

function* termIssues(path: readonly string[], read: AllowanceRead): fields.Issues {
  const { allocation, start, end } = read
  if (allocation?.period !== 'total') {
    for (const key of ['start', 'end'] as const) {
      if (read[key] !== undefined)
        yield [[...path, key], 'requires an allocation without a period, such as "5000 cr"']
    }
  } else if (start === undefined || end === undefined) {
    yield [
      [...path, 'allocation'],
      'a total requires the keys start and end; a recurring allocation requires a period, as in "100 cr a month"',
    ]
  } else {
    const term = termOf({ start, end }, { offsetMinutes: 0 })
    if (!term.ok) yield [[...path, 'end'], term.refusal]
  }
}

function allowanceOf(read: AllowanceRead, zone: Zone): Allowance | undefined {
  const { allocation, on_exhaustion: action, overdraft, start = '', end = '' } = read
  if (!allocation) return undefined
  const { gets, period } = allocation
  const limits = limitsOf(gets, action, overdraft)
  if (period !== 'total') return { ...limits, period }
  const term = termOf({ start, end }, zone)
  assert(term.ok, 'the dates have been checked')
  return { ...limits, period, term: term.value }
}
