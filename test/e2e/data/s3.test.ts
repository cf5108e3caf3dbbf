// Runs jobs that need secrets through the command line and real daemons, with a real S3 server,
// registry and file server [DATA-8] [DATA-9]. This is the only file that starts SeaweedFS.

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { openHttpClient } from '../../../node/data/client.ts'
import { s3SettingsOf } from '../../../node/data/logins/s3-settings.ts'
import { presign, s3Secret } from '../../../node/data/s3.ts'
import { operationOf, uploadFile } from '../../../node/data/upload.ts'
import type { DaemonInfo } from '../../../protocol/api/jobs.ts'
import { encodePath } from '../../../protocol/rules/jobs/data/tickets.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { startFileServer, type FileServer } from '../../real/data/file-server.ts'
import { busyboxRoot, startRegistry, type Registry } from '../../real/data/registry.ts'
import { startS3, type S3Server } from '../../real/data/s3-server.ts'
import { startTokenService, type TokenService } from '../../real/data/token-service.ts'
import { run, type Ran } from '../command.ts'
import { ended, openFederation, type Federation } from '../federation.ts'
import { logOf } from '../jobs.ts'
import { program, type Site } from '../site.ts'

const t = suite('jobs with storage credentials')
const login = { username: 'ada', password: 'registry-password-7f3a' }
const bearer = 'bearer-token-91c4'
const signature = 'query-signature-3be8'
let federation: Federation
let home: Site
let s3: S3Server
let files: FileServer
let tokens: TokenService
let registry: Registry
let directory = ''

t.before(async (ctx) => {
  directory = ctx.tmp()
  const starting = startS3(ctx)
  files = await startFileServer(ctx, {
    directives: [
      `location /token/ { if ($http_authorization != "Bearer ${bearer}") { return 401; } }`,
      `location /query/ { if ($arg_sig != "${signature}") { return 403; } }`,
    ],
  })
  tokens = await startTokenService(ctx, login)
  registry = await startRegistry(ctx, undefined, tokens)
  s3 = await starting
  const from = [s3, files, tokens, registry].map(({ origin }) => origin)
  federation = await openFederation(ctx, {
    sites: [{ name: 'a.example' }, { name: 'b.example' }],
    set: {
      'data.allow': JSON.stringify(from),
      'scheduler.sandbox': '"bubblewrap"',
      'tariff.core_hour': '"1 cr"',
    },
  })
  home = federation.site('a.example')
})

/** Runs a command at the home, as a user with the S3 key. */
function gridnode([name = '', ...words]: readonly string[], env = {}): Promise<Ran> {
  const user = { HOME: directory, GRIDNODE_USER: 'ada', GRIDNODE_USER_KEY: join(directory, 'key') }
  const options = { env: { ...user, ...s3.env, ...env }, cwd: directory }
  return run(program, [name, '--dir', home.directory, ...words], options)
}

let scripts = 0

function trySubmit(script: string, options: readonly string[], env = {}): Promise<Ran> {
  const name = `job-${scripts++}.sh`
  writeFileSync(join(directory, name), `#!/bin/sh\n#SBATCH --export=ALL\nset -e\n${script}\n`)
  return gridnode(['submit', '--json', '--memory=64MiB', '--walltime=5m', ...options, name], env)
}

async function submit(script: string, options: readonly string[], env = {}): Promise<string> {
  const { code, out, err } = await trySubmit(script, options, env)
  assert.equal(code, 0, err)
  return (JSON.parse(out) as { job: string }).job
}

async function outputOf(job: string, task = 0): Promise<string> {
  const detail = await ended(home, job)
  assert.equal(detail.state, 'done', JSON.stringify(detail))
  return await logOf(home, job, { task })
}

