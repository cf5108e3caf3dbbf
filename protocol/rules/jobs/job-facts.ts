// Defines the fields of a job that describe how it would run at its home, so that a host can run it
// in the same way. The client determines them; no option of a user sets them directly.

import {
  integer,
  list,
  oneOf,
  optional,
  record,
  siteName,
  text,
  type Shaped,
} from '../../base/shape.ts'
import { supplementaryGroupsMax, variableFields, variablesMax } from './job-variables.ts'
import { additionShape, additionsMax } from './platform/home-facts.ts'
import { siteLayersShape } from './platform/home-software.ts'
import { processShape, signalShape } from './process-settings.ts'

const path = text({ bytesMax: 4_096, pattern: /^[^\0]*$/ })
const line = text({ bytesMax: 1_024, pattern: /^[^\0\n]*$/ })
const id = integer({ min: 0, max: 2 ** 32 - 1 })

export const redirectionsMax = 256
export const replaceableInputsMax = 65_000
/** Leaves space for the script and the variables in a document. */
export const replaceableBytesMax = 130_000

/**
 * `home`: tasks at the job's home are recorded too. `waits`: the owner's agent checks each task before
 * its outcome is decided [MISS-2]. `required`: the job is checked, and uses only sites that
 * record [MISS-6]. `moved`: the job has no `seen_at`, so its record names the directory that the host
 * has chosen. `stops`: the home repeats a spoiled run, so the recorder may stop it at once [HOST-6].
 */
export const checkOptions = ['home', 'waits', 'required', 'moved', 'stops'] as const

export const jobFactFields = {
  /** [JOB-18] The job from which this one is resubmitted. */
  rerun_of: optional(text({ bytesMax: 12, pattern: /^[0-9a-f]{12}$/ })),
  /** [VAR-3] The processes on each node of a group, in node order. Default: one for each core. */
  slots: optional(
    list(
      record({
        nodes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
        processes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
      }),
      { min: 1, max: 16 },
    ),
  ),
  /** [VAR-13] 1: SLURM_NTASKS only repeats the number of nodes, so the script does not see it. */
  implied_tasks: optional(integer({ min: 1, max: 1 })),
  /** [VAR-4] A signal before the time limit. */
  signal: optional(signalShape),
  /** [VAR-9] What the task's process inherits from the submitter. */
  process: optional(processShape),
  /** [FED-1] The gateway site that has submitted the job. */
  gateway: optional(siteName()),
  /** [INHERIT-7] How the job's scripts write to the files to which they append. */
  redirections: optional(
    list(
      record({
        /** `header`: the script writes one line if the file is missing, and then appends to it. */
        mode: oneOf('append', 'header', 'overwrite'),
        /** A path of the job's tree. Within one name, U+FDD0 matches any text, and U+FDD1 a number. */
        pattern: text({ bytesMax: 16_384 }),
      }),
      { max: redirectionsMax },
    ),
  ),
  /** [MISS-1] Requests the record of what each task does to files, with these options. */
  check: optional(list(oneOf(...checkOptions), { max: checkOptions.length })),
  /** [INHERIT-9] The inputs that inherited files replace. */
  replaceable_inputs: optional(list(path, { max: replaceableInputsMax })),
  /** [FORWARD-2] The task of an array in its home's Slurm that this job forwards, as in `31_1`. */
  array_task: optional(text({ bytesMax: 21, pattern: /^\d{1,10}_\d{1,10}$/ })),
  /** [FORWARD-2] The PBS_JOBID that Slurm's pbs plugin has given to a forwarded job. */
  pbs_job_id: optional(line),
  /** [VAR-1] The server in the ID of a job from PBS. */
  pbs_server: optional(line),
  /** [VAR-12] The paths that the home's Slurm would report for the job. */
  slurm_paths: optional(
    record({
      /** The script, or `(null)`. */
      command: text({ bytesMax: 130_000, pattern: /^[^\0]*$/ }),
      directory: path,
      /** Filename patterns, which may be relative to `directory`. */
      out: path,
      error: path,
    }),
  ),
  /** [FACT-3] What the host sets for the script and again for each step. */
  additions: optional(list(additionShape, { max: additionsMax })),
  /** [EXPORT-6] The layers that the home's daemon has packed. */
  site_layers: optional(siteLayersShape),
  /** [SOFT-7] The variables of a login shell at the home. They replace those of the host. */
  home_login: optional(list(record(variableFields), { max: variablesMax })),
  /** [SOFT-8] The module commands of the job's scripts, with the modules that each loads at the home. */
  module_steps: optional(
    list(record({ action: line, argument: line, loads: list(line, { max: 10_000 }) }), {
      max: 10_000,
    }),
  ),
  /** [HOST-11] The names of the owner's groups at the home. The primary group is the first. */
  groups: optional(list(line, { min: 1, max: 1 + supplementaryGroupsMax })),
  /** The numbers of the owner and of the owner's primary group at the home. */
  owner_ids: optional(record({ uid: id, gid: id })),
  /** [HOST-14] The job's directory as its owner's shell names it. */
  logical_directory: optional(path),
}

const jobFactsShape = record(jobFactFields)
export type JobFacts = Shaped<typeof jobFactsShape>

export function factsOf(job: JobFacts): JobFacts {
  return Object.fromEntries(Object.entries(job).filter(([key]) => key in jobFactFields))
}

export function withoutFacts<Job extends JobFacts>(job: Job): Job {
  return Object.fromEntries(Object.entries(job).filter(([key]) => !(key in jobFactFields))) as Job
}

/** Returns a job without the variables and facts on which no price depends, and which may be private. */
export function quotedPart<Job extends JobFacts>(job: Job): Job {
  const { site_layers: layers } = job
  return { ...withoutFacts(job), environment: [], ...(layers && { site_layers: layers }) }
}
