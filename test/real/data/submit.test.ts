// Tests how `submit` pins URLs, lists buckets and resolves images, against real servers.
//

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { resolveDraftData } from '../../../node/api/submit/draft-data.ts'
import { sourceLookups } from '../../../node/data/lookups.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { localImagePath, type DataEntry } from '../../../protocol/rules/jobs/data/data-list.ts'
import { dataBench, writeFiles } from '../../cli/submit/data-bench.ts'
import { assert, suite } from '../../harness.ts'
import { startFileServer } from './file-server.ts'
import { busyboxRoot, startRegistry } from './registry.ts'
import { startS3 } from './s3-server.ts'
import { programPath, runProgram } from './service.ts'

const remote = suite('submit with remote data')

const hashOf = (text: string): string => sha256Hex(Buffer.from(text))
const sourcesOf = (entries: readonly DataEntry[]) => entries.filter((one) => one.kind === 'source')

remote('[DATA-1] pins the content of an input URL by its ETag, date or checksum', async (ctx) => {
  const mirror = await startFileServer(ctx)
  const web = await startFileServer(ctx, {
    directives: [
      'location /whole/ { max_ranges 0; }',
      `location /weak/ { etag off; add_header ETag 'W/"1"'; }`,
      'location = /generated { return 200 "abc"; }',
      'location = /busy { return 503; }',
      'location /stream/ { ssi on; ssi_types *; }',
      `location = /moved { return 302 ${mirror.origin}/there; }`,
    ],
  })
  const files = ['ref.fa', 'a b,c=d', 'whole/x', 'weak/y', 'stream/z']
  writeFiles(web.root, {
    ...Object.fromEntries(files.map((name) => [name, '0123456789'])),
    empty: '',
  })
  writeFiles(mirror.root, { there: 'there' })
  const at = await dataBench(ctx)
  const urls = [
    'ref.fa',
    'a%20b,c=d',
    'whole/x',
    'weak/y',
    'empty',
    'moved',
    `generated,sha256=${hashOf('abc')}`,
    `ref.fa,bytes=2-4,name=parts/p,sha256=${hashOf('234')}`,
  ]
  const { list, document, out } = await at.submit(...urls.map((url) => `--in=${web.origin}/${url}`))
  assert.equal(
    sourcesOf(list.entries).map((one) => [
      one.path,
      one.size_bytes,
      one.offset,
      ['sha256', 'etag', 'last_modified'].filter((pin) => pin in one).join(),
    ]),
    [
      ['ref.fa', 10, undefined, 'etag'],
      ['a b,c=d', 10, undefined, 'etag'],
      ['x', 10, undefined, 'etag'],
      ['y', 10, undefined, 'last_modified'],
      ['empty', 0, undefined, 'etag'],
      ['moved', 5, undefined, 'etag'],
      ['generated', 3, undefined, 'sha256'],
      ['parts/p', 3, 2, 'sha256'],
    ],
  )
  assert.equal(document.data?.origins, [web.origin, mirror.origin].toSorted())
  assert.equal([document.data?.common_bytes, document.data?.source_bytes], [51, 51])
  assert.match(out, /^1 task; 51 B of inputs\njob \w+ submitted: .*\n$/)

  const unreported = { generated: 'abc', 'stream/z': '0123456789', 'stream/z,bytes=0-1': '01' }
  for (const [url, text] of Object.entries(unreported)) {
    const [source] = sourcesOf((await at.submit(`--in=${web.origin}/${url}`)).list.entries)
    assert.equal([source?.size_bytes, source?.sha256], [text.length, hashOf(text)])
  }

  const errors = {
    missing: '/missing: 404 Not Found. Nothing was submitted.',
    'ref.fa=x': '404 Not Found (the options of a URL are ,name=',
    busy: '/busy: 503 Service Unavailable.',
    [`stream/z,sha256=${hashOf('x')}`]: 'has the SHA-256',
    'stream/z,bytes=0-10': 'has 10 bytes, so bytes=0-10 exceeds it',
    [`ref.fa,sha256=${hashOf('x')}`]: `has the SHA-256 ${hashOf('0123456789')}, not ${hashOf('x')}`,
    'ref.fa,bytes=5-10': 'has 10 bytes, so bytes=5-10 exceeds it',
    'ref.fa,bytes=50-60': 'has 10 bytes, so bytes=50-60 exceeds it',
    'whole/x,bytes=5-6': 'does not support ranges',
    'ref.fa,name=../up': "has a '..' component",
    'ref.fa,token=UNSET': 'token=UNSET: the environment variable is not set',
  }
  for (const [url, text] of Object.entries(errors)) {
    assert.match(await at.error('--in', `${web.origin}/${url}`), text)
  }
  writeFiles(at.cwd, { 'ref.fa': 'local' })
  assert.match(
    await at.error('--in=ref.fa', `--in=${web.origin}/ref.fa`),
    "two inputs have the name 'ref.fa'",
  )

  writeFiles(web.root, { 'part-1': 'a', 'part-3': 'ccc' })
  const part = `--in=${web.origin}/part-{task},name=part`
  const array = await at.submit('--array=1,3', part)
  assert.equal(
    sourcesOf(array.list.entries).map(({ path, task, size_bytes }) => [path, task, size_bytes]),
    [
      ['part', 1, 1],
      ['part', 3, 3],
    ],
  )
  assert.match(array.out, '2 tasks; up to 3 B per task')
  assert.match(
    await at.error('--array=1-5', part),
    `task 2 has no input ${web.origin}/part-2 (inputs of 2 more tasks`,
  )
})

