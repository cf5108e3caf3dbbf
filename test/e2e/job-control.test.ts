// Tests the control of submitted jobs through the command line and real daemons: from the home and
// from a third site, with concurrent commands, and with a host that is killed during a command.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HostedJobsResponse } from '../../protocol/api/guests.ts'
import type { JobDetail, TaskRow } from '../../protocol/api/jobs.ts'
import type { UsersResponse } from '../../protocol/api/users.ts'
import { reserveMs } from '../../protocol/rules/market/deadlines.ts'
import { assert, eventually, suite } from '../harness.ts'
import { gridnodeAs, type Ran } from './command.ts'
import {
  verifyLedgers,
  ended,
  waitForLinks,
  jobOf,
  openFederation,
  untilJob,
  type Federation,
} from './federation.ts'
import type { Site } from './site.ts'

const t = suite('job control')
let federation: Federation
let folder = ''
let scripts = 0

t.before(async (ctx) => {
  folder = ctx.tmp()
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      { name: 'b.example', cores: 2, set: { 'market.queue_ahead': '2.0' } },
      { name: 'c.example', cores: 1 },
    ],
  })
})

const site = (letter: string): Site => federation.site(`${letter}.example`)
const home = (): Site => site('a')

const gridnode = (at: Site, words: readonly string[], user = 'ada'): Promise<Ran> =>
  gridnodeAs(at, words, { user, folder })

async function done(at: Site, ...words: string[]): Promise<string> {
  const { code, out, err } = await gridnode(at, words)
  assert.equal([words[0], code, err], [words[0], 0, ''])
  return out
}

async function submit(script: string, ...options: string[]): Promise<string> {
  const path = join(folder, `job-${++scripts}.sh`)
  writeFileSync(path, `#!/bin/sh\n${script}\n`)
  const money = ['--budget', '9000', '--walltime', '15m']
  const { code, out, err } = await gridnode(home(), [
    'submit',
    '--json',
    ...money,
    ...options,
    path,
  ])
  // These scripts signal through the test's directory, which the sites of one machine share.
  const warning = `warning: the job refers to ${folder} by its absolute path, which no other site provides\n`
  assert.equal([code, err], [0, script.includes(folder) ? warning : ''])
  return (JSON.parse(out) as { job: string }).job
}

const states = ({ taskRows }: JobDetail): TaskRow['state'][] => taskRows.map(({ state }) => state)

t('a job is held, queried, altered and released from a third site', async () => {
  const script = 'echo "$GRIDNODE_SITE"; mkdir -p made/empty'
  const job = await submit(script, '--out', 'made', '--hold', '--sites', 'b.example')
  const followers = ['a', 'c'].map((letter) => gridnode(site(letter), ['logs', '--follow', job]))
  assert.match(await done(site('c'), 'status', job.slice(0, 6)), 'held until released by its owner')
  assert.match(await done(site('c'), 'why', `${job}@a.example`), 'no auction was held')
  await done(site('c'), 'alter', '--rename', 'other', '--walltime', '10m', job)
  assert.match(await done(site('c'), 'status', '--home', 'a.example'), 'other')
  assert.equal((await gridnode(site('c'), ['wait', '--timeout', '0', job])).code, 124)
  await done(site('c'), 'release', job)
  await done(site('c'), 'wait', '--quiet', `${job}@a.example`, '--fetch', 'awaited')
  assert.equal(readFileSync(join(folder, 'awaited', 'stdout'), 'utf8'), 'b.example\n')
  assert.equal((await ended(home(), job)).state, 'done')
  assert.equal(await done(site('c'), 'logs', '--follow', job), 'b.example\n')
  for (const { code, out, err } of await Promise.all(followers)) {
    assert.equal([code, out], [0, 'b.example\n'], err)
  }
  await done(site('c'), 'fetch', job, 'fetched')
  assert.equal(readFileSync(join(folder, 'fetched', 'stdout'), 'utf8'), 'b.example\n')
  assert.ok(existsSync(join(folder, 'fetched', 'made', 'empty')))
})

