// Tests access to a running task: its files, a command, and a shell on a terminal. Only the owner
// has access, also from a third site, with and without the host's sandbox.

import { spawnSync } from 'node:child_process'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../harness.ts'
import { gridnodeAs, type As, type Ran } from './command.ts'
import { ended, openFederation, untilJob, type Federation } from './federation.ts'
import type { Site } from './site.ts'

const t = suite('peek, exec and shell')
const canSandbox = spawnSync('bwrap', ['--ro-bind', '/', '/', 'true']).status === 0
let federation: Federation
let folder = ''

t.before(async (ctx) => {
  folder = ctx.tmp()
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      { name: 'b.example', cores: 2 },
      {
        name: 'c.example',
        cores: 2,
        set: {
          'scheduler.sandbox': canSandbox ? '"bubblewrap"' : '"none"',
        },
      },
    ],
  })
})

const site = (letter: string): Site => federation.site(`${letter}.example`)

const gridnode = (at: Site, words: readonly string[], as: Partial<As> = {}): Promise<Ran> =>
  gridnodeAs(at, words, { user: 'ada', folder, ...as })

async function done(at: Site, ...words: string[]): Promise<string> {
  const { code, out, err } = await gridnode(at, words)
  assert.equal([words[0], code, err], [words[0], 0, ''])
  return out
}

/** Starts a task that runs until the test creates the file `go`. */
async function running(where: string): Promise<string> {
  const path = join(folder, `wait-${where}.sh`)
  writeFileSync(
    path,
    '#!/bin/sh\nmkdir -p deep; echo one >deep/file; export MINE=yes\n' +
      'ln -s /etc/passwd link\nwhile [ ! -e go ]; do sleep 0.1; done\n',
  )
  const terms = ['--budget', '9000', '--walltime', '30m', '--sites', where]
  const words = ['submit', '--quiet', '--no-share', ...terms, path]
  const ran = await gridnode(site('a'), words)
  assert.equal([ran.code, ran.err], [0, ''])
  const job = /[0-9a-f]{12}/.exec(ran.out)?.[0] ?? ran.out
  await untilJob(site('a'), job, ({ tasks }) => tasks.running === 1)
  return job
}

for (const host of ['b.example', 'c.example']) {
  t(`peek, exec and shell reach a running task at ${host}, from a third site`, async () => {
    const job = await running(host)
    const third = site(host.startsWith('b') ? 'c' : 'b')
    await eventually(async () => (await done(third, 'peek', job)).includes('link'))
    assert.match(await done(third, 'peek', job), 'deep/')
    assert.equal(await done(third, 'peek', job, 'deep/file'), 'one\n')
    const link = await gridnode(third, ['peek', job, 'link'])
    assert.equal(link.code, 1)
    assert.match(link.err, /link/)
    for (const path of ['../../..', 'deep/../../x', '/etc/passwd']) {
      assert.notEqual((await gridnode(third, ['peek', job, path])).code, 0, path)
    }
    const inside = await gridnode(third, [
      'exec',
      job,
      '--',
      'sh',
      '-c',
      'cat deep/file; echo $GRIDNODE_JOB_ID; echo to the error >&2',
    ])
    assert.equal(inside, { code: 0, out: `one\n${job}\n`, err: 'to the error\n' })
    const failing = await gridnode(third, ['exec', job, '--', 'sh', '-c', 'exit 7'])
    assert.equal(failing.code, 7)
    const big = 'x'.repeat(300_000)
    const echoed = await gridnode(third, ['exec', '--input', job, '--', 'cat'], { input: big })
    assert.equal([echoed.code, echoed.out.length, echoed.err], [0, big.length, ''])
    const shell = await gridnode(third, ['shell', job], { input: 'tty; exit 3\n' })
    assert.match(shell.out, '/dev/pts/')
    assert.equal(shell.code, 3)
    // The command may be killed when the task ends.
    await gridnode(third, ['exec', job, '--', 'touch', 'go'])
    assert.equal((await ended(site('a'), job)).state, 'done')
  })
}

t("only the job's owner can use peek, exec and shell; other users get job not found", async () => {
  const job = await running('b.example')
  for (const words of [
    ['peek', job],
    ['exec', job, '--', 'true'],
    ['shell', job],
  ]) {
    const at = words[0] === 'peek' ? site('a') : site('c')
    const ran = await gridnode(at, words, { user: 'eve' })
    assert.notEqual(ran.code, 0)
    assert.match(ran.err, /no job of yours|job \w+ not found/)
  }
  assert.equal((await gridnode(site('c'), ['exec', job, '--', 'touch', 'go'])).code, 0)
  await ended(site('a'), job)
  const late = await gridnode(site('c'), ['exec', job, '--', 'true'])
  assert.notEqual(late.code, 0)
  assert.match(late.err, /is not running/)
})

t('[ISOLATE-1] a site with a sandbox refuses a backup that its tasks could read', async (ctx) => {
  if (!canSandbox) ctx.skip('needs bubblewrap')
  const target = `/opt/gridnode-backup-${process.pid}`
  ctx.after(() => rmSync(target, { recursive: true, force: true }))
  const refused = await gridnode(site('c'), ['admin', 'backup', target])
  assert.match(refused.err, `jobs can read ${target}`)
  assert.equal([refused.code, existsSync(target)], [1, false])
  await done(site('c'), 'admin', 'backup', join(ctx.tmp(), 'backup'))
})

t('a process started with exec is terminated when its task ends', async () => {
  // The value is unique to this test run.
  const nap = `sleep 4${process.pid}`
  const job = await running(canSandbox ? 'c.example' : 'b.example')
  const stays = gridnode(site('a'), ['exec', job, '--', ...nap.split(' ')])
  await eventually(() => spawnSync('pgrep', ['-fx', nap]).status === 0)
  await done(site('a'), 'exec', job, '--', 'touch', 'go')
  await ended(site('a'), job)
  assert.notEqual((await stays).code, 0)
  await eventually(() => spawnSync('pgrep', ['-fx', nap]).status !== 0)
})
