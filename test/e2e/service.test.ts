// Tests a site as a service: scripts and systemd are notified when it is up, SIGHUP reloads the
// config, and a port that is in use aborts the start before anything else is opened.

import { spawn, spawnSync } from 'node:child_process'
import {
  appendFileSync,
  chmodSync,
  cpSync,
  existsSync,
  openSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { readProcess } from '../../node/scheduler/processes/process-table.ts'
import { run as runInProcess } from '../cli/fixture-node.ts'
import { assert, eventually, exitOf, suite, type Context } from '../harness.ts'
import { endProcess, program, setKey } from './site.ts'

const t = suite('the daemon as a system service')

/** A stub that records the notifications that systemd-notify would send. */
const notifier = `#!/bin/sh
printf '%s\\n' "$NOTIFY_SOCKET" "$@" >>"$NOTIFY_SOCKET.told"
`

function siteIn(ctx: Context, port: number): { directory: string; run: Run } {
  const top = ctx.tmp()
  const directory = join(top, 'my site')
  writeFileSync(join(top, 'systemd-notify'), notifier)
  chmodSync(join(top, 'systemd-notify'), 0o755)
  const log = openSync(join(top, 'log'), 'a')
  const env = { ...process.env, PATH: `${top}:${process.env['PATH']}` }
  const run: Run = (args, more = {}) => {
    const ran = spawnSync(program, [...args, '--dir', directory], {
      encoding: 'utf8',
      env: { ...env, ...more },
      stdio: ['ignore', 'pipe', log],
    })
    return { code: ran.status, out: ran.stdout, log: readFileSync(join(top, 'log'), 'utf8') }
  }
  const made = run([
    'init',
    '--scheduler',
    'embedded',
    '--found',
    'f',
    '--cores',
    '1',
    '--memory',
    '1GiB',
    '--listen',
    `/ip4/127.0.0.1/tcp/${port}`,
    'a.example',
  ])
  assert.equal(made.code, 0, made.log)
  return { directory, run }
}

type Run = (
  args: readonly string[],
  env?: Readonly<Record<string, string>>,
) => {
  readonly code: number | null
  readonly out: string
  readonly log: string
}

t(
  'start --wait returns when ready, systemd is notified, and SIGHUP reloads the config',
  async (ctx) => {
    const { directory, run } = siteIn(ctx, 0)
    const socket = join(ctx.tmp(), 'notify')
    const started = run(['start', '--wait', '--json'], {
      NOTIFY_SOCKET: socket,
      WATCHDOG_USEC: '1000000',
    })
    assert.equal(started.code, 0, started.log)
    const { pid } = JSON.parse(started.out) as { pid: number }
    ctx.after(() => endProcess(pid, 'SIGKILL'))
    assert.equal(run(['invite']).code, 0, 'it answers')
    assert.equal(run(['start', '--wait']).out, `site a.example is up, process ${pid}\n`)
    const told = (): string =>
      existsSync(`${socket}.told`) ? readFileSync(`${socket}.told`, 'utf8') : ''
    await eventually(() => told().startsWith(`${socket}\nREADY=1\nSTATUS=site a.example is up`))
    await eventually(() =>
      told().includes('\nREADY=1\nWATCHDOG=1\nSTATUS=0 of 0 other sites reachable, healthy\n'),
    )
    const logHas = (text: string): Promise<unknown> =>
      eventually(() => run(['version']).log.includes(text))
    process.kill(pid, 'SIGHUP')
    await logHas('"config reloaded","live":[],"restart":[]')
    appendFileSync(join(directory, 'gridnode.toml'), '\nnot toml\n')
    process.kill(pid, 'SIGHUP')
    await logHas('invalid config; the previous config remains in effect')
    process.kill(pid, 'SIGTERM')
    await eventually(() => !existsSync(`/proc/${pid}`))
    // The daemon's last notification may arrive after its exit.
    await eventually(() => told().includes('\nSTOPPING=1\n'))
    const away = run(['status'])
    assert.equal(away.code, 3)
    const command = `gridnode start --dir ${directory.replaceAll(' ', '\\ ')}`
    assert.ok(away.log.includes(`'${command}'`), 'the hint is a command that can be pasted')
  },
)

t('stop ends only the daemon of its directory, and reports one that does not exit', async (ctx) => {
  const { directory, run } = siteIn(ctx, 0)
  const { pid } = JSON.parse(run(['start', '--wait', '--json']).out) as { pid: number }
  ctx.after(() => endProcess(pid, 'SIGKILL'))
  const copy = ctx.tmp()
  for (const name of ['gridnode.toml', 'node.lock']) {
    cpSync(join(directory, name), join(copy, name), { recursive: true })
  }
  const ofCopy = await runInProcess(ctx, ['stop', '--dir', copy])
  assert.equal(ofCopy.code, 1)
  assert.match(ofCopy.err, `process ${pid} holds the lock`)
  assert.equal(run(['status']).code, 0)

  process.kill(pid, 'SIGSTOP')
  const late = run(['stop', '--timeout', '1s'])
  assert.equal(late.code, 1)
  assert.match(late.log, 'the daemon has not exited after 1s')
  process.kill(pid, 'SIGCONT')
  assert.equal(run(['stop']).code, 0)
  await eventually(() => !readProcess(pid))
  assert.match(run(['version']).log, 'the site has stopped')

  const other = spawn('sh', ['-c', 'read -r _', 'start', '--dir', directory])
  ctx.after(() => other.kill())
  const stale = { machine: 'head1', version: '0.3.0', counter: 1, pid: other.pid }
  writeFileSync(join(directory, 'standby'), JSON.stringify(stale))
  assert.equal(run(['stop']).out, 'the daemon is not running\n')
  assert.ok(readProcess(other.pid!))
})

t('stop ends a standby before its leader, however they name the directory', async (ctx) => {
  const { directory, run } = siteIn(ctx, 0)
  setKey(join(directory, 'gridnode.toml'), 'failover.timeout', '"1m"')
  setKey(join(directory, 'gridnode.toml'), 'accounts.shared', 'true')
  const start = async (args: readonly string[], env = process.env): Promise<number> => {
    const child = spawn(program, ['start', ...args], {
      cwd: directory,
      env,
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    ctx.after(() => child.kill('SIGKILL'))
    await eventually(() => child.stdout.read() !== null, { unless: exitOf(child) })
    return child.pid!
  }
  const leader = await start(['--dir=.'])
  const standby = await start([], { ...process.env, GRIDNODE_DIR: directory })
  assert.equal(JSON.parse(run(['stop', '--json']).out), {
    stopped: [
      { pid: standby, role: 'standby' },
      { pid: leader, role: 'leader' },
    ],
  })
  assert.equal([leader, standby].map(readProcess), [undefined, undefined])
})

t('the daemon continues when its terminal is closed', async (ctx) => {
  const { directory, run } = siteIn(ctx, 0)
  const env = { ...process.env, SHELL: '/bin/sh', PROGRAM: program, SITE: directory }
  const command = 'exec "$PROGRAM" start --dir "$SITE"'
  const terminal = spawn('script', ['--quiet', '--command', command, '/dev/null'], {
    env,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  const node = (): { pid: number } | undefined =>
    (JSON.parse(run(['version', '--json']).out) as { node?: { pid: number } }).node
  await eventually(() => node() !== undefined || terminal.exitCode !== null)
  const { pid } = node()!
  ctx.after(() => endProcess(pid, 'SIGKILL'))
  terminal.kill('SIGKILL')
  await new Promise((resolve) => terminal.once('close', resolve))
  // Each of them writes a line to the log, which was that terminal.
  for (let i = 0; i < 3; i++) assert.equal(run(['reload']).code, 0)
  assert.equal(node()?.pid, pid)
})

t('a port that is in use is reported before the database is opened', async (ctx) => {
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  ctx.after(() => void server.close())
  const { port } = server.address() as { port: number }
  const { directory, run } = siteIn(ctx, port)
  const before = existsSync(join(directory, 'spool'))
  const started = run(['start', '--wait'])
  assert.equal(started.code, 1)
  assert.match(started.log, /cannot listen on .* \(EADDRINUSE\); check that the port is free/)
  assert.match(started.log, /the daemon failed to start; see the messages above/)
  assert.equal(existsSync(join(directory, 'spool')), before)
})