t('logs --follow fails if the job is cancelled before it is placed', async () => {
  const job = await submit('true', '--hold', '--array', '7')
  const followers = ['a', 'c'].map((letter) => gridnode(site(letter), ['logs', '--follow', job]))
  await done(site('c'), 'status', job)
  await done(home(), 'cancel', job)
  for (const { code, err } of await Promise.all(followers)) {
    assert.equal(code, 1)
    assert.match(err, /^gridnode: no task of \S+ has started/m)
  }
})

t(
  "a job's existence is hidden from other users, but not from an operator of the home",
  async () => {
    const job = await submit('sleep 800', '--sites', 'b.example')
    for (const at of [site('c'), site('b')]) {
      const other = await gridnode(at, ['status', job], 'eve')
      const unknown = await gridnode(at, ['status', 'ffffffffffff'], 'eve')
      assert.equal([other.code, other.out, unknown.code], [1, '', 1])
      assert.equal(other.err.replaceAll(job, 'ID'), unknown.err.replaceAll('ffffffffffff', 'ID'))
      assert.equal((await gridnode(at, ['cancel', `${job}@a.example`], 'eve')).code, 1)
    }
    assert.equal((await gridnode(home(), ['hold', job], 'eve')).code, 1)
    assert.equal((await gridnode(home(), ['cancel', '--operator', job], 'eve')).code, 0)
    assert.equal((await ended(home(), job)).state, 'cancelled')
  },
)

t('a host lists its guest jobs, and cancels one with a reason that the owner sees', async () => {
  const job = await submit('sleep 800', '--sites', 'b.example', '--name', 'long')
  await untilJob(home(), job, ({ tasks }) => tasks.running === 1)
  const listed = await done(site('b'), 'guests')
  assert.match(listed, new RegExp(`^a\\.example +ada +${job} +long +1 +0 +1 `, 'm'))
  const hosted = await site('b').client.get<HostedJobsResponse>('/v1/view/guests')
  const row = hosted.jobs.find((one) => one.job === job)
  assert.equal([row?.home, row?.owner, row?.running, row?.task.cores], ['a.example', 'ada', 1, 1])
  const { users } = await home().client.get<UsersResponse>('/v1/view/users')
  assert.ok(users.some(({ user, openJobs }) => user === 'ada' && openJobs > 0))
  assert.match(
    await done(site('b'), 'guests', 'end', job.slice(0, 6), '--reason', 'new disks'),
    `1 task of job ${job} of ada at a.example is being cancelled`,
  )
  const words = 'cancelled by the administrator of b.example: new disks'
  await untilJob(home(), job, ({ givenBack }) => givenBack?.[0]?.words === words)
  for (const command of ['status', 'why']) {
    const text = (await done(home(), command, job)).replaceAll(/\s+/g, ' ')
    assert.match(text, words)
  }
  // The home may offer it once more, and is refused.
  await eventually(async () => (await done(site('b'), 'guests')) === 'no guest jobs\n')
  assert.equal((await gridnode(home(), ['cancel', job])).code, 0)
  assert.equal((await ended(home(), job)).state, 'cancelled')
})

/**
 * Submits a job for b that meets its deadline if it starts within `seconds`. Returns undefined if
 * it is rejected.
 */
async function endedWithSpare(seconds: number): Promise<JobDetail | undefined> {
  const deadline = `now+${600 + reserveMs / 1_000 + seconds}`
  const { code, out } = await gridnode(home(), [
    'submit',
    '--quiet',
    '--budget',
    '9000',
    '--walltime',
    '10m',
    '--deadline',
    deadline,
    '--sites',
    'b.example',
    '--',
    'true',
  ])
  return code === 0 ? await ended(home(), out.trim()) : undefined
}

