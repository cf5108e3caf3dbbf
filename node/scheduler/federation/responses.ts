// Schemas for the fields of the other federation's responses that the driver reads. Unknown keys
// and codes are accepted, because the stable API may add them [API-2].

import * as v from 'valibot'
import type { LineOf } from '../../../protocol/api/route-request.ts'
import { knownResources } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
/** Small enough that the sum over all sites is exact, even in bytes. */
const size = v.pipe(
  count,
  v.transform((value) => Math.min(value, 2 ** 26)),
)
const amount = v.pipe(
  v.string(),
  v.regex(/^[0-9]{1,30}$/),
  v.transform((digits) => BigInt(digits)),
)
const jobId = v.pipe(v.string(), v.regex(/^[0-9a-f]{12}$/))

export const errorSchema = v.object({ error: v.object({ code: v.string(), message: v.string() }) })

export const infoSchema = v.object({ federation: v.string(), federationName: v.string() })

export const accountSchema = v.object({
  token: v.object({
    scope: v.string(),
    budget: amount,
    spent: amount,
    held: amount,
    untilEpochMs: count,
  }),
})

export const offersSchema = v.array(
  v.object({
    site: v.string(),
    scheduler: v.string(),
    up: v.boolean(),
    frozen: v.optional(v.boolean()),
    coresTotal: size,
    coresFree: size,
    memoryMibTotal: size,
    memoryMibFree: size,
    gpusTotal: v.optional(size, 0),
    gpusFree: v.optional(size, 0),
    tasksQueued: size,
    tasksRunning: size,
    coresPerTaskMax: size,
    memoryMibPerTaskMax: size,
    walltimeSecondsMax: count,
    askedCoreHour: amount,
    attributes: v.record(v.string(), v.unknown()),
  }),
)
export type Offer = v.InferOutput<typeof offersSchema>[number]

export const missingSchema = v.object({ missing: v.array(v.string()) })

export const treeSchema = v.object({ treeHash: v.string() })

export const submittedSchema = v.object({
  job: jobId,
  obstacle: v.optional(v.object({ detail: v.string() })),
})

const summary = {
  job: jobId,
  name: v.string(),
  state: v.string(),
  note: v.string(),
  tasks: v.object({ running: count, returning: count }),
}

export const summariesSchema = v.array(v.object(summary))
export type Summary = v.InferOutput<typeof summariesSchema>[number]

const metrics = {
  cpuMs: v.exactOptional(count),
  memoryBytesPeak: v.exactOptional(count),
  gpuPercent: v.exactOptional(count),
  gpuMemoryBytesPeak: v.exactOptional(count),
  gpuMemoryBytesTotal: v.exactOptional(count),
  partial: v.exactOptional(
    v.pipe(
      v.array(v.string()),
      v.transform((names) => knownResources(names)),
    ),
  ),
}

/** Selects the metrics of a task's row. */
export const taskMetricsSchema = v.object(metrics)

export const metricsSchema = v.object({
  tasks: v.array(v.object({ ...metrics, elapsedMs: count, memoryBytes: v.exactOptional(count) })),
})

export const detailSchema = v.object({
  ...summary,
  endedEpochMs: v.optional(count),
  taskRows: v.array(
    v.object({
      state: v.string(),
      exitCode: v.optional(v.pipe(v.number(), v.integer(), v.minValue(-1), v.maxValue(255))),
      reason: v.optional(v.string()),
      detail: v.optional(v.string()),
      startedEpochMs: v.optional(count),
      endedEpochMs: v.optional(count),
      ...metrics,
    }),
  ),
  unreturned: v.optional(
    v.object({ files: v.array(v.object({ path: v.string(), reason: v.string() })) }),
  ),
})
export type Detail = v.InferOutput<typeof detailSchema>

export const resultsSchema = v.array(
  v.object({
    path: v.string(),
    sizeBytes: count,
    executable: v.boolean(),
    modifiedEpochUs: v.optional(count),
    directory: v.optional(v.boolean()),
  }),
)
export type ResultFile = v.InferOutput<typeof resultsSchema>[number]

type DataLine = Extract<LineOf<'GET /v1/jobs/:id/log/lines'>, { bytes: string }>
export const logLineSchema = v.object({
  tranche: v.string(),
  next: count,
  bytes: v.string(),
}) satisfies v.GenericSchema<Pick<DataLine, 'tranche' | 'next' | 'bytes'>>
