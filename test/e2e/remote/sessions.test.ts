// Tests streamed sessions and `gridnode job forward` with real daemons [STREAM-1] [PORT-1] [PORT-2]
// [PORT-3]. inside.test.ts covers `exec` and `shell` from a third site.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { join } from 'node:path'
import { assert, eventually, exitOf, suite, type Context } from '../../harness.ts'
import { busyboxRoot } from '../../real/data/registry.ts'
import { freePort } from '../../real/free-ports.ts'
import { randomBytes } from '../../seed.ts'
import { gridnodeAs, type Ran } from '../command.ts'
import { ended, openFederation, untilJob, type Federation } from '../federation.ts'
import { program, type Site } from '../site.ts'
import {
  echo,
  openService,
  receive,
  serverScript,
  startForward,
  type Forwarding,
} from './forwarding.ts'
import { openNotebook, settingsBehindNginx } from './notebook.ts'
import { checkCopies, checkHalfClose } from './transparency.ts'

const t = suite('port forwarding and interactive sessions')
let federation: Federation
let folder = ''
let webPort = 0

t.before(async (ctx) => {
  folder = ctx.tmp()
  webPort = await freePort()
  federation = await openFederation(ctx, {
    sites: [
      { name: 'sandboxed', set: { 'scheduler.sandbox': '"bubblewrap"', 'network.relay': 'true' } },
      // These two have no port, so their sessions pass through the relay.
      { name: 'home', set: { ...settingsBehindNginx(webPort), 'network.listen': '[]' } },
      { name: 'plain', set: { 'network.listen': '[]' } },
    ],
  })
})

const home = (): Site => federation.site('home')
const userEnvironment = () => ({
  GRIDNODE_DIR: home().directory,
  GRIDNODE_USER: 'ada',
  GRIDNODE_USER_KEY: join(folder, 'ada'),
})
const gridnode = (...args: string[]): Promise<Ran> =>
  gridnodeAs(home(), args, { user: 'ada', folder })
const forward = (ctx: Context, ...args: string[]): Forwarding =>
  startForward(ctx, program, args, userEnvironment())

async function submit(script: string, options: readonly string[], port = 0): Promise<string> {
  writeFileSync(join(folder, 'job.sh'), script)
  const limits = ['--quiet', '--budget', '9000', '--walltime', '30m', '--memory', '512MiB']
  // A site without a sandbox runs only declared jobs.
  if (options.some((one) => one.startsWith('plain'))) limits.push('--no-share')
  const { code, out, err } = await gridnode('submit', ...limits, ...options, 'job.sh', `${port}`)
  assert.equal(code, 0, err)
  return out.trim()
}