t(
  '[LATE-2] a job that cannot meet its deadline is rejected, or expires early if all bids are too late',
  async () => {
    const others = await submit('sleep 800', '--array', '1-2', '--sites', 'b.example')
    await untilJob(home(), others, ({ tasks }) => tasks.running === 2)
    const long = ['submit', '--walltime', '1h', '--deadline', 'now+30minutes', '--', 'true']
    const refused = await gridnode(home(), long)
    assert.equal(refused.code, 1)
    assert.match(
      refused.err.replaceAll(/\s+/g, ' '),
      /needs 1h at the fastest site, but the deadline .* is in/,
    )
    // A slow machine needs more slack to submit the job and to receive the bid.
    let last = await endedWithSpare(6)
    for (const seconds of [24, 96]) {
      if (!last?.note.includes('the earliest bid')) last = await endedWithSpare(seconds)
    }
    assert.ok(last)
    const { state, note, deadlineEpochMs = 0, endedEpochMs = 0 } = last
    assert.equal(state, 'expired')
    assert.match(note, /^cannot finish by .*: the earliest bid, from b\.example, is .* too late/)
    assert.ok(endedEpochMs < deadlineEpochMs, 'before its deadline')
    assert.equal((await gridnode(home(), ['cancel', others])).code, 0)
    await ended(home(), others)
  },
)

t(
  'an operator of the home controls a job from another site, and status names that operator',
  async () => {
    const job = await submit('sleep 800', '--hold', '--sites', 'b.example')
    const asked = ['release', '--operator', `${job}@a.example`]
    const stranger = await gridnode(site('c'), asked, 'eve')
    assert.equal(stranger.code, 1)
    const line = /eve = "[0-9a-f]{64}"/.exec(stranger.err.replaceAll(/\s+/g, ' '))?.[0]
    assert.ok(line, stranger.err)
    const none = ['release', '--operator', 'ffffffffffff@a.example']
    const unknown = await gridnode(site('c'), none, 'eve')
    assert.equal(unknown.err, stranger.err, 'the error does not reveal whether the job exists')

    const config = join(home().directory, 'gridnode.toml')
    const before = readFileSync(config, 'utf8')
    writeFileSync(config, `${before}\n[operators]\n${line}\n`)
    assert.match(await done(home(), 'reload'), 'operators.eve')
    const owner = await gridnode(site('c'), ['release', job], 'eve')
    assert.equal(owner.code, 1, 'an operator must pass --operator')
    const released = await gridnode(site('c'), ['release', '--operator', job], 'eve')
    assert.equal([released.code, released.err], [0, ''])
    assert.match(await done(site('b'), 'status', job), /release by operator eve/)
    assert.equal((await gridnode(site('b'), ['cancel', '--operator', job], 'eve')).code, 0)
    assert.equal((await ended(home(), job)).state, 'cancelled')

    writeFileSync(config, before)
    await done(home(), 'reload')
    assert.equal((await gridnode(site('c'), ['status', job], 'eve')).code, 1)
  },
)

t(
  'a signal and a suspend sent concurrently both take effect, and the job can then be resumed',
  async () => {
    const mark = join(folder, 'trapped')
    const script = `trap 'echo trapped >>${mark}' USR1
    echo up >>${mark}
    while [ ! -e ${mark}.go ]; do sleep 0.25; done; exit 3`
    const job = await submit(script, '--sites', 'b.example')
    await untilJob(home(), job, (detail) => states(detail).includes('running'))
    await eventually(() => existsSync(mark))
    await Promise.all([done(site('c'), 'signal', 'SIGUSR1', job), done(home(), 'suspend', job)])
    await untilJob(home(), job, (detail) => states(detail).includes('suspended'))
    await done(site('c'), 'resume', job)
    writeFileSync(`${mark}.go`, '')
    const last = await ended(home(), job)
    assert.equal([last.state, last.taskRows[0]?.exitCode], ['failed', 3])
    assert.equal(readFileSync(mark, 'utf8'), 'up\ntrapped\n')
    const asked =
      last.asked?.map(({ verb, sites }) => [verb, sites.map(({ state }) => state)]) ?? []
    assert.equal(new Set(asked.map(([verb]) => verb)), new Set(['resume', 'signal', 'suspend']))
    assert.ok(
      asked.every(([, sites]) => sites?.[0] === 'done'),
      JSON.stringify(asked),
    )
  },
)

