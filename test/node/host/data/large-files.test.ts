// Tests how a host stores, links and collects large files, with the host's own staging.

import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { removeTranche } from '../../../../node/host/collect/remove-tranche.ts'
import { openFileIndex } from '../../../../node/host/files/file-index.ts'
import { openLinkConflicts } from '../../../../node/host/files/link-conflicts.ts'
import { loadTree } from '../../../../node/staging/stored-tree.ts'
import type { Hash } from '../../../../protocol/base/ids.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { MiB, wireTo } from '../../staging/sites.ts'
import { openHost, shell } from '../task-rig.ts'

const t = suite('large files at a host')

const numbers = (from: number, mib: number) => `seq ${from} 99999999 | head -c ${mib}M`
const big = `mkdir -p data; ${numbers(1, 20)} >data/big; chmod 640 data/big; touch -d @1500000000 data/big`

async function open(ctx: Context) {
  const host = await openHost(ctx, 'true')
  /** Stages a job of another site, whose inputs `setup` creates. */
  const stage = async (setup: string, document: object = {}) => {
    const home = await openHost(ctx, setup)
    const source = wireTo(home.store)
    const task = await host.stage({
      source,
      outputBytesMax: 100 * MiB,
      tranche: { home: 'home.example' },
      document: { inputs: home.sent.treeHash, check: [], ...document },
    })
    const results = async () => {
      const event = await task.collect()
      assert.ok(event.kind === 'taskCollected', JSON.stringify(event))
      return (await loadTree(host.store, event.tree as Hash)).manifest
    }
    const inode = (path = 'data/big') => statSync(`${task.directory}/${path}`).ino
    return { ...task, results, inode, source, sent: home.sent, mib: Math.floor(source.bytes / MiB) }
  }
  const cache = `${host.data.jobsDirectory}/cache`
  const restart = () => void (host.data.files = openFileIndex(cache, host.cache))
  return { host, stage, cache, restart }
}

const requireContent = (directory: string) => shell(directory, `${numbers(1, 20)} | cmp - data/big`)

t(
  '[FILE-1] [FILE-3] a file is stored once, whatever else changes, but for one user only',
  async (ctx) => {
    const { host, stage, cache } = await open(ctx)
    const first = await stage(big)
    const second = await stage(`${big}; echo new >out.1; mv data/big other; touch other`)
    requireContent(first.directory)
    assert.equal([first.mib, second.mib, second.inode('other')], [20, 0, first.inode()])
    assert.equal(readdirSync(`${cache}/files`).length, 1)
    assert.ok(host.store.usage().bytes < MiB)
    assert.equal(
      readFileSync(`${first.directory}/.gridnode/record-linked`, 'utf8'),
      `640 1500000000.000000000 ${first.inode()} ${20 * MiB} data/big\0`,
    )
    const foreign = await stage(big, { user: 'bob' })
    assert.equal([foreign.mib, foreign.inode() === first.inode()], [20, false])
  },
)

t(
  '[FILE-2] a changed or repeated file costs only its new chunks, also after a restart',
  async (ctx) => {
    const { stage, restart } = await open(ctx)
    const first = await stage(`${big}; cp data/big twin`)
    assert.equal([first.mib, first.inode('twin') === first.inode()], [20, false])
    restart()
    const changed = await stage(`${big}; printf X | dd of=data/big conv=notrunc status=none`)
    assert.equal([changed.mib, shell(changed.directory, 'head -c 3 data/big')], [4, 'X\n2'])
    requireContent(first.directory)
  },
)

t(
  '[FILE-2] a removed or altered entry is fetched again, and a lost index is rebuilt',
  async (ctx) => {
    const { stage, cache, restart } = await open(ctx)
    await stage(big)
    rmSync(`${cache}/contents`, { recursive: true })
    restart()
    assert.equal((await stage(big)).mib, 0)
    const damages = ['rm -f $f', 'truncate -s 1M $f', 'echo | dd of=$f conv=notrunc status=none']
    for (const damage of [...damages, `rm -rf ${cache}`]) {
      shell(`${cache}/files`, `f=$(ls); chmod u+w $f; ${damage}`)
      restart()
      const task = await stage(big)
      assert.equal(task.mib, 20, damage)
      requireContent(task.directory)
    }
  },
)

