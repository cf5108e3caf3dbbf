// The allowance sections of the config: `[users]` for all users, `[user.NAME]` and
// `[project.NAME]`.

import * as v from 'valibot'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { microcredits, microcreditsMax, type Microcredits } from '../../protocol/base/units.ts'
import { projectPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import {
  parseAllowanceAmount,
  type Allowance,
  type Project,
  type UsersRules,
} from '../../protocol/rules/jobs/users/allowance.ts'
import { userPattern } from '../../protocol/rules/jobs/users/user-note.ts'
import * as fields from './fields.ts'
import { key, optionalKey, requiredKey } from './fields.ts'

/** Group names from a directory service may contain spaces, `@` and `\`. */
const memberPattern = /^([A-Za-z0-9._-]{1,64}(@[a-z0-9.-]{1,253})?|%(?! )[^\p{Cc}:]{1,320}(?<! ))$/u

const allowance = {
  allocation: optionalKey(
    'Allocation per period, such as "100 cr a month"; the period may also be "a quarter" or "a ' +
      'year". Jobs that run at this site are free, unless users.local_price_factor is set.',
    fields.textAs('an amount and a period, such as "100 cr a month"', parseAllowanceAmount),
    { otherwise: 'no limit', example: '"100 cr a month"' },
  ),
  on_exhaustion: key(
    'Action to take when the allocation is exhausted. "stop": jobs wait for the next period. ' +
      '"deprioritize": jobs get the lowest priority and may use the overdraft. "warn": jobs ' +
      'continue.',
    fields.word('stop', 'deprioritize', 'warn'),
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
    'Users who may charge jobs to the project: user names, local groups as %name, and users of ' +
      'other sites as user@site.',
    fields.lines('users', (text) =>
      memberPattern.test(text)
        ? ok(text)
        : refuse({ detail: `expected a user or %group, got ${JSON.stringify(text)}` }),
    ),
    [],
  ),
  ...allowance,
  per_user_limit: optionalKey(
    'Maximum amount that one user may spend per period.',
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
        max: 1_000,
      },
      fields.section('project.NAME', projectSchema),
    ),
  ),
}

type AllowanceRead = v.InferOutput<typeof userSchema>
interface UsersRead {
  readonly users: AllowanceRead & { readonly local_price_factor: number }
  readonly user: readonly (readonly [string, AllowanceRead])[]
  readonly project: readonly (readonly [string, v.InferOutput<typeof projectSchema>])[]
}

/** Returns undefined if no allowance, project or charge for local work is configured. */
export function buildUsers({ users, user, project }: UsersRead): UsersRules | undefined {
  const everybody = allowanceOf(users)
  const { local_price_factor: ownWorkPermille } = users
  const isFree = ownWorkPermille === 0
  if (!everybody && user.length === 0 && project.length === 0 && isFree) return undefined
  return {
    ...(!isFree && { ownWorkPermille }),
    ...(everybody && { everybody }),
    people: new Map(
      user.flatMap(([name, read]) => {
        const own = allowanceOf(read)
        return own ? [[name, own] as const] : []
      }),
    ),
    projects: new Map(
      project.map(([name, read]): [string, Project] => {
        const own = allowanceOf(read)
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

/**
 * Yields errors in shared projects. A slice is a fixed amount granted by the authority, so a shared
 * allowance is always a hard limit.
 */
export function* projectIssues({ project }: UsersRead): fields.Issues {
  for (const [name, read] of project) {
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
    if (action === 'warn' && members.some((one) => /^[^%].*@/.test(one))) {
      yield [
        ['project', name, 'on_exhaustion'],
        '"warn" is not allowed for a project with users of other sites',
      ]
    }
  }
}

function allowanceOf(read: AllowanceRead): Allowance | undefined {
  const { allocation, on_exhaustion: action, overdraft } = read
  const beyond = action === 'deprioritize' ? 'slow' : action
  return allocation && { ...allocation, beyond, over: overdraft ?? tenth(allocation.gets) }
}

function tenth(amount: Microcredits): Microcredits {
  return microcredits(amount / 10n)
}
