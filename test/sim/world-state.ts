// The state of a simulated federation, as users and checks see it. world.ts creates it.

import type { LoopEvent } from '../../node/loop/loop.ts'
import type { JobId, SiteName } from '../../protocol/base/ids.ts'
import type { MachineResponse } from '../../protocol/machine/model/effects.ts'
import type { SignedJob } from '../../protocol/rules/jobs/job.ts'
import type { JobRequest } from '../../protocol/rules/jobs/request.ts'
import type { Network } from './network.ts'
import type { Profile } from './profile.ts'
import type { Machine } from './site/machine.ts'
import type { VirtualTime } from './virtual-time.ts'

export interface SubmittedJob {
  readonly site: SiteName
  readonly signed: SignedJob
  readonly constraints?: JobRequest['change']
  /** The site has acknowledged the job with its id, so the job must not be lost. */
  answered: boolean
  cancelled: boolean
}

/** A request that is retried until the site responds or the caller gives up. */
export interface Asking {
  readonly times: number
  readonly ask: (request: string) => LoopEvent
  readonly answered: (answer: MachineResponse) => void
  /** Runs before each attempt, for example to store the inputs again. */
  readonly before?: () => void
}

export interface Overheard {
  readonly from: SiteName
  readonly to: SiteName
  readonly encoded: string
  /** In virtual time. */
  readonly atMs: number
}

export interface World {
  readonly profile: Profile
  readonly time: VirtualTime
  readonly network: Network
  readonly machines: readonly Machine[]
  readonly jobs: Map<JobId, SubmittedJob>
  /** The most recent messages, for actors that replay them. */
  readonly overheard: Overheard[]
  /** Decides whether a machine crashes at a point. Code that plans crashes replaces it. */
  point: (machine: Machine, what: string) => boolean
  healed: boolean
  /** How long a crashed machine stays down. */
  downMs: () => number
  ask(machine: Machine, asking: Asking): void
  /** `alter` has the constraints that are submitted with the job. */
  submit(machine: Machine, signed: SignedJob, alter?: JobRequest): void
  cancel(machine: Machine, job: JobId): void
  /** Founds the federation, and enrolls the first `count` sites, or all, one at a time. */
  enrol(count?: number): void
  log(text: string): void
  /** The whole transcript if tracing is enabled, and otherwise its end. */
  readonly lines: string[]
  hash(): string
  counts(): {
    readonly lines: number
    readonly commits: number
    readonly crashes: number
    readonly messages: number
  }
}
