// Tests that `fetch` replaces no local file silently, and reports incomplete results.

import { lstatSync, readdirSync, readFileSync, readlinkSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { decimalOf } from '../../../protocol/base/decimal-id.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { fixtureNode, run } from '../fixture-node.ts'
import { activeDetail } from '../fixtures.ts'
import { writeFiles } from '../submit/data-bench.ts'

const t = suite('fetch and local files')
const { job } = activeDetail
const suffix = `.gridnode-${decimalOf(job)}`

/** The content of each result is its path. */
async function bench(
  ctx: Context,
  paths: readonly string[],
  { links, ...detail }: Partial<JobDetail> & { links?: Record<string, string> } = {},
  onDownload = (_cwd: string) => {},
) {
  const cwd = ctx.tmp()
  const tasks = { ...activeDetail.tasks, total: 1, done: 1 }
  const { directory, asked } = await fixtureNode(ctx, {
    [`GET /v1/jobs/${job}`]: { json: { ...activeDetail, tasks, taskNumbers: '0', ...detail } },
    [`GET /v1/jobs/${job}/results`]: {
      json: paths.map((path) => ({
        path,
        sizeBytes: path.length,
        executable: false,
        ...(path === 'stdout' &&
          links && { links: Object.entries(links).map(([at, target]) => ({ path: at, target })) }),
      })),
    },
    [`GET /v1/jobs/${job}/results/file`]({ query }) {
      onDownload(cwd)
      return { bytes: query['path']! }
    },
  })
  return {
    cwd,
    confirmations: () => asked.filter(({ path }) => path.endsWith('/fetched')).length,
    fetch: (...options: string[]) =>
      run(ctx, ['fetch', '--dir', directory, ...options, job, '.'], { cwd }),
    read: (...names: string[]) => names.map((name) => readFileSync(join(cwd, name), 'utf8')),
  }
}

t('without --out, a result whose name is in use is saved beside the local file', async (ctx) => {
  const { cwd, fetch, read } = await bench(ctx, ['stdout', 'a', 'b/x', 'c'], { outputs: ['**/**'] })
  writeFiles(cwd, { a: 'own', b: 'own', 'c/x': 'own' })
  const { code, err } = await fetch()
  assert.equal(code, 0, err)
  assert.match(err, `saved as a${suffix}, b${suffix}/x, c${suffix}\n`)
  assert.equal(read('a', 'b', 'c/x', 'stdout'), ['own', 'own', 'own', 'stdout'])
  assert.equal(read(`a${suffix}`, `b${suffix}/x`, `c${suffix}`), ['a', 'b/x', 'c'])
  assert.match((await fetch()).err, 'stdout already exists; nothing was written')
})

t('a broken link, or a file in place of a directory, prevents the entire download', async (ctx) => {
  for (const result of ['link', 'file/x']) {
    const { cwd, fetch } = await bench(ctx, ['stdout', result])
    symlinkSync('unmounted', join(cwd, 'link'))
    writeFiles(cwd, { file: 'own' })
    assert.match((await fetch()).err, 'already exists; nothing was written')
    assert.equal(
      [readdirSync(cwd), readlinkSync(join(cwd, 'link'))],
      [['file', 'link'], 'unmounted'],
    )
  }
})

t(
  'a file that appears during the download is kept, and --force reports what it overwrites',
  async (ctx) => {
    const { cwd, fetch, read } = await bench(ctx, ['a'], {}, (at) => writeFiles(at, { a: 'own' }))
    assert.equal([(await fetch()).code, readdirSync(cwd), read('a')], [1, ['a'], ['own']])
    assert.equal(
      [(await fetch('--force')).err, read('a')],
      ['note: overwrote 1 local file: a\n', ['a']],
    )
  },
)

t("a result with the name of the job's output file is kept too", async (ctx) => {
  const streams = { dialect: 'slurm', out: 'log', error: '', join: true, array: false } as const
  const { fetch, read } = await bench(ctx, ['log', 'stdout'], { streams })
  assert.match((await fetch()).err, `saved as log${suffix}`)
  assert.equal(read('log', `log${suffix}`), ['stdout', 'log'])
})

t('--json and --list also report the files that were not returned', async (ctx) => {
  const unreturned = { task: 0, count: 1, files: [{ path: 'big', reason: 'limit' }] }
  const { fetch } = await bench(ctx, ['stdout'], { unreturned })
  for (const option of ['--list', '--json'])
    assert.match((await fetch(option)).err, 'big was not returned')
})

t('long names that differ only at their end get different conflict copies', async (ctx) => {
  const names = ['a', 'b'].map((end) => 'n'.repeat(250) + end)
  const { cwd, fetch } = await bench(ctx, ['stdout', ...names], { outputs: ['**/**'] })
  writeFiles(cwd, Object.fromEntries(names.map((name) => [name, 'own'])))
  assert.equal([(await fetch()).code, readdirSync(cwd).length], [0, 5])
})

t('[ARCHIVE-6] only a complete fetch of a finished job is confirmed', async (ctx) => {
  const { fetch, confirmations } = await bench(ctx, ['stdout', 'a'], { endedEpochMs: 1 })
  assert.equal([(await fetch('--only', 'a')).code, confirmations()], [0, 0])
  assert.equal([(await fetch()).code, confirmations()], [1, 0])
  assert.equal([(await fetch('--force')).code, confirmations()], [0, 1])
  const running = await bench(ctx, ['stdout'])
  assert.equal([(await running.fetch()).code, running.confirmations()], [0, 0])
})

t('a link is created, unless only its copy has the content of its target', async (ctx) => {
  const links = { latest: 'input.dat', 'd/up': '../run/a', current: 'run', best: 'unlisted' }
  const paths = ['stdout', 'best', 'current/a', 'd/up', 'run/a']
  const { cwd, fetch, read } = await bench(ctx, paths, { links })
  for (const options of [[], ['--force']]) {
    const { code, err } = await fetch(...options)
    assert.equal(code, 0, err)
    for (const path of ['latest', 'd/up', 'current'] as const)
      assert.equal(readlinkSync(join(cwd, path)), links[path])
    assert.equal(read('best', 'current/a', 'd/up'), ['best', 'run/a', 'run/a'])
  }
  const only = await bench(ctx, paths, { links })
  await only.fetch('--only', 'current')
  assert.equal(only.read('current/a'), ['current/a'])
})

t('a link that may lead outside is omitted, which fails the command', async (ctx) => {
  for (const [path, target] of [
    ['x', '/etc'],
    ['x', '..'],
    ['x', 'here/..'],
    ['here/x', '..'],
    ['x', 'own/file'],
    ['own/x', '../stdout'],
  ] as const) {
    const detail = { links: { here: '.', [path]: target }, endedEpochMs: 1 }
    const { cwd, fetch, read, confirmations } = await bench(ctx, ['stdout'], detail)
    symlinkSync(ctx.tmp(), join(cwd, 'own'))
    const { code, err } = await fetch()
    assert.match(err, `are not downloaded: ${path} -> ${target}`)
    assert.equal([code, read('stdout'), confirmations()], [1, ['stdout'], 0])
    assert.equal(lstatSync(join(cwd, path), { throwIfNoEntry: false }), undefined)
  }
})

t('only --force writes through a link that an earlier job may have returned', async (ctx) => {
  const { cwd, fetch, read } = await bench(ctx, ['out/key'], { outputs: ['out'] })
  writeFiles(cwd, { 'private/key': 'own' })
  symlinkSync('private', join(cwd, 'out'))
  const { code, err } = await fetch()
  assert.equal([code, read('private/key')], [1, ['own']])
  assert.match(err, '--force')
  assert.equal([(await fetch('--force')).code, read('private/key')], [0, ['out/key']])
})

t('a link stays a copy if its target is stored under another name', async (ctx) => {
  const links = { latest: 'run' }
  const { cwd, fetch, read } = await bench(ctx, ['stdout', 'latest/a', 'run/a'], {
    links,
    outputs: ['**/**'],
  })
  writeFiles(cwd, { 'store/own': 'own' })
  symlinkSync('store', join(cwd, 'run'))
  const { code, err } = await fetch()
  assert.equal(code, 0, err)
  assert.equal(read('latest/a', `run${suffix}/a`), ['latest/a', 'run/a'])
  assert.equal(readdirSync(join(cwd, 'store')), ['own'])
})
