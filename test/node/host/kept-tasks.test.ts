// Tests how long and for whom a host keeps results above a limit, and their download.

import { existsSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { onlyPatterns } from '../../../cli/jobs/fetch-selection.ts'
import { downloadKept } from '../../../cli/results/download-kept.ts'
import { KeptTasks } from '../../../node/host/accounts/kept-tasks.ts'
import { openTaskAccess, taskRequestPrefix } from '../../../node/host/watch/task-access.ts'
import type { Loop } from '../../../node/loop/loop.ts'
import type { PeekResponse } from '../../../protocol/api/requests.ts'
import { encode } from '../../../protocol/base/encoding.ts'
import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { MiB, openSite } from '../staging/sites.ts'
import { shell } from './task-rig.ts'

const t = suite('[RUN-18] results above a limit')
const tranche = '00000000000000aa' as TrancheId
type Read = (path: string, offset: number) => Promise<PeekResponse>

/** A host with 10 MiB for kept directories. */
async function openHost(ctx: Context) {
  const { workspace } = await openSite(ctx)
  const directoryOf = (task: number): string => workspace.directory(tranche, task)
  const start = async (): Promise<KeptTasks> => {
    const started = new KeptTasks({
      jobsDirectory: dirname(dirname(directoryOf(0))),
      workspace,
      logger: { info() {}, warn() {} },
      resultBytesMax: MiB / 10,
      keepResultsSeconds: () => 86_400,
      isOpen: () => false,
    })
    await started.start()
    ctx.after(() => started.stop())
    return started
  }
  const kept = await start()
  const keep = (task: number, command: string, user = 'ada', home = 'a.example') => {
    mkdirSync(directoryOf(task), { recursive: true })
    shell(directoryOf(task), command)
    return kept.keep({ tranche, task, home, user }, new AbortController().signal)
  }
  const access = openTaskAccess({
    site: 'host.example' as SiteName,
    loop: { tables: new Map() } as Loop,
    workspace,
    kept,
    driver: { enter: () => Promise.reject(new Error('no task is running')) },
  })
  ctx.after(() => access.stop())
  const read = async (path: string, offset: number, from = 'a.example') => {
    const request = taskRequestPrefix + encode({ kind: 'look', tranche, task: 0, path, offset })
    return JSON.parse(await access.answer(from as SiteName, request))
  }
  return { kept, keep, start, read, directoryOf }
}

function download(into: string, read: Read, only: readonly string[] = []) {
  return downloadKept({ name: 'job.0', into, patterns: onlyPatterns(only), read, onProgress() {} })
}

t('a user and a home each get a share of the space', async (ctx) => {
  const { keep } = await openHost(ctx)
  const kept = []
  for (const [task, owner] of ['ada a', 'ada a', 'bob a', 'cy a', 'ada b', 'ada c'].entries()) {
    const [user, home] = owner.split(' ')
    kept.push((await keep(task, 'head -c 3M /dev/urandom >a', user, home)) !== undefined)
  }
  assert.equal(kept, [true, false, true, false, true, false])
})

t('a start removes a torn record, but no other file beside the records', async (ctx) => {
  const { start, directoryOf } = await openHost(ctx)
  const records = `${dirname(dirname(directoryOf(0)))}/kept`
  mkdirSync(records, { recursive: true })
  shell(records, `mkdir data; echo 1 >notes.txt; echo '{' >${tranche}.0`)
  await start()
  assert.equal(readdirSync(records), ['data', 'notes.txt'])
})

t('a directory is kept for its home until the stated time, across a restart', async (ctx) => {
  const { kept, keep, start, read, directoryOf } = await openHost(ctx)
  const untilEpochMs = (await keep(0, 'echo 1 >a'))!
  assert.equal(await keep(0, ':'), untilEpochMs)
  await kept.seal(tranche)
  assert.equal(statSync(dirname(directoryOf(0))).mode & 0o777, 0o700)
  assert.equal(
    [(await read('a', 0)).kind, (await read('a', 0, 'b.example')).kind],
    ['file', 'over'],
  )
  const restarted = await start()
  await restarted.expire(untilEpochMs - 1)
  assert.ok(existsSync(directoryOf(0)))
  await restarted.expire(untilEpochMs)
  assert.ok(!existsSync(dirname(directoryOf(0))))
  assert.equal((await start()).homeOf({ tranche, task: 0 }), undefined)
})

t('a file that the task made unreadable can be downloaded', async (ctx) => {
  const { keep, read, directoryOf } = await openHost(ctx)
  await keep(0, 'echo 1 >a; chmod 0 a')
  assert.equal((await read('a', 0)).kind, 'file')
  // Root needs no permissions, so only the mode shows that another daemon could read it.
  assert.equal(statSync(`${directoryOf(0)}/a`).mode & 0o777, 0o400)
})

t('an interrupted download continues, and yields the same tree', async (ctx) => {
  const { keep, read, directoryOf } = await openHost(ctx)
  await keep(
    0,
    `head -c 3000000 /dev/urandom >big; chmod +x big; ln -s big link; mkdir empty many
    (cd many; seq 1100 | xargs touch); mkdir -p .gridnode/outside/files/{usr,home}
    echo R >.gridnode/outside/files/home/r; echo T >.gridnode/token`,
  )
  for (const path of ['.gridnode/token', '.gridnode/outside/files/../../token']) {
    assert.equal((await read(path, 0)).kind, 'refused')
  }
  const into = ctx.tmp()
  const failing =
    (isRefused: (offset: number) => boolean): Read =>
    (path, offset) =>
      path === 'big' && isRefused(offset) ? Promise.reject(new Error('cut')) : read(path, offset)
  await assert.rejects(
    download(
      into,
      failing((offset) => offset > MiB),
    ),
    /cut/,
  )
  assert.ok(!existsSync(`${into}/big`))
  const done = await download(
    into,
    failing((offset) => offset === 0),
  )
  assert.equal(done, { files: 1_103, sizeBytes: 3_000_002, skipped: [], unmatched: [] })
  const compare = `diff -r --no-dereference -x '.gridnode*' . ${directoryOf(0)}; test -x big; find .g*`
  assert.equal(
    shell(into, compare),
    '.gridnode-roots\n.gridnode-roots/home\n.gridnode-roots/home/r\n',
  )
})

t('a download replaces no file, follows no link, and reports what it omits', async (ctx) => {
  const { keep, read } = await openHost(ctx)
  await keep(0, 'mkdir d; echo host | tee a.h5 b.h5 d/c.h5 other; mkfifo p.h5')
  const [into, elsewhere] = [ctx.tmp(), ctx.tmp()]
  shell(into, `echo my own >a.h5; ln -s ${elsewhere} d`)
  const { skipped, unmatched } = await download(into, read, ['**/*.h5', 'none'])
  assert.equal(skipped.map(({ path }) => path).toSorted(), ['a.h5', 'd/c.h5', 'p.h5'])
  assert.equal([unmatched, readdirSync(elsewhere)], [['none'], []])
  assert.equal(shell(into, 'ls; cat *.h5'), 'a.h5\nb.h5\nd\nmy own\nhost\n')
})
