// Stores the secrets of open jobs, in one file per job [DATA-8].
//
// Invariants: a file is durable before its job is. It is deleted when the job finishes or is
// rejected, or at the next start after a crash. No error message contains any of its content.

import { mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { JobId } from '../../protocol/base/ids.ts'
import { list, optional, record, shaped, text, type Shaped } from '../../protocol/base/shape.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { plainUrl } from '../../protocol/rules/jobs/data/data-list.ts'
import { secretShape, secretsShape } from '../../protocol/rules/jobs/data/secrets.ts'
import type { SignedJob } from '../../protocol/rules/jobs/job.ts'
import { privateVariablesBytesMax } from '../../protocol/rules/jobs/users/as-owner.ts'
import { get } from '../loop/tables.ts'
import { parseJson } from '../system/decoding.ts'
import { codeOf } from '../system/failure.ts'
import { replaceFile, syncDirectory } from '../system/files.ts'
import type { Logger } from '../system/logger.ts'

const secretsDirectory = 'secrets'
export const inheritedSecretsMax = 1_024
/** The files share a file system with the database. */
const bytesPerUserMax = 64 * 2 ** 20

const fileShape = record({
  /** The full hash of the job, because another job could have the same short id. */
  sid: text(),
  own: secretsShape,
  /** Copies of the secrets with which the job's ancestors upload below these URLs. */
  inherited: list(record({ url: plainUrl, secret: secretShape }), { max: inheritedSecretsMax }),
  /** [OWNER-3] */
  variables: optional(text({ bytesMax: privateVariablesBytesMax })),
})
export type JobSecrets = Omit<Shaped<typeof fileShape>, 'sid'>

export interface SecretFiles {
  /** Returns undefined if the job is unknown or has no valid file. */
  read(job: JobId): JobSecrets | undefined
  /** Returns the jobs that have a file. */
  jobs(): Iterable<JobId>
  /** Returns why the user cannot store these secrets as well, or undefined. */
  checkCapacity(user: string, secrets: JobSecrets): string | undefined
  /**
   * Stores the secrets and calls `submit`, then deletes them unless the job is open. The secrets of
   * an existing job are never replaced, because anyone who has seen a job can submit it again.
   */
  store<T>(
    job: Pick<SignedJob, 'id' | 'sid' | 'document'>,
    secrets: JobSecrets,
    submit: () => Promise<T>,
  ): Promise<T>
  /** Deletes the file unless the job is open or is being submitted. */
  release(job: JobId): void
}

export function openSecretFiles(parts: {
  readonly directory: string
  readonly tables: Tables
  readonly logger: Logger
}): SecretFiles {
  const { tables, logger } = parts
  const directory = join(parts.directory, secretsDirectory)
  const stored = new Map(
    namesIn(directory).map((name) => {
      const user = get(tables, 'jobs', name)?.user
      return [name as JobId, { user, bytes: statSync(join(directory, name)).size }]
    }),
  )
  const submitting = new Map<JobId, number>()
  const release = (job: JobId): void => {
    const state = get(tables, 'jobs', job)?.state.kind ?? 'ended'
    if (!stored.has(job) || submitting.has(job) || state !== 'ended') return
    try {
      rmSync(join(directory, job), { force: true })
      stored.delete(job)
    } catch (error) {
      logger.error("cannot delete a job's secrets", { job, error: codeOf(error) })
    }
  }
  // This also deletes the temporary files of interrupted writes.
  for (const name of stored.keys()) release(name)
  return {
    release,
    jobs: () => stored.keys(),
    checkCapacity(user, secrets) {
      if (isEmpty(secrets)) return undefined
      let bytes = JSON.stringify(secrets).length
      for (const file of stored.values()) if (file.user === user) bytes += file.bytes
      return bytes <= bytesPerUserMax
        ? undefined
        : `the credentials of the open jobs of ${user} would exceed ` +
            `${formatBytes(bytesPerUserMax)}; wait for some of these jobs to finish`
    },
    read(job) {
      if (!stored.has(job)) return undefined
      const file = shaped(fileShape, parseJson(contentOf(join(directory, job))))
      return file.ok && file.value.sid === get(tables, 'jobs', job)?.sid ? file.value : undefined
    },
    async store({ id, sid, document }, secrets, submit) {
      if (isEmpty(secrets)) return await submit()
      if (!submitting.has(id) && !get(tables, 'jobs', id)) {
        if (mkdirSync(directory, { recursive: true, mode: 0o700 })) syncDirectory(parts.directory)
        const content = JSON.stringify({ sid, ...secrets })
        replaceFile(join(directory, id), content, 0o600)
        stored.set(id, { user: document.user, bytes: content.length })
      }
      submitting.set(id, (submitting.get(id) ?? 0) + 1)
      try {
        return await submit()
      } finally {
        const others = submitting.get(id)! - 1
        if (others > 0) submitting.set(id, others)
        else submitting.delete(id)
        release(id)
      }
    },
  }
}

function isEmpty({ own, inherited, variables }: JobSecrets): boolean {
  return own.length + inherited.length === 0 && !variables
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory)
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return []
    throw error
  }
}

function contentOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return ''
    throw error
  }
}
