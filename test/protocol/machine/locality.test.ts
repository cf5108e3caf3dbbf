// Placement by data between sites in memory: pieces, rates, progress, and the effect of the transfer
// time on awards, deadlines, plans and the shortlist.

import { jobDetail, jobSummary } from '../../../node/views/jobs/job-view.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { withinTerms } from '../../../protocol/machine/home/constraints.ts'
import {
  notePieces,
  sitePiecesMax,
  transferTo,
} from '../../../protocol/machine/home/locality/site-pieces.ts'
import { auctionKey } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument, SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { allot } from '../../../protocol/rules/market/award.ts'
import {
  piecesOf,
  type JobPieces,
  type Piece,
} from '../../../protocol/rules/market/locality/pieces.ts'
import type { Staged } from '../../../protocol/rules/market/locality/staged.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  homeTranches,
  hostTranches,
  pass,
  restart,
  runAll,
  takeAll,
  view,
  within,
  type Site,
  type World,
} from './pair.ts'

const t = suite('placement by data locality')
const [mib, gigabyte] = [2 ** 20, 10 ** 9]
let jobs = 0

function piece(name: string, bytes: number, from: Piece['from'] = 'home'): Piece {
  return { id: sha256Hex(name).slice(0, 32), from, bytes }
}

function inputs(...common: Piece[]): JobPieces {
  return { common, task: { home: 0, urls: 0 } }
}

/** Takes 50 s at the default rate. */
const reference = inputs(piece('reference', gigabyte))

function submit(world: World, home: Site, pieces: JobPieces, change: Partial<JobDocument> = {}) {
  const job = jobWith({ place: 'remote', nonce: String(++jobs).padStart(32, '0'), ...change })
  dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job, pieces })
  carry(world)
  return job
}

function hostsOf(home: Site, job: SignedJob): string[] {
  return [...new Set(homeTranches(home).flatMap((one) => (one.job === job.id ? [one.host] : [])))]
}

function bidOf(home: Site, job: SignedJob, host: Site, round = 1) {
  const entry = view(home).get('auctions', auctionKey(job.id, round))?.entries[host.name]
  if (entry?.kind !== 'bid') throw new Error(`${host.name} did not bid in round ${round}`)
  return entry
}

/** Returns three sites, of which the last one has run a job with the input `reference`. */
function afterFirstJob(): [World, Site, Site, Site] {
  const [world, home, other, holder] = federation(3)
  submit(world, home!, reference, { sites: [holder!.name] })
  runAll(world, holder!)
  takeAll(world, home!)
  return [world, home!, other!, holder!]
}

function estimate(world: World, home: Site, host: Site, pieces = reference) {
  return within(world, home, (turn) => transferTo(turn, host.name, pieces))
}

t(
  '[PLACE-1] placement tracks the 16 largest inputs individually, and the other inputs as totals',
  () => {
    const file = (path: string, sizeBytes: number) =>
      ({ path, sizeBytes, executable: 0, chunks: [sha256Hex(path)] }) as const
    const source = (path: string, size_bytes: number) =>
      ({ kind: 'source', path, size_bytes, url: `https://x.example/${path}`, etag: '"1"' }) as const
    const large = Array.from({ length: 17 }, (_, at) => file(`large${at}`, (20 + at) * mib))
    const files = [...large, file('small', 5), file('own/a', 7), file('own/b', 8), file('owner', 1)]
    const entries = [
      source('tiny', 9),
      { ...source('part', 100), task: 1 },
      { ...source('part', 110), task: 2 },
      { kind: 'local', path: 'own', task: 1 } as const,
    ]
    const { common, task } = piecesOf({ manifest: { files }, dataList: { entries }, owner: 'a' })!
    assert.equal(
      common.slice(15).map(({ from, bytes }) => [from, bytes]),
      [
        ['home', 21 * mib],
        ['home', 20 * mib + 6],
        ['urls', 9],
      ],
    )
    assert.equal(task, { home: 15, urls: 100 })
    assert.equal(
      piecesOf({ manifest: { files: [file('a', 16 * mib - 1)] }, owner: 'a' }),
      undefined,
    )

    const idOf = (owner: string, secret?: { secret: string }): string => {
      const dataList = { entries: [{ ...source('big', gigabyte), ...secret }] }
      return piecesOf({ manifest: { files: [] }, dataList, owner })!.common[0]!.id
    }
    assert.equal(idOf('a'), idOf('b'))
    assert.ok(idOf('a', { secret: 's' }) !== idOf('b', { secret: 's' }))
  },
)

