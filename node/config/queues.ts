// The queues in the config: `[queues]` for all of them, `[queue.NAME]` for each.

import * as v from 'valibot'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { parseHoursParts, type HoursPart } from '../../protocol/rules/jobs/hours.ts'
import type { QueueRule, QueueRules } from '../../protocol/rules/jobs/queue.ts'
import { projectPattern, userPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import * as fields from './fields.ts'
import { key, openKey, wanted } from './fields.ts'
import { parseOffset, zoneNamed, type NamedZone } from './time-zone.ts'

const yearSeconds = 366 * 86_400
const count = (means: string, max: number): fields.Field<number> =>
  key(`${means} 0: no limit.`, fields.integer({ min: 0, max }), 0)
const points = (): fields.Field<number> => fields.integer({ min: -1_000_000, max: 1_000_000 })
const namePattern = /^[A-Za-z0-9._-]{1,63}$/

function parseAccess(text: string): Outcome<string, { readonly detail: string }> {
  const [, project, user = ''] = /^-?(?:project:(.*)|(.*))$/s.exec(text) ?? []
  if (project === undefined ? userPattern.test(user) : projectPattern.test(project)) return ok(text)
  const form = 'expected a user, project:NAME or *, with - in front for not those'
  return refuse({ detail: `${form}, got ${JSON.stringify(text)}` })
}

/** A list of hours, or a single string. */
export function hoursField(): fields.Field<readonly HoursPart[]> {
  return v.pipe(
    v.unknown(),
    v.transform((input): unknown => (typeof input === 'string' ? [input] : input)),
    fields.lines('hours', parseHoursParts),
    v.transform((entries) => entries.flat()),
    v.metadata({ takes: 'hours, or a list of hours' }),
  )
}

export const timeZoneKey = key(
  'The time zone of the hours of queues, prices and guests, with its daylight saving. ' +
    "'gridnode init' sets the zone of the machine.",
  fields.textAs('the name of a time zone such as "Europe/Berlin"', zoneNamed),
  'UTC',
)

export interface ZoneRead {
  readonly site: { readonly time_zone: NamedZone }
  readonly queues: { readonly utc_offset?: number | undefined }
}

/** The zone of all hours in the config. */
export function buildZone({ site, queues }: ZoneRead): NamedZone {
  return queues.utc_offset === undefined ? site.time_zone : { offsetMinutes: queues.utc_offset }
}

export const queueSchema = v.strictObject({
  access: key(
    'Who may use it, by the first that matches: a user, project:NAME or *; with - in front: not ' +
      'those.',
    fields.lines('users', parseAccess),
    ['*'],
  ),
  priority: key('Points of its jobs.', points(), 0),
  jobs: count('Jobs that may be open at once. Beyond it a submission is refused.', 1_000_000),
  jobs_per_user: count('The same for each user.', 1_000_000),
  tasks: count('Tasks that hosts may have at once, here or elsewhere.', 10_000_000),
  tasks_per_user: count('The same for each user.', 10_000_000),
  tasks_per_job: count('The same for each job.', 10_000_000),
  cores_per_task: count('The most cores of a task.', 65_536),
  walltime: openKey('The longest walltime.', fields.seconds({ min: 1, max: yearSeconds }), {
    otherwise: 'no limit',
    example: '"12h"',
  }),
  hours: key(
    'When its tasks are placed, such as "mon-fri 18:00-08:00" or "sat,sun", in site.time_zone.',
    hoursField(),
    [],
    { otherwise: 'always' },
  ),
})

export const queuesSections = {
  queues: v.object({
    default: key(
      'The queue of jobs that name none.',
      fields.text('the name of a queue', namePattern),
      'normal',
    ),
    age_points: key(
      'Points for each hour that a job waits, for at most a week.',
      fields.integer({ min: 0, max: 1_000_000 }),
      10,
    ),
    fair_points: key(
      'Points that an owner loses who has used everything lately; others lose their share of them.',
      fields.integer({ min: 0, max: 1_000_000 }),
      0,
    ),
    fair_half_life: key(
      'After so long what an owner used counts half.',
      fields.seconds({ min: 60, max: yearSeconds }),
      '7d',
    ),
    urgent: key(
      'While a job waits whose queue and owner have so many points, no other job is placed. 0: ' +
        'never.',
      fields.integer({ min: 0, max: 2_000_000 }),
      0,
    ),
    urgent_for: key(
      'How long an urgent job that gets nowhere keeps the others back.',
      fields.seconds({ min: 1, max: yearSeconds }),
      '10m',
    ),
    utc_offset: openKey(
      'A fixed offset for all hours, without daylight saving. It overrides site.time_zone.',
      fields.textAs('an offset such as "+01:00" (names belong in site.time_zone)', parseOffset),
      { otherwise: 'as in site.time_zone', example: '"+00:00"' },
    ),
    owners: key(
      'Points of single users.',
      fields.tableOf(
        'owners',
        {
          expected: 'the name of a user',
          ok: (one) => /^[A-Za-z0-9._-]{1,64}$/.test(one),
          max: 10_000,
        },
        points(),
      ),
      {},
      { example: 'ada = 500' },
    ),
  }),
  queue: wanted(
    "Queues of this site's own jobs, each with a section [queue.NAME]. Without any all jobs are " +
      'equal and the oldest goes first.',
    fields.tableOf(
      'queues',
      {
        expected: 'the name of a queue',
        ok: (one) => namePattern.test(one),
        max: 1_000,
      },
      fields.section('queue.NAME', queueSchema),
    ),
  ),
}

interface QueuesRead extends ZoneRead {
  readonly queues: v.InferOutput<typeof queuesSections.queues>
  readonly queue: readonly (readonly [string, v.InferOutput<typeof queueSchema>])[]
}

/** Undefined where no queue is set up: then all jobs are equal. */
export function buildQueues({ site, queues, queue }: QueuesRead): QueueRules | undefined {
  if (queue.length === 0) return undefined
  return {
    byDefault: queues.default,
    queues: queue.map(([name, read]): QueueRule => ({
      name,
      access: read.access,
      priority: read.priority,
      jobs: read.jobs,
      jobsPerUser: read.jobs_per_user,
      tasks: read.tasks,
      tasksPerUser: read.tasks_per_user,
      tasksPerJob: read.tasks_per_job,
      coresPerTask: read.cores_per_task,
      walltimeSeconds: read.walltime ?? 0,
      hours: read.hours.flatMap(({ spans }) => spans),
    })),
    owners: new Map(queues.owners as readonly (readonly [string, number])[]),
    agePoints: queues.age_points,
    fairPoints: queues.fair_points,
    fairHalfLifeSeconds: queues.fair_half_life,
    urgent: queues.urgent,
    urgentSeconds: queues.urgent_for,
    ...buildZone({ site, queues }),
  }
}

/** What is wrong with queues that are each right by themselves. */
export function* queueFaults({
  queues,
  queue,
}: QueuesRead): Iterable<readonly [readonly string[], string]> {
  if (queue.length === 0 || queue.some(([name]) => name === queues.default)) return
  const names = queue.map(([name]) => name).join(', ')
  yield [['queues', 'default'], `expected one of the queues (${names}), got ${queues.default}`]
}
