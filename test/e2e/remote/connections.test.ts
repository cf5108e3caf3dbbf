// Runs commands against a site from other accounts and over unreliable connections: a laptop, a
// login node, ssh, and a web server behind a proxy.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { siteClient } from '../../../cli/base/client.ts'
import { hasCode } from '../../../cli/base/failure.ts'
import { selectSite } from '../../../cli/base/site-selection.ts'
import { processTerminal } from '../../../cli/base/terminal.ts'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import { formatRemoteSite } from '../../../protocol/rules/jobs/users/remote-site.ts'
import { decodeToken, encodeToken, type Token } from '../../../protocol/rules/jobs/users/token.ts'
import { openAccount, openSshServer, type Account } from '../../browser/rig/ssh-server.ts'
import { documentedLocation } from '../../browser/rig/web-server.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { rawClient } from '../../raw-client.ts'
import { startFileServer } from '../../real/data/file-server.ts'
import { startServer } from '../../real/data/service.ts'
import { freePort } from '../../real/free-ports.ts'
import { randomBytes } from '../../seed.ts'
import { follow, place } from '../batch-place.ts'
import { gridnodeAs, type Ran } from '../command.ts'
import { openFederation } from '../federation.ts'
import { program, type Site } from '../site.ts'
import { openUnreliablePort } from './unreliable-port.ts'

const t = suite('connections to a remote site')

let site: Site
let port: number
let shared: string
let account: Account
let token: Token
let asAda: (...words: string[]) => Promise<Ran>

t.before(async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('needs root')
  account = openAccount(ctx)
  shared = join(publicFolder(ctx), 'shared')
  port = await freePort()
  const federation = await openFederation(ctx, {
    sites: [{ name: 'a.example' }],
    network: { listen: () => `/ip4/127.0.0.1/tcp/${port}`, within: () => [] },
    set: {
      'api.remote': 'true',
      'api.shared': JSON.stringify(shared),
      'api.socket_mode': '"0660"',
      'tariff.core_hour': '"1 cr"',
    },
  })
  site = federation.sites[0]!
  chmodSync(federation.directory, 0o711)
  const folder = ctx.tmp()
  asAda = (...words) => gridnodeAs(site, words, { user: 'ada', folder })
  const decoded = decodeToken(output(await asAda('token', 'add', 'tests', '--may', 'all')).trim())
  assert.ok(decoded.ok)
  token = decoded.value
})

function publicFolder(ctx: Context): string {
  const folder = ctx.tmp()
  chmodSync(folder, 0o777)
  return folder
}

function output({ code, out, err }: Ran): string {
  assert.equal(code, 0, err)
  return out
}

interface Running extends Promise<Ran> {
  readonly seen: { out: string; err: string }
}

/** Returns a function that runs commands in an empty home directory. */
function machine(ctx: Context, env: Record<string, string>, within: readonly string[] = []) {
  const home = publicFolder(ctx)
  const run = (...words: string[]): Running => {
    const [command = '', ...args] = [...within, program, ...words]
    const child = spawn(command, args, {
      cwd: home,
      env: { PATH: process.env['PATH'], HOME: home, ...env },
      signal: ctx.signal,
    })
    const seen = { out: '', err: '' }
    child.stdout.setEncoding('utf8').on('data', (text: string) => (seen.out += text))
    child.stderr.setEncoding('utf8').on('data', (text: string) => (seen.err += text))
    const ran = once(child, 'close').then(([code]) => ({ code: code as number, ...seen }))
    return Object.assign(ran, { seen })
  }
  return Object.assign(run, { home })
}

function tokenFor(...addresses: string[]): Record<string, string> {
  return { GRIDNODE_TOKEN: encodeToken({ ...token, addresses }) }
}

async function errorCode(running: Promise<Ran>): Promise<string> {
  return /"code":"(\w+)"/.exec((await running).err)?.[1] ?? 'none'
}

/** Like a Mac: an account without the site's files, /proc or native packages. */
function laptop(ctx: Context) {
  const packages = realpathSync(join(import.meta.dirname, '../../../node_modules'))
  const hidden = readdirSync(packages)
    .filter((name) => /^(classic-level|sodium-native)$/.test(name))
    .map((name) => join(packages, name))
  const bin = publicFolder(ctx)
  writeFileSync(join(bin, 'node'), '')
  const mounts = [
    `mount --bind '${process.execPath}' '${bin}/node'`,
    ...[...hidden, dirname(site.directory), shared, '/proc'].map(
      (path) => `mount -t tmpfs none '${path}'`,
    ),
    'exec "$@"',
  ]
  const at = account.within.indexOf('setpriv')
  const within = account.within.toSpliced(at, 0, 'sh', '-ec', mounts.join('\n'), 'sh')
  return machine(ctx, { PATH: `${bin}:/usr/sbin:/usr/bin:/bin` }, within)
}

