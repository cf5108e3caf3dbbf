// Tests jobs of a realistic size between two sites with the default prices, credit and limits of
// init.

import { readFileSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { init, join } from '../../node/site/enroll.ts'
import type { ActsPage } from '../../protocol/api/console.ts'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import type { QuoteResponse } from '../../protocol/api/quotes.ts'
import type { InviteResponse } from '../../protocol/api/site.ts'
import { assert, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { follow, place, type Place } from './batch-place.ts'
import { waitForLinks } from './federation.ts'
import { program, siteAt, type Site } from './site.ts'

const t = suite('large jobs with default settings')
let usedInvitation = ''
let home: Site
let user: Place

t.before(async (ctx) => {
  const folder = ctx.tmp()
  const sites: Site[] = []
  for (const [site, cores] of [
    ['a.example', 1],
    ['b.example', 64],
  ] as const) {
    const directory = joinPath(folder, site)
    await init({
      directory,
      site,
      listen: [`/ip4/127.0.0.1/tcp/${await freePort()}`],
      cores,
      memoryBytes: cores * 2 ** 31,
      ...(sites.length === 0 && { found: 'testers' }),
      // A slow machine must not lose bids.
      set: { 'market.window': '"15s"' },
    })
    sites.push(siteAt(ctx, site, directory))
  }
  home = sites[0]!
  await home.start()
  const { token, id } = await home.client.post<InviteResponse>('/v1/invites', {
    valid_seconds: 600,
  })
  usedInvitation = id
  await join({ directory: sites[1]!.directory, token })
  await sites[1]!.start()
  await waitForLinks({ sites })
  const { directory, env } = place(folder, 'work', { node: home.directory, flavour: 'slurm' })
  user = { directory, env: { ...env, GRIDNODE_BATCH_OPTIONS: '', GRIDNODE_DIR: home.directory } }
})

const gridnode = (...args: string[]) => follow(user, [program, ...args])
const usual = ['--cores', '24', '--walltime', '15h']

t('[PEER-2] a revoked invitation is no longer listed and admits no site', async (ctx) => {
  const body = { valid_seconds: 600, note: 'for c' }
  const { token, id } = await home.client.post<InviteResponse>('/v1/invites', body)
  assert.match((await gridnode('invite', 'list')).out, new RegExp(`^ID .*\\n${id} .* for c\\n$`))
  assert.equal((await gridnode('invite', 'revoke', id)).out, `revoked invitation ${id}\n`)
  assert.equal(await home.client.get('/v1/invites'), { invites: [], total: 0 })
  const directory = joinPath(ctx.tmp(), 'c')
  await init({ directory, site: 'c.example', listen: [`/ip4/127.0.0.1/tcp/${await freePort()}`] })
  await assert.rejects(join({ directory, token }), /or it was revoked/)
  const revoke = (one: string) => home.client.post('/v1/invites/revoke', { id: one })
  await assert.rejects(revoke(id), /not found/)
  await assert.rejects(revoke(usedInvitation), /b.example has already joined/)
  const { rows } = await home.client.get<ActsPage>('/v1/acts')
  assert.equal(rows[0]?.what, `invite revoke ${id}`)
})

t('explain, quote and submit show the same default budget for 24 cores for 15 hours', async () => {
  writeFileSync(joinPath(user.directory, 'job.sh'), '#!/bin/sh\ntrue\n')
  assert.match((await gridnode('explain', ...usual, 'job.sh')).out, /budget +720\.00 cr +default/)
  const quoted = JSON.parse(
    (await gridnode('quote', '--json', ...usual, 'job.sh')).out,
  ) as QuoteResponse
  assert.equal([quoted.budget, quoted.plans[0]?.atMost], ['720000000', '360000000'])
  const ran = await gridnode('submit', '--wait', ...usual, 'job.sh')
  assert.equal(ran.code, 0)
  const [, job] = /^job (\w+) submitted: job\.sh, budget 720\.00 cr/.exec(ran.out) ?? []
  assert.equal((await home.client.get<JobDetail>(`/v1/jobs/${job}`)).sites, ['b.example'])
})

t('a 36-core, 48-hour sbatch job runs at a peer, and sbatch reports its maximum cost', async () => {
  const ran = await follow(user, [
    'sbatch',
    '-W',
    '-n',
    '36',
    '-t',
    '48:00:00',
    '--mem=1G',
    '-o',
    'out',
    '--wrap',
    'echo $GRIDNODE_SITE',
  ])
  assert.equal(ran.code, 0)
  assert.match(ran.err, /^gridnode: the job may cost up to 3,?456\.00 cr; --budget sets another/m)
  assert.equal(readFileSync(joinPath(user.directory, 'out'), 'utf8'), 'b.example\n')
})

t(
  'a job that may cost more than the default budget cap gets a warning, unless --budget is set',
  async () => {
    const large = ['submit', '--dry-run', '--array', '1-10', ...usual]
    const limited = await gridnode(...large, '--', 'true')
    assert.match(limited.err, /up to 7,?200\.00 cr, but without --budget .* to 5,?000\.00 cr/)
    assert.match(limited.out, /"budget": "5000000000"/)
    const explicit = await gridnode(...large, '--budget', '7', '--', 'true')
    assert.equal(explicit.err, '')
    assert.match(explicit.out, /"budget": "7000000"/)
  },
)
