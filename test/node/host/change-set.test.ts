// Tests the change set that a host reports with the results of a task.

import { openTreeBuilder } from '../../../node/staging/tree-builder.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { linksMax } from '../../../protocol/rules/jobs/file-attributes.ts'
import { assert, suite } from '../../harness.ts'
import { MiB, openSpool } from '../staging/sites.ts'
import { openHost } from './task-rig.ts'

const t = suite('the change set of a task')
const inputs = 'mkdir -p raw/empty; echo A >raw/a; echo T >top'
const raw = ['raw', 'raw/a', 'raw/empty']

t('[STAGE-11] every collection path lists the deleted inputs', async (ctx) => {
  const { run } = await openHost(ctx, `${inputs}; head -c 3000000 /dev/zero >big; ln -s raw link`)
  for (const outputs of [['**'], ['**/**']]) {
    for (const [command, deleted] of [
      [':', []],
      ['rm -r *', ['big', 'link', ...raw, 'top']],
      ['rm link raw/a', ['link', 'raw/a']],
      ['rm -r raw', raw],
      ['mv raw run; ln -s run raw', ['raw/a', 'raw/empty']],
      ['rm -r raw top; mkdir top; touch raw', ['raw/a', 'raw/empty']],
    ] as const) {
      const { changes } = await run(command, { document: { outputs } })
      assert.equal(changes, { complete: true, deleted }, command)
    }
  }
})

t('[STAGE-11] an unreturned write makes the change set incomplete', async (ctx) => {
  const { run } = await openHost(ctx, inputs)
  for (const [command, reason, ...returned] of [
    ['head -c 2000000 /dev/zero >>top', 'limit'],
    ["mv raw/a $'a\\r'", 'name', 'top'],
    ["mv raw/a $'\\xe9'", 'name', 'top'],
    ['mv raw/a stdout', 'stream_name', 'top'],
    ['rm top; mkfifo top', 'special'],
  ]) {
    const { changes, unreturned, paths } = await run(`${command}; rm -r raw`)
    assert.equal(changes, { complete: false, deleted: raw }, command)
    assert.equal([unreturned?.files[0]?.reason, paths], [reason, returned])
  }
})

t('[HOST-10] every collection path keeps the hard links among small results', async (ctx) => {
  const { run } = await openHost(ctx, inputs)
  for (const others of [':', 'touch $(seq 600)']) {
    const { manifest } = await run(`${others}; echo new >a; ln a b`)
    assert.equal(
      manifest.files.flatMap(({ path, linkGroup }) => (linkGroup ? path : [])),
      ['a', 'b'],
    )
  }
})

t('[STAGE-11] a write outside the patterns is reported if it withholds a deletion', async (ctx) => {
  const { run } = await openHost(ctx, `${inputs}; touch -d yesterday top`)
  const outcome = async (command: string) => {
    const { changes, unreturned } = await run(command, { document: { outputs: ['raw'] } })
    return [changes?.complete, changes?.deleted, unreturned?.files.map(({ path }) => path)]
  }
  assert.equal(await outcome('rm raw/a top'), [true, ['raw/a'], undefined])
  assert.equal(await outcome('touch scratch'), [false, [], undefined])
  assert.equal(await outcome('mkdir new; mv raw/a new'), [false, ['raw/a'], ['new/a']])
  assert.equal(await outcome('mv raw/a top'), [false, ['raw/a'], ['top']])
})

t('[STAGE-11] the change set covers all runs of a requeued task', async (ctx) => {
  const { run, sent } = await openHost(ctx, inputs)
  const resume = async (tree: string, command: string) =>
    (await run(command, { tranche: { restarts: 1, inputs: { tree, bytes: MiB } } })).changes
  const save = async (command: string, tranche = {}) =>
    (await run(command, { how: 'requeued', tranche })).tree
  assert.equal(await resume(await save('rm -r raw'), 'rm top; mkdir raw'), {
    complete: true,
    deleted: ['raw/a', 'raw/empty', 'top'],
  })
  assert.equal(await resume(await save("mv top $'\\r'"), ':'), {
    complete: false,
    deleted: ['top'],
  })
  const named = await save('mv raw/a raw/b; mv top scratch', { checkpoint: ['raw'] })
  assert.equal(await resume(named, ':'), { complete: true, deleted: ['raw/a'] })
  // This checkpoint has no change set.
  assert.equal(await resume(sent.treeHash, 'rm top'), { complete: false, deleted: ['top'] })
})

t('[STAGE-11] a gateway site cannot verify a deletion', async (ctx) => {
  const { run } = await openHost(ctx, inputs)
  assert.equal((await run('rm top', { scheduler: 'federation' })).changes?.complete, false)
})

t(
  'a directory with the name of a stream is reported, and the other results return',
  async (ctx) => {
    const { run } = await openHost(ctx, inputs)
    const { unreturned, paths } = await run('mkdir stdout; touch stdout/a .gridnode/stdout')
    assert.equal(unreturned?.files, [{ path: 'stdout/a', reason: 'stream_name' }])
    assert.equal(paths, ['raw/a', 'stdout', 'top'])
  },
)