t('a laptop logs in, runs a job and logs out', async (ctx) => {
  const run = laptop(ctx)
  const login = run('login', `127.0.0.1:${port}`)
  const [word] = await eventually(() => /gnk1\.\S{40,}/.exec(login.seen.err), { what: 'the key' })
  output(await asAda('account', 'keys', 'add', word))
  assert.match(output(await login), /^You are ada at a\.example until /)

  writeFileSync(join(run.home, 'in'), 'abc')
  const files = ['--in', 'in', '--out', 'out', '--fetch', 'results']
  output(await run('submit', ...files, '--', 'sh', '-c', 'tr a-z A-Z <in >out'))
  assert.equal(resultOf(run.home, 'out').toString(), 'ABC')
  assert.equal(await errorCode(run('backup', '--json', 'copy')), 'local_only')

  const directory = join(run.home, '.config/gridnode/sites/a.example')
  const copy = join(run.home, 'copy')
  spawnSync('cp', ['-a', directory, copy])
  assert.equal(output(await run('logout')), 'Logged out of a.example.\n')
  assert.equal(existsSync(directory), false)
  assert.equal(await errorCode(run('status', '--json', '--dir', copy)), 'no_login')
})

function resultOf(home: string, name: string): Buffer {
  const results = join(home, 'results')
  const paths = readdirSync(results, { recursive: true, encoding: 'utf8' })
  return readFileSync(
    join(
      results,
      paths.find((path) => `/${path}`.endsWith(`/${name}`))!,
    ),
  )
}

t(
  "a first command on a login node registers the user's key; with a dead socket, it uses the network",
  async (ctx) => {
    const run = machine(ctx, { GRIDNODE_DIR: shared }, account.within)
    const first = await run('account')
    assert.match(output(first), `${account.name} at a.example`)
    assert.match(first.err, 'your key is now registered')
    assert.equal(readdirSync(join(shared, 'people')), [])

    const standby = publicFolder(ctx)
    for (const name of ['gridnode.toml', 'node.sock']) writeFileSync(join(standby, name), '')
    writeFileSync(join(standby, 'remote.toml'), readFileSync(join(shared, 'remote.toml')))
    assert.match(output(await run('account', '--dir', standby)), `${account.name} at a.example`)
  },
)

t('a command sends nothing to a site whose key differs from the configured one', async (ctx) => {
  const directory = ctx.tmp()
  const other = { site: 'a.example', key: 'ab'.repeat(32), addresses: [`127.0.0.1:${port}`] }
  writeFileSync(join(directory, 'remote.toml'), formatRemoteSite(other))
  const run = machine(ctx, { GRIDNODE_DIR: directory })
  assert.equal(await errorCode(run('status', '--json')), 'other_site')
  assert.equal(await errorCode(run('start', '--json')), 'local_only')
})

t(
  'interrupted uploads and downloads resume, and an unresponsive address is skipped',
  async (ctx) => {
    const [frozen, line] = [
      await openUnreliablePort(ctx, port),
      await openUnreliablePort(ctx, port),
    ]
    frozen.isFrozen = true
    const run = machine(ctx, tokenFor(frozen.address, line.address))
    const content = randomBytes(3 * 2 ** 20)
    writeFileSync(join(run.home, 'in'), content)
    Object.assign(line, { bytesMax: 400_000, cutsLeft: 4 })
    const job = output(
      await run('submit', '-q', '--in', 'in', '--out', 'out', '--', 'cp', 'in', 'out'),
    ).trim()
    assert.equal(line.cutsLeft, 0)
    await eventually(
      async () =>
        (await site.client.get<{ state: string }[]>('/v1/jobs', { state: 'open' })).length === 0,
      { what: 'the job ends' },
    )
    line.cutsLeft = 6
    output(await run('fetch', job, 'results'))
    assert.equal(line.cutsLeft, 0)
    assert.ok(resultOf(run.home, 'out').equals(content))
  },
)

t('logs -f and --wait continue across a restart without repeating output', async (ctx) => {
  const line = await openUnreliablePort(ctx, port)
  const run = machine(ctx, tokenFor(line.address))
  const gate = join(publicFolder(ctx), 'gate')
  const script = `seq 1 1000; until [ -e ${gate} ]; do sleep 0.1; done; seq 1001 300000`
  const waiting = run('submit', '--wait', '--json', '--', 'sh', '-c', script)
  const [, job = ''] = await eventually(
    () => /"job":"(\w+)"[^]*"running":1/.exec(waiting.seen.out),
    { what: 'the task runs' },
  )
  const logs = run('logs', '-f', job)
  await eventually(() => logs.seen.out.endsWith('\n1000\n'), { what: 'the first lines' })
  await site.kill()
  await eventually(() => logs.seen.err.includes('waiting up to 30 minutes for a.example'), {
    what: 'the notice',
  })
  Object.assign(line, { bytesMax: 800_000, cutsLeft: 2 })
  await site.start()
  writeFileSync(gate, '')
  const expected = Array.from({ length: 300_000 }, (_, index) => `${index + 1}\n`).join('')
  assert.ok(output(await logs) === expected, 'every line is printed once')
  assert.equal(line.cutsLeft, 0)
  assert.equal(output(await waiting).match(/"kind":"award"/g)?.length, 1)
})

