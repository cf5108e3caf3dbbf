// Schemas of a job's measured usage, the request to use next time, and the calculation of its cost.

import { usageVerdicts } from '../../accounting/efficiency/advice.ts'
import { measuredResources } from '../../rules/jobs/metrics/task-metrics.ts'
import { amount, code, integer, list, named, object, optional, string } from './schema.ts'

const distribution = named(
  'Distribution',
  object({
    tasks: integer('Number of tasks for which the value was measured.'),
    median: integer('At most 1% too high.'),
    max: integer(),
  }),
)

const usageSummary = named(
  'UsageSummary',
  object(
    {
      tasks: integer(),
      millicores: optional(distribution),
      memoryBytes: optional(distribution),
      gpuPercent: optional(distribution),
      gpuMemoryBytes: optional(distribution),
      elapsedMs: optional(distribution),
      gpuMemoryBytesTotal: optional(integer('The memory of the largest GPU.')),
      partial: optional(
        list(code(measuredResources), 'The values of these kinds are lower bounds.'),
      ),
    },
    'Usage per task: the mean of CPU and GPU, and the peak of memory. Unknown values are absent.',
  ),
)

const advice = object(
  {
    cores: optional(integer()),
    memoryMib: optional(integer('Per node.')),
    walltimeSeconds: optional(integer()),
    options: string('The same as options of `submit` and `resubmit`.'),
    directives: list(string(), "The same as lines in the script's dialect."),
    savings: optional(
      object(
        {
          amount: amount('At the prices that the job paid.'),
          coreSeconds: integer(),
          gibSeconds: integer(),
        },
        'What this request would have saved with the same elapsed time.',
      ),
    ),
  },
  'What to request next time, with headroom. Absent values need no change.',
)

export const jobUsage = named(
  'JobUsage',
  object(
    {
      finished: optional(usageSummary),
      running: optional(usageSummary),
      outOfMemory: optional(integer('Number of tasks killed at the memory limit.')),
      timedOut: optional(integer('Number of tasks killed at the walltime.')),
      verdict: optional(code(usageVerdicts, 'The reason for `advice`, or for its absence.')),
      advice: optional(advice),
    },
    'Used of requested. `gridnode status --json` adds `running` from `/v1/jobs/{id}/metrics`.',
  ),
)

const chargeRow = named(
  'Charge',
  object(
    {
      item: code(['task', 'core_hour', 'gib_hour', 'gpu_hour']),
      quantity: integer('Tasks, core-seconds, GiB-seconds or GPU-seconds.'),
      price: amount('Per task or hour, including the load factor.'),
      amount: amount(),
    },
    'One term of the cost of the finished runs.',
  ),
)

export const contractRow = named(
  'Contract',
  object({
    contract: string(),
    site: string(),
    slots: integer('Tasks that may be at the site at one time, running or queued.'),
    tasks: integer(),
    copies: optional(
      integer(
        'Siblings: further tasks that were queued here, but belong to another site. They are free.',
      ),
    ),
    held: amount(),
    claimed: amount(),
    accepted: amount(),
    charges: optional(list(chargeRow, 'Absent for free work.')),
    leaseUntilEpochMs: optional(integer()),
    waitsUntilEpochMs: optional(
      integer('Set while the site is unreachable: when its tasks are placed again.'),
    ),
    adoptable: optional(
      integer('Tasks of an expired lease that continue if the site returns before they restart.'),
    ),
    noticeSeconds: optional(integer('Set if the site may preempt the tasks: its notice.')),
    state: string(),
  }),
)
