// Tests `gridnode rent` with fixtures: the requests, the table, the booking and the errors.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { localZoneText } from '../../../node/system/local-zone.ts'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import type { QuotedSite, RentalQuoteResponse } from '../../../protocol/api/quotes.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { readJob } from '../../../protocol/rules/jobs/job.ts'
import { readRequest } from '../../../protocol/rules/jobs/request.ts'
import { assert, suite, type Context } from '../../harness.ts'
import {
  fixtureEpochMs,
  fixtureNode,
  run,
  type Answer,
  type Routes,
  type RunOptions,
} from '../fixture-node.ts'
import { activeDetail } from '../fixtures.ts'

const t = suite('gridnode rent')

// A Wednesday and the following Friday, in the local time zone.
const nowEpochMs = new Date(2030, 0, 16, 12).getTime()
const zone = localZoneText(nowEpochMs)
const friday = (hour: number, minute = 0): number => new Date(2030, 0, 18, hour, minute).getTime()
const site = 'a.example' as SiteName

const table: RentalQuoteResponse = {
  madeEpochMs: nowEpochMs,
  machines: 4,
  budget: '400000000',
  lastStartEpochMs: friday(20),
  sites: [],
  plans: [
    {
      number: 1,
      sites: [
        { site: 'b.example', machines: 2 },
        { site: 'c.example', machines: 2 },
      ],
      startEpochMs: friday(18),
      endEpochMs: friday(26),
      atMost: '320000000',
    },
    {
      number: 2,
      sites: [{ site: 'b.example', machines: 4 }],
      startEpochMs: friday(20),
      endEpochMs: friday(28),
      atMost: '128000000',
    },
  ],
}
const tableText = `4 machines, each 4 cores, for 8h; times in ${zone}
  #  WHERE                      FROM       UNTIL      AT MOST
  1  b.example 2 + c.example 2  fri 18:00  sat 02:00   320.00
  2  b.example 4                fri 20:00  sat 04:00   128.00
`
const times = { startEpochMs: friday(20), endEpochMs: friday(28) }
const pending: Partial<JobDetail> = { rental: { ...times, confirmed: false } }
const confirmed: Partial<JobDetail> = { rental: { ...times, confirmed: true } }
const fellThrough = (failure: 'taken' | 'refused', note: string): Partial<JobDetail> => ({
  state: 'expired',
  note,
  rental: { ...times, confirmed: false, failure },
})

interface Scene extends RunOptions {
  readonly quote?: RentalQuoteResponse
  readonly info?: object
  /** The responses to successive polls. The last one repeats. */
  readonly polls?: readonly (Partial<JobDetail> | (() => Partial<JobDetail>))[]
  readonly script?: string
}

async function rent(ctx: Context, args: string, scene: Scene = {}) {
  const { quote = table, info = {}, polls = [pending, confirmed] } = scene
  const bookings = []
  let polled = 0
  const poll = (job: string): Answer => {
    const next = polls[Math.min(polled++, polls.length - 1)]!
    return { json: { ...activeDetail, job, ...(typeof next === 'function' ? next() : next) } }
  }
  const routes: Record<string, Routes[string]> = {
    'GET /v1/info': { json: { site, version: '1.0', ...info } },
    'POST /v1/quotes/rental': { json: quote },
    'POST /v1/jobs': ({ text }) => {
      const job = assert.accepted(readJob((JSON.parse(text) as { job: string }).job)).id
      routes[`GET /v1/jobs/${job}`] = () => poll(job)
      routes[`POST /v1/jobs/${job}/cancel`] = { json: activeDetail }
      return { json: { job, already: false } }
    },
  }
  const { directory, asked } = await fixtureNode(ctx, routes)
  writeFileSync(join(directory, 'job.sh'), scene.script ?? '#!/bin/sh\n')
  const words = ['rent', '--dir', directory, '-c', '4', '-t', '8h', ...args.split(' ')]
  const ran = await run(ctx, words, { ...scene, nowEpochMs, cwd: directory })
  const bodies = (path: string): unknown[] =>
    asked.filter((one) => one.path === path).map(({ text }): unknown => JSON.parse(text))
  for (const { job, alter } of bodies('/v1/jobs') as { job: string; alter: string }[]) {
    const { id, document } = assert.accepted(readJob(job))
    const { change } = assert.accepted(readRequest(alter, { site, from: site, nowMs: nowEpochMs }))
    bookings.push({ id, document, change })
  }
  const searches = bodies('/v1/quotes/rental') as Record<string, unknown>[]
  return { ...ran, asked, bookings, searches, directory }
}

