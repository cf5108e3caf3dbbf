// Rents machines at real daemons with the embedded executor: at one site, at two that start
// together, and from another machine with a token.

import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { configFileName } from '../../../node/config/config.ts'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import type { RentalQuoteResponse } from '../../../protocol/api/quotes.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { gridnodeAs, run, type As } from '../command.ts'
import {
  ended,
  waitForLinks,
  jobOf,
  ledgerOf,
  openFederation,
  verifyLedgers,
  untilJob,
  type Federation,
} from '../federation.ts'
import { submit } from '../jobs.ts'
import { program, type Site } from '../site.ts'
import { rent, rentsOut, startingAt, startingIn, tryToRent, type Rented } from './renter.ts'

const t = suite('rentals on the embedded executor')

const leaseMs = 10_000
const minuteMs = 60_000
/** Enough for a booking on a busy machine. */
const leadSeconds = 8
const bothSites = ['--at', 'b.example=1', '--at', 'c.example=1']
/** All cores of b.example. */
const wholeSite = ['--at', 'b.example=1', '--cores', '2']

let federation: Federation
let home: Site
let ada: As

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1, set: { 'api.remote': 'true' } },
      { name: 'b.example', set: rentsOut(2) },
      { name: 'c.example', set: rentsOut(2) },
    ],
  })
  home = federation.site('a.example')
  ada = { user: 'ada', folder: ctx.tmp() }
  // Jobs pay 1 cr per core-second, and rentals at b.example pay 2.
  const host = federation.site('b.example')
  const row = '\n[price.rent]\njob_type = "rentals"\ncore_hour = "7200 cr"\n'
  appendFileSync(join(host.directory, configFileName), row)
  await host.bringUp()
})

async function output(...words: readonly string[]): Promise<string> {
  const { code, out, err } = await gridnodeAs(home, words, ada)
  assert.equal(code, 0, err)
  return out
}

/** Returns the options for a rental that is never reached, and a budget that covers it. */
function later(startEpochMs: number, walltime = '5m'): string[] {
  return [...startingAt(startEpochMs), '--walltime', walltime, '--budget', '5000']
}

function wholeMinuteIn(minutes: number): number {
  return Math.ceil(Date.now() / minuteMs + minutes) * minuteMs
}

async function tableFor(words: readonly string[]): Promise<RentalQuoteResponse> {
  const { out } = await gridnodeAs(home, ['rent', '--json', ...words], ada)
  return JSON.parse(out) as RentalQuoteResponse
}

/** Returns the job once it has ended and its credit holds are closed. */
function paid(job: string): Promise<JobDetail> {
  return untilJob(
    home,
    job,
    ({ endedEpochMs, contracts }) =>
      endedEpochMs !== undefined && contracts.every(({ held }) => held === '0'),
  )
}

function charged({ contracts }: JobDetail): bigint {
  return contracts.reduce((sum, { accepted }) => sum + BigInt(accepted), 0n)
}

/** The delay depends on the load of the machine, so only the order of events is asserted. */
function assertOnTime({ taskRows }: JobDetail, { rental }: Rented): void {
  for (const { startedEpochMs = 0 } of taskRows) {
    const lateMs = startedEpochMs - rental.startEpochMs
    const isWithin = lateMs >= 0 && startedEpochMs < rental.endEpochMs
    assert.ok(isWithin, `a machine started ${lateMs} ms after its time`)
  }
}

t(
  '[RENT-3] [RENT-12] only jobs that end before a rental starts are backfilled; early cancellation is free',
  async () => {
    const options = [...wholeSite, ...later(wholeMinuteIn(30))]
    const { job } = await rent(home, options, ada)
    const second = await tryToRent(home, options, ada)
    assert.equal([second.code, second.out], [1, ''])
    assert.match(second.err, 'b.example: busy: no machine is free; try from')
    assert.match((await gridnodeAs(home, ['shell', job], ada)).err, /begins .*, in (29|30)m/)
    assert.match((await gridnodeAs(home, ['hold', job], ada)).err, 'is a rental and cannot be held')

    const work = { script: '#!/bin/sh\n', options: { sites: ['b.example' as never] } }
    const long = await submit(home, { ...work, walltimeSeconds: 3_600 })
    await untilJob(home, long, ({ state }) => state !== 'auctioning')
    const short = await submit(home, { ...work, walltimeSeconds: 60 })
    assert.equal((await ended(home, short)).state, 'done')
    assert.equal((await jobOf(home, long)).taskRows[0]?.startedEpochMs, undefined)

    await output('cancel', job)
    assert.equal((await ended(home, long)).state, 'done')
    const cancelled = await paid(job)
    assert.equal([cancelled.state, charged(cancelled)], ['cancelled', 0n])
  },
)

