// Runs a job with an image, a URL, a data set, one S3 object per task and outputs to S3, on a real
// Slurm under job accounts. The home has none of the software or data.
// group: campus-services

import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../harness.ts'
import { transcribe } from '../manual/terminal.ts'
import { startFileServer, type FileServer } from '../real/data/file-server.ts'
import { busyboxRoot, startRegistry } from '../real/data/registry.ts'
import { startS3, type S3Server } from '../real/data/s3-server.ts'
import { servicesCampus } from './groups.ts'
import { relayPorts } from './relay.ts'
import { setTemporarily, type SharedCampus } from './shared.ts'

const t = suite('campus: container images and remote data')

const reference = '>chr1\nACGTACGT\n'
const samples = ['a', 'b', 'c']
const script = `#!/bin/sh
bwa index/hg38.idx ref.fa "$GRIDNODE_INPUT" >"$(basename "$GRIDNODE_INPUT" .fq).bam"
echo "aligned $GRIDNODE_INPUT as uid $(id -u) at $GRIDNODE_SITE"
for path in ref.fa index/hg38.idx /bin/bwa; do
  if (: >>"$path") 2>/dev/null; then echo "writable: $path"; fi
done
`

let campus: SharedCampus
let login: string
let files: FileServer
let s3: S3Server
let image: string

t.before(async (ctx) => {
  const starting = startS3(ctx)
  files = await startFileServer(ctx, { tls: true })
  const registry = await startRegistry(ctx)
  image = registry.push(busyboxRoot(ctx, { 'bin/bwa': '#!/bin/sh\ncat "$@"\n' }), 'bio/bwa:0.7')
  writeFileSync(join(files.root, 'ref.fa'), reference)
  s3 = await starting
  for (const name of samples) await s3.request('PUT', `lab/run7/${name}.fq`, `@read-${name}\n`)

  const origins = [files.origin, registry.origin, s3.origin]
  const certificate = '/etc/ssl/certs/data.pem'
  campus = await servicesCampus()
  login = campus.newUser(ctx)
  for (const site of campus.sites)
    site.user('root').write(certificate, readFileSync(files.certificate, 'utf8'))
  const ports = origins.map((origin) => new URL(origin).port)
  for (const { id } of campus.sites) await relayPorts(ctx, campus.network.within(id), ports)

  const host = campus.site('slurm')
  host.user('root').write('/db/genomes/hg38/hg38.idx', 'index of hg38\n')
  await setTemporarily(ctx, host, {
    'data.allow': JSON.stringify(origins),
    'dataset.genomes.path': '"/db/genomes"',
    'dataset.genomes.version': '"2026.09"',
  })
  await host.stop()
  await host.start({ NODE_EXTRA_CA_CERTS: certificate })
  const user = campus.site('embedded').user(login)
  await eventually(async () => (await user.run('gridnode sites slurm.example')).includes('genomes'))
  user.write('work/align.sh', script)
})

t('an array runs in an image, reads its data in place and uploads its outputs', async () => {
  const user = campus.site('embedded').user(login)
  const env = { ...s3.env, NODE_EXTRA_CA_CERTS: '/etc/ssl/certs/data.pem' }
  const sha256 = createHash('sha256').update(reference).digest('hex')
  const command =
    `gridnode submit --wait --image ${image} --in ${files.origin}/ref.fa,sha256=${sha256} ` +
    "--in data:genomes/hg38=index --each 's3://lab/run7/*.fq' --out '*.bam' " +
    '--out-to s3://lab/aligned/ align.sh'
  const { code, out, err } = await user.attempt(command, { cwd: 'work', env })
  transcribe(`${login}@embedded$ ${command}\n${err}${out}`)
  assert.equal(code, 0, err + out + campus.site('slurm').log().slice(-3_000))
  assert.match(err + out, /bio\/bwa:0\.7 is sha256:/)
  const job = /job ([0-9a-f]{12}) submitted/.exec(out)![1]!

  const accounts = await campus.site('slurm').user('root').run('getent passwd | grep ^gridjob')
  for (const [task, name] of samples.entries()) {
    const uploaded = await s3.request('GET', `lab/aligned/${task}/${name}.bam`)
    assert.equal(await uploaded.text(), `index of hg38\n${reference}@read-${name}\n`)
    const log = await user.run(`gridnode logs '${job}[${task}]'`)
    const [, uid] = /^aligned \S+\.fq as uid (\d+) at slurm\.example\n$/.exec(log) ?? []
    assert.match(accounts, `:x:${uid}:`, log)
  }
  const why = await user.run(`gridnode why ${job}`)
  transcribe(`${login}@embedded$ gridnode why ${job}\n${why}`)
  assert.match(why, /embedded\.example .*missing_feature/)

  const found = await campus
    .site('slurm')
    .user('root')
    .attempt('grep -rlF -- "$SECRET" /srv/gridnode /shared/gridnode', {
      env: { SECRET: s3.env['AWS_SECRET_ACCESS_KEY']! },
    })
  assert.equal(found.out, '', 'the host has no copy of the key')
})
