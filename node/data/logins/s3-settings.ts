// Determines the endpoint, region and key for an s3:// URL from the AWS_* variables and a profile,
// with the precedence of the AWS command line. A profile that the URL names also overrides the
// variables for the endpoint and region, so that one job can use several servers.
//
// Invariant: no request is sent to a metadata or sign-on service. For a role or single sign-on, the
// user's own `aws` program provides the key.

import * as v from 'valibot'
import type { Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import type { UrlOption } from '../../../protocol/scripts/options/data-options.ts'
import { splitWords } from '../../../protocol/scripts/options/script-lines.ts'
import { clock } from '../../system/clock.ts'
import { parseJson } from '../../system/decoding.ts'
import { DataError } from '../interface.ts'
import type { Environment } from '../proxy.ts'
import { emptyProfile, expandHome, readAwsProfile, type AwsProfile } from './aws-files.ts'
import { readLoginFile, runLoginProgram } from './login-sources.ts'

export type S3Secret = Extract<Secret, { kind: 's3' }>
export type S3Key = Pick<S3Secret, 'access_key_id' | 'secret_access_key' | 'session_token'>

export interface S3Settings {
  readonly region: string
  /** A URL without a trailing slash. Absent: Amazon S3. */
  readonly endpoint?: string
  /** Additional trusted certificates, in PEM format. */
  readonly certificates?: string
  readonly isRequesterPays?: boolean
  /** Absent: requests are anonymous. */
  readonly key?: S3Key | undefined
  /** The profile that provides the key. Absent if the variables do. */
  readonly keyProfile?: string
  /** The command that prints the key; `withProgramKey` runs it. */
  readonly keyCommand?: { readonly argv: readonly string[]; readonly advice?: string }
  readonly keyExpiresEpochMs?: number
  /** Why the profile, its key or the CA bundle was skipped. */
  readonly skipped?: DataError
}

export const regionPattern = /^[\w-]{1,64}$/

const keyNames = ['aws_access_key_id', 'aws_secret_access_key', 'aws_session_token']
const keyPattern = /^[ -~]{0,16384}$/
const keyText = v.pipe(v.string(), v.regex(keyPattern))
const printedKeySchema = v.object({
  Version: v.literal(1),
  AccessKeyId: v.pipe(keyText, v.nonEmpty()),
  SecretAccessKey: v.pipe(keyText, v.nonEmpty()),
  SessionToken: v.nullish(keyText),
  Expiration: v.nullish(v.string()),
})

/**
 * An unusable profile is skipped unless the URL names it, because a public bucket or a key in the
 * variables needs none.
 *
 * @throws DataError if a setting is invalid, or only one half of the key is set
 */
export function s3SettingsOf(
  env: Environment,
  option: Pick<UrlOption, 'profile' | 'payer'> = {},
): S3Settings {
  const name = option.profile ?? (env['AWS_PROFILE'] || env['AWS_DEFAULT_PROFILE'] || 'default')
  let skipped: DataError | undefined
  const orSkipped = <T>(read: () => T): T | undefined => {
    try {
      return read()
    } catch (error) {
      if (option.profile !== undefined || !(error instanceof DataError)) throw error
      skipped ??= error
      return undefined
    }
  }
  const profile = orSkipped(() => readAwsProfile(env, name)) ?? emptyProfile
  const variables = option.profile === undefined ? env : {}
  const variable = (key: string, from = variables) =>
    from[key] ? { value: from[key], source: key } : undefined
  const stored = (key: string, value = valueOf(profile, key)) =>
    value ? { value, source: `${key} in the AWS profile ${name}` } : undefined

  const region = variable('AWS_REGION') ?? variable('AWS_DEFAULT_REGION')
  const ignored =
    variable('AWS_IGNORE_CONFIGURED_ENDPOINT_URLS') ?? stored('ignore_configured_endpoint_urls')
  const endpoint =
    variable('AWS_ENDPOINT_URL_S3') ??
    variable('AWS_ENDPOINT_URL') ??
    stored('s3.endpoint_url', profile.services.get('s3.endpoint_url')) ??
    stored('endpoint_url')
  const bundle = variable('AWS_CA_BUNDLE') ?? stored('ca_bundle') ?? variable('AWS_CA_BUNDLE', env)
  const key = staticKey(
    keyNames.map((one) => one.toUpperCase()),
    (one) => variables[one],
  )
  return {
    region: regionOf(region) ?? orSkipped(() => regionOf(stored('region'))) ?? 'us-east-1',
    ...(endpoint && ignored?.value.toLowerCase() !== 'true' && { endpoint: endpointOf(endpoint) }),
    ...(bundle && orSkipped(() => ({ certificates: certificatesOf(env, bundle) }))),
    ...(option.payer && { isRequesterPays: true }),
    ...(key ? { key } : { keyProfile: name, ...orSkipped(() => profileKey(profile, name)) }),
    ...(skipped && { skipped }),
  }
}

/** Adds the key of a profile that obtains it from a program. @throws DataError */
export async function withProgramKey(settings: S3Settings, env: Environment): Promise<S3Settings> {
  if (settings.skipped && !settings.key && !settings.keyCommand) throw settings.skipped
  if (!settings.keyCommand) return settings
  const { argv, advice } = settings.keyCommand
  const fail = (problem: string): DataError =>
    new DataError(
      'denied',
      `cannot get the key of the AWS profile ${settings.keyProfile}: ` +
        `the program ${argv[0]} ${problem}${advice ? `; ${advice}` : ''}`,
    )
  // With an incomplete profile, `aws` would fall back to the key of the machine.
  const { stdout, problem } = await runLoginProgram(argv, {
    AWS_EC2_METADATA_DISABLED: 'true',
    ...env,
  })
  if (problem !== undefined) throw fail(problem)
  const parsed = v.safeParse(printedKeySchema, parseJson(stdout.trim()))
  if (!parsed.success) throw fail('printed no JSON with Version 1, AccessKeyId and SecretAccessKey')
  const { AccessKeyId, SecretAccessKey, SessionToken, Expiration } = parsed.output
  const keyExpiresEpochMs = Date.parse(Expiration ?? '')
  if (keyExpiresEpochMs <= clock.now()) throw fail('printed a key that has expired')
  const token = SessionToken ? { session_token: SessionToken } : {}
  return {
    ...settings,
    key: { access_key_id: AccessKeyId, secret_access_key: SecretAccessKey, ...token },
    ...(!Number.isNaN(keyExpiresEpochMs) && { keyExpiresEpochMs }),
  }
}

interface Setting {
  readonly value: string
  /** The variable or key, for messages. */
  readonly source: string
}

function regionOf(setting: Setting | undefined): string | undefined {
  if (!setting || regionPattern.test(setting.value)) return setting?.value
  throw new DataError('denied', `invalid ${setting.source}: '${setting.value}'`)
}

function endpointOf({ value, source }: Setting): string {
  if (/^https?:\/\/[^/?#@\s]+(\/[^?#\s]*)?$/i.test(value) && URL.canParse(value)) {
    return new URL(value).href.replace(/\/+$/, '')
  }
  throw new DataError('denied', `invalid ${source}: expected https://HOST[:PORT]`)
}

function certificatesOf(env: Environment, { value, source }: Setting): string {
  const text = readLoginFile(expandHome(env, value))
  if (/-----BEGIN (TRUSTED )?CERTIFICATE-----/.test(text)) return text
  throw new DataError('denied', `invalid ${source}: ${value} is missing or has no PEM certificate`)
}

function valueOf({ config, credentials }: AwsProfile, key: string): string | undefined {
  return credentials.get(key) || config.get(key)
}

function profileKey(profile: AwsProfile, name: string): Pick<S3Settings, 'key' | 'keyCommand'> {
  const isRole = Boolean(valueOf(profile, 'role_arn'))
  const isSignOn = ['sso_session', 'sso_start_url'].some((key) => valueOf(profile, key))
  if (isRole || isSignOn || valueOf(profile, 'login_session')) {
    const argv = ['aws', 'configure', 'export-credentials', `--profile=${name}`, '--format=process']
    const needs = isRole
      ? 'a role needs the AWS CLI 2.9 or later'
      : `sign in with 'aws ${isSignOn ? 'sso ' : ''}login --profile ${name}' (AWS CLI 2.9 or later)`
    return { keyCommand: { argv, advice: `${needs}, or use a profile with an access key` } }
  }
  const place = ` in the AWS profile ${name}`
  const key = staticKey(keyNames, (one) => profile.credentials.get(one), place)
  const command = valueOf(profile, 'credential_process')
  if (key || !command)
    return { key: key ?? staticKey(keyNames, (one) => profile.config.get(one), place) }
  const argv = splitWords(command, { comments: false })
  if (argv?.[0]) return { keyCommand: { argv } }
  throw new DataError('denied', `invalid credential_process${place}: check its quotes`)
}

function staticKey(
  names: readonly string[],
  read: (name: string) => string | undefined,
  place = '',
): S3Key | undefined {
  const invalid = names.find((name) => !keyPattern.test(read(name) ?? ''))
  if (invalid) throw new DataError('denied', `invalid ${invalid}${place}: expected printable ASCII`)
  const [id, secret, session] = names.map((name) => read(name))
  if (!id && !secret) return undefined
  if (!id || !secret) {
    throw new DataError('denied', `set both ${names[0]} and ${names[1]}${place}, or neither`)
  }
  return {
    access_key_id: id,
    secret_access_key: secret,
    ...(session && { session_token: session }),
  }
}
