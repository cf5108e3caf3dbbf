// Runs five real sites under continuous load, each in its own network namespace. Lines are cut for
// longer than a lease, packets are dropped in one direction, and daemons get SIGKILL at random,
// also during network partitions. After recovery, every acknowledged job has ended, no task ran twice
// under one contract, all ledgers verify and agree, and no hold is open.
//
// Time is scaled: leases last 10 s instead of 10 min, so a cut of 35 s represents half an hour.
//
//   GRIDNODE_E2E_KILLS=N    the number of kills (default 10; a soak test uses 200)

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import type { PeerRow } from '../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import { seed } from '../seed.ts'
import { seededRandom, type Random } from '../sim/random.ts'
import {
  waitForLinks,
  ledgerOf,
  openFederation,
  runThere,
  settled,
  untilExportsHold,
  type Federation,
} from './federation.ts'
import { openLoad, outcomesOf, paidForWhatRan, ranOnce, type Load, type Outcomes } from './load.ts'
import { requireNamespaces, openStar, type Star } from './namespaces.ts'
import type { Site } from './site.ts'

const t = suite('network partitions and daemon crashes')
const killsWanted = Number(process.env['GRIDNODE_E2E_KILLS'] ?? 10)

const names = ['a', 'b', 'c', 'd', 'e'].map((letter) => `${letter}.example`)
const homes = names.slice(0, 4)
/** Several leases, and longer than the silence after which a link is considered dead. */
const cutMs = 35_000

let star: Star
let federation: Federation
let load: Load
let outcomes: Outcomes | undefined
const counts = { kills: 0, cuts: 0, entries: 0 }
const began = performance.now()

t.before(async (ctx) => {
  requireNamespaces(ctx)
  star = openStar(ctx, names)
  federation = await openFederation(ctx, {
    network: star,
    sites: names.map((name) => ({ name, cores: 3 })),
    set: {
      // As short as the lease, so that many timeouts expire while lines are cut.
      'market.window': '"400ms"',
      'market.bid_validity': '"5s"',
      'market.award_within': '"4s"',
      'market.lease': '"10s"',
      'market.interim': '"4s"',
      'market.queue_ahead': '0.5',
      'market.offer_heartbeat': '"5s"',
      'log.level': '"info"',
    },
  })
  load = openLoad({
    folder: ctx.tmp(),
    seed,
    openMax: 3,
    signal: ctx.signal,
    homes: homes.map((name) => federation.site(name)),
  })
})

const site = (letter: string): Site => federation.site(`${letter}.example`)

async function hears(one: Site, other: Site): Promise<boolean> {
  const peers = await one.client.get<PeerRow[]>('/v1/peers')
  return peers.some((row) => row.site === other.name && row.state === 'up')
}

/**
 * Cuts for `cutMs` and until both sites have noticed, then restores the line and waits until they
 * reconnect.
 */
async function whileCut(
  between: readonly [Site, Site],
  cut: () => void,
  mend: () => void,
): Promise<void> {
  const [one, other] = between
  cut()
  counts.cuts++
  await Promise.all([
    pause(cutMs),
    eventually(async () => !(await hears(one, other)) && !(await hears(other, one)), {
      what: `${one.name} and ${other.name} do not hear each other`,
    }),
  ])
  mend()
  await eventually(async () => (await hears(one, other)) && (await hears(other, one)), {
    what: `${one.name} and ${other.name} have met again`,
  })
}

t(
  'jobs continue while one site is cut off and one link drops packets one way, for several leases',
  async () => {
    await eventually(() => load.runs().length >= 10, { what: 'jobs run' })
    const before = load.runs().length
    const c = names[2]!
    const [a, b] = [names[0]!, names[1]!]
    await Promise.all([
      whileCut(
        [site('c'), site('d')],
        () => star.cutLine(c),
        () => star.mendLine(c),
      ),
      whileCut(
        [site('a'), site('b')],
        () => star.drop(a, b),
        () => star.pass(a, b),
      ),
    ])
    assert.ok(load.runs().length > before, 'the other sites continued to run tasks')
  },
)

t(
  `daemons are killed ${killsWanted} times at random, also during network partitions`,
  async () => {
    const kills = openKills()
    const cuts = seededRandom(seed, 'cuts')
    while (counts.kills < killsWanted) {
      drawCut(cuts)
      await kills.stretch()
      // A cut may persist into the next round.
      if (cuts.bernoulli(600)) star.mendAll()
    }
    star.mendAll()
    await kills.allUp()
  },
  { timeoutSeconds: 600 + killsWanted * 4 },
)

function drawCut(random: Random): void {
  const [one, other] = [random.pick(names), random.pick(names)]
  const kind = random.int(4)
  if (kind === 0) return
  counts.cuts++
  if (kind === 1) return star.cutLine(one)
  star.drop(one, other)
  if (kind === 2) star.drop(other, one)
}

