// Tests staged copies, and how a host notices that a scratch cleaner has removed some of them.

import { mkdirSync, statSync } from 'node:fs'
import { lacksInputs } from '../../../node/scheduler/processes/input-check.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { inputsMissingCode } from '../../../protocol/rules/jobs/run.ts'
import { assert, suite } from '../../harness.ts'
import { MiB, openSite } from '../staging/sites.ts'
import { openHost, shell } from './task-rig.ts'

const t = suite('scratch cleaners at a host')
const inputs = "mkdir raw; echo A >raw/a; echo B >'-b c'; touch -d '90 days ago' raw/a"

t('[STAGE-12] staged copies have a current access time', async (ctx) => {
  for (const more of [':', "seq 100000 >big; touch -d '90 days ago' big"]) {
    const { run } = await openHost(ctx, `${inputs}; ${more}`)
    const { changes } = await run('find .. -type f -atime +30 -delete')
    assert.equal(changes, { complete: true, deleted: [] })
  }
})

t('[STAGE-12] a run during which a cleaner removed inputs has no results', async (ctx) => {
  const { stage } = await openHost(ctx, inputs)
  for (const cleaner of [
    'find .. -type f -mtime +30 -delete; echo row >>raw/a',
    'find .. -type f ! -newerat tomorrow -delete; find .. -type d -empty -delete',
  ]) {
    const { directory, collect } = await stage()
    shell(directory, cleaner)
    const event = await collect()
    assert.ok(event.kind === 'taskCollectFailed', cleaner)
    assert.match(event.detail, /scratch cleaner/)
  }
})

t("[STAGE-12] neither a task's own cleanup nor a harmless cleaner fails the run", async (ctx) => {
  const { run } = await openHost(ctx, inputs)
  for (const [command, deleted] of [
    ['find . -mtime +30 -delete', ['raw/a']],
    ['find . -mindepth 1 -delete', ['-b c', 'raw', 'raw/a']],
    ['find .. -type f -mtime +100 -delete', []],
  ] as const) {
    assert.equal((await run(command)).changes, { complete: true, deleted })
  }
})

t('[STAGE-12] a tranche that was staged without a sentinel deletes nothing', async (ctx) => {
  const { run } = await openHost(ctx, inputs)
  assert.equal((await run('rm -r ../sentinel raw/a')).changes?.complete, false)
})

t(
  '[STAGE-12] a task does not start without its inputs, and only its first run is checked',
  async (ctx) => {
    const { stage } = await openHost(ctx, `${inputs}; ln -s nowhere link`)
    const start = `if ${lacksInputs}; then echo refused; else echo started; fi`
    for (const [command, printed, outcome] of [
      [`find .. -type f -mtime +30 -delete; ${start}`, 'refused\n', 'free'],
      [`rm raw/a; ${start}`, 'refused\n', 'no results'],
      [`${start}; rm raw/a; ${start}`, 'started\nstarted\n', 'results'],
      ['touch .gridnode/inputs-missing', '', 'no results'],
    ] as const) {
      const report = { exit_code: inputsMissingCode, started_ms: 0, ended_ms: 10 }
      const { directory, collect } = await stage({ report })
      assert.equal(shell(directory, command), printed)
      const event = await collect()
      const seen =
        event.kind === 'taskCollectFailed' ? 'free' : event.tree ? 'results' : 'no results'
      assert.equal(seen, outcome, command)
    }
  },
)

t('a task that locks its own directory is collected, and so charged', async (ctx) => {
  const { stage } = await openHost(ctx, inputs)
  const { directory, collect } = await stage()
  shell(directory, 'chmod 0 .gridnode .')
  assert.equal((await collect()).kind, 'taskCollected')
  // Root needs no permissions, so only the mode shows that another daemon could enter.
  assert.equal(statSync(`${directory}/.gridnode`).mode & 0o500, 0o500)
})

t('a locked directory is also unlocked if its task has no inputs', async (ctx) => {
  const { workspace } = await openSite(ctx)
  for (const [task, locked] of ['.', '.gridnode'].entries()) {
    const directory = workspace.directory('0'.repeat(16) as TrancheId, task)
    mkdirSync(`${directory}/.gridnode`, { recursive: true })
    shell(directory, `echo out >.gridnode/stdout; chmod 300 ${locked}`)
    const options = { owner: 'out', bytesMax: MiB, streams: true, hasNoInputs: true }
    const { manifest } = await workspace.collect(directory, [], options)
    assert.equal(manifest.files[0]?.path, 'stdout')
    assert.equal(statSync(`${directory}/${locked}`).mode & 0o500, 0o500)
  }
})

t('the holes of a sparse input are not filled', async (ctx) => {
  const create = (name: string) =>
    `truncate -s 5000000 ${name}; echo x >>${name}; truncate -s 12M ${name}`
  const { directory } = await (await openHost(ctx, create('disk'))).stage()
  assert.equal(shell(directory, `${create('same')}; cmp disk same`), '')
  assert.ok(statSync(`${directory}/disk`).blocks * 512 < MiB)
})
