// Defines what a site knows about its compute nodes, and about what its prologs add to a job.

import { oneOf, record, text, type Shaped } from '../../../base/shape.ts'
import type { GpuType } from './gpu-types.ts'
import type { Gpu, NodeNames } from './hardware-names.ts'

/** Nodes that the scheduler describes alike. */
export interface NodeKind {
  readonly count: number
  readonly queues: readonly string[]
  /** They are in the default queue. */
  readonly isDefault: boolean
  readonly features: readonly string[]
  readonly cores: number
  readonly memoryMib: number
  /** `type` is '' if the scheduler has none, and `gpu` is absent if the model is unknown. */
  readonly gpus: readonly { readonly type: string; readonly gpu?: Gpu | undefined }[]
  /** Absent if neither a probe nor a name shows them. */
  readonly cpu?: readonly string[] | undefined
}

/**
 * `scratch`: a node-local directory; variables with the same `value` name the same one.
 * `task_cpus`: the CPUs per task, or `value` if the job requests none. `node_cpus`: its CPUs on the node.
 */
export const additionKinds = ['scratch', 'task_cpus', 'node_cpus', 'constant', 'unknown'] as const

/** Names and values need no quoting in a shell. */
export const additionShape = record({
  name: text({ bytesMax: 256, pattern: /^[A-Za-z_]\w*$/ }),
  kind: oneOf(...additionKinds),
  value: text({ bytesMax: 4_096, pattern: /^[\w.+,-]*$/ }),
})
export type Addition = Shaped<typeof additionShape>

export interface ProbedAdditions {
  /** Identifies the prologs and plugins at the time of the probe. */
  readonly digest: string
  readonly epochMs: number
  readonly variables: readonly Addition[]
}

export interface HomeFacts {
  /** Empty if the scheduler does not describe its nodes. */
  readonly kinds: readonly NodeKind[]
  /** The CPU features of the nodes about which nothing else is known. */
  readonly cpu: readonly string[]
  readonly names: NodeNames
  /** The GPUs that this site and each other one offer. */
  readonly gpus: {
    readonly own: readonly GpuType[]
    readonly others: readonly (readonly GpuType[])[]
  }
  readonly additions?: ProbedAdditions | undefined
}

export const threadNames = /^[A-Z\d_]+_THREADS$/

export const additionsMax = 128

/** The value of a scratch addition names a directory at the host, so it must be a number. */
export function isValidAddition({ kind, value }: Addition): boolean {
  return kind !== 'scratch' || /^\d+$/.test(value)
}
