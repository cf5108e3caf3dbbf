// Schemas of the stable responses that explain where a job runs or why it waits.

import { rentalFailureReasons } from '../../machine/model/home-records.ts'
import type { Obstacle, Wait } from '../../rules/jobs/wait-reason.ts'
import {
  amount,
  boolean,
  code,
  flag,
  integer,
  list,
  matching,
  named,
  object,
  optional,
  string,
} from './schema.ts'

const obstacleReasons = [
  'cores',
  'memory',
  'gpus',
  'nodes',
  'licences',
  'walltime',
  'ability',
  'requirements',
  'gpu_model',
  'placement',
  'account',
  'unapproved',
  'budget',
  'credit',
  'allowance',
] as const

const waitReasons = [
  ...obstacleReasons,
  'auction',
  'resources',
  'site_unavailable',
  'too_dear',
  'too_late',
  'held',
  'dependency',
  'begin_time',
  'inputs',
  'task_limit',
  'queue_limit',
  'queue_user_limit',
  'queue_closed',
  'queue_removed',
  'priority',
  'witnesses',
] as const

export const obstacle = named(
  'Obstacle',
  matching<Obstacle>()(
    object(
      {
        reason: code(obstacleReasons),
        detail: string('The explanation for users.'),
        advice: string('The suggested fix.'),
        most: optional(
          integer('The largest request that a site would accept: cores, MiB, GPUs or seconds.'),
        ),
        isShared: flag(
          "The budget is that of a token or of `--may-submit`, and not the job's own.",
        ),
      },
      'Why no known site could run the job even if all sites were idle.',
    ),
  ),
)

export const wait = named(
  'Wait',
  matching<Wait>()(
    object(
      {
        reason: code(waitReasons),
        jobs: optional(list(string(), 'The jobs that the note refers to.')),
        untilEpochMs: optional(integer('The job does not start before this time.')),
        obstacle: optional(obstacle),
      },
      'Why tasks are not placed. Absent if all are.',
    ),
  ),
)

export const recalled = named(
  'Recalls',
  object(
    {
      times: integer(),
      site: string('The site of the latest recall.'),
      reason: code(['earlier_start', 'overdue', 'priority'], 'The reason of the latest recall.'),
    },
    'How often the home has recalled a task from the queue of a host. Absent if it has not.',
  ),
)

export const scheduling = named(
  'Scheduling',
  object(
    {
      position: integer('From 1. With thousands of pending jobs, it may be some seconds old.'),
      pendingJobs: integer('Number of pending jobs of all users at the home.'),
      points: optional(integer('Absent, as is `parts`, if jobs are served oldest first.')),
      parts: optional(
        object(
          {
            queue: integer(),
            owner: integer(),
            waited: integer("For the job's age."),
            priority: integer('The value of `--priority` minus 1,024.'),
            used: integer('The fair-share penalty, which is subtracted.'),
          },
          'The components of `points`.',
        ),
      ),
      isUrgent: flag('The job precedes all jobs that are not urgent.'),
      urgentEpochMs: optional(integer('When the job becomes urgent, if it is not yet.')),
      isOverAllowance: flag('The job is served last, because its allocation is exhausted.'),
      recalled: optional(recalled),
    },
    "The job's place in the home's queue. Present while it has eligible tasks that are not placed.",
  ),
)

export const startEstimate = named(
  'StartEstimate',
  object(
    {
      basis: code(
        [
          'forecast',
          'bid',
          'scheduler',
          'earliest',
          'dependency',
          'staging',
          'placing',
          'overdue',
          'other_work',
          'long_queue',
          'blocked',
          'starting',
        ],
        'The source of the estimate, or why there is none.',
      ),
      epochMs: optional(integer('Absent if unknown. It is not a promise.')),
      site: optional(string('The host, if the task is queued at one.')),
      shortage: optional(
        object(
          {
            site: string(),
            resource: code(['cores', 'memory', 'gpus'], 'Memory is in MiB.'),
            needed: integer(),
            free: integer(),
            total: integer(),
          },
          "What a task lacks, according to the site's latest offer.",
        ),
      ),
      freeSite: optional(
        string("A site with free capacity that only the job's list of sites excludes."),
      ),
    },
    'When the next task starts. Present while the job is pending or queued and no task runs.',
  ),
)

export const unusableSites = list(
  named(
    'UnusableSite',
    object({
      site: string(),
      reason: code(
        ['outdated', 'no_record'],
        '`outdated`: it has another protocol number, so it or this site must upgrade. `no_record`: its nodes cannot record which files a task uses.',
      ),
      neededVersion: optional(
        string('With `outdated`: the version of the site with the higher number, if known.'),
      ),
      detail: string(),
    }),
  ),
  'While tasks wait: up to 16 sites that cannot take them until their administrators act.',
)

