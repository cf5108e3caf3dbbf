// Tests `submit` against servers with rate limits, generated responses and several S3 regions.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite, type Context } from '../../harness.ts'
import { startRange, startScriptedServer } from '../../node/data/scripted-server.ts'
import { dataBench, writeFiles } from './data-bench.ts'

const t = suite('submit with restrictive servers')
const content = Buffer.from('content')
const keyLines = 'aws_access_key_id = id\naws_secret_access_key = hidden\n'

t('[DATA-15] waits for a rate limit, and pins each of 300 queries once', async (ctx) => {
  const { origin, requests } = await startScriptedServer(ctx, (request, response, index) =>
    index >= 133 && index < 173
      ? response.writeHead(429, { 'retry-after': '60' }).end()
      : response.end(startRange(request, response, content)),
  )
  const at = await dataBench(ctx)
  const { err, secrets } = await at.submit('--array=1-300', `--in=${origin}/get?part={task}`)
  assert.match(err, `note: ${origin} limits requests; waiting 1m`)
  assert.equal([secrets.length, requests.length], [300, 340])
})

t('reports a sign-in page, and content that changes with every request', async (ctx) => {
  const { origin } = await startScriptedServer(ctx, (request, response, index) => {
    if (request.url === '/now') return response.end(String(index))
    if (request.url?.endsWith('.fa')) return response.writeHead(302, { location: '/login' }).end()
    response.setHeader('content-type', 'text/html; charset=utf-8')
    return response.end(request.url === '/login' ? startRange(request, response, content) : 'page')
  })
  const at = await dataBench(ctx)
  const { err } = await at.submit('--array=1-5', `--in=${origin}/{task}.fa`)
  assert.match(err, `warning: ${origin}/1.fa redirects to a web page (text/html)`)
  assert.match(err, 'the same applies to 2 more URLs')
  assert.match(await at.error(`--in=${origin}/generated`), '/generated is a web page')
  assert.equal((await at.submit(`--in=${origin}/generated,name=page.html`)).err, '')
  assert.match(await at.error(`--in=${origin}/now`), 'changes with every request')
})

t('each bucket has its own region, payer and key, and a listing is retried', async (ctx) => {
  const { origin } = await startScriptedServer(ctx, (request, response, index) => {
    const { pathname, searchParams: query } = new URL(request.url!, 'http://s3.example')
    const [bucket, credential] = [pathname.split('/')[1], query.get('X-Amz-Credential')]
    if (index === 0) return response.writeHead(503).end()
    if (bucket === 'far' && !credential?.includes('/eu-north-1/')) {
      return response.writeHead(301, { 'x-amz-bucket-region': 'eu-north-1' }).end()
    }
    const isUnpaid = bucket === 'paid' && query.get('x-amz-request-payer') !== 'requester'
    if (isUnpaid || (bucket === 'public' && credential)) return response.writeHead(403).end()
    if (!query.has('list-type')) return response.end(startRange(request, response, content))
    const object = '<Contents><Key>a</Key><Size>1</Size><ETag>e</ETag></Contents>'
    return response.end(`<ListBucketResult>${object}</ListBucketResult>`)
  })
  const at = await dataBench(ctx)
  const endpoint = `endpoint_url = ${origin}\n`
  writeFiles(at.env.HOME, {
    '.aws/config': `[default]\n${endpoint}${keyLines}[profile locked]\n${endpoint}credential_process = false`,
  })
  const { list, secrets, err } = await at.submit(
    '--each=s3://far/*',
    '--in=s3://paid/b,payer=requester',
    '--in=s3://public/c',
    '--in=s3://public/d,profile=locked',
  )
  const used = list.entries.map((entry) => {
    const secret = secrets.find(({ name }) => 'secret' in entry && name === entry.secret)
    return secret?.kind === 's3' && [secret.region, secret.requester_pays]
  })
  assert.equal(used, [['eu-north-1', undefined], ['us-east-1', 1], false, false])
  assert.match(err, 'note: s3://public is read anonymously')
  assert.match(await at.error('--in=s3://paid/b'), /add ,payer=requester .*AWS profile default/)
  for (const option of ['--in=s3://paid/b', '--out-to=s3://public/']) {
    assert.match(await at.error('--out=x', `${option},profile=locked`), 'the program false failed')
  }
})

/** Anyone can list both buckets, but only `public` has public objects. */
async function bucketBench(ctx: Context, config: string, variables = {}) {
  const { origin } = await startScriptedServer(ctx, (request, response) => {
    const object = '<Contents><Key>a</Key><Size>1</Size><ETag>e</ETag></Contents>'
    if (request.url!.includes('list-type'))
      return response.end(`<ListBucketResult>${object}</ListBucketResult>`)
    if (!/^\/public|X-Amz-Credential/.test(request.url!)) return response.writeHead(403).end()
    return response.end(startRange(request, response, content))
  })
  const at = await dataBench(ctx, { AWS_ENDPOINT_URL: origin, ...variables })
  writeFiles(at.env.HOME, { '.aws/config': config })
  return at
}

t('a broken profile prevents neither public inputs nor a key in the variables', async (ctx) => {
  const key = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'hidden' }
  for (const [config, variables, reason] of [
    ['[default]\nbroken', {}, 'line 2'],
    ['[default]\naws_access_key_id = id', {}, 'set both'],
    ['[default]\nregion = US East', {}, 'invalid region'],
    ['', { AWS_PROFILE: 'removed' }, 'profile not found'],
    ['', { AWS_CA_BUNDLE: '~/removed' }, 'invalid AWS_CA_BUNDLE'],
  ] as const) {
    const at = await bucketBench(ctx, config, variables)
    assert.match((await at.submit('--in=s3://public/a')).err, new RegExp(`^warning: .*${reason}`))
    assert.match(await at.error('--in=s3://lab/a'), new RegExp(`${reason}.*Nothing was submitted`))
    Object.assign(at.env, key)
    assert.equal((await at.submit('--in=s3://lab/a')).secrets.length, 1)
  }
})

t("the default profile's key is used only for inputs that need it", async (ctx) => {
  const at = await bucketBench(ctx, `[default]\n${keyLines}`)
  for (const option of ['--in=s3://public/a', '--in=s3://public/', '--each=s3://public/*']) {
    assert.equal((await at.submit(option)).secrets, [])
    assert.equal((await at.submit(option.replace('public', 'lab'))).secrets.length, 1)
  }
  const ran = join(at.env.HOME, 'ran')
  writeFiles(at.env.HOME, { '.aws/config': `[default]\ncredential_process = touch ${ran}` })
  assert.equal([(await at.submit('--in=s3://public/a')).err, existsSync(ran)], ['', false])
})
