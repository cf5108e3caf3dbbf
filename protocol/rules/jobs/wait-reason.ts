// Lists the reason codes for pending jobs. Programs branch on the code; the job's note is for users
// and may change. The codes are stored and appear in JSON output, so they never change.

/** A resource that a task requests and no site has. */
type ResourceReason =
  | 'cores'
  | 'memory'
  | 'gpus'
  | 'nodes'
  | 'licences'
  | 'walltime'
  | 'ability'
  | 'requirements'
  | 'gpu_model'

export type ObstacleReason =
  | ResourceReason
  /** The job's own options, or the home's export rules, exclude the sites. */
  | 'placement'
  | 'account'
  /** The administrator of the home or of the host has not approved the other site. */
  | 'unapproved'
  /** The budget of the job or its token, the home's credit at the host, or an allowance. */
  | 'budget'
  | 'credit'
  | 'allowance'

export type WaitReason =
  | ObstacleReason
  /** An auction is open or due. */
  | 'auction'
  /** Suitable sites are busy. */
  | 'resources'
  /** Suitable sites are down or drained, or no offer is known. */
  | 'site_unavailable'
  /** The bids exceed `--max-price`, or miss `--deadline` or `--start-by`. */
  | 'too_dear'
  | 'too_late'
  /** The job is parked at its home. `inputs`: results of earlier jobs are being merged. */
  | 'held'
  | 'dependency'
  | 'begin_time'
  | 'inputs'
  /** The job's own limit on concurrent tasks. */
  | 'task_limit'
  /** The home's queue rules. `priority`: another job has precedence. */
  | 'queue_limit'
  | 'queue_user_limit'
  | 'queue_closed'
  | 'queue_removed'
  | 'priority'
  /** The credit hold still needs witness cosignatures. */
  | 'witnesses'

/** Why no known site could run a job even if all sites were idle. */
export interface Obstacle {
  readonly reason: ObstacleReason
  /** Explanation for users, such as `needs 64 cores; the largest site has 4`. */
  readonly detail: string
  /** For users: the suggested fix. */
  readonly advice: string
  /**
   * The largest request of a single-node task that a site would accept: cores, MiB, GPUs or
   * seconds.
   */
  readonly most?: number
  /** The budget is that of a token or of `--may-submit`, and not the job's own. */
  readonly isShared?: true
}

export interface Wait {
  readonly reason: WaitReason
  /** The jobs that the note refers to. */
  readonly jobs?: readonly string[]
  /** The job does not start before this time. */
  readonly untilEpochMs?: number
  readonly obstacle?: Obstacle
}
