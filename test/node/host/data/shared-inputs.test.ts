// Tests the input trees that tasks share, with the real cache and sandbox. A test with a job
// account needs root.

import { spawnSync } from 'node:child_process'
import { chmodSync, existsSync, globSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { removeTranche } from '../../../../node/host/collect/remove-tranche.ts'
import { submitTranche } from '../../../../node/host/launch/submit-tranche.ts'
import { EmbeddedDriver } from '../../../../node/scheduler/embedded/driver.ts'
import { loadTree } from '../../../../node/staging/stored-tree.ts'
import type { Hash } from '../../../../protocol/base/ids.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'
import { openHost, shell } from '../task-rig.ts'

const t = suite('shared input trees')
const setup = `mkdir -p raw/deep old empty private many; for n in $(seq 70); do echo $n >many/$n; done
  for name in top gone moved mode raw/a raw/deep/b old/c old/d private/key; do echo $name >$name; done
  chmod 600 private/key; chmod 700 private; chmod 666 top; chmod 775 old; ln -s raw/a link
  find . ! -type d -exec touch -h -d 2020-02-02 {} +`
const ways = {
  copy: { document: {}, tranche: { tasks: [[0, 1]] } },
  staged: { document: { user: 'single' } },
} as const
const nobody = { account: { name: 'nobody', owner: { user: 'nobody' } } }

async function open(ctx: Context) {
  if (spawnSync('bwrap', ['--version']).status !== 0) ctx.skip('needs bwrap')
  const driver = new EmbeddedDriver({
    stateDirectory: ctx.tmp(),
    cores: 4,
    memoryBytes: 2 ** 32,
    walltimeSecondsMax: 600,
    speedPermille: 1_000,
    graceSeconds: 1,
    sandbox: { kind: 'bubblewrap', hide: [], show: [], network: false },
  })
  await driver.start()
  ctx.after(() => driver.stop())
  const host = await openHost(ctx, setup, driver)
  chmodSync(host.spool, 0o755)
  const stage = async (way: keyof typeof ways, script: string, contract = {}, more = {}) => {
    const staged = await host.stage({
      ...ways[way],
      document: { ...ways[way].document, script: `#!/bin/sh -e\n${script}\n`, ...more },
      contract: { cores: 1, memoryMib: 256, walltimeSeconds: 600, ...contract },
    })
    const { id, parts, events } = staged
    ctx.after(() => removeTranche(parts, id))
    const start = async (): Promise<void> => {
      await submitTranche(parts, id, ctx.signal)
      assert.equal(events.pop()?.kind, 'trancheSubmitted' as never)
    }
    const statuses = async () =>
      (await driver.query(ctx.signal)).filter(({ tag }) => tag === id).map(({ status }) => status)
    const end = async () => {
      await eventually(async () => (await statuses()).every(({ kind }) => kind === 'ended'))
      return staged.collect()
    }
    const results = async () => {
      const event = await end()
      assert.ok(event.kind === 'taskCollected' && event.tree !== '', JSON.stringify(event))
      const { files, ...rest } = (await loadTree(host.store, event.tree as Hash)).manifest
      const stderr = shell(staged.directory, 'cat .gridnode/stderr')
      assert.equal(stderr, '')
      return {
        ...rest,
        links: rest.links?.map(({ path, target, modifiedEpochUs = 0 }) => {
          return { path, target, isOld: modifiedEpochUs < 1.6e15 }
        }),
        directoryModes: rest.directoryModes?.map(
          ({ path, mode, actualMode, modifiedEpochUs = 0 }) => {
            return { path, mode, actualMode, isOld: modifiedEpochUs < 1.6e15 }
          },
        ),
        files: files
          .filter(({ path }) => !path.startsWith('.gridnode'))
          .map(({ path, chunks, mode, modifiedEpochUs = 0 }) => {
            return { path, chunks, mode, isOld: modifiedEpochUs < 1.6e15 }
          }),
      }
    }
    return { ...staged, start, end, results }
  }
  const trees = (): string[] => globSync(join(host.spool, 'jobs/cache/images/*/tree/files'))
  return { ...host, driver, stage, trees }
}

const changes = `umask 022; stat -c '%a %Y %n' top private/key; stat -c '%a %n' private old
  cat link; echo more >>top; rm gone; mv moved raw/moved; chmod 700 mode; ln raw/a hard
  rm -r old; mkdir old; echo new >old/c; mv raw/deep deeper; ln -s deeper raw/deep; rmdir empty
  echo file >empty; ln -s many/7 seven; chmod 500 raw`

for (const [name, contract] of Object.entries({ 'the daemon': {}, 'a job account': nobody })) {
  t(`[STAGE-13] a late copy gives the results of a staged copy, as ${name}`, async (ctx) => {
    if (contract === nobody && process.getuid?.() !== 0) return ctx.skip('needs root')
    const { stage, trees } = await open(ctx)
    const results = []
    for (const way of ['staged', 'copy'] as const) {
      const task = await stage(way, changes, contract)
      assert.equal(readdirSync(task.directory).includes('top'), way === 'staged', way)
      await task.start()
      results.push(await task.results())
    }
    assert.equal(results[0]!.changes, {
      complete: true,
      deleted: ['gone', 'moved', 'old/d', 'raw/deep/b'],
    })
    assert.equal(results[0]!.links![0], { path: 'link', target: 'raw/a', isOld: true })
    assert.equal(results[1], results[0])
    for (const tree of trees())
      assert.equal(shell(tree, 'cat top gone old/d'), 'top\ngone\nold/d\n')
  })
}

t('[STAGE-13] tranches of one user share a tree, which other accounts cannot use', async (ctx) => {
  if (process.getuid?.() !== 0) return ctx.skip('needs root')
  const { stage, trees, spool, cache } = await open(ctx)
  const tasks = [await stage('copy', ':', nobody), await stage('copy', ':', nobody)]
  const [tree, ...others] = trees()
  assert.equal(others, [])
  const as = (gid: number, script: string) =>
    spawnSync('sh', ['-c', script, 'sh', tree!], { uid: 65_534, gid }).status === 0
  assert.ok(as(65_534, 'cat "$1/private/key"'))
  assert.ok(!as(65_534, 'echo >>"$1/top" || echo >"$1/old/new" || ls "$1/../../.."'))
  assert.ok(!as(65_533, 'cat "$1/top"'))
  tasks.push(await stage('copy', ':', nobody, { user: 'bob' }))
  assert.equal(trees().length, 2)
  for (const { parts, id } of tasks) await removeTranche(parts, id)
  assert.equal(cache.usage().bytesInUse, 0)
  assert.equal(globSync(join(spool, 'jobs/*.tree')), [])
})

t('[STAGE-13] a tree that a cleaner has damaged gives no results', async (ctx) => {
  const { stage, trees } = await open(ctx)
  const task = await stage('copy', 'echo new >many/new')
  for (const tree of trees()) shell(tree, 'find ../.. -type f -mtime +30 -delete')
  await task.start()
  const event = await task.end()
  assert.ok(event.kind === 'taskCollectFailed')
  assert.match(event.detail, /scratch cleaner/)
})

t('[STAGE-13] an incomplete copy starts no command and deletes nothing', async (ctx) => {
  const { stage, trees } = await open(ctx)
  const task = await stage('copy', 'echo >started')
  rmSync(join(trees()[0]!, 'top'))
  await task.start()
  const event = await task.end()
  assert.equal(event.kind === 'taskCollected' && event.tree, '')
  assert.ok(!existsSync(join(task.directory, 'started')))
})

t('[STAGE-13] late copies have a current access time', async (ctx) => {
  const { stage, trees } = await open(ctx)
  const task = await stage('copy', 'find . -type f -atime +30 -delete')
  shell(trees()[0]!, 'find . -type f -exec touch -a -d 2020-02-02 {} +')
  await task.start()
  assert.equal((await task.results()).changes, { complete: true, deleted: [] })
})

t('[STAGE-13] staging writes the copies if the cache has no capacity', async (ctx) => {
  const { stage, limit } = await open(ctx)
  limit.bytes = 1_000
  const { id, parts, directory } = await stage('copy', ':')
  assert.equal(await parts.data.inputs.submitted(id), {})
  assert.equal(shell(directory, 'cat top'), 'top\n')
})