/** Returns the files and logs of the sites that contain a secret or a ticket. */
function leaks(sites: readonly Site[] = federation.sites): string[] {
  const secrets = [
    s3.env['AWS_SECRET_ACCESS_KEY']!,
    tokens.identityToken,
    'X-Amz-Signature',
    bearer,
    signature,
    login.password,
    ...tokens.issued.map(({ token }) => token.slice(-40)),
  ]
  const leaksIn = (content: Buffer | string): boolean =>
    secrets.some((one) => content.includes(one))
  return sites.flatMap((site) => [
    ...(leaksIn(site.log()) ? [`the log of ${site.name}`] : []),
    ...readdirSync(site.directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name))
      .filter((path) => leaksIn(readFileSync(path))),
  ])
}

/** Repeats the scan if a daemon deletes a file during it. */
function assertLeaks(expected: readonly string[]): Promise<unknown> {
  return eventually(() => (assert.equal(leaks(), expected), true), { what: 'no secret has leaked' })
}

t(
  'tasks read S3 objects with unusual names, and URLs that need a token or a query string',
  async () => {
    const names = ['a b.txt', 'c+d%20.txt', "é&'<x>.txt"]
    for (const name of names) await s3.request('PUT', encodePath(`lab/run/${name}`), `${name}\n`)
    await s3.request('PUT', 'lab/empty', '')
    for (const name of ['token', 'query']) {
      mkdirSync(join(files.root, name))
      writeFileSync(join(files.root, name, name), `${name}\n`)
    }
    const job = await submit(
      'cat "$GRIDNODE_INPUT" empty token query; env >&2',
      [
        '--sites=b.example',
        '--hold',
        '--each=s3://lab/run/*.txt',
        '--in=s3://lab/empty',
        `--in=${files.origin}/token/token,token=MY_TOKEN`,
        `--in=${files.origin}/query/query?sig=${signature}`,
      ],
      { MY_TOKEN: bearer },
    )
    await assertLeaks([join(home.directory, 'secrets', job)])
    await home.kill()
    await home.start()
    await gridnode(['release', job])
    for (const [task, name] of names.entries()) {
      assert.equal(await outputOf(job, task), `${name}\ntoken\nquery\n`)
    }
    await assertLeaks([])
  },
)

t(
  'a job that runs at its home reads S3 inputs, but cannot read the stored credentials',
  async () => {
    await s3.request('PUT', 'lab/own', 'own\n')
    const script = `cat own; cat ${home.directory}/secrets/* 2>/dev/null || echo hidden`
    const job = await submit(script, ['--sites=a.example', '--in=s3://lab/own'])
    assert.equal(await outputOf(job), 'own\nhidden\n')
  },
)

