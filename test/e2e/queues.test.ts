// Tests a home's queues, config reloads and draining, with real processes.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BidsResponse } from '../../protocol/api/bids.ts'
import type { HealthResponse } from '../../protocol/api/health.ts'
import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import type { ReloadResponse } from '../../protocol/api/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { ended, jobOf, openFederation, untilJob, whyOf, type Federation } from './federation.ts'
import { newUser, submit } from './jobs.ts'
import { setKey, type Site } from './site.ts'

const t = suite('queues, config reloads and draining')
let federation: Federation
const home = (): Site => federation.site('a.example')

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 4 },
      { name: 'b.example', cores: 4 },
    ],
  })
})

const nap = '#!/bin/sh\nsleep 0.5\n'

function configPath(site: Site): string {
  return join(site.directory, 'gridnode.toml')
}

function reload(site: Site): Promise<ReloadResponse> {
  return site.client.post<ReloadResponse>('/v1/reload', {})
}

const queues = `
[queues]
default = "normal"
urgent_threshold = 9000
urgent_timeout = "30s"

[queue.normal]
tasks_per_user = 1

[queue.small]
access = ["ada"]
tasks_per_job = 2
jobs_per_user = 1
`

t(
  'queues added by a config reload enforce their access rules and limits without a restart',
  async (ctx) => {
    const path = configPath(home())
    const before = readFileSync(path, 'utf8')
    writeFileSync(path, before + queues)
    const { live, restart } = await reload(home())
    assert.ok(live.includes('queue.normal') && live.includes('queues.default'), live.join())
    assert.equal(restart, [])
    await assert.rejects(
      submit(home(), { script: nap, options: { queue: 'lost' } as never }),
      /queue lost does not exist at this site; available queues: normal, small/,
    )
    await assert.rejects(
      submit(home(), { script: nap, options: { queue: 'small' } as never }),
      /tester has no access to queue small/,
    )
    const ada = newUser('ada')
    await assert.rejects(
      submit(home(), {
        script: nap,
        tasks: '1-3',
        user: ada,
        options: { queue: 'small' } as never,
      }),
      /limits a job to 2 tasks/,
    )
    const gate = join(ctx.tmp(), 'gate')
    const script = `#!/bin/sh\nuntil [ -e ${gate} ]; do sleep 0.1; done\n`
    const small = { script, user: ada, options: { queue: 'small' } as never }
    const first = await submit(home(), small)
    await assert.rejects(submit(home(), small), /ada has 1 open jobs in queue small/)
    writeFileSync(gate, '')
    assert.equal((await ended(home(), first)).state, 'done')
  },
)

t("a user's active tasks stay within the queue's limit, and all of them finish", async () => {
  const job = await submit(home(), { script: nap, tasks: '1-4' })
  let most = 0
  await untilJob(home(), job, ({ state, tasks }) => {
    most = Math.max(most, tasks.queued + tasks.running)
    return state === 'done'
  })
  assert.equal(most, 1)
})

t('an invalid config is rejected with the line number, and nothing changes', async () => {
  const path = configPath(home())
  const good = readFileSync(path, 'utf8')
  writeFileSync(path, good.replace('tasks_per_user = 1', 'tasks_per_user = "many"'))
  await assert.rejects(reload(home()), /queue\.normal\.tasks_per_user: expected an integer/)
  writeFileSync(path, `${good}\n[queue.night]\nhours = ["someday"]\n`)
  await assert.rejects(reload(home()), /hours: expected days and hours/)
  writeFileSync(path, good.replace(/^listen = .*$/m, 'listen = ["/ip4/127.0.0.1/tcp/1"]'))
  assert.equal((await reload(home())).restart, ['network.listen'])
  writeFileSync(path, good)
  const { live, restart } = await reload(home())
  assert.equal([live, restart], [[], []])
})

t(
  'a config reload updates the notification flag in /v1/info and the price in /v1/metrics',
  async () => {
    const path = configPath(home())
    const good = readFileSync(path, 'utf8')
    const tellsOwners = async (): Promise<boolean> =>
      (await home().client.get<DaemonInfo>('/v1/info')).tellsOwners === true
    assert.equal(await tellsOwners(), false)
    setKey(path, 'notify.program', '"/bin/true"')
    setKey(path, 'tariff.core_hour', '"7 cr"')
    assert.equal((await reload(home())).live, ['notify.program', 'tariff.core_hour'])
    assert.equal(await tellsOwners(), true)
    await eventually(async () => {
      const parts: Uint8Array[] = []
      for await (const part of home().client.bytes('/v1/metrics')) parts.push(part)
      return Buffer.concat(parts).includes('gridnode_price_credits{per="core_hour"} 7')
    })
    writeFileSync(path, good)
    await reload(home())
  },
)

const bidder = `#!/bin/sh
while read -r line; do
  case $line in *'"tasks":2,'*) exit 3 ;; esac
  id=\${line#*:}
  echo "{\\"id\\":\${id%%,*},\\"factor\\":0.5}"
done
`

t(
  "[BIDDER-2] a pricing program sets a site's bid price; if the program fails, the site does not bid",
  async (ctx) => {
    const site = federation.site('b.example')
    const [path, program] = [configPath(site), join(ctx.tmp(), 'bid')]
    const before = readFileSync(path, 'utf8')
    writeFileSync(program, bidder, { mode: 0o755 })
    ctx.after(() => writeFileSync(path, before))
    setKey(path, 'market.bidder', JSON.stringify(program))
    assert.equal((await reload(site)).programs, [program])
    const there = { sites: ['b.example' as never] }
    const first = await submit(home(), { script: nap, options: there })
    assert.equal((await ended(home(), first)).state, 'done')
    const second = await submit(home(), { script: nap, tasks: '1-2', options: there })
    await eventually(async () => {
      const { calls } = await site.client.get<BidsResponse>('/v1/bids', { home: 'a.example' })
      const refused = calls.some(({ by, outcome }) => by === 'nobody' && outcome === 'refused')
      return (
        refused &&
        calls.some(
          ({ by, factorPermille, outcome }) =>
            by === 'program' && factorPermille === 500 && outcome === 'won',
        )
      )
    })
    // Without the program, the load determines the price again.
    writeFileSync(path, before)
    await reload(site)
    assert.equal((await ended(home(), second)).state, 'done')
  },
)

t('a drained site accepts no work, even after a restart, until it is resumed', async () => {
  const site = federation.site('b.example')
  const isTold = async (): Promise<boolean> =>
    (await site.client.get<HealthResponse>('/v1/health')).findings.some(
      (one) => one.check === 'drained',
    )
  assert.equal(await isTold(), false)
  await site.client.post('/v1/drain', { drain: 1, reason: 'new disks' })
  assert.equal(await isTold(), true)
  await site.stop()
  await site.start()
  const info = await site.client.get<DaemonInfo>('/v1/info')
  assert.equal(info.drained?.reason, 'new disks')
  await eventually(async () => {
    const { peersUp } = await home().client.get<DaemonInfo>('/v1/info')
    return peersUp === 1
  })
  const job = await submit(home(), { script: nap, options: { sites: ['b.example' as never] } })
  await eventually(async () => (await whyOf(home(), job)).rounds.length > 1)
  assert.equal((await jobOf(home(), job)).tasks.done, 0)
  await site.client.post('/v1/drain', { drain: 0, reason: '' })
  assert.equal((await ended(home(), job)).state, 'done')
})