t(
  'every command that waits for a job over the local socket survives a daemon restart',
  async (ctx) => {
    // The batch commands need bubblewrap. Their jobs wait for the only core until the gate opens.
    const sites = [{ name: 'b.example', cores: 1, set: { 'scheduler.sandbox': '"bubblewrap"' } }]
    const local = (await openFederation(ctx, { sites })).sites[0]!
    const folder = ctx.tmp()
    const waiting: Promise<{ readonly code: number | null }>[] = []
    const start = (flavour: string, words: readonly string[]) => {
      const user = place(folder, `user-${waiting.length}`, { node: local.directory, flavour })
      writeFileSync(join(user.directory, 'job.sh'), '#!/bin/sh\nexit 7\n', { mode: 0o755 })
      const script = `"$@" >../out-${waiting.length} 2>../err-${waiting.length}`
      waiting.push(follow(user, ['sh', '-c', script, 'sh', ...words]))
    }
    const gridnode = (command: string, ...words: string[]) =>
      start('slurm', [program, command, '--dir', local.directory, ...words])
    const printed = (name: string): string =>
      existsSync(join(folder, name)) ? readFileSync(join(folder, name), 'utf8') : ''
    const gated = 'echo first; until [ -e gate ]; do sleep 0.1; done; echo last; exit 7'
    gridnode('submit', '--wait', '--', 'sh', '-c', gated)
    const { job } = await eventually(
      async () =>
        (await local.client.get<JobSummary[]>('/v1/jobs')).find(({ tasks }) => tasks.running),
      { what: 'the first job runs' },
    )
    gridnode('logs', '-f', job)
    start('slurm', ['sbatch', '-W', 'job.sh'])
    start('grid_engine', ['qsub', '-sync', 'y', '-cwd', 'job.sh'])
    start('posix', ['qsub', '-W', 'block=true', 'job.sh'])
    start('lsf', ['bsub', '-K', './job.sh'])
    await eventually(() => waiting.every((_, at) => printed(`out-${at}`) !== ''), {
      what: 'all jobs are accepted',
    })
    await local.stop()
    await eventually(
      () => waiting.every((_, at) => printed(`err-${at}`).includes('waiting up to 30 minutes')),
      { what: 'every command reports the outage' },
    )
    await local.start()
    gridnode('exec', job, '--', 'touch', 'gate')
    const codes = (await Promise.all(waiting)).map(({ code }) => code).slice(0, -1)
    assert.equal([codes, printed('out-1')], [[7, 0, 7, 7, 7, 7], 'first\nlast\n'])
  },
)

t('only requests that are safe to repeat are retried, for at most two minutes', async (ctx) => {
  const line = await openUnreliablePort(ctx, port)
  const real = processTerminal()
  let sleptMs = 0
  const terminal = {
    ...real,
    env: { HOME: ctx.tmp(), ...tokenFor(line.address) },
    err: { ...real.err, write: () => Promise.resolve() },
    nowEpochMs: () => real.nowEpochMs() + sleptMs,
    sleep: (ms: number) => Promise.resolve(void (sleptMs += ms)),
  }
  const client = siteClient(await selectSite(undefined, terminal))
  const isUnreachable = (error: unknown): boolean => hasCode(error, 'unreachable')
  const hashes = Array.from({ length: 1_000 }, () => 'ab'.repeat(32))
  Object.assign(line, { bytesMax: 20_000, cutsLeft: 2 })
  await assert.rejects(rawClient(client).post('/v1/keys', { hashes }), /may have taken effect/)
  assert.equal(line.cutsLeft, 1)
  await client.call('POST /v1/chunks/missing', { body: { hashes } })
  assert.equal(line.cutsLeft, 0)

  Object.assign(line, { bytesMax: 0, cutsLeft: Infinity })
  assert.ok(await client.call('GET /v1/info').catch(isUnreachable))
  const firstMs = sleptMs
  assert.ok(firstMs > 60_000 && firstMs <= 122_000, `slept for ${firstMs} ms of simulated time`)
  assert.ok(await client.call('GET /v1/info').catch(isUnreachable))
  assert.equal(sleptMs, firstMs, 'a second request does not wait again')
  client.awaitJob()
  await assert.rejects(client.call('GET /v1/info'), /The job is not affected/)
  assert.ok(sleptMs > 25 * 60_000 && sleptMs <= 1_802_000, `a job is awaited for ${sleptMs} ms`)
})

