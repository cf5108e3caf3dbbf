// Allowances in the config: `[people]` for everybody, `[person.NAME]` and `[project.NAME]`.

import * as v from 'valibot'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { microcredits, microcreditsMax, type Microcredits } from '../../protocol/base/units.ts'
import { projectPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import {
  parseGets,
  type Allowance,
  type Project,
  type UsersRules,
} from '../../protocol/rules/jobs/users/allowance.ts'
import { userPattern } from '../../protocol/rules/jobs/users/user-note.ts'
import * as fields from './fields.ts'
import { key, openKey, wanted } from './fields.ts'

/** Group names from a directory service may contain blanks, `@` and `\`. */
const memberPattern = /^([A-Za-z0-9._-]{1,64}(@[a-z0-9.-]{1,253})?|%(?! )[^\p{Cc}:]{1,320}(?<! ))$/u

const allowance = {
  gets: openKey(
    'What may be spent, such as "100 cr a month", "a quarter" or "a year". Jobs at home cost ' +
      'nothing, unless `people.own_work` says so.',
    fields.textAs('credits and a time such as "100 cr a month"', parseGets),
    { otherwise: 'no limit', example: '"100 cr a month"' },
  ),
  beyond: key(
    'What becomes of jobs when it is spent. "stop": they wait for the next period. "slow": they go ' +
      'behind all others, for `over` more. "warn": they go on.',
    fields.word('stop', 'slow', 'warn'),
    'stop',
  ),
  over: openKey('How much more may be spent with "slow".', fields.credits(microcreditsMax), {
    otherwise: 'a tenth',
    example: '"10 cr"',
  }),
}

const ownWork = key(
  "The part of this site's prices that its own people pay for jobs here, without the load: 0 is " +
    'nothing, 1 as much as guests. It counts for budgets and allowances; the site owes nobody ' +
    'anything for it.',
  fields.permille({ min: 0, max: 1_000 }),
  0,
)

export const userSchema = v.strictObject(allowance)
export const projectSchema = v.strictObject({
  of: openKey(
    'The authority that has the project: it says who belongs to it, and gives this site slices of ' +
      'its allowance.',
    fields.siteName(),
    { otherwise: 'this site has it', example: '"council.example"' },
  ),
  people: key(
    'Who may name it in a job: users, groups of this machine as %name, and people of other sites ' +
      'as user@site.',
    fields.lines('users', (text) =>
      memberPattern.test(text)
        ? ok(text)
        : refuse({ detail: `expected a user or %group, got ${JSON.stringify(text)}` }),
    ),
    [],
  ),
  ...allowance,
  each: openKey('The most for one person in that time.', fields.credits(microcreditsMax), {
    otherwise: 'no limit',
    example: '"1000 cr"',
  }),
})

export const usersSections = {
  people: v.object({ ...allowance, own_work: ownWork }),
  person: wanted(
    'Other values for single people, each with a section [person.NAME].',
    fields.tableOf(
      'people',
      {
        expected: 'the name of a user',
        ok: (one) => userPattern.test(one),
        max: 10_000,
      },
      fields.section('person.NAME', userSchema),
    ),
  ),
  project: wanted(
    'Projects that pay for the jobs that name them, each with a section [project.NAME]. Other ' +
      'names of projects are labels. Names are case-insensitive.',
    fields.tableOf(
      'projects',
      {
        expected: 'the name of a project',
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

/** Undefined where nobody has an allowance and no project has people of its own. */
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

/** A slice is a sum that the authority has given away, so there is always an end of it. */
export function* projectFaults({
  project,
}: UsersRead): Iterable<readonly [readonly string[], string]> {
  for (const [name, read] of project) {
    const { people, beyond, of } = read
    for (const key of of === undefined ? [] : (['gets', 'each', 'over'] as const)) {
      if (read[key] !== undefined) yield [['project', name, key], 'its authority has it']
    }
    if (of !== undefined && beyond !== 'stop') {
      yield [['project', name, 'beyond'], 'its authority has it']
    }
    if (beyond === 'warn' && people.some((one) => /^[^%].*@/.test(one))) {
      yield [['project', name, 'beyond'], '"warn" needs people of this site alone']
    }
  }
}

function allowanceOf({ gets, beyond, over }: AllowanceRead): Allowance | undefined {
  return gets && { ...gets, beyond, over: over ?? tenth(gets.gets) }
}

function tenth(amount: Microcredits): Microcredits {
  return microcredits(amount / 10n)
}