export const queuedAt = list(
  named(
    'QueuedSite',
    object({
      site: string(),
      tasks: string('The task numbers, such as `1-3,7`.'),
      isCopy: flag(
        'The tasks are also queued elsewhere, and run here only if they get cores first.',
      ),
      start: startEstimate,
    }),
  ),
  'The sites at which tasks are queued, each with the expected start of the first.',
)

export const rental = named(
  'Rental',
  object(
    {
      startEpochMs: integer(),
      endEpochMs: integer(),
      confirmed: boolean('The scheduler of every machine has accepted it.'),
      failure: optional(code(rentalFailureReasons, 'Why the rental has fallen through.')),
      assignments: optional(
        list(
          object({
            task: integer(),
            user: string(),
            isUnknown: flag('The site has no key of this user yet.'),
          }),
          'The machines that other users may enter. Such a user sees only their own.',
        ),
      ),
    },
    'Present if the job is a rental.',
  ),
)

export const givenBackRow = named(
  'ReturnedTasks',
  object(
    { site: string(), epochMs: integer(), words: string('The reason.') },
    'A site that returned or stopped tasks of the job. The newest is last.',
  ),
)

export const failingPlaceRow = named(
  'FailingPlace',
  object(
    {
      site: string(),
      node: optional(string('Absent if the entire site is meant.')),
      kind: code(
        ['faulty', 'suspected', 'setup', 'avoided'],
        '`faulty`: tasks fail only there. `suspected`: another place is being tried. `setup`: ' +
          'the command did not start. `avoided`: tasks failed only there before a resubmission.',
      ),
      tasks: integer('Number of runs that failed there.'),
      detail: string('The latest failure.'),
    },
    'A site or node at which tasks fail through no fault of the job.',
  ),
)

export const whyRow = named(
  'Bid',
  object({
    site: string(),
    verdict: code(['bid', 'refused', 'unfit', 'silent', 'not_asked', 'late']),
    reason: optional(string('Reason code. A bid has one if a constraint of the job excludes it.')),
    detail: optional(string()),
    slots: optional(integer()),
    queueSlots: optional(integer()),
    startInSeconds: optional(integer('Absent, as is the completion, if the wait is unknown.')),
    completionInSeconds: optional(integer()),
    noticeSeconds: optional(integer('Set if the bid is for interruptible capacity: its notice.')),
    allocated: optional(
      object({
        cores: integer(
          'The cores of one scheduler job, which are charged instead of those requested.',
        ),
        tasks: integer('The tasks that share such a job.'),
        millicores: integer(
          'The thousandths of a core per task from which `taskPrice` is computed.',
        ),
      }),
    ),
    taskPrice: optional(amount('Price of one task at its full walltime, which is also the cap.')),
    awardedTasks: optional(integer()),
    copies: optional(integer('Number of tasks that got a sibling in the queue of this site.')),
    rank: optional(integer()),
    nextEpochMs: optional(
      integer('For a rental: the next start at which the site has more capacity or another price.'),
    ),
    transferBytes: optional(
      integer('Input bytes that the site must fetch first. Absent if the inputs are small.'),
    ),
    transferSeconds: optional(
      integer('Estimated time to fetch them. The start and completion times include it.'),
    ),
  }),
)

const round = named(
  'AuctionRound',
  object({
    round: integer(),
    openedEpochMs: integer(),
    closedEpochMs: optional(integer()),
    policy: string(),
    isRevision: flag(
      'The round sought an earlier start for queued tasks, and awards only siblings.',
    ),
    rows: list(whyRow),
    unnamed: optional(
      list(
        object({ reason: string(), sites: integer() }),
        'Counts by reason of the sites that cannot win and are omitted from long `rows`.',
      ),
    ),
    otherPolicies: optional(
      list(
        object({ policy: string(), sites: list(object({ site: string(), tasks: integer() })) }),
        'The sites to which other policies would have awarded the same tasks, where they differ.',
      ),
    ),
  }),
)

export const whyResponse = named(
  'Auctions',
  object({
    job: string(),
    note: string(),
    wait: optional(wait),
    scheduling: optional(scheduling),
    start: optional(startEstimate),
    queuedAt: optional(queuedAt),
    unusableSites: optional(unusableSites),
    // Only while the job is open.
    rental: optional(rental),
    givenBack: optional(list(givenBackRow)),
    rounds: list(round),
  }),
)
