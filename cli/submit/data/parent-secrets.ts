// Adds the user's S3 key to a job that inherits files from a bucket [PLACE-4]. The home deletes the
// parent's key when that job finishes, which may happen before this job is submitted [DATA-8].

import { existsSync } from 'node:fs'
import type { Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { readJob } from '../../../protocol/rules/jobs/job.ts'
import type { Context } from '../../base/command.ts'
import { messageOf } from '../../base/failure.ts'
import { printNote } from '../notes.ts'

const keyVariables = ['AWS_ACCESS_KEY_ID', 'AWS_CONFIG_FILE', 'AWS_SHARED_CREDENTIALS_FILE']

export async function withParentSecrets(
  context: Context,
  note: string,
  own: readonly Secret[],
): Promise<readonly Secret[]> {
  const { env } = context.terminal
  const mayHaveKey = keyVariables.some((name) => env[name]) || existsSync(`${env['HOME']}/.aws`)
  const job = mayHaveKey ? readJob(note) : undefined
  if (!job?.ok || job.value.document.inherits !== 1) return own
  const secrets = [...own]
  for (const { kind, job: parent } of job.value.document.after ?? []) {
    if (kind === 'singleton') continue
    // The home reports an unknown parent when the job is submitted.
    const detail = context.client().call('GET /v1/jobs/:id', { id: parent })
    const url = (await detail.catch(() => undefined))?.uploads?.url
    if (url === undefined) continue
    const origin = URL.parse(url)?.origin
    if (secrets.some((one) => one.kind === 's3' && one.origin === origin)) continue
    try {
      const secret = await secretFor(env, url, `parent-${parent}`)
      if (secret) secrets.push(secret)
    } catch (error) {
      // The home rejects the job if it no longer has the parent's key.
      await printNote(context.terminal, `warning: ${messageOf(error)}`)
      break
    }
  }
  return secrets
}

/** Returns undefined unless the URL is on the server of the AWS_* variables or the current profile. */
async function secretFor(
  env: Context['terminal']['env'],
  url: string,
  name: string,
): Promise<Secret | undefined> {
  const { s3RegionOf, s3Secret } = await import('../../../node/data/s3.ts')
  const { s3SettingsOf, withProgramKey } = await import('../../../node/data/logins/s3-settings.ts')
  const settings = s3SettingsOf(env)
  const region = s3RegionOf(settings, url)
  if (region === undefined) return undefined
  return s3Secret(await withProgramKey({ ...settings, region }, env), url, name)
}