t(
  '[RENT-6] reserves the machines that the user selects from the table of available rentals',
  async (ctx) => {
    const args = '--machines 4 --begin 2030-01-18T18:00 --start-by 2030-01-19T04:00'
    const info = { tellsOwners: true }
    const { code, out, err, bookings, searches } = await rent(ctx, args, { typed: '7\n2\n', info })
    const { id, document, change } = bookings[0]!
    assert.equal(err, `${tableText}Which? [1] expected 1 to 2; press Ctrl-C to abort\nWhich? [1] `)
    assert.equal(
      [code, out],
      [
        0,
        `rental ${id} is confirmed: b.example, fri 20:00 to sat 04:00 ${zone}; 128.00 cr reserved\n`,
      ],
    )
    const { begin_ms, start_by_ms, take } = searches[0]!
    assert.equal([begin_ms, start_by_ms, take], [friday(18), friday(28), undefined])
    const { name, tasks, rerun, script } = document
    assert.equal([name, tasks, rerun, document.begin_ms], ['rental', '0-3', 0, undefined])
    assert.match(script, 'exec sleep')
    assert.equal(document.outputs, ['**/**'])
    assert.equal(change as object, {
      budget: 128_000_000n,
      rental: { start_ms: friday(20), machines: [{ site: 'b.example', count: 4 }] },
      notify: ['start', 'ending', 'end'],
    })
  },
)

t(
  'without a terminal or with --json, prints the available rentals and reserves nothing',
  async (ctx) => {
    const plain = await rent(ctx, '--machines 4')
    assert.equal([plain.code, plain.out, plain.bookings], [1, tableText, []])
    assert.match(
      plain.err,
      /^nothing is rented; .* --take 1 --cores 4 --walltime 8h --machines 4\n$/,
    )
    assert.equal(plain.searches[0]!['start_by_ms'], nowEpochMs + 7 * 86_400_000)
    assert.equal((await rent(ctx, '-q')).out, '')
    const json = await rent(ctx, '--json', { typed: '1\n' })
    assert.equal([json.code, JSON.parse(json.out), json.bookings], [1, table, []])
    const closed = await rent(ctx, '--machines 4', { typed: '' })
    assert.equal([closed.code, closed.bookings], [1, []])
  },
)

t(
  'machines are numbered in the order of the --at options, and -q prints only the id',
  async (ctx) => {
    const args = '--at c.example=2 --at b.example=2 --take 1 -q --name demo job.sh x'
    const { code, out, err, bookings } = await rent(ctx, args)
    const { id, document, change } = bookings[0]!
    assert.equal([code, out, err], [0, `${id}\n`, ''])
    assert.equal([document.name, document.tasks, document.args], ['demo', '0-3', ['x']])
    assert.equal(
      [change?.rental?.machines.map((one) => String(one.site)), change?.notify],
      [['c.example', 'b.example'], undefined],
    )
  },
)

t(
  'lists the available rentals again if another user has booked the selected one first',
  async (ctx) => {
    const note = 'b.example: 0 of 4 machines are free. Nothing is rented, nothing is charged'
    const polls = [fellThrough('taken', note), confirmed]
    const { code, out, err, searches } = await rent(ctx, '--take 2', { polls, typed: '1\n' })
    assert.equal([code, out, searches.map(({ take }) => take)], [1, tableText, [2, undefined]])
    assert.match(err, `line 2 is no longer available: ${note}\n`)
    const prompted = await rent(ctx, '--machines 4', { polls, typed: '\n' })
    assert.equal([prompted.code, prompted.err.split(tableText).length - 1], [0, 2])
    assert.equal(new Set(prompted.bookings.map(({ id }) => id)).size, 2)
    const [first] = table.plans
    const stale = { ...table, plans: [{ ...first!, startEpochMs: nowEpochMs }] }
    const late = await rent(ctx, '--take 1', { quote: stale })
    assert.equal([late.code, late.bookings, late.searches.length], [1, [], 2])
    assert.match(late.err, 'line 1 is no longer available: its start has passed')
  },
)

t('standard input can be read again for a second prompt', async () => {
  const program = `
    const { keyboard } = (await import('${import.meta.resolve('../../../cli/base/terminal.ts')}')).processTerminal()
    for (const prompt of ['first', 'second']) {
      let stop
      await new Promise((resolve) => {
        stop = keyboard.onBytes(resolve, resolve)
        console.log(prompt)
      })
      stop()
    }`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program])
  child.stdin.on('error', () => undefined)
  child.stdout.on('data', () => child.stdin.write('1\n'))
  assert.equal(await once(child, 'exit'), [0, null])
})

