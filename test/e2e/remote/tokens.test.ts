// Uses tokens and a laptop's login against real daemons, with tasks that run at a second site.

import { spawn } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TokenRow } from '../../../protocol/api/tokens.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import { decodeToken, encodeLoginKey } from '../../../protocol/rules/jobs/users/token.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { run, type Ran } from '../command.ts'
import { jobOf, openFederation, untilJob } from '../federation.ts'
import { program, type Site } from '../site.ts'

const t = suite('tokens and remote logins')

type Env = Readonly<Record<string, string>>

let home: Site
let folder = ''
/** Ada on the daemon's machine. */
let head: Env
let headJob = ''
let reader: Env

t.before(async (ctx) => {
  const federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1, set: { 'api.remote': 'true' } },
      { name: 'b.example', cores: 4 },
    ],
  })
  home = federation.site('a.example')
  folder = ctx.tmp()
  head = { ...machine('head'), GRIDNODE_DIR: home.directory, GRIDNODE_USER: 'ada' }
  headJob = await startJob(head)
  reader = await addToken('reader')
})

function machine(name: string): Env {
  const path = join(folder, name)
  mkdirSync(path, { recursive: true })
  return { HOME: path, XDG_CONFIG_HOME: path, GRIDNODE_USER_KEY: join(path, 'key') }
}

function gridnode(env: Env, ...args: string[]): Promise<Ran> {
  return run(program, args, { env, cwd: folder })
}

async function output(env: Env, ...args: string[]): Promise<string> {
  const { code, out, err } = await gridnode(env, ...args)
  assert.equal(code, 0, err)
  return out.trim()
}

async function refusal(env: Env, ...args: string[]): Promise<string> {
  const { code, err } = await gridnode(env, ...args)
  assert.ok(code !== 0, `${args[0]} was accepted`)
  return err
}

async function startJob(env: Env, site = 'b.example'): Promise<string> {
  const options = ['-q', '--sites', site, '-t', '5m', '--mem', '64M']
  const job = await output(env, 'submit', ...options, '--', 'sleep', '300')
  await untilJob(home, job, ({ taskRows }) => taskRows[0]?.state === 'running')
  return job
}

async function addToken(name: string, ...options: string[]): Promise<Env> {
  const token = await output(head, 'token', 'add', name, ...options)
  return { ...machine('program'), GRIDNODE_TOKEN: token }
}

function background(ctx: Context, env: Env, ...args: string[]) {
  const child = spawn(program, args, { env: { ...process.env, ...env }, cwd: folder })
  ctx.after(() => child.kill('SIGKILL'))
  let text = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (text += data))
  const shows = async (pattern: RegExp): Promise<string> => {
    await eventually(() => pattern.test(text))
    return pattern.exec(text)![0]
  }
  return { child, shows }
}

/** Starts `gridnode login`, and passes the login key to `approve`. */
async function logIn(ctx: Context, env: Env, approve: (word: string) => Promise<unknown>) {
  const login = background(ctx, env, 'login', readerToken().addresses[0]!)
  await approve((await login.shows(/gnk1\.[\w-]{100,}\n/)).trim())
  return login.shows(/You are \w+/)
}

function readerToken() {
  return assert.accepted(decodeToken(reader['GRIDNODE_TOKEN']!))
}

t(
  '[TOKEN-2] a read-only token changes nothing, even if its key is used at the local socket',
  async () => {
    assert.match(await output(reader, 'status'), String((await jobOf(home, headJob)).number))
    const { seed } = readerToken()
    const path = join(folder, 'seed')
    writeFileSync(path, toHex(seed), { mode: 0o600 })
    const atSocket = { ...head, GRIDNODE_USER_KEY: path }
    assert.match(await refusal(atSocket, 'hold', headJob), 'may only read')
    assert.match(await refusal(atSocket, 'exec', headJob, '--', 'true'), 'may only read')
    assert.match(await refusal(atSocket, 'submit', '--', 'true'), 'may only read')
    assert.match(await refusal(atSocket, 'token', 'add', 'more'), 'may only read')
    assert.match(await refusal(atSocket, 'account', 'keys', 'remove', 'abcd'), 'may only read')
    await refusal(atSocket, 'cancel', headJob)
    assert.equal((await jobOf(home, headJob)).state, 'active')
  },
)

t(
  "[TOKEN-3] a token's job belongs to its user, and revoking the token ends exec sessions but not the job",
  async (ctx) => {
    const portal = await addToken('portal', '--may', 'submit', '--budget', '400')
    const job = await startJob(portal)
    assert.equal((await jobOf(home, job)).user, 'ada')
    assert.match(await refusal(portal, 'status', headJob), 'not found')
    assert.match(
      await refusal(portal, 'submit', '--sites', 'b.example', '-t', '1h', '--', 'true'),
      /the budget of token portal has 400/,
    )
    const [row] = JSON.parse(await output(head, 'token', '--json')) as TokenRow[]
    assert.equal([row!.name, row!.openJobs, BigInt(row!.held) > 0n], ['portal', 1, true])
    assert.equal(await output(head, 'exec', job, '--', 'echo', 'inside'), 'inside')
    const session = background(ctx, portal, 'exec', job, '--', 'sh', '-c', 'echo open; sleep 300')
    await session.shows(/open/)
    assert.match(await output(head, 'token', 'remove', 'portal'), '1 active job will continue')
    await eventually(() => session.child.exitCode !== null)
    assert.match(await refusal(portal, 'status'), 'the token portal was revoked on')
    assert.equal((await jobOf(home, job)).state, 'active')
    assert.equal(await output(head, 'exec', job, '--', 'echo', 'inside'), 'inside')
    assert.ok(!home.log().includes(portal['GRIDNODE_TOKEN']!.slice(5, 40)))
  },
)

