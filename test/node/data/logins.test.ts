// Tests AWS profiles and Docker's credential helpers.

import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { findLogin } from '../../../node/data/logins/registry-login.ts'
import { s3SettingsOf, withProgramKey } from '../../../node/data/logins/s3-settings.ts'
import { parseImageReference } from '../../../node/data/registry.ts'
import { writeFiles } from '../../cli/submit/data-bench.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('logins for S3 and registries')

/** Only the files below `bin/` are in the PATH, so no installed program runs. */
function homeWith(ctx: Context, files: Record<string, string | Buffer>) {
  const HOME = ctx.tmp()
  writeFiles(HOME, files)
  for (const path of Object.keys(files)) chmodSync(join(HOME, path), 0o700)
  return { HOME, PATH: join(HOME, 'bin') }
}

const keyOf = (id: string): string => `aws_access_key_id = ${id}\naws_secret_access_key = a/b=#c\n`
const config = `# comment
[default]
region = "eu-west-1"  # comment
${keyOf('overridden')}
[profile "my lab"]
s3 =
    region = nested
Endpoint_URL: https://lab.example/
${keyOf('lab')}
[profile archive]
  endpoint_url = https://overridden.example
  services = tape
[services tape]
s3 =
  endpoint_url = https://tape.example
`

t('variables override AWS_PROFILE, and the profile of a URL overrides variables', (ctx) => {
  const windows = `\uFEFF${config.replaceAll('\n', '\r\n')}`
  for (const text of [config, windows, Buffer.from(windows, 'utf16le')]) {
    const env = homeWith(ctx, {
      '.aws/config': text,
      '.aws/credentials': `[default]\n${keyOf('own')}`,
    })
    const found = (variables = {}, option = {}) => {
      const { endpoint, region, key } = s3SettingsOf({ ...env, ...variables }, option)
      return [endpoint, region, key?.access_key_id]
    }
    const set = {
      AWS_PROFILE: 'my lab',
      AWS_ENDPOINT_URL: 'https://set.example',
      AWS_REGION: 'set',
      AWS_ACCESS_KEY_ID: 'set',
      AWS_SECRET_ACCESS_KEY: 'set',
    }
    assert.equal(found(), [undefined, 'eu-west-1', 'own'])
    assert.equal(found({ AWS_PROFILE: 'my lab' }), ['https://lab.example', 'us-east-1', 'lab'])
    assert.equal(found(set), ['https://set.example', 'set', 'set'])
    assert.equal(found(set, { profile: 'archive' }), [
      'https://tape.example',
      'us-east-1',
      undefined,
    ])
    assert.equal(s3SettingsOf(env).key?.secret_access_key, 'a/b=#c')
  }
})

t('an invalid AWS profile is reported without quoting a key', (ctx) => {
  const cases = [
    ['[lab]', /profile not found: expected \[profile lab\] in /],
    ['[profile lab]\nhidden', /config, line 2: expected KEY = VALUE$/],
    ['[profile lab]\naws_access_key_id = a', /set both .* in the AWS profile lab/],
    ['[profile lab]\nendpoint_url = lab.example', /invalid endpoint_url in the AWS profile lab/],
    ['[profile lab]\nservices = x', /no section \[services x\]/],
    ['[profile lab]\nca_bundle = ~/none', /invalid ca_bundle .* is missing/],
  ] as const
  for (const [text, error] of cases) {
    assert.throws(
      () => s3SettingsOf(homeWith(ctx, { '.aws/config': text }), { profile: 'lab' }),
      error,
    )
  }
})

t('a key comes from credential_process, or from the aws program for a role or SSO', async (ctx) => {
  const printing = (more = ''): string =>
    `#!/bin/sh\necho '{"Version":1,"AccessKeyId":"'"$1|$3"'","SecretAccessKey":"hidden"${more}}'`
  const keyFrom = async (line: string, files = {}) => {
    const env = homeWith(ctx, { '.aws/config': `[default]\n${line}`, ...files })
    return (await withProgramKey(s3SettingsOf(env), env)).key
  }
  const command = 'credential_process = vault "a b" - $HOME'
  assert.equal(await keyFrom(command, { 'bin/vault': printing(',"SessionToken":"t"') }), {
    access_key_id: 'a b|$HOME',
    secret_access_key: 'hidden',
    session_token: 't',
  })
  const errors = [
    [printing(',"Expiration":"2001-01-01T00:00:00+00:00"'), /a key that has expired$/],
    [printing(','), /printed no JSON with Version 1, AccessKeyId and SecretAccessKey$/],
    [`${printing()}; echo locked >&2; exit 1`, /the program vault failed \(locked\)$/],
  ] as const
  for (const [script, error] of errors)
    await assert.rejects(keyFrom(command, { 'bin/vault': script }), error)
  const role = await keyFrom(`role_arn = r\n${keyOf('source')}`, { 'bin/aws': printing() })
  assert.equal(role?.access_key_id, 'configure|--profile=default')
  const reporting = { 'bin/aws': printing().replace('$1|$3', '$AWS_EC2_METADATA_DISABLED') }
  assert.equal((await keyFrom('sso_session = s', reporting))?.access_key_id, 'true')
  await assert.rejects(keyFrom('sso_session = s'), /aws was not found; sign in with 'aws sso login/)
})

t('credHelpers overrides credsStore, and stored logins apply if a helper has none', async (ctx) => {
  const env = homeWith(ctx, {
    '.docker/config.json': `\uFEFF${JSON.stringify({
      credsStore: 'store',
      credHelpers: {
        'a.example': 'empty',
        'b.example': 'absent',
        'c.example': 'absent',
        'd.example': '',
        'e.example': 'empty',
      },
      auths: {
        'a.example': { auth: btoa('0:'), identitytoken: 'refresh' },
        'b.example': { username: 'ada', password: 'stored' },
      },
    })}`,
    'bin/docker-credential-store': `#!/bin/sh\nread url; echo '{"Username":"'$1'","Secret":"'$url'"}'`,
    'bin/docker-credential-empty':
      '#!/bin/sh\necho credentials not found in native keychain; exit 1',
  })
  const found = async (name: string) => {
    const login = await findLogin(env, parseImageReference(`docker://${name}/tool`))
    return login && `${login.username} ${login.password}`
  }
  assert.match((await found('lab'))!, /^get https:\/\/index\..*\/v1\/$/)
  const hosts = ['i.example:5000', 'a.example', 'b.example', 'd.example', 'e.example']
  assert.equal(await Promise.all(hosts.map(found)), [
    'get i.example:5000',
    '<token> refresh',
    'ada stored',
    undefined,
    undefined,
  ])
  await assert.rejects(found('c.example'), /^docker-credential-absent, named in .* was not found$/)
})
