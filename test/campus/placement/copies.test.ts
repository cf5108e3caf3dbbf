// Tests a job that is queued in a full Slurm and a full Grid Engine, under job accounts.
// group: native-clusters

import type { JobDetail, OfferRow } from '../../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../../protocol/api/ledger.ts'
import { assert, eventually, suite } from '../../harness.ts'
import type { Campus, CampusSite } from '../campus.ts'
import { clustersCampus } from '../native/campuses.ts'
import { setTemporarily } from '../shared.ts'
import { fill, free, untilJobs } from './full-clusters.ts'

const t = suite('campus: copies')
const price = 1_000_000n
let campus: Campus
let owner: string

t.before(async (ctx) => {
  const shared = await clustersCampus()
  campus = shared
  owner = shared.newUser(ctx)
  for (const site of campus.sites) {
    await setTemporarily(ctx, site, {
      'tariff.task': '"1 cr"',
      'tariff.core_hour': '"0 cr"',
      'tariff.load_factor_max': '1',
    })
    ctx.after(() => free(site))
    // A path in the job's own script would be sent as an input.
    const root = site.user('root')
    await root.run('install -m 666 /dev/null /shared/starts')
    await root.run('cat >/usr/bin/note-start && chmod 755 /usr/bin/note-start', {
      input: '#!/bin/sh\necho "$1" >>/shared/starts\n',
    })
    site.user(owner).write('work/task.sh', '#!/bin/sh\nnote-start "$1"\n')
  }
})

/** Returns what the other site owes, once no credit hold is open. */
async function balanceOf(site: CampusSite): Promise<bigint> {
  const pairs = await eventually(
    async () => {
      const all = (await site.client.get<LedgerSummary>('/v1/ledger')).pairs
      return all.every((one) => one.heldByThem === '0' && one.heldByUs === '0') ? all : undefined
    },
    { what: `${site.id} has no open credit hold` },
  )
  return BigInt(pairs[0]?.balance ?? 0)
}

for (const [from, to] of [
  ['slurm', 'sge'],
  ['sge', 'slurm'],
] as const) {
  for (const first of [to, from]) {
    t(`a job of ${from} runs once at ${first}, which has free cores first`, async () => {
      const [home, host, name] = [campus.site(from), campus.site(to), `${from}-${first}`]
      const before = await balanceOf(host)
      for (const site of campus.sites) await fill(site)
      await eventually(
        async () =>
          (await home.client.get<OfferRow[]>('/v1/offers')).every((one) => one.coresFree === 0),
        { what: 'both sites offer no free core' },
      )
      const submit = `gridnode submit -q -t 10m -m 64MiB task.sh ${name}`
      const job = (await home.user(owner).run(submit, { cwd: 'work' })).trim()
      for (const site of campus.sites) await untilJobs(site, 1)
      await free(campus.site(first))
      const detail = () => home.client.get<JobDetail>(`/v1/jobs/${job}`)
      await eventually(async () => (await detail()).state === 'done', { what: 'the job is done' })
      for (const site of campus.sites) {
        await untilJobs(site, 0)
        const starts = site.user('root').read('/shared/starts').split('\n')
        assert.equal(starts.filter((one) => one === name).length, site.id === first ? 1 : 0)
      }
      const paid = first === to ? price : 0n
      assert.equal([await balanceOf(host), await balanceOf(home)], [before + paid, -before - paid])
      assert.equal((await detail()).spent, String(paid))
    })
  }
}