t(
  '[PLACE-3] every policy places a job at the host that caches its inputs, unless they are small',
  () => {
    for (const policy of ['cheapest', 'balanced', 'soonest'] as const) {
      const [world, home, other, holder] = afterFirstJob()
      const job = submit(world, home, reference, { policy })
      assert.equal(hostsOf(home, job), [holder.name], policy)
      const { transfer, completionSeconds } = bidOf(home, job, other)
      assert.equal([transfer, completionSeconds], [{ bytes: gigabyte, seconds: 50 }, 110])
    }
    const [world, home, other, holder] = afterFirstJob()
    const small = inputs(piece('small', 16 * mib - 1))
    within(world, home, (turn) => notePieces(turn, holder.name, small.common))
    assert.equal(hostsOf(home, submit(world, home, small)), [other.name])
  },
)

t(
  '[PLACE-1] an input is assumed cached for an hour, or longer if the host reports that it retains it',
  () => {
    const [world, home, , holder] = afterFirstJob()
    const notedMs = world.nowMs
    const missing = (kept_since_ms?: number): number | undefined => {
      within(world, home, ({ view: tables }) => {
        const stored = tables.get('offers', holder.name)!
        const offer = { ...stored.offer, kept_since_ms }
        tables.put('offers', holder.name, { ...stored, offer } as typeof stored)
      })
      return estimate(world, home, holder)?.bytes
    }
    world.nowMs += 3_600_000
    assert.equal([missing(), missing(notedMs - 1), missing(notedMs)], [gigabyte, 0, gigabyte])
    world.nowMs -= 1
    restart(world, home)
    assert.equal(estimate(world, home, holder)?.bytes, 0)
  },
)

t(
  '[PLACE-1] transfer estimates omit files that a site already has, such as outputs of its own tasks',
  () => {
    const [world, home, host] = federation(2)
    const both = inputs(piece('file', gigabyte), piece('source', 2 * gigabyte, 'urls'))
    assert.equal(estimate(world, home!, home!, both), { bytes: 2 * gigabyte, seconds: 100 })
    const job = submit(world, home!, reference)
    assert.equal(estimate(world, home!, host!)?.bytes, gigabyte, 'an award alone proves nothing')
    runAll(world, host!)
    const [tranche, pieces] = [homeTranches(home!)[0]!.id, [piece('result', gigabyte)]]
    dispatch(world, home!, {
      kind: 'resultTaken',
      job: job.id,
      task: 0,
      tranche,
      pieces,
      bytesPerMs: 100_000,
    })
    assert.equal(estimate(world, home!, host!, inputs(...pieces))?.bytes, 0)
    const fresh = estimate(world, home!, host!, inputs(piece('new', gigabyte)))
    assert.equal(fresh?.seconds, 10, '[PLACE-2] the rate of the results applies')
  },
)

t('[PLACE-1] the oldest records of cached inputs are evicted when their table is full', () => {
  const [world, home, , holder] = afterFirstJob()
  world.nowMs++
  const many = Array.from({ length: sitePiecesMax }, (_, at) => piece(String(at), gigabyte))
  within(world, home, (turn) => notePieces(turn, holder.name, many))
  assert.ok([...view(home).entries('sitePieces')].length <= sitePiecesMax)
  assert.equal(estimate(world, home, holder)?.bytes, gigabyte)
})

