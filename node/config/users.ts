// The allowance sections of the config: `[people]` for all users, `[person.NAME]` and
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
  gets: optionalKey(
    'Allocation per period, such as "100 cr a month"; the period may also be "a quarter" or "a ' +
      'year". Jobs that run at this site are free, unless `people.own_work` is set.',
    fields.textAs('an amount and a period, such as "100 cr a month"', parseAllowanceAmount),
    { otherwise: 'no limit', example: '"100 cr a month"' },
  ),
  beyond: key(
    'Action to take when the allocation is exhausted. "stop": jobs wait for the next period. ' +
      '"slow": jobs get the lowest priority and may spend up to `over` more. "warn": jobs ' +
      'continue.',
    fields.word('stop', 'slow', 'warn'),
    'stop',
  ),
  over: optionalKey(
    'Amount by which the allocation may be exceeded with beyond = "slow".',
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
  of: optionalKey(
    "Authority that owns the project. It defines the project's members and grants this site " +
      'slices of the allocation.',
    fields.siteName(),
    { otherwise: 'this site', example: '"council.example"' },
  ),
  people: key(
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
  each: optionalKey(
    'Maximum amount that one user may spend per period.',
    fields.credits(microcreditsMax),
    {
      otherwise: 'no limit',
      example: '"1000 cr"',
    },
  ),
})

export const usersSections = {
  people: v.object({ ...allowance, own_work: ownWork }),
  person: requiredKey(
    'Allocations of individual users, each defined in a [person.NAME] section. They override ' +
      '[people].',
    fields.tableOf(
      'users',
      {
        expected: 'a user name',
        ok: (one) => userPattern.test(one),
        max: 10_000,
      },
      fields.section('person.NAME', userSchema),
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
  readonly people: AllowanceRead & { readonly own_work: number }
  readonly person: readonly (readonly [string, AllowanceRead])[]
  readonly project: readonly (readonly [string, v.InferOutput<typeof projectSchema>])[]
}

/** Returns undefined if no allowance, project or charge for local work is configured. */
export function buildUsers({ people, person, project }: UsersRead): UsersRules | undefined {
  const everybody = allowanceOf(people)
  const { own_work: ownWorkPermille } = people
  const isFree = ownWorkPermille === 0
  if (!everybody && person.length === 0 && project.length === 0 && isFree) return undefined
  return {
    ...(!isFree && { ownWorkPermille }),
    ...(everybody && { everybody }),
    people: new Map(
      person.flatMap(([name, read]) => {
        const own = allowanceOf(read)
        return own ? [[name, own] as const] : []
      }),
    ),
    projects: new Map(
      project.map(([name, read]): [string, Project] => {
        const own = allowanceOf(read)
        const { each, of } = read
        return [
          name,
          {
            people: read.people,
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
    const { people, beyond, of } = read
    for (const key of of === undefined ? [] : (['gets', 'each', 'over'] as const)) {
      if (read[key] !== undefined)
        yield [['project', name, key], "only the project's authority can set this key"]
    }
    if (of !== undefined && beyond !== 'stop') {
      yield [['project', name, 'beyond'], "only the project's authority can set this key"]
    }
    if (beyond === 'warn' && people.some((one) => /^[^%].*@/.test(one))) {
      yield [
        ['project', name, 'beyond'],
        '"warn" is not allowed for a project with users of other sites',
      ]
    }
  }
}

function allowanceOf({ gets, beyond, over }: AllowanceRead): Allowance | undefined {
  return gets && { ...gets, beyond, over: over ?? tenth(gets.gets) }
}

function tenth(amount: Microcredits): Microcredits {
  return microcredits(amount / 10n)
}
