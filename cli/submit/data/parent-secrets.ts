// Adds the user's S3 key to a job that inherits files from a bucket [PLACE-4]. The home deletes the
// parent's key when that job finishes, which may happen before this job is submitted [DATA-8].

import type { Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { readJob } from '../../../protocol/rules/jobs/job.ts'
import type { Context } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'

export async function withParentSecrets(
  context: Context,
  note: string,
  own: readonly Secret[],
): Promise<readonly Secret[]> {
  const { env } = context.terminal
  const job = env['AWS_ACCESS_KEY_ID'] ? readJob(note) : undefined
  if (!job?.ok || job.value.document.inherits !== 1) return own
  const secrets = [...own]
  for (const { kind, job: parent } of job.value.document.after ?? []) {
    if (kind === 'singleton') continue
    // The home reports an unknown parent when the job is submitted.
    const detail = context.client().call('GET /v1/jobs/:id', { id: parent })
    const url = (await detail.catch(() => undefined))?.uploads?.url
    if (url === undefined) continue
    const secret = await secretFor(env, url, `parent-${parent}`)
    const isKnown = secrets.some((one) => one.kind === 's3' && one.origin === secret?.origin)
    if (secret && !isKnown) secrets.push(secret)
  }
  return secrets
}

/** Returns undefined unless the URL is on the server that the AWS_* variables describe. */
async function secretFor(
  env: Context['terminal']['env'],
  url: string,
  name: string,
): Promise<Secret | undefined> {
  const { isS3Url, s3Secret, s3SettingsOf } = await import('../../../node/data/s3.ts')
  try {
    const settings = s3SettingsOf(env)
    return isS3Url(settings, url) ? s3Secret(settings, url, name) : undefined
  } catch (error) {
    throw usageFailure((error as Error).message)
  }
}
