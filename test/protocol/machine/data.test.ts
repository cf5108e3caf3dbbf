// Tests the market's handling of jobs with data: eligibility, failed sources, tranche sizes, prices.

import { parseHash } from '../../../protocol/base/ids.ts'
import { rangesSize, rangesValues } from '../../../protocol/base/ranges.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { Message } from '../../../protocol/machine/model/messages.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import { dataMismatch } from '../../../protocol/rules/jobs/data/data-needs.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import type { JobDocument, SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { DataCapacity, DataRules } from '../../../protocol/rules/market/site-data.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  submitJob,
  untilHeardMs,
  view,
  type Site,
  type World,
} from './pair.ts'

const t = suite('jobs with external data')

const gibibyte = 2 ** 30
const store = 'http://store.example:9000'
const rules: DataRules = {
  from: ['public', store],
  datasets: [{ name: 'genomes', version: '2026.09', homes: [] }],
}
const more = {
  abilities: ['nodes', 'gpus'],
  nodesTotal: 4,
  gpusTotal: 4,
  gpusFree: 4,
  licences: [],
  queues: [],
  attributes: [],
} as const

function observe(world: World, site: Site, change: Partial<DataCapacity> = {}): void {
  const data = { cacheBytesMax: 500 * gibibyte, images: 'cpu', missingDatasets: [] } as const
  const observed = capacity({ more, data: { ...data, ...change } })
  dispatch(world, site, { kind: 'capacityObserved', capacity: observed })
}

function dataFederation(count: number, change: Partial<Self> = {}): [World, Site, Site, ...Site[]] {
  const self = { data: rules, attributes: [{ name: 'arch', value: 'x86_64' }], ...change }
  const [world, ...sites] = federation(count, Array(count).fill(self))
  for (const site of sites) observe(world, site)
  pass(world, untilHeardMs)
  shareOffers(world)
  return [world, sites[0]!, sites[1]!, ...sites.slice(2)]
}

function shareOffers(world: World): void {
  for (const from of world.sites.values()) {
    const kept = view(from).get('offers', from.name)!
    for (const to of world.sites.values()) dispatch(world, to, { kind: 'offerReceived', kept })
  }
}

let serial = 0

function dataJob(data: Partial<JobData>, change: Partial<JobDocument> = {}): SignedJob {
  return jobWith({
    place: 'remote',
    nonce: String(++serial).padStart(32, '0'),
    data: {
      list: parseHash('cd'.repeat(32))!,
      common_bytes: 1_000,
      task_bytes_max: 0,
      source_bytes: 1_000,
      origins: ['https://data.example'],
      datasets: [],
      ...data,
    },
    ...change,
  })
}

function verdictAt(home: Site, job: SignedJob, host: Site): string {
  const [, auction] = [...view(home).entries('auctions')].find(([, one]) => one.job === job.id)!
  const entry = auction.entries[host.name]!
  return 'detail' in entry ? `${entry.kind}: ${entry.detail}` : entry.kind
}

function taskStates(home: Site): string[] {
  return [...view(home).entries('homeTasks')]
    .toSorted(([, a], [, b]) => a.task - b.task)
    .map(([, { state, reason, attempts }]) => `${reason ?? state} ${attempts}`)
}

/**
 * Fails each staging tranche that contains `task`, or all of them. Returns the hosts at which they
 * failed.
 */
function failSources(world: World, task?: number): string[] {
  const failedAt: string[] = []
  for (let seconds = 0; seconds < 15; seconds++) {
    for (const site of world.sites.values()) {
      for (const { id, phase, tasks } of hostTranches(site)) {
        const isAffected = task === undefined || [...rangesValues(tasks)].includes(task)
        if (phase !== 'staging' || !isAffected) continue
        const failures = [{ ...(task !== undefined && { task }), detail: 'ref.fa has changed' }]
        dispatch(world, site, { kind: 'trancheSourcesFailed', tranche: id, failures })
        failedAt.push(site.name)
      }
    }
    pass(world, 1_000)
  }
  return failedAt
}

t('[DATA-3] a job that fits no site shows why the site that has its data set cannot run it', () => {
  const [world, home, first, second] = dataFederation(3)
  observe(world, first, { missingDatasets: ['genomes'] })
  pass(world, untilHeardMs)
  shareOffers(world)
  const job = dataJob({ datasets: ['genomes'], common_bytes: 800 * gibibyte })
  submitJob(world, home, job)
  pass(world, 1_000)
  const detail = view(home).get('jobs', job.id)?.wait?.obstacle?.detail ?? ''
  assert.match(detail, `${second!.name}: the inputs require 800 GiB`)
})

