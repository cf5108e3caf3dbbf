// Schemas of the measured resource usage of finished and running tasks.

import { measuredResources } from '../../rules/jobs/metrics/task-metrics.ts'
import { code, integer, list, named, object, optional, string, type Described } from './schema.ts'

export const metricFields = {
  cpuMs: optional(integer('Present if the host measured it, as are memory and GPU usage.')),
  memoryBytesPeak: optional(integer()),
  gpuPercent: optional(integer("Utilization, averaged over time and over the task's GPUs.")),
  gpuMemoryBytesPeak: optional(integer('The peak on the fullest GPU.')),
  gpuMemoryBytesTotal: optional(integer('The size of that GPU.')),
  partial: optional(
    list(code(measuredResources), 'Values that cover only part of the task, such as one node.'),
  ),
}

export const jobMetrics = named(
  'JobMetrics',
  object({
    running: integer('Number of running tasks. At most 256, spread evenly, are queried.'),
    tasks: list(
      object({
        task: integer(),
        site: string(),
        elapsedMs: integer('Run time of the task when it was measured.'),
        memoryBytes: optional(integer('Memory in use at that time.')),
        ...metricFields,
      }),
    ),
    missing: list(
      object({
        site: string(),
        tasks: integer(),
        reason: code(
          ['unsupported', 'unreachable', 'unmeasured'],
          'The host did not respond in time, or has no sample.',
        ),
      }),
      'Queried tasks without metrics.',
    ),
  }),
)

export type JobMetrics = Described<typeof jobMetrics>