t(
  '[PLACE-2] a job summary shows staging progress, and finished transfers update bandwidth estimates',
  () => {
    const [world, home, host] = federation(2)
    const job = submit(world, home!, reference)
    const { id: tranche } = hostTranches(host!)[0]!
    const summary = () => jobSummary(home!.tables, view(home!).get('jobs', job.id)!)
    const report = (staged: Staged): string => {
      dispatch(world, host!, { kind: 'trancheStagingProgressed', tranche, staged })
      carry(world)
      return summary().note
    }
    const seconds = (from: Piece['from']) =>
      estimate(world, home!, host!, inputs(piece('new', gigabyte, from)))?.seconds
    const urls = { bytes_done: 1_229 * mib, bytes_total: 3_174 * mib, ms: 1 }
    assert.match(report({ urls }), /fetching 1\.2 of 3\.1 GiB$/)
    assert.equal(jobDetail(home!.tables, view(home!).get('jobs', job.id)!).transfers, [
      { site: host!.name, from: 'urls', bytesDone: urls.bytes_done, bytesTotal: urls.bytes_total },
    ])
    assert.equal(seconds('urls'), 50)
    const complete = { bytes_done: gigabyte, bytes_total: gigabyte, ms: 10_000 }
    assert.match(
      report({ urls: complete, unpacking: 1 }),
      /queued at site-b\.example, unpacking software$/,
    )
    assert.equal([seconds('home'), seconds('urls')], [50, 10])
    report({ urls: complete })
    assert.equal(view(home!).get('siteRates', host!.name)?.urls.length, 1)
    runAll(world, host!)
    assert.equal([summary().staging, view(home!).get('stagings', job.id)], [undefined, undefined])
  },
)

t('[PLACE-3] a site gets no task if other sites would finish before its inputs arrived', () => {
  // The holder finishes 20 tasks in 8 slots within three walltimes.
  const array = (walltime_seconds: number) =>
    ({ tasks: '1-20', array: 1, walltime_seconds }) as const
  const [world, home, other, holder] = afterFirstJob()
  const job = submit(world, home, reference, array(10))
  pass(world, 3_000)
  assert.equal(hostsOf(home, job), [holder.name])
  for (const round of [1, 2]) {
    assert.equal(bidOf(home, job, other, round).leftOut?.reason, 'slow_transfer')
  }
  const [later, secondHome] = afterFirstJob()
  assert.equal(hostsOf(secondHome, submit(later, secondHome, reference, array(60))).length, 2)
})

t(
  '[PLACE-3] transfer time delays the estimated start, so a host with a short queue can win',
  () => {
    const [world, home, other, holder] = afterFirstJob()
    const job = submit(world, home, reference)
    const [slow, fast] = [bidOf(home, job, other), bidOf(home, job, holder)]
    const reason = (withinMs: number) => {
      const times = { endMs: Infinity, startMs: world.nowMs + withinMs, walltimeSeconds: 60 }
      const terms = { document: job.document, times }
      return within(world, home, (turn) => withinTerms(turn, terms, slow)).leftOut?.reason
    }
    assert.equal([reason(49_000), reason(50_000)], ['too_late', undefined])

    const winner = (queue_seconds: number) => {
      const queued = { ...fast, bid: { ...fast.bid, slots: 0, queue_slots: 1, queue_seconds } }
      const ranked = [queued, slow].map((entry) => ({ ...entry, rank: 0n, affordable: 9 }))
      return allot(ranked, 1, job.document.budget, job.document.policy)[0]?.host
    }
    assert.equal([winner(49), winner(50)], [holder.name, other.name])
  },
)

t('[PLACE-3] quoted plans and the shortlist of sites include the input transfer time', () => {
  const [world, home, other, holder] = afterFirstJob()
  const plans = (pieces: JobPieces) => {
    const { document } = jobWith({ place: 'remote', nonce: String(++jobs).padStart(32, '0') })
    dispatch(world, home, { kind: 'quoteRequested', request: `q${jobs}`, document, pieces })
    carry(world)
    const last = home.effects.findLast((effect) => effect.kind === 'answer')
    const all = last?.answer.kind === 'quoted' ? last.answer.plans : []
    return all.map(({ shares, startSeconds, doneSeconds }) => [
      shares[0]!.host,
      startSeconds,
      doneSeconds,
    ])
  }
  assert.equal(plans(reference), [
    [holder.name, 0, 60],
    [other.name, 50, 110],
  ])
  home.self = { ...home.self, market: { ...home.self.market, shortlistSites: 1 } }
  for (let draw = 0; draw < 6; draw++) assert.equal(plans(reference), [[holder.name, 0, 60]])
})
