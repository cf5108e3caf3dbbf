// Tests how the views show a task that is queued at several sites.

import { jobDetail, whyResponse } from '../../../../node/views/jobs/job-view.ts'
import { estimateStart } from '../../../../node/views/jobs/start/start-estimate.ts'
import { hostedJobs } from '../../../../node/views/site/guests-view.ts'
import { reliabilityRows } from '../../../../node/views/site/reliability.ts'
import { copiesText, queuedSiteTexts } from '../../../../protocol/api/text/start-text.ts'
import type { ObservedTask } from '../../../../protocol/machine/model/events.ts'
import type { NativeJob } from '../../../../protocol/machine/model/native-records.ts'
import { assert, suite } from '../../../harness.ts'
import {
  capacity,
  carry,
  dispatch,
  federation,
  hostTranches,
  pass,
  runAll,
  submitJob,
  takeAll,
  view,
  within,
  type Site,
} from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('views of copies')

function queuedThrice() {
  const [world, ...sites] = federation(3)
  const [home, b, c] = sites as [Site, Site, Site]
  for (const site of sites) {
    dispatch(world, site, {
      kind: 'capacityObserved',
      capacity: capacity({ coresFree: 0, gates: 'all' }),
    })
    pass(world, 2_000)
    dispatch(world, home, { kind: 'offerReceived', kept: view(site).get('offers', site.name)! })
  }
  const job = jobWith({ inputs: '', inputs_bytes: 0, policy: 'balanced', walltime_seconds: 600 })
  submitJob(world, home, job)
  const trancheAt = (site: Site) => hostTranches(site)[0]!.id
  for (const site of sites) {
    dispatch(world, site, { kind: 'trancheStaged', tranche: trancheAt(site) })
    dispatch(world, site, { kind: 'trancheSubmitted', tranche: trancheAt(site), localId: '1' })
  }
  carry(world)
  const record = () => view(home).get('jobs', job.id)!
  const detail = (one = record()) => ({
    ...jobDetail(home.tables, one),
    ...estimateStart(home, one, world.nowMs),
  })
  return {
    world,
    home,
    b,
    c,
    record,
    detail,
    trancheAt,
    lines: (one = record()) =>
      queuedSiteTexts(detail(one), world.nowMs, (at) => `+${(at - world.nowMs) / 1_000}s`),
    see(site: Site, status: ObservedTask['status']): void {
      dispatch(world, site, {
        kind: 'tasksObserved',
        tasks: [{ tranche: trancheAt(site), task: 0, status }],
      })
      carry(world)
    },
  }
}

t('every queue is listed with its expected start, and the task counts once', () => {
  const { world, home, b, c, record, detail, lines, see } = queuedThrice()
  see(c, { kind: 'queued', expectedEpochMs: world.nowMs + 3_600_000 })
  assert.equal(lines(), [
    `${home.name}: start unknown`,
    `${b.name} (sibling): start unknown`,
    `${c.name} (sibling): starts at about +3600s or sooner`,
  ])
  const { note, start, sites } = detail()
  assert.equal(
    [note, start?.site, sites],
    [`1 queued at ${home.name}, ${b.name} and ${c.name}`, c.name, [home.name]],
  )
  const { rows } = whyResponse(home.tables, record()).rounds[0]!
  assert.match(copiesText(rows)!, `${b.name} got a sibling and ${c.name} got a sibling`)
  assert.equal(
    [home, b].map(({ tables, name }) => hostedJobs(tables, name).jobs[0]!.copies),
    [undefined, 1],
  )
})

t("a native job is listed in its home's scheduler beside its copies", () => {
  const { home, record, lines } = queuedThrice()
  const native: NativeJob = {
    id: 7,
    scheduler: 'slurm',
    site: home.name,
    here: [[0, 0]],
    ready: [[0, 0]],
    away: [],
    commands: [],
    lastCommand: 0,
  }
  assert.equal(lines({ ...record(), native, contracts: record().contracts.slice(1) }), lines())
})

t('only the site that ran the task counts in its sites, its charges and the reliability', () => {
  const { world, home, b, c, detail, see, trancheAt } = queuedThrice()
  see(b, { kind: 'queued', isAtGate: true })
  assert.equal(detail().start?.basis, 'starting')
  dispatch(world, home, { kind: 'commandDone', tranche: trancheAt(home), n: 1, words: '' })
  see(home, { kind: 'queued', held: true })
  assert.equal(
    detail().queuedAt?.map(({ site, start }) => [site, start.basis]),
    [[b.name, 'starting']],
  )
  runAll(world, b, 10_000)
  for (const site of [home, c])
    see(site, { kind: 'ended', how: 'cancelled', exitCode: -1, startedEpochMs: 1, endedEpochMs: 1 })
  takeAll(world, home)
  const { sites, contracts, queuedAt, givenBack, asked } = detail()
  assert.equal([sites, queuedAt, givenBack, asked], [[b.name], undefined, undefined, undefined])
  assert.equal(
    contracts.map(({ tasks, copies, charges }) => [tasks, copies, charges !== undefined]),
    [
      [0, 1, false],
      [1, undefined, true],
      [0, 1, false],
    ],
  )
  assert.equal(
    within(world, home, reliabilityRows).map(({ finished, lost }) => [finished, lost]),
    [
      [1, 0],
      [0, 0],
    ],
  )
})