/** Starts a Python program under the account `nobody`, which prints a line when it is done. */
async function asAnotherUser(ctx: Context, code: string): Promise<string> {
  if (process.getuid?.() !== 0) ctx.skip('needs root')
  const child = spawn('/usr/bin/python3', ['-uc', `import socket\n${code}\ninput()`], {
    uid: 65_534,
    gid: 65_534,
    cwd: '/',
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  ctx.after(() => void child.kill('SIGKILL'))
  let out = ''
  child.stdout.on('data', (bytes: Buffer) => (out += bytes.toString()))
  return eventually(() => (out.includes('\n') ? out.trim() : undefined), { unless: exitOf(child) })
}

t(
  '[PORT-3] forward waits for the task to start, survives daemon restarts and task moves, and exits with it',
  async (ctx) => {
    const port = await freePort()
    const job = await submit(serverScript, ['--sites', 'plain,sandboxed', '--hold'], port)
    const forwarding = forward(ctx, job, `${port}`)
    await eventually(() => forwarding.err().includes('is not running'))
    assert.equal(forwarding.out(), '')
    await gridnode('release', job)
    // The task is on this machine, so its port is in use.
    const local = await forwarding.port()
    assert.notEqual(local, port)
    const hostName = async (): Promise<string> =>
      (await receive(await openService(local, 's'))).toString()
    const first = await hostName()
    assert.match(forwarding.out(), new RegExp(`to port ${port} of \\d{9} at ${first}\\.`))

    // More than a window, in both directions at once; a broken connection ends no other.
    const [kept, broken] = await Promise.all([openService(local, 'e'), openService(local, 'o')])
    await receive(broken, 1)
    broken.resetAndDestroy()
    const bytes = randomBytes(5 * 2 ** 20)
    assert.ok((await echo(kept, bytes)).equals(bytes))
    // More connections than the task may have sessions.
    const names = await Promise.all(Array.from({ length: 40 }, hostName))
    assert.equal([...new Set(names)], [first])

    for (const site of [home(), federation.site(first)]) {
      const open = await openService(local, 'e')
      await echo(open, bytes.subarray(0, 1))
      await site.kill()
      assert.equal((await receive(open)).length, 0)
      await site.start()
      await eventually(async () => (await hostName()) === first)
    }

    const second = first === 'plain' ? 'sandboxed' : 'plain'
    const moved = await gridnode('move', job, '--to', second)
    assert.equal(moved.code, 0, moved.err)
    await eventually(async () => (await hostName()) === second)
    await openService(local, 'q')
    assert.equal(await forwarding.ended, 0, forwarding.err())
    assert.match(forwarding.err(), `task 0 of job ${job} has finished (done)`)
  },
)

t(
  '[PORT-2] forward refuses a target port or a local client that belongs to another Unix account',
  async (ctx) => {
    const [own, foreign, closed] = [await freePort(), await freePort(), await freePort()]
    await asAnotherUser(ctx, `s = socket.create_server(("127.0.0.1", ${foreign})); print("up")`)
    // A guest in a sandbox has no foreign ports [ISOLATE-2].
    const job = await submit(serverScript, ['--sites', 'plain'], own)
    const forwarding = forward(ctx, job, `0:${own}`)
    const local = await forwarding.port()
    const failures = await Promise.all([
      gridnode('forward', '--json', job, `${foreign}`),
      gridnode('forward', '--timeout', '0s', job, `${closed}`),
      gridnodeAs(home(), ['forward', job, `${own}`], { user: 'eve', folder }),
    ])
    assert.equal(
      failures.map(({ code }) => code),
      [1, 1, 1],
    )
    const [toForeign, toClosed, byOther] = failures.map(({ out, err }) => out + err)
    assert.match(toForeign!, /no_port[^]*belongs to another account/)
    assert.match(toClosed!, `listens on port ${closed}; the task listens on ${own}\n`)
    assert.match(byOther!, /not found|belongs to ada/)

    const client = `
try:
    s = socket.create_connection(("127.0.0.1", ${local})); s.send(b"s"); print(s.recv(99))
except ConnectionError: print("reset")`
    assert.equal(await asAnotherUser(ctx, client), 'reset')
    await eventually(() => forwarding.err().includes('it came from another account'))
    forwarding.interrupt()
    assert.equal(await forwarding.ended, 130)
    await gridnode('cancel', job)
  },
)

t(
  '[PORT-4] later jobs of a name reach a local port from their sandboxes, also after a restart',
  async (ctx) => {
    const connected = new Set<string>()
    const server = createServer((socket) => {
      socket
        .on('error', () => undefined)
        .once('data', (name) => {
          connected.add(String(name))
          socket.once('close', () => connected.delete(String(name)))
        })
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    ctx.after(() => void server.close())
    const port = await freePort()
    const mapping = `${port}:${(server.address() as AddressInfo).port}`
    const forwarding = forward(ctx, '-R', mapping, '--name', 'pilot-*')
    await forwarding.port()
    const script = `#!/bin/bash
while sleep 0.2; do (exec 3<>/dev/tcp/127.0.0.1/$1 && printf $GRIDNODE_TASK_ID >&3 && cat <&3); done
`
    const job = await submit(
      script,
      ['--sites', 'sandboxed', '--name', 'pilot-a', '--array', '1-2'],
      port,
    )
    await eventually(() => connected.has('1') && connected.has('2'))
    const byOther = await gridnodeAs(home(), ['forward', '-R', mapping, job], {
      user: 'eve',
      folder,
    })
    assert.equal(byOther.code, 1)
    assert.match(byOther.err, /not found/)
    await home().kill()
    await eventually(() => connected.size === 0)
    await home().start()
    await eventually(() => connected.size === 2)
    forwarding.interrupt()
    assert.equal(await forwarding.ended, 130)
    await eventually(() => connected.size === 0)
    assert.equal(
      (await gridnode('forward', '-R', mapping, job, '--', 'sh', '-c', 'exit 7')).code,
      7,
    )
    await gridnode('cancel', job)
  },
)

t('[STREAM-3] tar, rsync and half-closed connections pass through a relay', async (ctx) => {
  const [first, second] = [await freePort(), await freePort()]
  // The second server has neither the task's variables nor the usual address.
  const script = `#!/bin/sh
cat >server <<'END'
${serverScript}END
env -i PATH="$PATH" sh server ${second} 127.0.0.2 &
sh server ${first}
`
  const job = await submit(script, ['--sites', 'plain'])
  const ports = [first, second].map((port) => forward(ctx, job, `0:${port}`).port())
  for (const port of await Promise.all(ports)) await checkHalfClose(port)
  await checkCopies(ctx, job, userEnvironment())
  await gridnode('cancel', job)
})

t('[PORT-1] forward reaches a port of a task in an image without bash', async (ctx) => {
  const port = await freePort()
  const image = busyboxRoot(ctx, { 'www/version': 'in the image\n' })
  const script = '#!/bin/sh\nexec httpd -f -h /www -p 127.0.0.1:$1\n'
  const job = await submit(script, ['--sites', 'sandboxed', '--image', image], port)
  const forwarding = forward(ctx, job, `${port}`)
  const response = await fetch(`http://127.0.0.1:${await forwarding.port()}/version`)
  assert.equal(await response.text(), 'in the image\n')
  await gridnode('cancel', job)
  assert.equal(await forwarding.ended, 0)
})

t('a remote user runs a cell in Jupyter, through forward and nginx', async (ctx) => {
  const notebook = await openNotebook(ctx, { home: home(), webPort, host: 'sandboxed', folder })
  const cell = 'import os; print(os.environ["GRIDNODE_SITE"], end="")'
  assert.equal(await notebook.runCell(cell), 'sandboxed')
  await notebook.close()
})

t("[STREAM-1] a shell's terminal is resized with the user's terminal", async (ctx) => {
  const job = await submit('#!/bin/sh\nuntil [ -e go ]; do sleep 0.1; done\n', ['--sites', 'plain'])
  await untilJob(home(), job, ({ tasks }) => tasks.running === 1)
  assert.match((await gridnode('peers')).out, /plain .*via sandboxed/)
  const command = `tty; stty rows 20 cols 70; exec ${program} shell ${job}`
  const terminal = spawn('script', ['-qefc', command, '/dev/null'], {
    env: { ...process.env, ...userEnvironment() },
  })
  ctx.after(() => void terminal.kill('SIGKILL'))
  let screen = ''
  terminal.stdout.on('data', (bytes: Buffer) => (screen += bytes.toString()))
  const shows = (text: string | RegExp): Promise<string> =>
    eventually(() => screen.match(text)?.[0], { what: `${text}`, unless: exitOf(terminal) })
  const device = await shows(/\/dev\/pts\/\d+(?=\r)/)
  await shows(/[#$] $/)
  terminal.stdin.write(
    'stty size; until [ "$(stty size)" = "33 90" ]; do sleep 0.1; done; exit 5\n',
  )
  await shows('20 70')
  await once(spawn('stty', ['-F', device, 'rows', '33', 'cols', '90']), 'close')
  assert.equal((await once(terminal, 'close'))[0], 5)
  await gridnode('exec', job, '--', 'touch', 'go')
  await ended(home(), job)
})
