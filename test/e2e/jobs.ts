// Submits jobs as a user does: with a test key, uploaded input snapshots and a signed document.
// Also provides queries for their results.

import { createHash } from 'node:crypto'
import { noLine } from '../../cli/base/progress.ts'
import {
  findInputs,
  hashInputs,
  packSnapshot,
  type ChunkLocation,
  type PlacedInput,
  type Snapshot,
} from '../../cli/submit/inputs.ts'
import { jobDocument } from '../../cli/submit/job-request.ts'
import { uploadSnapshot } from '../../cli/submit/upload.ts'
import type { JobDetail, ResultFile, SubmitResponse } from '../../protocol/api/jobs.ts'
import { keyPairFromSeed, toHex, type KeyPair } from '../../protocol/base/crypto.ts'
import { seal } from '../../protocol/base/envelope.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { parseRanges } from '../../protocol/base/ranges.ts'
import { microcredits } from '../../protocol/base/units.ts'
import { signJob, userSignerName } from '../../protocol/rules/jobs/job.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { randomBytes } from '../seed.ts'
import type { Site } from './site.ts'

export interface User {
  readonly name: string
  readonly key: KeyPair
}

export function newUser(name = 'tester'): User {
  return { name, key: keyPairFromSeed(randomBytes(32)) }
}

export const tester = newUser()

export interface Work {
  readonly script: string
  /** A range such as `0-9`. The default is a single task. */
  readonly tasks?: string
  readonly atOnce?: number
  /** Paths of files and directories, with the name in the job's directory. */
  readonly inputs?: readonly { readonly path: string; readonly name: string }[]
  /** The names of the inputs that a host gets on use. */
  readonly offered?: readonly string[]
  readonly outputs?: readonly string[]
  readonly cores?: number
  readonly memoryMib?: number
  readonly walltimeSeconds?: number
  readonly budgetCredits?: number
  readonly startWithinSeconds?: number
  readonly options?: Partial<JobOptions>
  readonly user?: User
  /** Allows `alter` to replace the inputs. */
  readonly inherits?: boolean
}

/** Reads and hashes the inputs, without uploading them. */
export async function takeSnapshot(
  inputs: readonly PlacedInput[],
  offered: readonly string[] = [],
): Promise<Snapshot> {
  const chunks = new Map<Hash, ChunkLocation>()
  const found = await findInputs(inputs)
  const files = (await hashInputs(found.files, chunks, noLine)).map((file) =>
    offered.includes(file.path) ? { ...file, offeredBy: 1 } : file,
  )
  const manifest = { ...found, files }
  return inputs.length === 0
    ? { treeHash: '', sizeBytes: 0, manifest, files: 0, chunks }
    : packSnapshot(manifest, chunks)
}

export interface Prepared {
  readonly note: string
  readonly snapshot: { readonly treeHash: string; readonly sizeBytes: number }
  /** Uploads the input chunks that the daemon lacks. */
  upload(site: Site): Promise<number>
}

export async function prepare(work: Work): Promise<Prepared> {
  const { user = tester } = work
  const inputs = (work.inputs ?? []).map((input) => ({ ...input, from: '/' }))
  const snapshot = await takeSnapshot(inputs, work.offered)
  const tasks = work.tasks === undefined ? undefined : parseRanges(work.tasks, { last: 999_999 })
  const document = jobDocument({
    options: {
      ...(tasks && { array: { tasks, atOnce: work.atOnce ?? 0 } }),
      cores: work.cores ?? 1,
      memoryMib: work.memoryMib ?? 64,
      walltimeSeconds: work.walltimeSeconds ?? 300,
      outputs: [...(work.outputs ?? [])],
      budget: microcredits(BigInt(work.budgetCredits ?? 10_000) * 1_000_000n),
      startWithinSeconds: work.startWithinSeconds ?? 600,
      ...work.options,
    } as JobOptions,
    fallbackName: 'test-job',
    script: work.script,
    args: [],
    inputs: snapshot,
    user: { name: user.name, publicKeyHex: toHex(user.key.publicKey) },
    nonce: toHex(randomBytes(16)),
    env: {},
  })
  const { note } = signJob(
    { ...document, ...(work.inherits && { inherits: 1 }) },
    { name: userSignerName(user.name), key: user.key },
  )
  return { note, snapshot, upload: (site) => uploadSnapshot(snapshot, site.client, noLine) }
}

export async function submit(site: Site, work: Work): Promise<string> {
  const { note, upload } = await prepare(work)
  await upload(site)
  return (await site.client.post<SubmitResponse>('/v1/jobs', note)).job
}

export function cancel(site: Site, job: string, user: User = tester): Promise<JobDetail> {
  const body = { verb: 'cancel', job, at: Date.now() }
  const { note } = seal('request', body, { name: userSignerName(user.name), key: user.key })
  return site.client.post<JobDetail>(`/v1/jobs/${job}/cancel`, note)
}

export function resultsOf(site: Site, job: string): Promise<ResultFile[]> {
  return site.client.get<ResultFile[]>(`/v1/jobs/${job}/results`)
}

/** The bytes of one result file. */
export async function resultBytes(site: Site, job: string, path: string): Promise<Buffer> {
  const parts: Uint8Array[] = []
  const bytes = site.client.bytes(`/v1/jobs/${job}/results/file`, { path })
  for await (const part of bytes) parts.push(part)
  return Buffer.concat(parts)
}

export async function logOf(
  site: Site,
  job: string,
  query: { task?: number; stream?: string; follow?: number } = {},
): Promise<string> {
  const parts: Uint8Array[] = []
  for await (const part of site.client.bytes(`/v1/jobs/${job}/log`, query)) parts.push(part)
  return Buffer.concat(parts).toString()
}

export function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}