t(
  '[RENT-10] [RENT-13] a rental starts on time, allows exec, and ends in the state done',
  async () => {
    const rented = await rent(home, [...wholeSite, ...startingIn(leadSeconds), '-t', '6s'], ada)
    const { job, rental, atMost } = rented
    await untilJob(home, job, ({ taskRows }) => taskRows[0]?.state === 'running')
    assert.equal(
      await output('exec', job, '--', 'sh', '-c', 'echo $GRIDNODE_START $GRIDNODE_END'),
      `${rental.startEpochMs / 1_000} ${rental.endEpochMs / 1_000}\n`,
    )
    const detail = await paid(job)
    assertOnTime(detail, rented)
    // 2 cores for 6 s at 2 cr.
    assert.equal([detail.state, atMost], ['done', '24000000'])
    const seconds = Math.ceil((rental.endEpochMs - detail.taskRows[0]!.startedEpochMs!) / 1_000)
    const cost = charged(detail)
    assert.ok(cost >= BigInt(seconds) * 4_000_000n && cost <= BigInt(atMost), `charged ${cost}`)
  },
)

t(
  '[RENT-5] [RENT-9] a two-site rental gets the earliest common start; if a site cancels, both are freed',
  async () => {
    const first = wholeMinuteIn(60)
    const at = (minutes: number): number => first + minutes * minuteMs
    const [b, c] = await Promise.all([
      rent(home, [...wholeSite, ...later(first)], ada),
      rent(home, ['--at', 'c.example=2', ...later(at(8))], ada),
    ])
    // b.example is free from minute 5, but c.example then has only 3 minutes.
    const search = [...bothSites, '--cores', '2', ...later(first).toSpliced(2, 2)]
    const { plans } = await tableFor(search)
    assert.equal(plans.length, 1)
    const start = plans[0]!.startEpochMs
    assert.ok(
      start === at(13) || start === at(14),
      `starts at minute ${(start - first) / minuteMs}`,
    )
    const tooEarly = await tryToRent(home, [...search, ...startingAt(at(7)).slice(2)], ada)
    assert.match(tooEarly.err, /no common start by .*: c.example is free from/)

    const { job, rental } = await rent(home, search, ada)
    assert.equal(rental.startEpochMs, start)
    assert.equal((await tableFor([...wholeSite, ...later(start)])).plans, [])
    await output('cancel', b.job, c.job)
    await ended(home, c.job)
    const dropOut = ['guests', 'cancel', job, '--reason', 'maintenance']
    const dropped = await gridnodeAs(federation.site('c.example'), dropOut, ada)
    assert.equal(dropped.code, 0, dropped.err)
    const detail = await paid(job)
    assert.equal([detail.state, charged(detail)], ['expired', 0n])
    assert.match(detail.note, /c\.example.*Nothing is rented, nothing is charged/)
    assert.equal((await tableFor([...wholeSite, ...later(start)])).plans.length, 1)
  },
)

t(
  "[TOKEN-3] a remote client can rent with a token, but only within the token's budget",
  async (ctx) => {
    const token = await output('token', 'add', 'course', '--may', 'submit', '--budget', '700')
    const folder = ctx.tmp()
    const env = { HOME: folder, XDG_CONFIG_HOME: folder, GRIDNODE_TOKEN: token.trim() }
    const words = ['rent', '-q', '--take', '1', '--at', 'b.example=1', ...later(wholeMinuteIn(120))]
    const first = await run(program, words, { env, cwd: folder })
    assert.equal(first.code, 0, first.err)
    const second = await run(program, words, { env, cwd: folder })
    assert.equal(second.code, 1)
    assert.match(second.err, /costs up to 600.00 cr, but the budget of token course has 100.00 cr/)
    await output('cancel', first.out.trim())
  },
)

t(
  '[RENT-8] a two-site rental starts on time although its home is down for longer than the lease',
  async (ctx) => {
    home.configure(ctx, { 'market.lease': `"${leaseMs / 1_000}s"` })
    await home.bringUp()
    await waitForLinks(federation)
    const record = (task: number | string): string => join(ada.folder, `ran-${task}`)
    const script = `#!/bin/sh\necho $GRIDNODE_SITE >${record('$GRIDNODE_TASK_ID')}\n`
    writeFileSync(join(ada.folder, 'machine.sh'), script)
    const options = [...bothSites, ...startingIn(leadSeconds + leaseMs / 1_000), '-t', '5s']
    const rented = await rent(home, [...options, 'machine.sh'], ada)
    await home.kill()
    assert.ok(Date.now() + leaseMs < rented.rental.startEpochMs, 'the usual lease would end first')

    await eventually(() => existsSync(record(0)) && existsSync(record(1)))
    await home.start()
    const detail = await ended(home, rented.job)
    assert.equal(detail.state, 'done')
    assertOnTime(detail, rented)
    const sites = [0, 1].map((task) => readFileSync(record(task), 'utf8'))
    assert.equal(sites, ['b.example\n', 'c.example\n'])
  },
)

t('the ledgers verify', async () => {
  assert.ok((await ledgerOf(home)).pairs.some(({ balance }) => balance !== '0'))
  assert.equal((await verifyLedgers(federation)).logs.length, 3)
})