t('[TOKEN-6] a renewed token has a new secret and the same jobs', async () => {
  const renew = async (...args: string[]): Promise<Env> => ({
    ...machine('program'),
    GRIDNODE_TOKEN: await output(head, 'token', 'renew', ...args),
  })
  const old = await addToken('p', '--may', 'submit', '--for', '2d')
  const job = await startJob(old, 'a.example')
  assert.match(await refusal(old, 'token', 'renew', 'p'), 'token p')
  assert.match(await output(head, 'token', 'alter', 'p', '--budget', '300'), 'budget 300.00 cr')
  await output(old, 'status', job)
  const renewed = await renew('p')
  assert.match(await refusal(old, 'status'), 'was revoked')
  assert.equal(await output(renewed, 'exec', job, '--', 'echo', 'inside'), 'inside')
  await output(head, 'token', 'remove', 'p')
  const restored = await renew('p')
  const rows = JSON.parse(await output(head, 'token', '--json')) as TokenRow[]
  const { scope, budget, openJobs, sinceEpochMs, untilEpochMs } = rows.find(
    ({ name }) => name === 'p',
  )!
  const days = Math.round((untilEpochMs - sinceEpochMs) / 86_400_000)
  assert.equal([scope, budget, openJobs, days], ['submit', '300000000', 1, 2])
  await output(restored, 'cancel', job)

  await addToken('wide', '--may', 'all')
  const wide = await renew('wide', '--for', '1h', '--budget', '5')
  assert.equal(await output(wide, 'exec', headJob, '--', 'echo', 'inside'), 'inside')
})

t(
  "[LOGIN-1] [LOGIN-4] a user can exec in tasks submitted with any of the user's keys, even after logout",
  async (ctx) => {
    const laptop = machine('laptop')
    const elsewhere = encodeLoginKey(keyPairFromSeed(new Uint8Array(32).fill(1)), {
      machine: 'laptop',
      siteKey: '00'.repeat(32),
    })
    assert.match(
      await refusal(head, 'account', 'keys', 'add', elsewhere),
      'not created for a.example',
    )
    const approve = (word: string) => output(head, 'account', 'keys', 'add', word)
    assert.equal(await logIn(ctx, laptop, approve), 'You are ada')
    const job = await startJob(laptop)
    const all = await addToken('all', '--may', 'all')
    for (const [env, target] of [
      [laptop, headJob],
      [head, job],
      [all, job],
    ] as const) {
      assert.equal(await output(env, 'exec', target, '--', 'echo', 'inside'), 'inside')
    }
    assert.match(await refusal(laptop, 'token', 'add', 'x', '--user', 'bob'), 'admin.sock')
    await output(laptop, 'logout')
    assert.equal(await output(head, 'exec', job, '--', 'echo', 'inside'), 'inside')
    await output(all, 'cancel', job)
  },
)

t(
  '[LOGIN-4] exec in a remote task of an administrator-issued token fails until the token is used over HTTP',
  async () => {
    const issued = await addToken('issued', '--user', 'ada', '--may', 'all', '--budget', '1000')
    const enter = (env: Env, job: string) => gridnode(env, 'exec', job, '--', 'true')
    const [atHome, atHost] = await Promise.all([startJob(issued, 'a.example'), startJob(issued)])
    assert.equal((await enter(head, atHome)).code, 0)
    assert.match((await enter(head, atHost)).err, 'has not vouched for this key')
    // The home has the token's key only while it serves a request of the HTTP API.
    const socket = ['--unix-socket', join(home.directory, 'console.sock')]
    const bearer = ['-H', `Authorization: Bearer ${issued['GRIDNODE_TOKEN']}`]
    const body = JSON.stringify({ script: '#!/bin/sh\n#SBATCH -t 1\n' })
    const url = 'http://localhost/v1/jobs'
    assert.match(
      (await run('curl', ['-s', ...socket, ...bearer, '--json', body, url])).out,
      '"job"',
    )
    assert.equal((await enter(head, atHost)).code, 0)
    await Promise.all([atHome, atHost].map((job) => output(head, 'cancel', job)))
    const own = await startJob(head, 'a.example')
    assert.match((await enter(issued, own)).err, 'has not vouched for this key')
    await output(head, 'cancel', own)
  },
)

t(
  'an administrator approves a login for a user without an account, and users remove revokes the login',
  async (ctx) => {
    const laptop = machine('bob')
    const approve = (word: string) => output(head, 'people', 'bind', 'bob', word)
    assert.equal(await logIn(ctx, laptop, approve), 'You are bob')
    const token = await addToken('portal', '--user', 'bob')
    assert.match(await output(token, 'account'), 'bob at a.example')
    assert.match(
      await output(head, 'admin-log'),
      /ada +gridnode account token add portal --user bob/,
    )
    await output(head, 'users', 'remove', 'bob')
    for (const env of [token, laptop])
      assert.match(await refusal(env, 'status'), 'user was removed')
  },
)