t(
  'hold applies to array tasks queued at a host, and one held task can be cancelled on its own',
  async () => {
    const gate = join(folder, 'gate')
    const script = `until [ -e ${gate} ]; do sleep 0.1; done`
    const job = await submit(script, '--array', '0-5', '--sites', 'b.example')
    await untilJob(
      home(),
      job,
      (detail) =>
        states(detail).filter((state) => state === 'running').length === 2 &&
        states(detail).length > 3,
    )
    await done(site('c'), 'hold', job)
    const held = await untilJob(home(), job, (detail) => states(detail).includes('held'))
    const [first] = held.taskRows.filter(({ state }) => state === 'held')
    await done(site('c'), 'cancel', `${job}[${first!.task}]`)
    writeFileSync(gate, '')
    await untilJob(home(), job, ({ tasks }) => tasks.running === 0 && tasks.done === 2)
    await done(home(), 'release', job)
    const last = await ended(home(), job)
    assert.equal([last.tasks.done, last.tasks.cancelled], [5, 1])
  },
)

t('a requeued task restarts, a moved task restarts elsewhere, and each run is paid', async () => {
  const mark = join(folder, 'begun')
  const job = await submit(`echo "$GRIDNODE_SITE" >>${mark}; sleep 800`, '--place', 'remote')
  const begun = (): string[] =>
    existsSync(mark) ? readFileSync(mark, 'utf8').trim().split('\n') : []
  await eventually(() => begun().length === 1)
  await untilJob(home(), job, (detail) => states(detail).includes('running'))
  await done(site('c'), 'requeue', job)
  await eventually(() => begun().length === 2)
  await untilJob(home(), job, (detail) => states(detail).includes('running'))
  await done(site('c'), 'move', job)
  await eventually(() => begun().length === 3)
  assert.ok(begun()[2] !== begun()[1], begun().join())
  await done(site('c'), 'cancel', job)
  const last = await ended(home(), job)
  assert.equal(last.state, 'cancelled')
  await verifyLedgers(federation)
})

t(
  'a suspend during a host crash either takes effect or is reported as void, and the job survives',
  async () => {
    const go = join(folder, 'go')
    const script = `while [ ! -e ${go} ]; do sleep 0.25; done; exit 4`
    const job = await submit(script, '--sites', 'b.example')
    await untilJob(home(), job, (detail) => states(detail).includes('running'))
    const asked = gridnode(site('c'), ['suspend', '--wait', '300', job])
    await site('b').kill()
    await site('b').start()
    await waitForLinks(federation)
    const { out } = await asked
    const { asked: orders } = await jobOf(home(), job)
    const state = orders?.find(({ verb }) => verb === 'suspend')?.sites[0]?.state
    if (state === 'done') await done(site('c'), 'resume', job)
    else assert.equal(state, 'void', out)
    writeFileSync(go, '')
    const last = await ended(home(), job)
    assert.equal([last.state, last.taskRows[0]?.exitCode], ['failed', 4])
  },
)

t(
  'a job waits for a remote parent, and is cancelled if the dependency can never be met',
  async () => {
    const parent = await submit('exit 0', '--sites', 'b.example', '--hold')
    const bad = await submit('exit 9', '--sites', 'c.example', '--hold')
    const child = await submit('echo child', '--after', `afterok:${parent}`)
    const orphan = await submit('echo orphan', '--after', `afterok:${bad}`)
    assert.match(
      (await jobOf(home(), child)).note,
      `waits for job ${(await jobOf(home(), parent)).number} to succeed`,
    )
    await done(home(), 'release', parent, bad)
    assert.equal((await ended(home(), child)).state, 'done')
    const last = await ended(home(), orphan)
    assert.equal(last.state, 'cancelled')
    assert.match(
      last.note,
      `dependency afterok:${(await jobOf(home(), bad)).number} can never be satisfied: the job's final state is failed`,
    )
  },
)
