// Parses and validates a job that its owner has signed. The document passes unchanged from the
// client to the home and to each host, so that all of them can verify the signature. Documents use
// their wire field names (snake_case, unit last) in code as well.
//
// Refusals in order of precedence: too_large [JOB-2], malformed [JOB-1], bad_signature [JOB-3],
// bad_tasks [JOB-4], bad_environment [JOB-5], bad_chunks [NEED-7].

import { fromHex } from '../../base/crypto.ts'
import { exceedsBytes, type Malformed } from '../../base/encoding.ts'
import { parseSealed, seal, verifySealed } from '../../base/envelope.ts'
import type { JobId, Sid } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { Signer } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { parseRanges, rangesSize, type Ranges } from '../../base/ranges.ts'
import {
  amount,
  hex,
  integer,
  list,
  literal,
  oneOf,
  optional,
  record,
  shaped,
  siteName,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { formatBytes } from '../../base/units.ts'
import { grantNamePattern } from '../ledger/statement.ts'
import { jobDataShape } from './data/job-data.ts'
import { jobFactFields } from './job-facts.ts'
import { format1Environment, fromFormat1 } from './job-format-1.ts'
import { jobFormat } from './job-format.ts'
import { environmentShape } from './job-variables.ts'
import { chunkMismatch, chunkShape, licenseShape, networkUses } from './needs.ts'
import { isValidAddition } from './platform/home-facts.ts'
import { platformShape } from './platform/job-platform.ts'
import { isValidSelector } from './platform/node-selectors.ts'
import { rootsError, rootsShape } from './roots.ts'
import { projectPattern } from './users/account-map.ts'
import { userSignerName } from './users/login-name.ts'

const name = text({ bytesMax: 128, pattern: /^[^\u0000-\u001f\u007f]{1,128}$/ })

export const dialects = ['slurm', 'pbs', 'torque', 'lsf', 'grid_engine'] as const

export type Dialect = (typeof dialects)[number]

/** A dependency. `job` is the id of a job of the same home, or '' for `singleton`. */
export const afterShape = record({
  kind: oneOf('after', 'afterok', 'afternotok', 'afterany', 'aftercorr', 'singleton'),
  job: text({ bytesMax: 12, pattern: /^([0-9a-f]{12})?$/ }),
  delay_seconds: integer({ min: 0, max: 366 * 86_400 }),
})

/** The fields of every format. */
const commonFields = {
  name,
  user: text({ bytesMax: 64, pattern: /^[A-Za-z0-9._-]{1,64}$/ }),
  /** The owner's Ed25519 public key. Requests about the job must be signed with it. */
  key: hex({ bytes: 32 }),
  /** Random, so that the document's hash is a commitment that cannot be guessed. */
  nonce: hex({ bytes: 16 }),
  script: text({ bytesMax: limits.scriptBytes }),
  args: list(text({ bytesMax: 4_096 }), { max: 256 }),
  environment: environmentShape,
  /** Task numbers, as canonical ranges; `0` for a job that is not an array. */
  tasks: text({ bytesMax: 65_536 }),
  /** 1 for an array, even of one task: each task's results are placed in their own directory. */
  array: integer({ min: 0, max: 1 }),
  /** Maximum number of concurrent tasks across all sites; 0 means unlimited. */
  tasks_at_once: integer({ min: 0, max: limits.tasksPerJob }),
  /** Total per task, like `memory_mib`. Without `chunks`, all cores are on one node. */
  cores: integer({ min: 1, max: 65_536 }),
  memory_mib: integer({ min: 1, max: 2 ** 32 }),
  walltime_seconds: integer({ min: 1, max: limits.walltimeSeconds }),
  /** The tree hash of the input files ('' if there are none), and their size. */
  inputs: text({ bytesMax: 64, pattern: /^([0-9a-f]{64})?$/ }),
  inputs_bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  /** Patterns of files that each task must produce. A pattern without a match fails the task. */
  outputs: list(text({ bytesMax: limits.pathBytes }), { max: 256 }),
  /** An expression over a site's offer that must be true; '' accepts any site. */
  requirements: text({ bytesMax: 4_096 }),
  policy: oneOf('cheapest', 'soonest', 'balanced'),
  /** Maximum cost of the entire job, in microcredits. */
  budget: amount(),
  /** The allocation that pays at other sites. Default: the home's credit at each site. */
  allocation: optional(text({ bytesMax: 63, pattern: grantNamePattern })),
  place: oneOf('anywhere', 'home', 'remote'),
  /** The sites that may run the job; empty means any. */
  sites: list(siteName(), { max: 64 }),
  /** The job expires if no task could be placed for this long. */
  start_within_seconds: integer({ min: 1, max: 366 * 86_400 }),
  /** Total GPUs per task. Default: none. */
  gpus: optional(integer({ min: 1, max: 65_536 })),
  /**
   * Groups of nodes, with the resources that a task needs on each node. `cores`, `memory_mib` and
   * `gpus` are the totals. Default: one node per task.
   */
  chunks: optional(list(chunkShape, { min: 1, max: 16 })),
  licences: optional(list(licenseShape, { min: 1, max: 16 })),
  /** An expression over a site's offer; higher values are preferred. Default: rank by `policy`. */
  rank: optional(text({ bytesMax: 4_096 })),
  /** The job's dependencies. */
  after: optional(list(afterShape, { min: 1, max: 256 })),
  /** 1: any one dependency in `after` is sufficient. */
  after_any: optional(integer({ min: 0, max: 1 })),
  /** 1: the output files of those jobs are merged into this job's inputs. */
  inherits: optional(integer({ min: 0, max: 1 })),
  /** 1: the job is held until its owner releases it. */
  hold: optional(integer({ min: 0, max: 1 })),
  /** Earliest start time, in milliseconds since 1970. */
  begin_ms: optional(integer({ min: 0, max: Number.MAX_SAFE_INTEGER })),
  /** Priority among the owner's jobs; higher values run first. Default: 1024. */
  priority: optional(integer({ min: 0, max: 2_047 })),
  /** A queue of the home. */
  queue: optional(text({ bytesMax: 63, pattern: /^[A-Za-z0-9._-]{1,63}$/ })),
  project: optional(text({ bytesMax: 63, pattern: projectPattern })),
  /** 0: a task that has started is never rerun. */
  rerun: optional(integer({ min: 0, max: 1 })),
  /** [OUTSIDE-3] `allow`: a task may reach outside peers. `none`: its connections to them fail. */
  network: optional(oneOf(...networkUses)),
  /** The scheduler whose environment variables are set in addition to gridnode's. Default: none. */
  dialect: optional(oneOf(...dialects)),
  /**
   * Paths for standard output and error, as patterns of the dialect; '' selects the default. If
   * `join` is 1, both are written to `out`.
   */
  streams: optional(
    record({
      out: text({ bytesMax: limits.pathBytes }),
      error: text({ bytesMax: limits.pathBytes }),
      join: integer({ min: 0, max: 1 }),
    }),
  ),
  /** The absolute path at which a task sees its directory, which is the submission directory. */
  seen_at: optional(text({ bytesMax: limits.pathBytes, pattern: /^\/[^\u0000]*$/ })),
  /** Remote inputs, data sets, per-task inputs, the image and the destination of the outputs. */
  data: optional(jobDataShape),
  /** [ROOT-1] Other directories and files that a task sees at their original paths. */
  roots: optional(rootsShape),
}

const documentFields = {
  ...commonFields,
  /** [PLATFORM-1] What the job needs from a site's system and software. */
  platform: optional(platformShape),
  ...jobFactFields,
}

export const jobDocumentShape = record(documentFields)

const signedShape = record({ format: literal(jobFormat), ...documentFields })
const format1Shape = record({ ...commonFields, environment: format1Environment })

export type JobDocument = Shaped<typeof jobDocumentShape>
export type Policy = JobDocument['policy']

/** A job whose document and signature have been verified. */
export interface SignedJob {
  readonly id: JobId
  readonly sid: Sid
  readonly note: string
  readonly document: JobDocument
  readonly tasks: Ranges
}

export interface JobRefusal {
  readonly reason:
    | 'malformed'
    | 'too_large'
    | 'bad_signature'
    | 'bad_tasks'
    | 'bad_environment'
    | 'bad_chunks'
  readonly detail: string
}

/** [JOB-2] The note is sent as a single string in a message, so the string limit applies. */
export const jobNoteBytesMax = limits.jsonStringBytes

export { userSignerName }

/** Signs a job as its owner. The note is what `submit` sends. */
export function signJob(document: JobDocument, signer: Signer): { note: string; sid: Sid } {
  return seal('job', unshape({ ...document, format: jobFormat }), signer)
}

export function jobIdOf(sid: Sid): JobId {
  return sid.slice(0, 12) as string as JobId
}

/** Parses and verifies a signed job. Code that receives the result need not validate it again. */
export function readJob(note: string): Outcome<SignedJob, JobRefusal> {
  if (exceedsBytes(note, jobNoteBytesMax)) {
    const detail =
      `job exceeds ${formatBytes(jobNoteBytesMax)}, including its script, arguments and ` +
      'environment; send data as input files'
    return refuse({ reason: 'too_large', detail })
  }
  const sealed = parseSealed(note, { bytesMax: jobNoteBytesMax })
  if (!sealed.ok) return refuse({ reason: 'malformed', detail: sealed.refusal.detail })
  if (sealed.value.kind !== 'job') {
    return refuse({ reason: 'malformed', detail: `expected a job, got ${sealed.value.kind}` })
  }
  const decoded = documentIn(sealed.value.body)
  if (!decoded.ok) return refuse({ reason: 'malformed', detail: decoded.refusal.detail })
  const document = decoded.value
  const publicKey = fromHex(document.key)
  const verifier = { name: userSignerName(document.user), publicKey: publicKey! }
  if (!verifySealed(sealed.value, verifier)) {
    return refuse({ reason: 'bad_signature', detail: `not signed by the key of ${document.user}` })
  }
  const tasks = tasksOf(document)
  if (!tasks.ok) return tasks
  const sid = sealed.value.sid
  return ok({ id: jobIdOf(sid), sid, note, document, tasks: tasks.value })
}

function documentIn(body: unknown): Outcome<JobDocument, Malformed> {
  if (typeof body === 'object' && body !== null && 'format' in body) {
    const read = shaped(signedShape, body)
    if (!read.ok) return read
    const { format: _, ...document } = read.value
    return ok(document)
  }
  const read = shaped(format1Shape, body)
  return read.ok ? ok(fromFormat1(read.value)) : read
}

/** Validates the rules that the schema cannot express, and returns the job's task numbers. */
export function tasksOf(document: JobDocument): Outcome<Ranges, JobRefusal> {
  const tasks = parseRanges(document.tasks, { last: limits.taskNumberMax })
  if (!tasks || tasks.length === 0 || rangesSize(tasks) > limits.tasksPerJob) {
    return refuse({
      reason: 'bad_tasks',
      detail:
        `invalid tasks: expected 1 to ${limits.tasksPerJob} numbers as sorted ranges such as ` +
        '1-16,20',
    })
  }
  if (document.array === 0 && rangesSize(tasks) !== 1) {
    return refuse({ reason: 'bad_tasks', detail: 'only a job array can have more than one task' })
  }
  const names = new Set(document.environment.map((variable) => variable.name))
  if (names.size !== document.environment.length) {
    return refuse({ reason: 'bad_environment', detail: 'duplicate environment variable' })
  }
  const problem = chunkMismatch(document)
  if (problem !== undefined) return refuse({ reason: 'bad_chunks', detail: problem })
  if (!(document.platform?.node_selectors ?? []).every(isValidSelector)) {
    return refuse({ reason: 'malformed', detail: 'invalid node selector' })
  }
  if (!(document.additions ?? []).every(isValidAddition)) {
    return refuse({ reason: 'malformed', detail: 'invalid scratch directory in the additions' })
  }
  const error = rootsError(document)
  return error === undefined ? ok(tasks) : refuse({ reason: 'malformed', detail: error })
}