t(
  "[DATA-3] sites that cannot provide a job's data are not asked to bid, and the reason is shown",
  () => {
    const [world, home, host] = dataFederation(2)
    const image = { name: 'tiny', archs: ['x86_64'] }
    const chunks = [{ nodes: 2, cores: 1, memory_mib: 128, gpus: 0 }]
    const unfit: readonly (readonly [SignedJob, string])[] = [
      [dataJob({ origins: ['http://data.example'] }), 'connections to http://data.example'],
      [
        dataJob({ origins: ['https://data.example:444'] }),
        'connections to https://data.example:444',
      ],
      [dataJob({ datasets: ['proteins'] }), 'the site has no data set proteins'],
      [dataJob({ image: { ...image, archs: ['aarch64'] } }), 'for aarch64, but the site is x86_64'],
      [
        dataJob({ common_bytes: 800 * gibibyte }),
        "800 GiB, but the site's cache is limited to 500",
      ],
      [dataJob({ image }, { gpus: 1 }), 'cannot run GPU tasks in an image'],
      [dataJob({ image }, { cores: 2, chunks }), 'a multi-node task cannot run in an image'],
      [dataJob({}, { requirements: 'datasets["genomes"] >= "2027"' }), '"genomes"] = "2026.09"'],
      [dataJob({}, { requirements: '"apptainer" in software' }), 'apptainer'],
    ]
    for (const [job, expected] of unfit) {
      submitJob(world, home, job)
      assert.match(verdictAt(home, job, host), /^unfit: /)
      assert.match(verdictAt(home, job, host), expected)
      assert.match(view(home).get('jobs', job.id)!.note, /^no eligible site/)
    }
    const requirements = 'datasets["genomes"] >= "2026"'
    const fit = dataJob({ origins: [store], datasets: ['genomes'], image }, { requirements })
    submitJob(world, home, fit)
    assert.equal([verdictAt(home, fit, host), hostTranches(host)[0]?.phase], ['bid', 'staging'])
  },
)

t('[IMAGE-7] an image at a URL requires a site that announces support for it', () => {
  const needs = { origins: [], datasets: [], archs: [], cache_bytes: 0, unpullable: 'url' } as const
  const released = { from: [], datasets: [], cache_bytes: 1 }
  assert.match(dataMismatch(needs, released) ?? '', 'needs an upgrade')
  assert.equal(dataMismatch(needs, { ...released, url_images: 1 }), undefined)
})

t('[IMAGE-6] a site whose nodes pull images is asked to bid only if the image is public', () => {
  const [world, home, host] = dataFederation(2)
  observe(world, host, { pullsImages: true })
  pass(world, 2_000)
  shareOffers(world)
  const image = { name: 'tiny', archs: ['x86_64'] }
  for (const unpullable of ['private', 'file', 'dataset', 'url'] as const) {
    const job = dataJob({ image: { ...image, unpullable } })
    submitJob(world, home, job)
    assert.match(
      verdictAt(home, job, host),
      /^unfit: .*only public docker:\/\/ images, not an image/,
    )
  }
  const fit = dataJob({ image })
  submitJob(world, home, fit)
  assert.equal(verdictAt(home, fit, host), 'bid')
})

t(
  '[ANNOUNCE-13] a job with data is announced only to sites that support it, never by gossip',
  () => {
    const [world, home, host, older] = dataFederation(3)
    dispatch(world, older!, { kind: 'capacityObserved', capacity: capacity() })
    pass(world, 2_000)
    shareOffers(world)
    const job = dataJob({})
    dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job })
    assert.equal(
      home.out.flatMap(({ to, message }) => (isCall(message) ? [to] : [])),
      [host.name],
    )
    pass(world, 10_000, isCall)
    assert.ok(!home.effects.some(({ kind }) => kind === 'publishCall'))
  },
)

function isCall({ kind }: Message): boolean {
  return kind === 'announce'
}

t(
  '[DATA-3] a job is refused, even at its own home, if its data set is restricted to other homes',
  () => {
    const [world, home, host] = dataFederation(2)
    const datasets = [{ ...rules.datasets[0]!, homes: [host.name] }]
    for (const site of [home, host]) site.self = { ...site.self, data: { ...rules, datasets } }
    const job = dataJob({ datasets: ['genomes'] }, { place: 'anywhere' })
    submitJob(world, home, job)
    for (const site of [home, host]) {
      assert.equal(
        verdictAt(home, job, site),
        'refused: data set genomes is restricted to other sites',
      )
    }
  },
)