t('reports a booking that a site refuses', async (ctx) => {
  const note = 'c.example could not reserve: Requested nodes are busy. Nothing is rented'
  const { code, out, err } = await rent(ctx, '--take 1', { polls: [fellThrough('refused', note)] })
  assert.equal([code, out, err], [1, '', `gridnode: ${note}\n`])
})

t(
  'Ctrl-C during the booking cancels the rental, even if it is confirmed meanwhile',
  async (ctx) => {
    let press = (): void => undefined
    const { code, out, err, asked, bookings } = await rent(ctx, '--take 1', {
      stop: (listener) => (press = listener),
      polls: [pending, () => (press(), confirmed)],
    })
    const { id } = bookings[0]!
    assert.equal([code, out, err], [130, '', `gridnode: interrupted; rental ${id} is cancelled\n`])
    assert.equal(asked.at(-1)?.path, `/v1/jobs/${id}/cancel`)
  },
)

t('explains why no rental is available', async (ctx) => {
  const reason = async (args: string, sites: QuotedSite[], more = {}): Promise<string> => {
    const quote = { ...table, plans: [], sites, ...more }
    const { code, err } = await rent(ctx, `${args} --start-by 2030-01-19T04:00`, { quote })
    assert.equal(code, 1)
    return err
  }
  const free: QuotedSite = { site: 'c.example', verdict: 'bid', slots: 2, tasksMax: 2 }
  const whole = { reason: 'cores', detail: 'rents whole nodes of 64 cores' }
  assert.equal(
    await reason('--machines 4', [
      { site: 'b.example', verdict: 'refused', ...whole },
      { ...free, nextEpochMs: friday(28, 5) },
    ]),
    `gridnode: no site rents out 4 machines of 4 cores for 8h, starting by sat 04:00
  b.example: cores: rents whole nodes of 64 cores
  c.example: busy: 2 of 4 machines are free; more from sat 04:05
Try a later --start-by
`,
  )
  const busy = { reason: 'busy', detail: '0 of 4 machines are free', nextEpochMs: friday(30) }
  assert.equal(
    await reason('--at b.example=2 --at c.example=2', [
      { site: 'b.example', verdict: 'refused', ...busy },
      free,
    ]),
    'gridnode: no common start by sat 04:00: b.example is free from sat 06:00. Try a later --start-by\n',
  )
  const unaffordable = { cost: '9', limit: 'budget', detail: 'it costs 9, but its budget is 4' }
  assert.equal(
    await reason('--take 1', [free], { unaffordable }),
    'gridnode: it costs 9, but its budget is 4; increase it with --budget\n',
  )
})

t(
  'fails before searching if an option is invalid or the daemon does not support rentals',
  async (ctx) => {
    for (const [args, message, scene] of [
      ['--at b.example', '--at: expected SITE=N such as b.example=2, got b.example'],
      ['--at b.example=1 --at b.example=1', '--at: b.example is specified twice'],
      ['--at b.example=60 --at c.example=5', '--at: expected at most 64 machines, got 65'],
      ['--at b.example=1 --machines 1', '--at and --machines are mutually exclusive'],
      ['--machines 65', '--machines: expected a number from 1 to 64'],
      ['--begin now+2hours --start-by now+1hour', '--start-by is before --begin'],
      ['--begin 2029-01-01T10:00', '--begin: 2029-01-01 10:00 is in the past'],
      ['--array 1-4', 'a rental cannot have --array: use --machines'],
      [
        'job.sh',
        "use --machines; remove the script's directive",
        { script: '#!/bin/sh\n#SBATCH -a 1-4\n' },
      ],
      ['missing.sh', 'to run a command, use: rent -- missing.sh'],
    ] as const) {
      const { code, err, searches } = await rent(ctx, args, scene)
      assert.match(err, message)
      assert.equal([code, searches], [scene && 'info' in scene ? 1 : 2, []])
    }
    assert.match((await rent(ctx, '--take 3')).err, "--take: expected 1 to 2, got '3'")
  },
)

t('shell and exec fail before a rental begins, and report its start time', async (ctx) => {
  const startEpochMs = fixtureEpochMs + 190 * 60_000 + 20_000
  const rental = { startEpochMs, endEpochMs: startEpochMs + 1, confirmed: true }
  const { job } = activeDetail
  const { directory } = await fixtureNode(ctx, {
    [`GET /v1/jobs/${job}`]: { json: { ...activeDetail, rental, taskRows: [] } },
  })
  for (const [command, ...rest] of [['shell'], ['exec', '--', 'true']]) {
    const { code, err } = await run(ctx, [command!, '--dir', directory, job, ...rest])
    assert.equal(code, 1)
    assert.match(err, new RegExp(`^gridnode: ${job} begins .*\\d\\d:\\d\\d:20, in 3h10m\n$`))
  }
})