t('[FILE-1] files that the cache cannot hold are copied', async (ctx) => {
  const { host, stage } = await open(ctx)
  host.limit.bytes = 30 * MiB
  const task = await stage(`${numbers(1, 40)} | split -b 1M`)
  shell(task.directory, `cat x* | cmp - <(${numbers(1, 40)})`)
  assert.equal(task.mib, 40)
  assert.ok(host.store.usage().bytes >= 10 * MiB && host.cache.usage().bytes >= 10 * MiB)
})

t(
  '[FILE-4] a link or an unchanged copy is a result with the mode and time of the home',
  async (ctx) => {
    const { host, stage } = await open(ctx)
    const copy = 'cp data/big c; touch -d @1500000000 c; chmod 640 c; mv -f c data/big'
    for (const [command, path] of [
      ['true', 'data/big'],
      ['mv data/big moved', 'moved'],
      [copy, 'data/big'],
    ]) {
      const task = await stage(big)
      shell(task.directory, command!)
      const file = (await task.results()).files.find((one) => one.path === path)!
      const { chunks } = task.sent.manifest.files[0]!
      assert.equal([file.chunks, file.mode, file.modifiedEpochUs], [chunks, 0o640, 1.5e15], command)
    }
    assert.ok(host.store.usage().bytes < MiB)
  },
)

t('[FILE-5] a large result is the same file in the next job', async (ctx) => {
  const { host, stage } = await open(ctx)
  const first = await stage('echo >in')
  shell(first.directory, `${big}; ln -s data/big latest`)
  const { files } = await first.results()
  const own = await host.data.files('home.example', { user: 'ada' } as never)
  const [hash] = files.find(({ path }) => path === 'data/big')!.chunks
  assert.equal(await own.readInto(hash!, Buffer.alloc(4 * MiB), true), 4 * MiB)
  const second = await stage(`${big}; touch data/big`)
  assert.equal([second.mib, second.inode()], [0, first.inode()])
  assert.ok(host.store.usage().bytes < MiB)
  shell(first.directory, 'echo | dd of=data/big conv=notrunc status=none')
  assert.equal(await own.readInto(hash!, Buffer.alloc(4 * MiB), true), undefined)
})

t('[FILE-6] a run is discarded if a shared file was changed or removed', async (ctx) => {
  for (const command of [
    'chmod u+w data/big; echo >>data/big',
    'touch .gridnode/record-conflict',
  ]) {
    const { stage } = await open(ctx)
    const task = await stage(big)
    shell(task.directory, command)
    assert.match(JSON.stringify(await task.collect()), /taskCollectFailed.*next attempt a copy/)
    const next = await stage(big)
    requireContent(next.directory)
    shell(next.directory, 'test -s .gridnode/copy-linked; touch .gridnode/record-conflict')
    assert.match(JSON.stringify(await next.collect()), /taskCollected.*"tree":""/)
  }
  const { stage, cache } = await open(ctx)
  const task = await stage(big)
  shell(task.directory, `rm -f data/big ${cache}/files/*`)
  assert.match(JSON.stringify(await task.collect()), /taskCollectFailed.*scratch cleaner/)
})

t('[FILE-6] a conflict concerns one job name for a week, and eight concern the user', () => {
  let nowMs = 0
  const conflicts = openLinkConflicts(() => nowMs)
  const copying = () => [
    conflicts.has('ada', 'a'),
    conflicts.has('ada', 'z'),
    conflicts.has('bob', 'a'),
  ]
  for (const name of 'aaaaaaaaab') conflicts.add('ada', name)
  assert.equal(copying(), [true, false, false])
  for (const name of 'cdefgh') conflicts.add('ada', name)
  assert.equal(copying(), [true, true, false])
  nowMs = 7 * 86_400_000
  assert.equal(copying(), [false, false, false])
})

t('[FILE-5] the result of a job without inputs can be evicted after its tranche', async (ctx) => {
  const { host, stage } = await open(ctx)
  const { directory, results, parts, id } = await stage('true', { inputs: '' })
  shell(directory, big)
  await results()
  assert.equal(host.cache.usage().bytesInUse, 20 * MiB)
  await removeTranche({ ...parts, driver: { forget() {} } as never }, id)
  assert.equal(host.cache.usage().bytesInUse, 0)
})
