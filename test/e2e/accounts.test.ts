// Tests jobs of other sites' users under local accounts, with real accounts that the test creates,
// a root daemon, the host's account map and the home's export list. Requires root and bubblewrap.

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { verifyLedgers, ended, openFederation, whyOf, type Federation } from './federation.ts'
import { cancel, logOf, newUser, submit, type User } from './jobs.ts'

const t = suite('mapping of users to Unix accounts')
const names = ['ada', 'g1', 'g2'].map((name) => `gn${process.pid % 100_000}${name}`)
const [ada = '', first = '', second = ''] = names

function requireAccounts(ctx: Context): void {
  const able =
    process.getuid?.() === 0 &&
    spawnSync('useradd', ['--help']).status === 0 &&
    spawnSync('bwrap', ['--ro-bind', '/', '/', 'true']).status === 0
  if (!able && process.env['CI'] === undefined) ctx.skip('needs root, useradd and bubblewrap')
  assert.ok(able, 'root, with useradd and bubblewrap')
}

let federation: Federation | undefined
t.before(async (ctx) => {
  if (process.getuid?.() !== 0 || spawnSync('bwrap', ['--version']).status !== 0) return
  for (const name of names) {
    const made = spawnSync('useradd', ['--no-create-home', '--shell', '/usr/sbin/nologin', name])
    assert.equal(made.status, 0, String(made.stderr))
    ctx.after(() => {
      spawnSync('userdel', [name])
    })
  }
  federation = await openFederation(ctx, {
    sites: [
      {
        name: 'a.example',
        cores: 1,
        set: {
          'accounts.export': '["mallory * = none", "* * = *"]',
        },
      },
      {
        name: 'b.example',
        cores: 8,
        set: {
          'scheduler.sandbox': '"bubblewrap"',
          'accounts.map': `["a.example ada * = ${ada}", "* eve * = none", "a.example * grid = pool"]`,
          'accounts.pool': `["${first}", "${second}"]`,
        },
      },
    ],
  })
})

function at(ctx: Context): Federation {
  requireAccounts(ctx)
  return federation!
}

const who = `#!/bin/sh
id -un
echo private >result
umask
ls -ld .gridnode/script | cut -c1-10
`

t('a job runs under the account to which its owner is mapped', async (ctx) => {
  const here = at(ctx)
  const home = here.site('a.example')
  const job = await submit(home, {
    script: who,
    outputs: ['result'],
    user: newUser('ada'),
    options: { sites: ['b.example' as never] },
  })
  const detail = await ended(home, job)
  assert.equal(detail.state, 'done', detail.note)
  assert.match(await logOf(home, job), `${ada}\n`)
  assert.match(await logOf(home, job), '-rwx------')
  // None of the job's files remain at the host.
  const spool = join(here.site('b.example').directory, 'spool')
  await eventually(() => !existsSync(spool) || readdirSync(spool).length === 0)
})

t('a pool account is assigned to one user at a time', async (ctx) => {
  const home = at(ctx).site('a.example')
  const users = ['bob', 'cat', 'dan'].map((name) => newUser(name)) as [User, User, User]
  const submitAs = (user: User, script: string): Promise<string> =>
    submit(home, {
      script,
      user,
      options: { sites: ['b.example' as never], project: 'grid' } as never,
    })
  const accountOf = (job: string): Promise<string> =>
    eventually(async () => /^(.+)\n/.exec(await logOf(home, job))?.[1])
  const endless = '#!/bin/sh\nid -un; while :; do sleep 0.2; done\n'
  const jobs = await Promise.all(users.slice(0, 2).map((user) => submitAs(user, endless)))
  const used = await Promise.all(jobs.map(accountOf))
  assert.equal(used.toSorted(), [first, second].toSorted())
  // Both accounts are in use, so no other user gets one.
  const third = await submitAs(users[2], '#!/bin/sh\nid -un\n')
  await eventually(async () => {
    const { rounds } = await whyOf(home, third)
    return rounds.some((round) => round.rows.some((row) => row.reason === 'account'))
  })
  for (const [at, job] of jobs.entries()) await cancel(home, job, users[at])
  assert.equal((await ended(home, third)).state, 'done')
  assert.ok(used.includes(await accountOf(third)))
})

t(
  'gridnode why reports that a user has no account at the host or is excluded by export rules',
  async (ctx) => {
    const home = at(ctx).site('a.example')
    for (const [user, detail] of [
      ['eve', 'eve of a.example has no account at this site'],
      ['nobody-known', 'nobody-known of a.example has no account at this site'],
      ['mallory', "export rules do not allow this user's jobs at the site"],
    ] as const) {
      const owner = newUser(user)
      const job = await submit(home, {
        script: who,
        user: owner,
        options: { sites: ['b.example' as never] },
      })
      const row = await eventually(async () =>
        (await whyOf(home, job)).rounds
          .flatMap((round) => round.rows)
          .find(({ site, reason }) => site === 'b.example' && reason === 'account'),
      )
      assert.match(row.detail ?? '', detail)
      await cancel(home, job, owner)
      assert.equal((await ended(home, job)).sites, [])
    }
  },
)

t('all ledgers verify', async (ctx) => {
  const { findings } = (await verifyLedgers(at(ctx))) as unknown as {
    findings?: readonly unknown[]
  }
  assert.equal(findings ?? [], [])
})
