// The queue sections of the config: `[queues]` for common settings and `[queue.NAME]` for each
// queue.

import * as v from 'valibot'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { parseHoursParts, type HoursPart } from '../../protocol/rules/jobs/hours.ts'
import type { QueueRule, QueueRules } from '../../protocol/rules/jobs/queue.ts'
import { projectPattern, userPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import * as fields from './fields.ts'
import { key, optionalKey, requiredKey } from './fields.ts'
import { parseOffset, zoneNamed, type NamedZone } from './time-zone.ts'

/** A user with a sixth of the usage loses as many points as a job gains by waiting for a week. */
const fairPointsDefault = 10_000
const yearSeconds = 366 * 86_400
const count = (description: string, max: number): fields.Field<number> =>
  key(`${description} 0 means no limit.`, fields.integer({ min: 0, max }), 0)
const points = (): fields.Field<number> => fields.integer({ min: -1_000_000, max: 1_000_000 })
const namePattern = /^[A-Za-z0-9._-]{1,63}$/

function parseAccess(text: string): Outcome<string, { readonly detail: string }> {
  const [, project, user = ''] = /^-?(?:project:(.*)|(.*))$/s.exec(text) ?? []
  if (project === undefined ? userPattern.test(user) : projectPattern.test(project)) return ok(text)
  const form = 'expected a user, project:NAME or *, optionally prefixed with - to deny access'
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
  'Time zone of the hours of queues, prices and guests. Daylight saving time is observed. ' +
    "'gridnode init' sets it to the machine's time zone.",
  fields.textAs('a time zone name such as "Europe/Berlin"', zoneNamed),
  'UTC',
)

/** Not a key of `[queues]`, so that this section can be appended to the file that `init` writes. */
export const fairShareKey = key(
  "Whether users and projects with less usage go first; see queues.fair_share_weight. 'gridnode init' " +
    'turns it on.',
  fields.flag(),
  false,
)

export interface ZoneRead {
  readonly site: { readonly time_zone: NamedZone }
  readonly queues: { readonly utc_offset?: number | undefined }
}

/** Returns the time zone of all hours in the config. */
export function buildZone({ site, queues }: ZoneRead): NamedZone {
  return queues.utc_offset === undefined ? site.time_zone : { offsetMinutes: queues.utc_offset }
}

export const queueSchema = v.strictObject({
  access: key(
    'Users who may submit to this queue. Each entry is a user, project:NAME or *; a leading - ' +
      'denies access. The first matching entry applies.',
    fields.lines('users', parseAccess),
    ['*'],
  ),
  priority: key('Priority points given to jobs in this queue.', points(), 0),
  jobs: count(
    'Maximum number of open jobs in this queue. Further submissions are rejected.',
    1_000_000,
  ),
  jobs_per_user: count('Maximum number of open jobs per user.', 1_000_000),
  tasks: count('Maximum number of tasks placed at one time, at this site and others.', 10_000_000),
  tasks_per_user: count('Maximum number of tasks placed at one time per user.', 10_000_000),
  tasks_per_job: count('Maximum number of tasks of a job. Larger arrays are rejected.', 10_000_000),
  cores_per_task: count('Maximum number of cores per task.', 65_536),
  walltime: optionalKey(
    'Maximum walltime of a task.',
    fields.seconds({ min: 1, max: yearSeconds }),
    {
      otherwise: 'no limit',
      example: '"12h"',
    },
  ),
  hours: key(
    'Hours during which tasks of this queue are placed, such as "mon-fri 18:00-08:00" or ' +
      '"sat,sun", in site.time_zone.',
    hoursField(),
    [],
    { otherwise: 'always' },
  ),
  urgent_after: optionalKey(
    'Time after which a job that is still waiting to be placed becomes urgent.',
    fields.seconds({ min: 1, max: yearSeconds }),
    { otherwise: 'never', example: '"2d"' },
  ),
})

export const queuesSections = {
  queues: v.object({
    default: key(
      'Queue for jobs that do not specify one.',
      fields.text('a queue name', namePattern),
      'normal',
    ),
    age_weight: key(
      'Priority points that a job gains per hour of waiting, for at most one week. A job whose ' +
        'points for waiting, times its cores (at most 16), reach 1,000 is placed ahead of its turn.',
      fields.integer({ min: 0, max: 1_000_000 }),
      10,
    ),
    fair_share_weight: optionalKey(
      'Fair-share weight: priority points deducted from a user who accounts for all recent and ' +
        'current usage. Other users and projects lose points in proportion to their share.',
      fields.integer({ min: 0, max: 1_000_000 }),
      {
        otherwise: `${fairPointsDefault} with site.fair_share, otherwise 0`,
        example: String(fairPointsDefault),
      },
    ),
    fair_share_half_life: key(
      'Half-life of past usage in the fair-share calculation.',
      fields.seconds({ min: 60, max: yearSeconds }),
      '7d',
    ),
    urgent_threshold: key(
      'Priority threshold for urgent jobs. While a job is pending whose queue and owner points ' +
        'reach this value, no other job is placed. 0 disables this.',
      fields.integer({ min: 0, max: 2_000_000 }),
      0,
    ),
    urgent_timeout: key(
      'Maximum time for which an urgent job that makes no progress blocks other jobs.',
      fields.seconds({ min: 1, max: yearSeconds }),
      '10m',
    ),
    utc_offset: optionalKey(
      'Fixed UTC offset for all hours, without daylight saving time. Overrides site.time_zone.',
      fields.textAs('an offset such as "+01:00" (use site.time_zone for a zone name)', parseOffset),
      { otherwise: 'as in site.time_zone', example: '"+00:00"' },
    ),
    user_priority: key(
      'Priority points of individual users.',
      fields.tableOf(
        'users',
        {
          expected: 'a user name',
          ok: (one) => /^[A-Za-z0-9._-]{1,64}$/.test(one),
          max: 10_000,
        },
        points(),
      ),
      {},
      { example: 'ada = 500' },
    ),
  }),
  queue: requiredKey(
    "Queues for this site's own jobs, each defined in a [queue.NAME] section. If there are " +
      'none and fair share is off, jobs are placed in submission order.',
    fields.tableOf(
      'queues',
      {
        expected: 'a queue name',
        ok: (one) => namePattern.test(one),
        max: 1_000,
      },
      fields.section('queue.NAME', queueSchema),
    ),
  ),
}

interface QueuesRead extends ZoneRead {
  readonly site: ZoneRead['site'] & { readonly fair_share: boolean }
  readonly queues: v.InferOutput<typeof queuesSections.queues>
  readonly queue: readonly (readonly [string, v.InferOutput<typeof queueSchema>])[]
}

/** Returns undefined without queues and fair share, in which case all jobs have equal priority. */
export function buildQueues({ site, queues, queue }: QueuesRead): QueueRules | undefined {
  const fairPoints = queues.fair_share_weight ?? (site.fair_share ? fairPointsDefault : 0)
  if (queue.length === 0 && fairPoints === 0) return undefined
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
      ...(read.urgent_after !== undefined && { urgentAfterSeconds: read.urgent_after }),
    })),
    owners: new Map(queues.user_priority as readonly (readonly [string, number])[]),
    agePoints: queues.age_weight,
    fairPoints,
    fairHalfLifeSeconds: queues.fair_share_half_life,
    urgent: queues.urgent_threshold,
    urgentSeconds: queues.urgent_timeout,
    ...buildZone({ site, queues }),
  }
}

/** Yields an error if the default queue is not defined. */
export function* queueIssues({ queues, queue }: QueuesRead): fields.Issues {
  if (queue.length === 0 || queue.some(([name]) => name === queues.default)) return
  const names = queue.map(([name]) => name).join(', ')
  yield [['queues', 'default'], `expected one of the queues (${names}), got ${queues.default}`]
}