t(
  "[DATA-3] [PRICE-9] a host rejects an awarded job that violates the host's config or the call for bids",
  () => {
    const alterations: readonly (readonly [(host: Site) => void, string])[] = [
      [
        (host) => (host.self = { ...host.self, data: { from: [], datasets: [] } }),
        'connections to',
      ],
      [
        (host) => {
          const bids = host.tables.get('openBids')!
          const called = { tasks: 1, inputsBytes: 1_000, dataBytes: 1 }
          for (const [key, bid] of view(host).entries('openBids')) bids.set(key, { ...bid, called })
        },
        'but its call for bids announced',
      ],
    ]
    for (const [alter, expected] of alterations) {
      const [world, home, host] = dataFederation(2)
      const job = dataJob({})
      dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job })
      carry(world, (message) => {
        if (message.kind === 'answer') alter(host)
        return false
      })
      assert.match(view(home).get('jobs', job.id)!.refusedBy![0]!.words!, expected)
      assert.ok(!host.effects.some(({ kind }) => kind === 'stageTranche'))
    }
  },
)

t("[DATA-12] a cache eviction triggers no new offer, but the site's next offer reports it", () => {
  const [world, , host] = dataFederation(2)
  const before = view(host).get('offers', host.name)!.offer
  observe(world, host, { keptSinceEpochMs: 7 })
  pass(world, 5_000)
  assert.equal(view(host).get('offers', host.name)!.offer.sequence, before.sequence)
  pass(world, 60_000)
  assert.equal(view(host).get('offers', host.name)!.offer.kept_since_ms, 7)
})

t('[DATA-4] a tranche has at most 4 GiB of per-task inputs, or one task', () => {
  for (const [gib, sizes] of [
    [1.5, [1, 2, 2]],
    [9, [1, 1, 1, 1, 1]],
  ] as const) {
    const [world, home] = dataFederation(2)
    submitJob(world, home, dataJob({ task_bytes_max: gib * gibibyte }, { tasks: '1-5', array: 1 }))
    assert.equal(
      homeTranches(home)
        .map(({ tasks }) => rangesSize(tasks))
        .toSorted((a, b) => a - b),
      [...sizes],
    )
  }
})

t(
  '[DATA-6] a task whose URL input fails is retried at one other host, then fails without affecting others',
  () => {
    const [world, home, ...hosts] = dataFederation(4)
    const job = dataJob({}, { tasks: '1-3', array: 1 })
    submitJob(world, home, job)
    const failedAt = failSources(world, 2)
    assert.equal([failedAt.length, new Set(failedAt).size], [2, 2])
    assert.equal(taskStates(home), ['queued 1', 'source_failed 0', 'queued 1'])
    const { spent, refusedBy } = view(home).get('jobs', job.id)!
    assert.equal([spent, refusedBy], [0n, []])
    const ledgers = JSON.stringify(
      hosts.map((host) => [...host.cold.values()]),
      (_, value: unknown) => (typeof value === 'bigint' ? '' : value),
    )
    assert.ok(ledgers.includes('source_other') && !ledgers.includes('ref.fa'), 'no path is public')
  },
)

t(
  '[DATA-6] a failing URL input common to all tasks fails a large array without placing each task',
  () => {
    for (const [sites, stagingsMax] of [
      [2, 2],
      [3, 12],
    ] as const) {
      const [world, home] = dataFederation(sites)
      const job = dataJob({}, { tasks: '1-2000', array: 1 })
      submitJob(world, home, job)
      const failedAt = failSources(world)
      assert.ok(failedAt.length <= stagingsMax, failedAt.join())
      const { state, failed, spent, reserved } = view(home).get('jobs', job.id)!
      assert.equal([state.kind, failed, spent, reserved], ['ended', 2_000, 0n, 0n])
      assert.equal(new Set(taskStates(home)), new Set(['source_failed 0']))
    }
  },
)

t('[PRICE-9] a price with bytes_min applies only to large inputs', () => {
  const free = microcredits(0n)
  const heavy = {
    name: 'heavy',
    bytes_min: 10 * gibibyte,
    task: microcredits(2_000_000n),
    core_hour: free,
    gib_hour: free,
    gpu_hour: free,
    factor_permille_max: 1_000,
  }
  const [world, home, host] = dataFederation(2, { prices: { offset_minutes: 0, rows: [heavy] } })
  const { rows } = view(home).get('offers', host.name)!.offer.prices!
  assert.equal(
    rows.map(({ name }) => name),
    [heavy.name, 'default'],
  )
  const data = { common_bytes: 20 * gibibyte, source_bytes: 20 * gibibyte }
  const caps = ['1-2', '1-3'].map((tasks) => {
    const job = dataJob(data, { tasks, array: 1 })
    submitJob(world, home, job)
    const [contract] = view(home).get('jobs', job.id)!.contracts
    return view(home).get('homeContracts', contract!)!.taskCap
  })
  assert.equal([caps[0], caps[1]! < 100_000n], [2_000_000n, true])
  assert.equal(
    hostTranches(host).map(({ phase }) => phase),
    ['staging', 'staging'],
  )
})