t('a link to one of its parent directories is returned as a link', async (ctx) => {
  const { run } = await openHost(ctx, `${inputs}; ln -s . raw/self`)
  const { changes, unreturned } = await run('ln -s .. raw/up; ln -s raw other; mv top new')
  assert.equal([changes, unreturned], [{ complete: true, deleted: ['top'] }, undefined])
})

t('results have the modes of read-only directories, and of those with only a link', async (ctx) => {
  const { run } = await openHost(ctx, 'mkdir -m 750 d; touch f; ln -s ../nowhere d/l')
  const { manifest } = await run('mkdir -m 555 e; touch -d @1000000000.000000007 d e')
  const time = { modifiedEpochUs: 1e15, modifiedExtraNs: 7 }
  assert.equal(manifest.directoryModes, [
    { path: 'd', mode: 0o750, ...time },
    { path: 'e', mode: 0o755, actualMode: 0o555, ...time },
  ])
})

t("an absolute link into the job's directory returns in both forms", async (ctx) => {
  const { run } = await openHost(ctx, inputs)
  assert.equal((await run('ln -s /home/ada/work/top raw/l; touch -hd @1 raw/l')).manifest.links, [
    { path: 'raw/l', target: '../top', actualTarget: '/home/ada/work/top', modifiedEpochUs: 1e6 },
  ])
})

t('[HOST-17] an absolute input link returns with a copy of its target', async (ctx) => {
  const links = [
    'ln -s /home/ada/work/top file; ln -s /home/ada/work/raw/../raw dir; ln -s file chain',
    'ln -s /alias/work/top aliased; ln -s /home/ada/work/loop loop; ln -s /etc/passwd system',
    'ln -s /home/ada/work/../../../etc/passwd above',
  ]
  const { run } = await openHost(ctx, [inputs, ...links].join('; '))
  const roots = {
    home: '/home/ada/work',
    directories: [],
    hidden: [],
    layers: [],
    in_place: [],
    links: [{ path: '/alias', target: '/home/ada' }],
  }
  for (const others of [':', 'mkdir z; touch $(seq -f z/%g 600)']) {
    const { paths, manifest, changes } = await run(
      `${others}; echo B >raw/b; cp -P file moved; ln -s /home/ada/work/raw/a own`,
      { document: { roots } },
    )
    assert.equal(
      paths.filter((path) => !path.startsWith('z/')),
      ['aliased', 'chain', 'dir/a', 'dir/b', 'file', 'moved', 'raw/a', 'raw/b', 'top'],
    )
    assert.equal(manifest.links?.find(({ path }) => path === 'file')?.target, '/home/ada/work/top')
    assert.equal(changes, { complete: true, deleted: [] })
  }
})

t('files in directories without search permission are returned', async (ctx) => {
  const { run } = await openHost(ctx, inputs)
  const { changes, paths, manifest } = await run('mkdir new; touch new/b; chmod 644 raw new .')
  const restricted = manifest.directoryModes?.filter(({ actualMode }) => actualMode === 0o644)
  assert.equal(
    restricted?.map(({ path }) => path),
    ['new', 'raw'],
  )
  assert.equal([changes, paths], [{ complete: true, deleted: [] }, ['new/b', 'raw/a', 'top']])
})

t(
  '[STAGE-11] at the limits, new files and links are omitted and counted, never inputs',
  async (ctx) => {
    const file = (path: string) => ({ path, executable: 0 as const, sizeBytes: 0, chunks: [] })
    const given = { files: [file('z')], directories: ['y'], links: [{ path: 'x', target: 'z' }] }
    const builder = openTreeBuilder({ store: await openSpool(ctx), bytesMax: MiB, inputs: given })
    for (let at = 0; at < limits.filesPerManifest; at++) builder.stored(file(`f${at}`))
    for (let at = 0; at <= linksMax; at++) builder.link({ path: `l${at}`, target: 'z' })
    builder.stored(file('z'))
    builder.emptyDirectory('y')
    builder.link(given.links[0]!)
    const { manifest, problemCount } = builder.finish({ complete: true, deleted: [] })
    const { files, directories, links, changes } = manifest
    assert.equal([files.at(-1)?.path, directories, links?.at(-1)?.path], ['z', ['y'], 'x'])
    assert.equal([files.length, links?.length], [limits.filesPerManifest - 2, linksMax])
    assert.equal([problemCount, changes?.complete], [5, false])
  },
)

t('[STAGE-11] a tree with exactly the maximum of entries keeps its change set', async (ctx) => {
  const builder = openTreeBuilder({ store: await openSpool(ctx), bytesMax: MiB })
  for (let at = 0; at < limits.filesPerManifest; at++) builder.emptyDirectory(`d${at}`)
  const { manifest, problemCount } = builder.finish({ complete: true, deleted: ['old'] })
  assert.equal([manifest.changes, problemCount], [{ complete: false, deleted: ['old'] }, 1])
})