t(
  "a dependent job needs the user's S3 key to read the uploads of a parent that has finished",
  async () => {
    const options = ['--sites=a.example', '--out=result', '--out-to=s3://lab/finished/']
    const parent = await submit('echo first >result', options)
    await outputOf(parent)
    const after = ['--sites=b.example', `--after=afterok:${parent}`]
    const anonymous = { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' }
    assert.match((await trySubmit('true', after, anonymous)).err, /credentials were deleted/)
    assert.equal(await outputOf(await submit('cat result', after)), 'first\n')
  },
)

t(
  'a backup contains no credentials, and a job whose credentials are lost fails with a clear message',
  async () => {
    await s3.request('PUT', 'lab/own', 'own\n')
    const job = await submit('true', ['--sites=b.example', '--hold', '--in=s3://lab/own'])
    const backup = join(directory, 'backup')
    assert.equal((await gridnode(['backup', backup])).code, 0)
    assert.equal(leaks([{ ...home, directory: backup }]), [])
    rmSync(join(home.directory, 'secrets', job))
    await gridnode(['release', job])
    assert.equal((await ended(home, job)).state, 'failed')
    const { out } = await gridnode(['status', job])
    assert.match(out, /no\s+longer\s+has\s+the\s+credentials/)
  },
)

t('a wrong S3 access key, object or bucket is reported before the job is submitted', async () => {
  const errorOf = async (url: string, env = {}): Promise<string> => {
    const { code, err } = await trySubmit('true', [`--in=${url}`], env)
    assert.ok(code !== 0)
    return err
  }
  const anonymous = { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' }
  assert.match(await errorOf('s3://lab/own', { AWS_SECRET_ACCESS_KEY: 'x' }), /does not match/)
  assert.match(await errorOf('s3://lab/own', anonymous), /403 Forbidden; set AWS_ACCESS_KEY_ID/)
  assert.match(await errorOf('s3://lab/none'), /s3:\/\/lab\/none: 404 Not Found/)
})

t('public and private images come from a registry with a token service', async (ctx) => {
  const env = { APPTAINER_DOCKER_USERNAME: 'ada', APPTAINER_DOCKER_PASSWORD: login.password }
  for (const name of ['public', 'private']) {
    const image = registry.push(busyboxRoot(ctx, { name }), `${name}/tool:1`)
    const job = await submit('cat /name', ['--sites=b.example', `--image=${image}`], env)
    assert.equal(await outputOf(job), name)
    assert.ok(!existsSync(join(home.directory, 'secrets', job)))
  }
  await assertLeaks([])
})

t('a job uses an identity token for its image and an AWS profile for its input', async (ctx) => {
  const [DOCKER_CONFIG, AWS_CONFIG_FILE] = [ctx.tmp(), join(ctx.tmp(), 'config')]
  const auths = { [registry.host]: { identitytoken: tokens.identityToken } }
  writeFileSync(join(DOCKER_CONFIG, 'config.json'), JSON.stringify({ auths }))
  const keys = Object.entries(s3.env).map((pair) => pair.join(' = '))
  writeFileSync(
    AWS_CONFIG_FILE,
    ['[profile lab]', `endpoint_url = ${s3.origin}`, ...keys].join('\n'),
  )
  await s3.request('PUT', 'lab/samples/s1/reads.fq', 'ACGT')
  const options = [
    '--sites=b.example',
    `--image=${registry.push(busyboxRoot(ctx), 'private/identity:1')}`,
    '--each=s3://lab/samples/*/reads.fq,profile=lab,payer=requester',
  ]
  const env = { DOCKER_CONFIG, AWS_CONFIG_FILE, AWS_SECRET_ACCESS_KEY: 'wrong' }
  const job = await submit('echo $GRIDNODE_INPUT; cat $GRIDNODE_INPUT', options, env)
  assert.equal(await outputOf(job), 's1/reads.fq\nACGT')
  await assertLeaks([])
})

/** Returns the size of all chunks that have passed through the home. */
function spoolBytes(): number {
  return readdirSync(join(home.directory, 'chunks'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => statSync(join(parentPath, name), { throwIfNoEntry: false }))
    .reduce((sum, stats) => sum + (stats?.size ?? 0), 0)
}

async function fetchedBytes(site: string): Promise<number> {
  const { counters } = await federation.site(site).client.get<DaemonInfo>('/v1/info')
  return counters['data_bytes_fetched'] ?? 0
}

t(
  'jobs chained by --out-to and --after pass their data without going through the home [PLACE-4]',
  async () => {
    await s3.request('PUT', 'lab/empty', '')
    const [before, fetched] = [spoolBytes(), await fetchedBytes('b.example')]
    const first = await submit(
      'mkdir d; head -c 40M /dev/urandom >d/big; echo 1 >"d/a b"; sha256sum d/big',
      ['--sites=b.example', '--hold', '--out=d', '--out-to=s3://lab/step1/'],
    )
    const withoutKey = { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' }
    const second = await submit(
      'sha256sum d/big; echo $GRIDNODE_SITE; echo 2 >two',
      [`--after=afterok:${first}`, '--place=remote', '--out=**'],
      withoutKey,
    )
    const third = await submit('sha256sum d/big; cat "d/a b" two empty', [
      `--after=afterok:${second}`,
      '--sites=a.example',
      '--in=s3://lab/empty',
    ])
    await gridnode(['release', first])
    const sum = await outputOf(first)
    assert.equal(await outputOf(second), `${sum}b.example\n`)
    assert.equal(await outputOf(third), `${sum}1\n2\n`)
    assert.equal(await fetchedBytes('b.example'), fetched)
    assert.ok(spoolBytes() - before < 2 ** 20)
    const where = `2 files, 40 MiB, uploaded to ${s3.origin}/lab/step1/`
    for (const command of ['status', 'fetch']) {
      const { out } = await gridnode([command, first])
      assert.ok(out.includes(where), out)
    }
    await assertLeaks([])
  },
)

t(
  'each array task uploads to its own directory, and files that fail to upload return to the home',
  async () => {
    const script = 'echo $GRIDNODE_TASK_ID >a.csv; echo b >b.txt'
    const options = ['--sites=b.example', '--array=3-5', '--out=*.csv', '--out=*.txt']
    const uploaded = await submit(
      script,
      [...options, `--out-to=${files.origin}/token/out/,token=T`],
      { T: bearer },
    )
    const rejected = await submit(script, [...options, `--out-to=${files.origin}/query/out/`])
    for (const job of [uploaded, rejected]) await outputOf(job, 3)
    assert.equal(readFileSync(join(files.root, 'token/out/4/a.csv'), 'utf8'), '4\n')
    const listed = await gridnode(['fetch', '--list', `${uploaded}[5]`, '--only=*.txt'])
    assert.match(listed.out, /^SIZE.*\n.*\/token\/out\/5\/b\.txt\n$/)
    const fetched = await gridnode([
      'fetch',
      `${rejected}[4-5]`,
      'some',
      '--only=*.csv',
      '--only=x',
    ])
    assert.equal(
      readdirSync(join(directory, 'some'), { recursive: true, encoding: 'utf8' }).toSorted(),
      ['4', '4/a.csv', '5', '5/a.csv'],
    )
    assert.match(
      fetched.err,
      /and 2 more: the upload to .*403\s+Forbidden.*--only 'x' matches no result/s,
    )
    assert.equal(fetched.code, 1)
  },
)

t(
  'a large file is uploaded to S3 in parts, and a failed upload leaves no parts behind',
  async (ctx) => {
    const client = openHttpClient({ policy: () => ({ from: [s3.origin], never: [] }) })
    ctx.after(() => client.close())
    const url = `${s3.origin}/lab/parts`
    const secret = s3Secret(s3SettingsOf(s3.env), url, 's3')!
    const partBytes = 5 * 2 ** 20
    const content = Buffer.alloc(2 * partBytes + 1, 'a pattern of 23 letters')
    const upload = (readableBytes: number): Promise<void> =>
      uploadFile({
        client,
        origin: s3.origin,
        sizeBytes: content.length,
        async *read({ offset, sizeBytes }) {
          if (offset >= readableBytes) throw new Error('unreadable')
          yield content.subarray(offset, offset + sizeBytes)
        },
        ticketFor: (operation) => async () => {
          const request = { ...operationOf(operation)!, url }
          return { url: presign(secret, request, Date.now()), headers: {} }
        },
        limits: { singleBytesMax: partBytes, partBytesMin: partBytes, retryMs: 10 },
        signal: ctx.signal,
      })
    await upload(content.length)
    assert.match(await upload(partBytes).then(String, String), /unreadable/)
    const stored = await s3.request('GET', 'lab/parts')
    assert.match(stored.headers.get('etag') ?? '', /-3"$/)
    assert.ok(content.equals(Buffer.from(await stored.arrayBuffer())))
    const pending = await (await s3.request('GET', 'lab?uploads')).text()
    assert.ok(
      pending.includes('ListMultipartUploadsResult') && !pending.includes('<Upload>'),
      pending,
    )
  },
)
