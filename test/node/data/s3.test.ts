// Tests S3 URLs, signatures and listings. test/e2e/data/s3.test.ts uses a real server.

import { Readable } from 'node:stream'
import type { HttpClient } from '../../../node/data/interface.ts'
import { s3SettingsOf } from '../../../node/data/logins/s3-settings.ts'
import { listS3, parseS3Url, presign, s3HttpUrl, statS3 } from '../../../node/data/s3.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('S3 client')
const signal = new AbortController().signal
const prefix = { bucket: 'lab', key: 'a' }

function responding(respond: (url: URL) => string, status = 200, headers = {}): HttpClient {
  return {
    close() {},
    request: async ({ url }) => ({
      status,
      headers,
      body: Readable.from([Buffer.from(respond(new URL(url)))]),
    }),
  }
}

t('a URL has the bucket in its host or its path, and an encoded key', () => {
  const url = (text: string, env = {}): string => s3HttpUrl(s3SettingsOf(env), parseS3Url(text))
  assert.equal(
    url('s3://lab/a b+%20é?#', { AWS_REGION: 'eu-west-1' }),
    'https://lab.s3.eu-west-1.amazonaws.com/a%20b%2B%2520%C3%A9%3F%23',
  )
  assert.equal(url('s3://lab.x/a/'), 'https://s3.us-east-1.amazonaws.com/lab.x/a/')
  assert.equal(
    url('s3://lab', { AWS_ENDPOINT_URL: 'http://s3.example:80/' }),
    'http://s3.example/lab/',
  )
  assert.throws(() => url('s3://lab/a/../b'), /unsupported/)
  assert.throws(() => s3SettingsOf({ AWS_ACCESS_KEY_ID: 'a' }), /set both/)
})

t('a signature covers the method and the object, and lasts 15 minutes', () => {
  const key = { access_key_id: 'id', secret_access_key: 'hidden', region: 'r' }
  const sign = (method: string, path: string) =>
    new URL(presign(key, { method, url: `https://s3.example/${path}` }, 0)).searchParams
  const all = [sign('GET', 'a'), sign('PUT', 'a'), sign('GET', 'b')]
  assert.equal(new Set(all.map((query) => query.get('X-Amz-Signature'))).size, 3)
  assert.equal(all[0]!.get('X-Amz-Expires'), '900')
})

t('a listing reads all pages, decodes XML entities and skips directory markers', async () => {
  const page = (key: string, rest = ''): string =>
    `<ListBucketResult>${rest}<Contents><Key>a/</Key></Contents><Contents><Key>${key}</Key>` +
    '<ETag>&#34;e&quot;</ETag><Size>3</Size></Contents></ListBucketResult>'
  const more =
    '<IsTruncated>true</IsTruncated><NextContinuationToken>+&amp;</NextContinuationToken>'
  const list = async (client: HttpClient) => {
    const all = []
    for await (const one of listS3({ client, settings: s3SettingsOf({}), signal }, prefix))
      all.push(one)
    return all
  }
  const objects = await list(
    responding(({ searchParams }) =>
      searchParams.get('continuation-token') === '+&' ? page('a&#xE9;') : page('a&amp;lt;', more),
    ),
  )
  assert.equal(
    objects.map(({ key, etag }) => key + etag),
    ['a&lt;"e"', 'aé"e"'],
  )
  assert.match(
    (await list(responding(() => page('a', more))).catch(String)) as string,
    /invalid listing/,
  )
})

t('the error for a wrong region names the correct region', async () => {
  const client = responding(() => '', 301, { 'x-amz-bucket-region': 'eu-west-1' })
  const error = await statS3({ client, settings: s3SettingsOf({}), signal }, prefix).catch(String)
  assert.match(error as string, /s3:\/\/lab\/a: 301 .* set AWS_REGION=eu-west-1$/)
})
