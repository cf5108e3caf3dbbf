// Tests how users prove ownership of a key at a site whose socket is open to a group. Real accounts
// of this machine prove it by their login, or by an SSH key from another machine. Requires root.

import { spawnSync } from 'node:child_process'
import {
  appendFileSync,
  chmodSync,
  chownSync,
  linkSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { AccountResponse } from '../../protocol/api/users.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { withReadableCheckout } from '../readable-tree.ts'
import { openFederation } from './federation.ts'
import { program, type Site } from './site.ts'

const t = suite('registration of user keys')
const [ada = '', eve = ''] = ['ada', 'eve'].map((name) => `gp${process.pid % 100_000}${name}`)

interface Account {
  readonly name: string
  readonly home: string
}
interface Ran {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

let site: Site
let group = 0
let readable: readonly string[] = []
let accounts: readonly Account[] = []

function requireAccounts(ctx: Context): void {
  const able = process.getuid?.() === 0 && spawnSync('useradd', ['--help']).status === 0
  if (!able && process.env['CI'] === undefined) ctx.skip('needs root and useradd')
  assert.ok(able, 'root, with useradd')
}

t.before(async (ctx) => {
  requireAccounts(ctx)
  readable = withReadableCheckout(ctx)
  accounts = [ada, eve].map((name) => {
    const home = join(open(ctx.tmp()), name)
    const made = spawnSync('useradd', ['--create-home', '--home-dir', home, '--user-group', name])
    assert.equal(made.status, 0, String(made.stderr))
    ctx.after(() => {
      spawnSync('userdel', [name])
    })
    return { name, home }
  })
  const joint = `gp${process.pid % 100_000}all`
  assert.equal(spawnSync('groupadd', [joint]).status, 0)
  ctx.after(() => {
    spawnSync('groupdel', [joint])
  })
  for (const name of [ada, eve]) spawnSync('usermod', ['-aG', joint, name])
  group = Number(spawnSync('getent', ['group', joint], { encoding: 'utf8' }).stdout.split(':')[2])
  const federation = await openFederation(ctx, {
    sites: [
      {
        name: 'a.example',
        cores: 2,
        set: {
          'api.socket_mode': '"0660"',
          'users.allocation': '"100 cr a month"',
        },
      },
    ],
  })
  site = federation.sites[0]!
  open(federation.directory)
  // Users can traverse the data directory, and its socket belongs to their group.
  await site.stop()
  appendFileSync(
    join(site.directory, 'gridnode.toml'),
    `
[project.physics]
members = ["%${ada}"]
allocation = "5000 cr a quarter"
on_exhaustion = "deprioritize"
`,
  )
  chownSync(site.directory, 0, group)
  chmodSync(site.directory, 0o2710)
  await site.start()
})

/** Other accounts may traverse it. */
function open(folder: string): string {
  chmodSync(folder, 0o711)
  return folder
}

function as({ name, home }: Account, words: readonly string[], env = {}): Ran {
  const [verb = '', ...rest] = words
  const [command, ...args] = [
    ...readable,
    'runuser',
    '-u',
    name,
    '--',
    program,
    verb,
    '--dir',
    site.directory,
    ...rest,
  ]
  const ran = spawnSync(command!, args, {
    encoding: 'utf8',
    cwd: home,
    env: {
      PATH: process.env['PATH'],
      HOME: home,
      GRIDNODE_BATCH_CHECK: 'off',
      GRIDNODE_SHARE: '.',
      ...env,
    },
  })
  return { code: ran.status, out: ran.stdout, err: ran.stderr }
}

const script = '#!/bin/sh\necho mine\n'

t(
  "a user's first command registers a key for the Unix account; another user's name is refused",
  () => {
    const [own, other] = accounts as [Account, Account]
    for (const { home } of accounts) writeFileSync(join(home, 'job.sh'), script)
    const first = as(own, ['submit', 'job.sh'])
    assert.equal(first.code, 0, first.err)
    assert.match(first.err, `your key is now registered at a.example for user ${ada}\n`)
    const again = as(own, ['submit', 'job.sh'])
    assert.equal([again.code, again.err.includes('is now registered at')], [0, false])

    const taken = as(other, ['submit', 'job.sh'], { GRIDNODE_USER: ada })
    assert.equal(taken.code, 1)
    assert.match(taken.err, `the user name is ${ada}, but this account is ${eve}; unset`)
  },
)

t('all keys of a user control the same jobs, and a revoked key controls none', () => {
  const [own, other] = accounts as [Account, Account]
  const job = as(own, ['submit', '--queue', 'normal', '--hold', 'job.sh'])
  assert.equal(job.code, 0, job.err)
  const id = /[0-9a-f]{12}/.exec(job.out)![0]
  const second = { GRIDNODE_USER_KEY: join(own.home, 'second.key') }
  const account = (env = {}): AccountResponse => {
    const ran = as(own, ['account', '--json'], env)
    assert.equal(ran.code, 0, ran.err)
    return JSON.parse(ran.out) as AccountResponse
  }
  assert.equal(account(second).keys.length, 2)
  const stranger = as(other, ['release', id])
  assert.equal(
    [stranger.code, /no job of yours|job \w+ not found|belongs to/.test(stranger.err)],
    [1, true],
    stranger.err,
  )
  assert.equal(as(own, ['release', id], second).code, 0)

  const first = account().keys.find(({ key }) => !readKeyOf(second.GRIDNODE_USER_KEY, key))!
  const removed = as(own, ['account', 'keys', 'remove', first.key.slice(0, 12)], second)
  assert.equal(removed.code, 0, removed.err)
  const old = as(own, ['submit', 'job.sh'])
  assert.equal(old.code, 1)
  assert.match(old.err, 'was revoked')
})

/** Whether the private key in that file matches a public key. */
function readKeyOf(path: string, key: string): boolean {
  const ran = as(accounts[0]!, ['account', '--json'], { GRIDNODE_USER_KEY: path })
  const own = as(accounts[0]!, ['account'], { GRIDNODE_USER_KEY: path }).out
  assert.equal(ran.code, 0)
  return new RegExp(`^${key.slice(0, 8)} .*current key`, 'm').test(own)
}

t(
  'gridnode account shows the remaining spending allocation; non-members cannot submit to a project',
  () => {
    const [, other] = accounts as [Account, Account]
    const own = {
      ...accounts[0]!,
      env: { GRIDNODE_USER_KEY: join(accounts[0]!.home, 'second.key') },
    }
    const shown = as(own, ['account'], own.env)
    assert.match(shown.out, /personal +100\.00\/month +0\.00 +0\.00 +100\.00 .* jobs wait\n/)
    assert.match(shown.out, /physics +5,000\.00\/quarter .* low priority\n/)
    const job = as(own, ['submit', '--project', 'physics', 'job.sh'], own.env)
    assert.match(job.out, /physics has 5,500\.00 cr left until/)
    const refused = as(other, ['submit', '--project', 'physics', 'job.sh'])
    assert.match(refused.err, `${eve} is not a member of project physics`)
  },
)

t(
  'a file that another account could have written is not accepted as proof of identity',
  async () => {
    const [own] = accounts as [Account]
    const uid = Number(spawnSync('id', ['-u', own.name], { encoding: 'utf8' }).stdout)
    const folder = join(site.directory, 'people')
    const plain = join(own.home, 'plain')
    const tries: Readonly<Record<string, (path: string) => void>> = {
      'mode 666': (path) => {
        writeFileSync(path, 'x')
        chmodSync(path, 0o666)
      },
      'several hard links': (path) => {
        writeFileSync(plain, 'x')
        linkSync(plain, path)
      },
      'got a symbolic link': (path) => symlinkSync(plain, path),
      'another file type': (path) => mkdirSync(path),
      'invalid proof file': (path) => writeFileSync(path, 'x'),
    }
    for (const [why, write] of Object.entries(tries)) {
      const { nonce } = await site.client.post<{ nonce: string }>('/v1/people/nonce', {})
      const path = join(folder, nonce)
      write(path)
      if (why !== 'got a symbolic link') chownSync(path, uid, uid)
      const refused = await site.client.post('/v1/people', { nonce }).then(() => 'taken', String)
      assert.match(refused, new RegExp(why))
      const again = await site.client.post('/v1/people', { nonce }).then(() => 'taken', String)
      assert.match(again, 'the nonce is unknown or has expired')
    }
  },
)

t('a user registers a key from another machine by signing with a registered SSH key', () => {
  const [, own] = accounts as [Account, Account]
  const key = join(own.home, 'id')
  const words = ['-q', '-t', 'ed25519', '-N', '', '-C', 'eve@laptop', '-f', key]
  const made = spawnSync('ssh-keygen', words)
  assert.equal(made.status, 0, String(made.stderr))
  const uid = Number(spawnSync('id', ['-u', own.name], { encoding: 'utf8' }).stdout)
  chownSync(key, uid, uid)
  const refused = as(own, ['account', 'keys', 'add', key])
  assert.match(refused.err, 'is a private key')
  const added = as(own, ['account', 'keys', 'add', `${key}.pub`])
  assert.equal(added.code, 0, added.err)
  assert.match(added.out, /SSH key .*eve@laptop/)
  const elsewhere = { GRIDNODE_USER_KEY: join(own.home, 'laptop.key') }
  const claimed = as(own, ['account', 'claim', '@a.example', '--ssh', key], elsewhere)
  assert.equal(claimed.code, 0, claimed.err)
  assert.match(claimed.out, /ssh .*current key/)
  assert.equal(as(own, ['submit', 'job.sh'], elsewhere).code, 0)
  assert.ok(readFileSync(`${key}.pub`, 'utf8').includes('ssh-ed25519'))
})

t('the administrator lists the registered users, and removes one', async () => {
  const [own] = accounts as [Account]
  const people = as({ name: 'root', home: own.home }, ['people'])
  assert.match(people.out, new RegExp(`^${ada} `, 'm'))
  assert.match(as(own, ['people']).err, /administrator/)
  const project = await eventually(() => {
    const shown = as({ name: 'root', home: own.home }, ['project', 'physics'])
    return shown.out.includes('no spending recorded') ? undefined : shown
  })
  assert.match(project.out, /^physics +5,000\.00\/quarter /m)
  assert.match(project.out, new RegExp(`^${ada} .* 0\\.00$`, 'm'))
  const asMember = as(own, ['project', 'physics'], {
    GRIDNODE_USER_KEY: join(own.home, 'second.key'),
  })
  assert.match(asMember.out, /^most expensive jobs:\nJOB +NAME +USER +CORE-HOURS +CPU USED/m)
  const forgotten = as({ name: 'root', home: own.home }, ['people', 'forget', ada])
  assert.equal(forgotten.code, 0, forgotten.err)
  const fresh = { GRIDNODE_USER_KEY: join(own.home, 'fresh.key') }
  assert.equal(as(own, ['submit', 'job.sh'], fresh).code, 0)
})
