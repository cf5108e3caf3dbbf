// A standby takes over from a leader that is killed, frozen or stopped, while a second site trades
// with it. The daemons of a.example alternate between two announced ports, like two machines.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { DaemonInfo, SubmitResponse } from '../../../protocol/api/jobs.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { startRange, startScriptedServer } from '../../node/data/scripted-server.ts'
import { freePort } from '../../real/free-ports.ts'
import { gridnode, gridnodeAs, type As, type Ran } from '../command.ts'
import { verifyLedgers, ended, waitForLinks, jobOf, openFederation } from '../federation.ts'
import { prepare, submit } from '../jobs.ts'
import { openCallers } from '../remote/callers.ts'
import { rent, rentsOut, startingIn } from '../rentals/renter.ts'
import { program, siteAt, type Site } from '../site.ts'

const t = suite('failover to a standby daemon')
const content = Buffer.alloc(100_000, 'reference')
const resources = ['--memory', '64MiB', '--walltime', '5m', '--budget', '5000']

let leader: Site
let host: Site
let ada: As
let origin = ''
let directory = ''
let ports: readonly [number, number]
let successors: Site[]

t.before(async (ctx) => {
  ada = { user: 'ada', folder: ctx.tmp() }
  ports = [await freePort(), await freePort()]
  const server = await startScriptedServer(ctx, (request, response) =>
    response.end(startRange(request, response, content)),
  )
  origin = server.origin
  const set = {
    'failover.timeout': '"5s"',
    'network.listen': JSON.stringify([addressOf(ports[0])]),
    'network.announce': JSON.stringify(ports.map(addressOf)),
    'data.allow': JSON.stringify([origin]),
    ...rentsOut(1),
  }
  const federation = await openFederation(ctx, {
    sites: [{ name: 'a.example', set }, { name: 'b.example' }],
    isRemote: true,
  })
  ;[leader, host] = federation.sites as [Site, Site]
  directory = federation.directory
  // They belong to this context, because each one leads in the following test.
  successors = [1, 2, 3].map(() => siteAt(ctx, leader.name, leader.directory))
})

function addressOf(port: number): string {
  return `/ip4/127.0.0.1/tcp/${port}`
}