interface Kills {
  /** Kills some of the daemons repeatedly for a while. */
  stretch(): Promise<void>
  /** Resolves when all daemons are up, and throws if a start failed. */
  allUp(): Promise<void>
}

function openKills(): Kills {
  const random = seededRandom(seed, 'kills')
  const failed: unknown[] = []
  const ways = new Map<Site, Promise<void>>()
  const strike = async (victim: Site): Promise<void> => {
    await ways.get(victim)
    await victim.kill()
    counts.kills++
    const downMs = random.bernoulli(600) ? 0 : random.between(300, 5_000)
    ways.set(
      victim,
      pause(downMs).then(() => {
        // A daemon that is killed during startup ends with a signal; one that fails to start exits
        // with a code.
        victim.start().catch((error: unknown) => {
          if (!String(error).includes('ended with -1')) failed.push(error)
        })
      }),
    )
  }
  const noneFailed = (): void => {
    if (failed.length > 0) throw new AggregateError(failed, String(failed[0]))
  }
  return {
    async stretch() {
      const victims = federation.sites.filter(() => random.bernoulli(400))
      if (victims.length === 0) victims.push(random.pick(federation.sites))
      const strikes = random.between(4, 12)
      for (let at = 0; at < strikes && counts.kills < killsWanted; at++) {
        await pause(random.between(50, 700))
        const all = random.bernoulli(60)
        const chosen = random.pick(victims)
        // If the chosen daemon is already down, kill another one.
        const struck = [chosen, ...victims, ...federation.sites].find((one) => one.running())
        await Promise.all((all ? federation.sites : [struck ?? chosen]).map(strike))
        noneFailed()
      }
      await pause(random.between(300, 2_000))
    },
    async allUp() {
      await Promise.all(ways.values())
      for (const { name, client, pid } of federation.sites) {
        await eventually(
          async () => (await client.get<{ pid: number }>('/v1/info')).pid === pid(),
          { what: `${name} is up` },
        )
      }
      noneFailed()
    },
  }
}

t('after recovery, every job has ended and no task ran twice under one contract', async () => {
  await load.stop()
  await waitForLinks(federation)
  outcomes = await outcomesOf(load)
  ranOnce(load)
  assert.ok((outcomes.states['done'] ?? 0) > outcomes.jobs / 2, JSON.stringify(outcomes))
})

t('all ledgers verify and agree, no credit stays reserved, and no job files remain', async () => {
  await settled(federation)
  await paidForWhatRan(load)
  const report = await untilExportsHold(
    federation,
    async (directory) => JSON.parse(runThere([], ['verify', '--json', directory])) as VerifyReport,
  )
  assert.equal(
    report.pairs.filter(({ seen }) => seen !== 'both'),
    [],
    'both ledgers of each pair are present',
  )
  counts.entries = report.logs.reduce((sum, { entries }) => sum + entries, 0)
  let sum = 0n
  for (const one of federation.sites) {
    for (const { balance } of (await ledgerOf(one)).pairs) sum += BigInt(balance)
  }
  assert.equal(sum, 0n, 'all balances sum to zero')
  for (const one of federation.sites) await clearedUp(one)
})

/** Waits until the job directories and task records are deleted. */
async function clearedUp({ name, directory, log }: Site): Promise<void> {
  const left = (): string[] =>
    ['spool', 'spool/cache/owners', 'embedded/records']
      .flatMap((path) =>
        existsSync(join(directory, path))
          ? readdirSync(join(directory, path)).map((file) => `${path}/${file}`)
          : [],
      )
      .filter((path) => path !== 'spool/cache')
  const what = `${name} cleared up`
  await eventually(() => left().length === 0, { what }).catch((cause) => {
    const ids = [...new Set(left().flatMap((path) => path.match(/[0-9a-f]{12,}/g) ?? []))]
    const lines = log()
      .split('\n')
      .filter((line) => ids.some((id) => line.includes(id)))
    const details = `${left().join('\n')}\n${lines.slice(-60).join('\n')}`
    throw Object.assign(new Error(String(cause), { cause }), { details })
  })
}

t.after(() => {
  const { jobs, tasks, states, notes } = outcomes ?? { jobs: 0, tasks: 0, states: {}, notes: [] }
  const how = Object.entries(states)
    .map(([state, count]) => `${count} ${state}`)
    .join(', ')
  const seconds = Math.round((performance.now() - began) / 1_000)
  for (const note of notes) process.stdout.write(`${note}\n`)
  process.stdout.write(
    `${counts.kills} kills, ${counts.cuts} cuts, ${jobs} jobs (${how}), ` +
      `${tasks} tasks, ${load?.runs().length ?? 0} runs, ${counts.entries} ledger entries, ` +
      `${seconds} s\n`,
  )
})
