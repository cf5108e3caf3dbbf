// A site that has pruned with version 0.5.0 spends allocations, before and after its upgrade.

import { join } from 'node:path'
import { run } from '../e2e/command.ts'
import { ended, entriesOf, untilJob, waitForLinks } from '../e2e/federation.ts'
import { program, siteAt, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { addSite, bothVerify, openPair } from './pair.ts'
import { named } from './versions.ts'

const t = suite('allocations of pruned sites with released gridnode versions')
const options = [
  '--scheduler=embedded',
  '--cores=1',
  '--set=market.window="15s"',
  '--set=market.bid_validity="30s"',
  '--set=market.award_within="60s"',
  '--set=scheduler.sandbox="none"',
  '--set=ledger.retention="0s"',
]

const version = named('5')

t(
  `[GRANT-7] [AWARD-13] a pruned site spends an allocation, except at a host of version ${version.name}`,
  async (ctx) => {
    const { folder, earlier, today } = await openPair(ctx, version, {
      earlier: options,
      today: options,
    })
    const cwd = ctx.tmp()
    const at = async (site: Site, command: string): Promise<string> => {
      const env = { GRIDNODE_DIR: site.directory, GRIDNODE_USER_KEY: join(folder, 'key') }
      const { code, out, err } = await run(site.program, command.split(' '), { env, cwd })
      assert.equal(code, 0, err)
      return out.trim()
    }
    const mirrors = [join(ctx.tmp(), 'one'), join(ctx.tmp(), 'two')]
    const prune = async (site: Site, below: number): Promise<void> => {
      await eventually(() => site.client.post('/v1/ledger/snapshot', {}))
      for (const directory of mirrors) await site.client.post('/v1/ledger/export', { directory })
      await eventually(() => site.client.post('/v1/ledger/prune', { below, mirrors }))
    }
    const submit = (home: Site, host: Site): Promise<string> =>
      eventually(() =>
        at(home, `submit -q -t 1m --allocation chem --sites ${host.name} -- sleep 1`),
      )
    const upgrade = async (site: Site): Promise<Site> => {
      await site.stop()
      const next = siteAt(ctx, site.name, site.directory, [], program)
      await next.start()
      return next
    }

    for (let limit = 1; limit <= 512; limit++) {
      await earlier.client.post('/v1/credit', { site: today.name, limit: String(limit) })
    }
    await prune(earlier, 256)
    await at(earlier, `federation policy --witness ${today.name} --authority ${today.name}`)
    await eventually(() => at(today, `federation grant ${earlier.name} chem 500`))
    assert.equal((await ended(earlier, await submit(earlier, today))).state, 'done')

    const home = await upgrade(earlier)
    await prune(home, 512)
    // The host forgets its replay, and starts at the snapshot with the first job's cost.
    await today.stop()
    await today.start()
    assert.equal((await ended(home, await submit(home, today))).state, 'done')
    await bothVerify({ folder, earlier: { ...home, program: earlier.program }, today })

    const old = await addSite(ctx, folder, {
      name: 'old',
      program: earlier.program,
      options,
      sponsor: today,
    })
    await waitForLinks({ sites: [home, today, old] })
    const jobs: string[] = []
    while (jobs.length < 2) {
      const job = await submit(home, old)
      jobs.push(job)
      await untilJob(home, job, ({ note }) => note.includes('cannot verify the pruned ledger'))
      for (const command of ['status', 'why']) {
        const text = await at(home, `${command} ${job}`)
        assert.match(text.replaceAll(/\s+/g, ' '), 'it runs gridnode 0.5.0 or older')
      }
    }
    assert.equal((await entriesOf(old)).filter(({ kind }) => kind === 'hold').length, 1)
    await upgrade(old)
    for (const job of jobs) assert.equal((await ended(home, job)).state, 'done')
  },
)