remote(
  '[DATA-8] sends URL tokens and query strings apart from the job, and notes that the host receives them',
  async (ctx) => {
    const web = await startFileServer(ctx, {
      directives: [
        'location = /private { if ($http_authorization != "Bearer opensesame") { return 401; } }',
        'location = /signed { if ($arg_sig != "abc==") { return 403; } }',
      ],
    })
    writeFiles(web.root, { private: 'p', signed: 's' })
    const at = await dataBench(ctx, {
      LAB: 'opensesame',
      COLOR: 'blue',
      LINK: 'x?v=7',
      AWS_SECRET_ACCESS_KEY: 'k',
    })
    const lines = [
      '#SBATCH --export=ALL',
      `#GRID --in ${web.origin}/private,token=LAB`,
      `#GRID --out x --out-to ${web.origin}/up/?v=7`,
    ]
    writeFiles(at.cwd, { 'job.sh': ['#!/bin/sh', ...lines, 'cat private'].join('\n') })
    const ran = await at.command('submit', 'job.sh')
    assert.match(
      ran.err,
      `note: the token in LAB is passed unchanged to the site that runs the job`,
    )
    const { document, secrets, job } = at.received()
    assert.equal(secrets, [
      { kind: 'token', name: 'secret-0', origin: web.origin, token: 'opensesame' },
      { kind: 'query', name: 'secret-1', origin: web.origin, query: 'v=7' },
    ])
    assert.equal(
      ['COLOR', 'LAB', 'LINK', 'AWS_SECRET_ACCESS_KEY'].map((name) =>
        document.environment.some((one) => one.name === name),
      ),
      [true, false, false, false],
    )
    assert.ok(!(job + ran.out + ran.err).includes('opensesame'))

    const signed = await at.submit('--in', `${web.origin}/signed?sig=abc==`)
    assert.equal(signed.secrets, [
      { kind: 'query', name: 'secret-0', origin: web.origin, query: 'sig=abc==' },
    ])
    assert.ok(!(signed.job + JSON.stringify(signed.list) + signed.err).includes('abc=='))
    assert.match(
      await at.error('--in', `${web.origin}/signed?sig=wrong`),
      '/signed: 403 Forbidden.',
    )

    writeFiles(at.cwd, { 'job.sh': `#!/bin/sh\n#GRID --in ${web.origin}/signed?sig=abc==\ntrue` })
    const explained = await at.command('explain', 'job.sh')
    assert.match(explained.err, /warning: the query of .*signed\?\.\.\. is part of the script/)
    assert.match(explained.out, /signed +all +1 B +ETag "/)

    writeFiles(at.cwd, { 'job.sh': `#!/bin/sh\n#GRID --in ${web.origin}/leak,token=LAB\ntrue` })
    const untrusted = await at.command('explain', 'job.sh')
    assert.match(untrusted.err, 'the script would send the variable LAB')
    assert.equal([untrusted.code, web.requests().filter(({ path }) => path === '/leak')], [0, []])
  },
)

remote(
  'expands S3 directories and patterns into inputs, and checks the output bucket',
  async (ctx) => {
    const s3 = await startS3(ctx)
    const keys = [
      'run7/b.fq',
      'run7/B.fq',
      'run7/a+ü.fq',
      'run7/d.fq/inner',
      'run7/x.txt',
      'run70/c.fq',
    ]
    for (const key of keys)
      await s3.request('PUT', `lab/${key.split('/').map(encodeURIComponent).join('/')}`, key)
    const at = await dataBench(ctx, s3.env)
    const { list, document, secrets } = await at.submit(
      '--each=s3://lab/run7/*.fq',
      '--in=s3://lab/run70/',
      '--out=*.bam',
      '--out-to=s3://lab/aligned/',
      `--in=s3://lab/run7/x.txt,bytes=0-3,sha256=${hashOf('run7')}`,
    )
    assert.equal(list.each, ['B.fq', 'a+ü.fq', 'b.fq', 'd.fq'])
    assert.equal(list.entries.map(({ path, task }) => `${task} ${path}`).slice(3), [
      '3 d.fq/inner',
      'undefined run70/c.fq',
      'undefined x.txt',
    ])
    assert.equal([document.tasks, document.array, document.data?.origins], ['0-3', 1, [s3.origin]])
    assert.equal(document.data?.out_to, { url: `${s3.origin}/lab/aligned/`, secret: 's3-secret-0' })
    assert.equal(
      secrets.map(({ kind }) => kind),
      ['s3'],
    )
    assert.match(
      await at.error('--each=s3://lab/run7/*.bam'),
      'nothing matches s3://lab/run7/*.bam',
    )
    assert.match(await at.error('--in=s3://lab/none/'), 'contains no objects')
    assert.equal((await at.submit('--each=s3://lab/run*/?.fq')).list.each, [
      'run7/B.fq',
      'run7/b.fq',
      'run7/d.fq',
      'run70/c.fq',
    ])
    assert.equal((await at.submit('--in=s3://lab/run70')).list.entries[0]?.path, 'run70/c.fq')

    const secure = await startFileServer(ctx, { tls: true })
    writeFiles(secure.root, { 'archive/ref.fa': 'ACGT' })
    const endpoint = `endpoint_url = ${secure.origin}\n`
    writeFiles(at.env.HOME, {
      '.aws/config': `[profile plain]\n${endpoint}[profile own]\n${endpoint}ca_bundle = ${secure.certificate}`,
    })
    const input = '--in=s3://archive/ref.fa,profile='
    const both = await at.submit(`${input}own`, '--out=x', '--out-to=s3://lab/out/')
    assert.equal(both.document.data?.origins, [s3.origin, secure.origin])
    assert.equal(
      both.secrets.map(({ origin }) => origin),
      [s3.origin],
    )
    assert.match(await at.error(`${input}plain`), 'cannot verify the TLS certificate')
    const wrong = await dataBench(ctx, { ...s3.env, AWS_SECRET_ACCESS_KEY: 'wrong' })
    assert.match(
      await wrong.error('--in=s3://lab/run7/b.fq'),
      /403 Forbidden.*Nothing was submitted/,
    )
  },
)

remote(
  '[IMAGE-1] resolves an image tag to a digest, also in #SBATCH --container-image',
  async (ctx) => {
    const registry = await startRegistry(ctx)
    const root = join(ctx.tmp(), 'root')
    writeFiles(root, { 'bin/sh': 'shell' })
    const url = registry.push(root, 'lab/tiny:1')
    const at = await dataBench(ctx)
    const { list, document, out } = await at.submit('--image', url)
    assert.match(out, /^image .*lab\/tiny:1 is sha256:[0-9a-f]{12}, .*B, for \w+\n/)
    assert.equal([list.image?.kind, document.data?.origins], ['registry', [registry.origin]])
    writeFiles(at.cwd, {
      'job.sh': `#!/bin/sh\n#SBATCH --container-image=${registry.host}\\#lab/tiny:1\ntrue`,
    })
    assert.equal((await at.command('submit', 'job.sh')).code, 0)
    assert.equal(at.received().document.data, document.data)
    assert.match(await at.error('--image', `${url}0`), /lab\/tiny:10.*Nothing was submitted/)
  },
)

remote(
  'packs an image directory reproducibly, and accepts SquashFS and SIF images',
  async (ctx) => {
    programPath(ctx, 'mksquashfs')
    const [at, root] = [await dataBench(ctx), busyboxRoot(ctx)]
    const packed = await at.submit('--image', root)
    assert.equal(packed.list.image, { kind: 'file', format: 'squashfs', offset: 0 })
    const bytes = packed.content(localImagePath)
    assert.equal(packed.document.data?.common_bytes, bytes.length)
    // The superblock has the creation time at offset 8.
    assert.equal(bytes.readUInt32LE(8), 0)
    assert.equal((await at.submit('--image', root)).document.inputs, packed.document.inputs)
    writeFiles(at.cwd, {
      'x.sqsh': bytes,
      'cut.sqsh': bytes.subarray(0, 5_000),
      'x.def': 'Bootstrap: docker',
    })
    assert.equal((await at.submit('--image', 'x.sqsh')).list, packed.list)
    assert.match(await at.error('--image=cut.sqsh'), 'image cut.sqsh is truncated')
    assert.match(await at.error('--image=x.def'), 'is neither a SIF nor a SquashFS file')
    assert.match(
      await at.error('--image=ubuntu:24.04'),
      'for a registry, write docker://ubuntu:24.04',
    )

    const sif = join(at.cwd, 'x.sif')
    runProgram(ctx, 'apptainer', ['sif', 'new', sif])
    const partition = '--datatype 4 --parttype 2 --partfs 1 --partarch 4'.split(' ')
    runProgram(ctx, 'apptainer', ['sif', 'add', ...partition, sif, join(at.cwd, 'x.sqsh')])
    const { list, document } = await at.submit('--image=x.sif')
    assert.equal(document.data?.image, { name: 'x.sif', archs: ['aarch64'], unpullable: 'file' })
    assert.ok(list.image?.kind === 'file' && list.image.format === 'sif')
    assert.ok(readFileSync(sif).subarray(list.image.offset).equals(bytes))

    const web = await startFileServer(ctx, { directives: ['max_ranges 0;'] })
    writeFiles(web.root, { 'x.sif': readFileSync(sif), 'x.def': 'Bootstrap: docker' })
    const served = await at.submit(`--image=${web.origin}/x.sif?sig=hidden`)
    assert.equal(served.document.data?.image, {
      name: `${web.origin}/x.sif`,
      archs: ['aarch64'],
      unpullable: 'url',
    })
    assert.ok(!(served.job + served.out + JSON.stringify(served.list)).includes('hidden'))
    assert.match(await at.error(`--image=${web.origin}/x.def`), 'is neither a SIF nor a SquashFS')
    const lookups = sourceLookups(() => ({ from: [web.origin], never: [] }))('ada')
    const draft = await resolveDraftData(lookups, { image: `${web.origin}/x.sif` }, undefined)
    assert.equal(draft.ok && draft.value?.image?.archs, ['aarch64'])

    writeFileSync(sif, readFileSync(sif).subarray(0, 100_000))
    assert.match(await at.error('--image=x.sif'), 'is truncated')
  },
)