/** Starts a standby for the other port. Returns a function that waits until it leads. */
async function startStandby(): Promise<() => Promise<void>> {
  const standby = successors.shift()!
  const started = standby.start()
  started.catch(() => undefined)
  await eventually(async () => (await info()).failover?.standby, { unless: standby.crash })
  // [FAILOVER-13] The standby reads the configuration again when it takes over.
  const path = join(leader.directory, 'gridnode.toml')
  ports = [ports[1], ports[0]]
  const listen = `listen = ${JSON.stringify([addressOf(ports[0])])}`
  writeFileSync(path, readFileSync(path, 'utf8').replace(/^listen = \[.*/m, listen))
  return async () => {
    await eventually(() => standby.log().includes('the site is up'), { unless: standby.crash })
    // Its last request may be waiting in the socket of a frozen leader.
    leader = standby
    await eventually(async () => (await info()).pid === standby.pid())
  }
}

function info(): Promise<DaemonInfo> {
  return leader.client.get<DaemonInfo>('/v1/info')
}

function output({ code, out, err }: Ran): string {
  assert.equal(code, 0, err)
  return out.trim()
}

/** Runs a command of ada on a machine that has only these variables. */
function runWith(ctx: Context, variables: Record<string, string>, ...words: string[]) {
  const user = { GRIDNODE_USER: 'ada', GRIDNODE_USER_KEY: join(ada.folder, 'ada') }
  const env = { PATH: process.env['PATH'], HOME: ctx.tmp(), ...user, ...variables }
  const child = spawn(program, words, { env, cwd: env.HOME, signal: ctx.signal })
  const seen = { out: '', err: '' }
  child.stdout.setEncoding('utf8').on('data', (text: string) => (seen.out += text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (seen.err += text))
  const ran = once(child, 'close').then(([code]): Ran => ({ code: code as number, ...seen }))
  return Object.assign(ran, { seen })
}

/** Returns the data directory as another machine sees it: the same files, but a dead socket. */
function seenFromStandby(ctx: Context): string {
  const view = ctx.tmp()
  for (const name of ['gridnode.toml', 'remote.toml', 'leader']) {
    symlinkSync(join(leader.directory, name), join(view, name))
  }
  return view
}

/** Runs a job with a remote input at a.example, and returns how much its daemon has downloaded. */
async function fetchedAfterJob(): Promise<number> {
  const input = `${origin}/ref.fa,sha256=${sha256Hex(content)}`
  const options = ['--sites', leader.name, ...resources, '--in', input]
  const job = output(
    await gridnodeAs(leader, ['submit', '-q', ...options, '--', 'wc', 'ref.fa'], ada),
  )
  assert.equal((await ended(leader, job)).state, 'done')
  return (await info()).counters['data_bytes_fetched'] ?? 0
}

async function ledgersHold(): Promise<void> {
  const sites = [leader, host]
  await waitForLinks({ sites })
  await verifyLedgers({ directory, sites, site: () => leader })
  for (const { client } of sites) assert.equal(await client.get('/v1/evidence'), [])
}

t('the leader is killed during an array, and users notice only a pause', async (ctx) => {
  const takeover = await startStandby()
  const token = output(await gridnodeAs(leader, ['token', 'add', 'ci', '--may', 'all'], ada))
  const browser = await openCallers(ctx, leader).openBrowser('bob')
  assert.equal(await fetchedAfterJob(), content.length)

  const [gate, runs] = [join(ada.folder, 'gate'), join(ada.folder, 'runs')]
  const script =
    `echo $GRIDNODE_TASK_ID >>${runs}; echo before; ` +
    `until [ -e ${gate} ]; do sleep 0.2; done; echo after`
  const array = ['--array', '0-3', '--sites', host.name, ...resources, '--', 'sh', '-c', script]
  const standbyMachine = { GRIDNODE_DIR: seenFromStandby(ctx) }
  const waiting = runWith(ctx, standbyMachine, 'submit', '--wait', '--json', ...array)
  const [, job = ''] = await eventually(() => /"job":"(\w+)"[^]*"running":2/.exec(waiting.seen.out))
  const logs = runWith(ctx, { GRIDNODE_TOKEN: token }, 'logs', '--follow', '--task', '0', job)
  await eventually(() => logs.seen.out === 'before\n')
  writeFileSync(join(ada.folder, 'machine.sh'), '#!/bin/sh\n')
  const machine = ['--at', `${leader.name}=1`, ...resources, ...startingIn(12), 'machine.sh']
  const rented = await rent(host, machine, ada)

  await leader.kill()
  const loginNode = runWith(ctx, { GRIDNODE_DIR: `${leader.directory}.shared` }, 'status', job)
  await takeover()
  assert.match(leader.log(), 'was silent for 5s; taking over')
  assert.equal((await info()).failover?.takeover?.cause, 'silent')
  writeFileSync(gate, '')
  assert.match(output(await loginNode), job.slice(0, 8))
  assert.equal(output(await logs), 'before\nafter')
  output(await waiting)
  assert.equal(readFileSync(runs, 'utf8').trim().split('\n').toSorted(), ['0', '1', '2', '3'])
  assert.equal((await jobOf(leader, job)).state, 'done')

  assert.ok(await browser.openSession(), 'the browser needs no new login link')
  assert.equal(await fetchedAfterJob(), 0)
  assert.equal((await ended(host, rented.job)).state, 'done')
  await ledgersHold()
})

t(
  '[FAILOVER-4] a leader that resumes from SIGSTOP after a failover exits without accepting a job',
  async () => {
    const takeover = await startStandby()
    const work = { script: '#!/bin/sh\n', options: { sites: [host.name as SiteName] } }
    const acknowledged = [await submit(leader, work)]
    const notes = await Promise.all([1, 2, 3].map(async () => (await prepare(work)).note))
    const frozen = leader
    process.kill(frozen.pid(), 'SIGSTOP')
    const pending = Promise.allSettled(
      notes.map((note) => frozen.client.post<SubmitResponse>('/v1/jobs', note)),
    )
    await takeover()
    acknowledged.push(await submit(leader, work))
    for (const job of acknowledged) assert.equal((await ended(leader, job)).state, 'done')

    process.kill(frozen.pid(), 'SIGCONT')
    await eventually(() => !frozen.running())
    assert.equal(await frozen.stop(), 1)
    assert.match(frozen.log(), 'this process no longer leads a.example and ends: ENOENT')
    assert.equal(
      (await pending).map(({ status }) => status),
      ['rejected', 'rejected', 'rejected'],
    )
    assert.equal((await info()).pid, leader.pid())
    await ledgersHold()
  },
)

t(
  '[FAILOVER-9] a clean stop of the leader fails over at once; a restored backup needs ledger recover',
  async (ctx) => {
    const takeover = await startStandby()
    assert.equal(await leader.stop(), 0)
    await takeover()
    assert.ok(
      !leader.log().includes('was silent'),
      'the standby does not wait for failover.timeout',
    )
    assert.equal((await info()).failover?.takeover?.cause, 'stopped')

    const copy = siteAt(ctx, leader.name, join(ctx.tmp(), 'copy'))
    output(await gridnode('backup', '--dir', leader.directory, copy.directory))
    assert.equal(
      ['db', 'leader'].map((name) => existsSync(join(copy.directory, name))),
      [true, false],
    )
    await Promise.all([leader.stop(), host.stop()])
    const refused = copy.launch()
    assert.equal(await refused.ended, 1)
    assert.match(refused.output(), /restored from a backup[^]*gridnode billing ledger recover/)
    copyFileSync(join(leader.directory, 'keys/root.key'), join(copy.directory, 'keys/root.key'))
    assert.match(output(await gridnode('ledger', 'recover', '--dir', copy.directory)), 'epoch 2')
    await copy.start()
  },
)
