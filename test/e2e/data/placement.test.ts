// Among equal sites, a job runs where its inputs already are. Without that, the first site by name
// would win.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { startFileServer } from '../../real/data/file-server.ts'
import { randomBytes } from '../../seed.ts'
import { gridnodeAs } from '../command.ts'
import { ended, openFederation, settled, whyOf, type Federation } from '../federation.ts'

const t = suite('job placement by data locality')
const size = 17 * 2 ** 20
let federation: Federation
let [folder, origin, store] = ['', '', '']
const resumed = Promise.withResolvers<void>()

/** Serves a file and pauses in the middle until `resumed`, which nginx cannot do. */
const server = createServer((request, response) => {
  const [, first = '0', last = size - 1] = /(\d+)-(\d+)?/.exec(request.headers.range ?? '') ?? []
  const body = Buffer.alloc(Number(last) - Number(first) + 1)
  response.writeHead(request.headers.range ? 206 : 200, {
    etag: '"1"',
    'content-length': body.length,
    'content-range': `bytes ${first}-${last}/${size}`,
  })
  if (body.length < size) return void response.end(body)
  response.write(body.subarray(0, size / 2))
  void resumed.promise.then(() => response.end(body.subarray(size / 2)))
})

t.before(async (ctx) => {
  const sites = ['a.example', 'b.example', 'c.example'].map((name) => ({ name }))
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  store = (await startFileServer(ctx)).origin
  const set = { 'data.allow': JSON.stringify([origin, store]), 'api.socket_mode': '"0660"' }
  federation = await openFederation(ctx, { sites, set })
  folder = ctx.tmp()
})

async function gridnode(...words: string[]): Promise<string> {
  const ran = await gridnodeAs(federation.site('a.example'), words, { user: 'ada', folder })
  assert.equal(ran.code, 0, ran.err)
  return ran.out
}

const common = ['--place', 'remote', '--budget', '5000']

/** Runs a script to completion, and returns the job, its site and the bytes that each site lacked. */
async function run(line: string, ...options: string[]) {
  const home = federation.site('a.example')
  writeFileSync(join(folder, 'job.sh'), `#!/bin/sh\n#SBATCH -t 2\n${line}\n`)
  const out = await gridnode('submit', '--json', ...common, ...options, 'job.sh')
  const { job } = JSON.parse(out) as { job: string }
  const { state, note, sites } = await ended(home, job)
  assert.equal(state, 'done', note)
  await settled(federation)
  const bids = (await whyOf(home, job)).rounds[0]!.rows.filter(({ verdict }) => verdict === 'bid')
  const missingMib = bids.map((row) => [row.site, Math.floor((row.transferBytes ?? 0) / 2 ** 20)])
  return { job, sites, missingMib: Object.fromEntries(missingMib) as Record<string, number> }
}

t(
  '[PLACE-1] [PLACE-3] a job runs at the site that has cached its input from an earlier job',
  async () => {
    writeFileSync(join(folder, 'reference'), randomBytes(size))
    await run('test -s reference', '--in', 'reference', '--sites', 'c.example')

    const quote = await gridnode('quote', '--all', ...common, '--in', 'reference', 'job.sh')
    assert.match(quote, /TO MOVE +STARTS/)
    assert.match(quote, /\* \d +c\.example +0 +now /)
    assert.match(quote, / b\.example +17 MiB, 1s +by /)
    const words = ['quote', '--all', ...common, '--in', 'reference', 'job.sh']
    const foreign = await gridnodeAs(federation.site('a.example'), words, { user: 'eve', folder })
    assert.match(foreign.out, / c\.example +17 MiB/)

    const second = await run('test -s renamed', '--in', 'reference=renamed')
    assert.equal(second.sites, ['c.example'])
    const why = await gridnode('why', second.job)
    assert.match(why, /TO MOVE +WAIT/)
    assert.match(why, /2 +b\.example .* 17 MiB, 1s +1s /)
  },
)

t('[PLACE-1] a child job runs where its parent produced the files', async () => {
  const parent = await run(`head -c ${size} /dev/urandom >result`, '--sites', 'c.example')
  const child = await run('test -s result', '--after', `afterok:${parent.job}`)
  assert.equal(child.missingMib, { 'b.example': 17, 'c.example': 0 })
  assert.equal(child.sites, ['c.example'])
})

t('[PLACE-4] a child job runs where its parent uploaded the files', async () => {
  const options = ['--out', 'result', '--out-to', `${store}/out/`, '--sites', 'c.example']
  const parent = await run(`head -c ${size} /dev/urandom >result`, ...options)
  const child = await run('test -s result', '--after', `afterok:${parent.job}`)
  assert.equal(child.missingMib, { 'b.example': 17, 'c.example': 0 })
  assert.equal(child.sites, ['c.example'])
})

t(
  '[PLACE-2] status shows download progress, and the next job runs where the input is cached',
  async () => {
    const source = ['--in', `${origin}/remote`]
    const first = run('test -s remote', ...source, '--sites', 'c.example')
    const isShown = async (): Promise<boolean> => {
      const jobs = await federation.site('a.example').client.get<JobSummary[]>('/v1/jobs')
      const staging = jobs.find((one) => one.staging?.bytesDone)
      return !!staging && /fetching [\d.]+ of 17 MiB/.test(await gridnode('status', staging.job))
    }
    await Promise.race([first, eventually(isShown, { what: 'status shows the progress' })])
    resumed.resolve()
    await first
    const second = await run('test -s remote', ...source)
    assert.equal(second.missingMib, { 'b.example': 17, 'c.example': 0 })
    assert.equal(second.sites, ['c.example'])
  },
)