t(
  "a command switches to the site's next address when the current one stops responding",
  async (ctx) => {
    const [first, second] = [
      await openUnreliablePort(ctx, port),
      await openUnreliablePort(ctx, port),
    ]
    const real = processTerminal()
    const env = { HOME: ctx.tmp(), ...tokenFor(first.address, second.address) }
    const client = siteClient(await selectSite(undefined, { ...real, env }))
    second.isFrozen = true
    await client.call('GET /v1/info')
    ;[first.isFrozen, second.isFrozen] = [true, false]
    assert.equal((await client.call('GET /v1/info')).site, 'a.example')
  },
)

t('https follows HTTPS_PROXY, NO_PROXY and NODE_EXTRA_CA_CERTS', async (ctx) => {
  const location = documentedLocation().replace('/srv/gridnode', site.directory)
  const web = await startFileServer(ctx, { tls: true, directives: [location] })
  const [directory, proxyPort] = [ctx.tmp(), await freePort()]
  const config = join(directory, 'config')
  writeFileSync(config, `Port ${proxyPort}\nListen 127.0.0.1\nBasicAuth ada secret\n`)
  await startServer(ctx, ['tinyproxy', '-d', '-c', config], { directory, port: proxyPort })
  // Linux connects this address to loopback. 127.0.0.1 itself never goes through a proxy.
  const address = `${web.origin.replace('127.0.0.1', '0.0.0.0')}/grid/`
  const trusting = { ...tokenFor(address), NODE_EXTRA_CA_CERTS: web.certificate }
  const status = (env: Record<string, string>) => errorCode(machine(ctx, env)('status', '--json'))
  const HTTPS_PROXY = `http://127.0.0.1:${proxyPort}`
  assert.equal(await status(tokenFor(address)), 'certificate')
  assert.equal(await status({ ...trusting, HTTPS_PROXY }), 'proxy')
  assert.equal(await status({ ...trusting, HTTPS_PROXY, NO_PROXY: '0.0.0.0' }), 'none')
  assert.equal(await status({ ...trusting, ...tokenFor(`${address}../`) }), 'no_remote')
  const run = machine(ctx, { ...trusting, HTTPS_PROXY: HTTPS_PROXY.replace('//', '//ada:secret@') })
  output(await run('submit', '--fetch', 'results', '--', 'echo', 'web'))
  assert.equal(resultOf(run.home, 'stdout').toString(), 'web\n')
})

for (const kind of ['socket', 'gateway'] as const) {
  t(`commands reach the daemon's ${kind} over ssh, and authenticate only once`, async (ctx) => {
    const [bin, remoteBin] = [ctx.tmp(), publicFolder(ctx)]
    const paths = ['', 'node.sock', 'people'].map((name) => join(site.directory, name))
    spawnSync('chgrp', [account.name, ...paths])
    const directory = kind === 'socket' ? site.directory : shared
    const launcher = `#!/bin/sh\necho Welcome\nexec env HOME=${remoteBin} GRIDNODE_DIR=${directory} ${program} "$@"\n`
    writeFileSync(join(remoteBin, 'gridnode'), launcher)
    chmodSync(join(remoteBin, 'gridnode'), 0o755)
    const options = await openSshServer(ctx, account, [`SetEnv PATH=${remoteBin}:/usr/bin:/bin`])
    writeFileSync(join(bin, 'ssh'), `#!/bin/sh\nexec /usr/bin/ssh ${options.join(' ')} "$@"\n`, {
      mode: 0o755,
    })
    const run = machine(ctx, { PATH: `${bin}:${process.env['PATH']}` })
    const controls = join(run.home, '.config/gridnode/ssh')
    mkdirSync(controls, { recursive: true })
    ctx.after(() => {
      for (const name of readdirSync(controls)) {
        spawnSync('ssh', ['-F', 'none', '-S', join(controls, name), '-O', 'exit', '127.0.0.1'])
      }
    })
    const login = await run('login', `ssh://${account.name}@127.0.0.1`)
    assert.match(output(login), `You are ${account.name} at a.example`)
    // Without the private key, only the shared connection can work.
    writeFileSync(options[options.indexOf('-i') + 1]!, '')
    output(await run('submit', '--fetch', 'results', '--', 'echo', kind))
    assert.equal(resultOf(run.home, 'stdout').toString(), `${kind}\n`)
    assert.equal(await errorCode(run('backup', '--json', 'copy')), 'local_only')
    output(await run('logout'))
  })
}
