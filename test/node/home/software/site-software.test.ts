// Tests the listing, packing and caching of site layers, from the client's request to the host's mount.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { proposalText } from '../../../../cli/commands/daemon/probe-findings.ts'
import type { JobShare } from '../../../../cli/submit/plan/job-share.ts'
import { sendLayers } from '../../../../cli/submit/plan/send-layers.ts'
import { emptySelection } from '../../../../cli/submit/share/select-files.ts'
import {
  listedLayerOf,
  settledPolicy,
} from '../../../../cli/submit/software/site-layers/site-layers.ts'
import { openDataCache } from '../../../../node/data/cache.ts'
import { releaseOrphans } from '../../../../node/host/capacity/spool-space.ts'
import { openCachedFiles } from '../../../../node/host/data/cached-files.ts'
import { stageRoots } from '../../../../node/host/data/stage-roots.ts'
import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import { contentIdOf } from '../../../../protocol/rules/jobs/data/cache-name.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { needsOf } from '../../../../protocol/rules/jobs/needs.ts'
import {
  siteBytesOf,
  systemLayerPath,
  type LayeredJob,
} from '../../../../protocol/rules/jobs/platform/home-software.ts'
import { archiveIdOf, changesPaths } from '../../../../protocol/rules/jobs/roots.ts'
import { pricedTask } from '../../../../protocol/rules/market/prices.ts'
import { assert, eventually, suite } from '../../../harness.ts'
import { withRoots } from '../../../protocol/rules/jobs/roots-sample.ts'
import { randomBytes } from '../../../seed.ts'
import { createTree, line, openSite, shell } from './software-rig.ts'

const t = suite('site layers')
const mebibyte = 2 ** 20

t(
  '[EXPORT-1] an archive has the files, links and times of an installation, and names its needs',
  async (ctx) => {
    const apps = createTree(ctx, {
      'tool/bin/script': '#!@/python/bin/python\n',
      [`tool/share/${'größe'.repeat(30)}`]: randomBytes(5 * mebibyte),
      'python/bin/python': '',
      'mpi/lib/a.c': 'int f(void) { return 0; }',
      'main.c': 'int f(void); int main(void) { return f(); }',
    })
    shell(
      apps,
      `cc -shared -o mpi/lib/libmpi.so mpi/lib/a.c
    cc -o tool/bin/tool main.c -Lmpi/lib -lmpi -Wl,-rpath,$PWD/none:$PWD/mpi/lib
    cd tool; ln share/g* twin; ln -s share/g* long; ln -s ../main.c out; ln -s /bin/sh sh`,
    )
    const site = await openSite(ctx, apps)
    const [tool, mpi, file] = [
      await site.list('tool'),
      await site.list('mpi'),
      await site.list('main.c'),
    ]
    assert.equal(tool.needed, [`${apps}/mpi/lib/libmpi.so`])
    assert.equal(tool.linked, [`${apps}/main.c`, `${apps}/python/bin/python`])
    assert.equal([tool.hasMpi, mpi.hasMpi, !!tool.libc, file.kind], [false, true, true, 'file'])
    const contents =
      "find tool ! -type d -printf '%p %l %m %n %Ts\\n' -type f -exec cksum {} + | sort"
    assert.equal(shell(await site.unpack(tool), contents), shell(apps, contents))
    assert.equal(shell(await site.unpack(file), 'cat main.c'), shell(apps, 'cat main.c'))
  },
)

t(
  '[EXPORT-5] an archive is packed once, survives a restart, and is the same after its loss',
  async (ctx) => {
    const apps = createTree(ctx, {
      'a/data': randomBytes(mebibyte),
      'b/data': randomBytes(mebibyte + 1),
    })
    const site = await openSite(ctx, apps, { bytesMax: 6 * mebibyte })
    const layer = await site.list('a')
    const [first] = await Promise.all([site.pack(layer), site.pack(layer)])
    await site.restart()
    await releaseOrphans(new Map(), site.chunks, Infinity)
    await site.chunks.gc()
    assert.equal([await site.pack(layer), site.log.length], [first, 1])
    const second = await site.pack(await site.list('b'))
    await site.restart()
    assert.equal(site.chunks.retainedBytes(), second.sizeBytes)
    await site.chunks.gc()
    assert.equal([await site.pack(layer), site.log.length], [first, 3])
  },
)

t(
  '[EXPORT-1] a listing lasts until it expires, a client reports a change, or the rules change',
  async (ctx) => {
    const apps = createTree(ctx, { 'a/one': '1' })
    const site = await openSite(ctx, apps)
    const first = await site.list('a')
    shell(apps, 'printf 2 >a/two')
    assert.equal(await site.list('a'), first)
    assert.equal((await site.list('a', { changedEpochMs: Date.now() + 1e9 })).sizeBytes, 2)
    shell(apps, 'printf 3 >a/three')
    site.time.ms += 600_000
    assert.equal(shell(await site.unpack(await site.list('a')), 'cat a/*'), '132')
    site.settings.noExport.push(`${apps}/a/two`)
    assert.equal(shell(await site.unpack(first), 'cat a/*'), '13')
    site.settings.exported = []
    await assert.rejects(site.pack(first), /is not in data.export_software/)
  },
)

t('[EXPORT-4] nothing leaves until the licensed modules are known', async (ctx) => {
  const apps = createTree(ctx, {
    'a/one': '',
    profile: 'until [ -e @/go ]; do sleep 0.1; done; [ -e @/fixed ] || exit',
  })
  const site = await openSite(ctx, apps, { licensed: ['vasp'], profile: `${apps}/profile` })
  const again = async () => ({ software: await site.service().policy() }) as SharePolicy
  const early = await again()
  await assert.rejects(
    site.describe('a', {}, false).finally(() => shell(apps, 'touch go')),
    /the site is listing/,
  )
  assert.equal(
    [await site.refusalOf('a'), (await site.service().policy()).licensedPaths],
    ['licensed', [apps]],
  )
  shell(apps, 'touch fixed')
  assert.equal(await site.refusalOf('a'), false)
  await assert.rejects(settledPolicy(site.context, early, { waits: false, again }), /is locating/)
  const late = await settledPolicy(site.context, early, { waits: true, again })
  assert.equal([early.software!.licensedPaths, late.software!.licensedPaths], [[apps], []])
})

t(
  '[EXPORT-1] packing stops if no job waits for the layer, and starts again for the next',
  async (ctx) => {
    const apps = createTree(ctx, { 'a/one': '' })
    shell(apps, 'mkfifo archive')
    const facts = { key: 'k', listedEpochMs: 1, sizeBytes: 6, diskBytes: 6, hasMpi: false }
    const system = async () => ({ ...facts, archivePath: `${apps}/archive` })
    const site = await openSite(ctx, apps, { system })
    const layer = await site.list('', { path: systemLayerPath, content: 'system' })
    const ask = () => site.service().request('ada', { layers: [layer], action: 'pack' })
    const provide = () => shell(apps, '(printf system >archive) >/dev/null 2>&1 &')
    await ask()
    site.time.ms += 61_000
    provide()
    await eventually(() => site.log.length > 0)
    assert.equal(site.log, ['stopped packing site software that no job waits for'])
    await ask()
    site.time.ms += 61_000
    await ask()
    provide()
    assert.equal((await site.pack(layer)).sizeBytes, 6)
  },
)

t('[EXPORT-8] the probe reports no exports while the licensed modules are not known', async () => {
  const textAfter = (pendingCount: number): Promise<string> => {
    let left = pendingCount
    const call = async () => ({
      exportedSoftware: ['/apps'],
      software:
        left-- > 0
          ? { isPending: true, licensedPaths: ['/apps'], hasSystem: false }
          : { licensedPaths: ['/apps/vasp'], hasSystem: true },
    })
    const context = { terminal: { env: { USER: 'ada' } }, client: () => ({ call }) }
    return proposalText(context as never, () => false)
  }
  assert.match(await textAfter(2), /withheld +\/apps\/vasp\n +system +published/)
  assert.match(await textAfter(Infinity), /^\nNot examined: .*still locating.*\n$/)
})

t(
  '[EXPORT-1] a small layer overtakes the system layer, which ends with its publication',
  async (ctx) => {
    const apps = createTree(ctx, { 'a/one': '' })
    shell(apps, 'mkfifo archive')
    const published = [
      {
        archivePath: `${apps}/archive`,
        key: 'k',
        listedEpochMs: 1,
        sizeBytes: 2 ** 31,
        diskBytes: 2 ** 31,
        hasMpi: false,
      },
    ]
    const site = await openSite(ctx, apps, { system: async () => published[0] })
    const system = await site.list('', { path: systemLayerPath, content: 'system' })
    const large = site.pack(system)
    await site.pack(await site.list('a'))
    shell(apps, '(printf system >archive) >/dev/null 2>&1 &')
    assert.equal((await large).sizeBytes, 6)
    published.pop()
    await assert.rejects(site.pack(system), /is not published/)
  },
)

t(
  '[EXPORT-6] [EXPORT-7] the users of one home share a layer at no cost, and none can alter it',
  async (ctx) => {
    const apps = createTree(ctx, { 'good/tool/x': 'good', 'bad/tool/x': 'bad' })
    const site = await openSite(ctx, apps)
    const send = async (name: string, shown?: typeof line) => {
      const draft = { software: { programs: [] }, selection: emptySelection() }
      const planned = {
        layers: [listedLayerOf(await site.list(name))],
        roots: { ...withRoots.roots, in_place: [] },
        options: {},
        draft,
      }
      const { roots, options, archives } = await sendLayers(
        site.context,
        planned as unknown as JobShare,
        shown,
      )
      return { archives, ...({ roots, ...options.facts } as Required<LayeredJob>) }
    }
    const dry = await send('good/tool')
    assert.equal([dry.archives, site.log, await site.service().packedBytesOf(dry)], [[], [], 0])
    const [good, bad] = [await send('good/tool', line), await send('bad/tool', line)]
    const { sizeBytes, path } = good.archives[0]!
    const job = {
      ...good,
      cores: 1,
      memory_mib: 1,
      walltime_seconds: 1,
      inputs_bytes: sizeBytes + 7,
    }
    assert.equal(
      [siteBytesOf(job), await site.service().packedBytesOf(job)],
      [sizeBytes, sizeBytes],
    )
    assert.equal(pricedTask('a' as never, job).bytesPerTask, 7)
    assert.equal([!!needsOf(job)?.data, !!needsOf(job, true)?.data], [true, false])

    const cache = await openDataCache({
      directory: join(ctx.tmp(), 'cache'),
      bytesMax: () => 2 ** 30,
      counters: { add() {} },
      logger: { warn() {} },
    })
    ctx.after(() => cache.close())
    const stage = async (sent: typeof good, key: string, home = 'a') => {
      const staging = {
        document: { ...sent, key, seen_at: '/job' },
        site: 'host',
        data: { cache, jobsDirectory: '/srv/jobs' },
        tranche: { id: '0'.repeat(16), home },
        store: site.chunks,
        trees: {},
        transfers: { setUnpacking() {}, expect: () => ({ onBytes() {}, finish() {} }) },
        signal: ctx.signal,
      } as unknown as Parameters<typeof stageRoots>[0]
      const mounts = await stageRoots(
        { ...staging, files: openCachedFiles(staging) },
        { files: sent.archives, directories: [] },
      )
      return mounts.roots!.find((one) => one.path.endsWith('/tool'))!
    }
    await stage({ ...bad, site_layers: { positions: [], bytes: 0 } }, 'eve')
    const other = bad.archives[0]!
    await assert.rejects(stage({ ...good, archives: [{ ...other, path }] }, 'eve'), /was replaced/)
    const changes = {
      ...other,
      path: changesPaths(good.roots.layers[0]!, contentIdOf(other)).changed,
    }
    const { source } = await stage({ ...good, archives: [...good.archives, changes] }, 'eve')
    assert.equal(
      [(await stage(good, 'ada')).source, readFileSync(`${source}/x`, 'utf8')],
      [source, 'good'],
    )
    assert.ok((await stage(good, 'ada', 'b')).source !== source)
    assert.equal(await stage(good, 'ada', 'host'), undefined as never)
  },
)

t('[EXPORT-9] a queued job stays once a path inside its layer is excluded', async (ctx) => {
  const apps = createTree(ctx, { 'tool/bin/tool': '', 'tool/data/set': '', 'other/a': '' })
  const site = await openSite(ctx, apps)
  const submit = async () => {
    const layers = [
      { path: `${apps}/tool`, archive: archiveIdOf(await site.pack(await site.list('tool'))) },
    ]
    const job = {
      user: 'ada',
      roots: { layers },
      site_layers: { positions: [0], bytes: 0 },
    }
    return () => site.service().mayLeave(job as unknown as JobDocument)
  }
  const first = await submit()
  site.settings.noExport.push(`${apps}/other`)
  assert.ok(await first())
  shell(apps, 'touch tool/new')
  await site.restart()
  const second = await submit()
  assert.equal([await first(), await second()], [true, true])
  site.settings.noExport.push(`${apps}/tool/data`)
  assert.equal([await first(), await second(), await (await submit())()], [false, false, true])
})

t('[EXPORT-9] no layer leaves while data.licensed_modules is unset', async (ctx) => {
  const apps = createTree(ctx, { 'tool/a': '', archive: 'system' })
  const facts = { key: 'k', listedEpochMs: 1, sizeBytes: 6, diskBytes: 6, hasMpi: false }
  const system = async () => ({ ...facts, archivePath: `${apps}/archive` })
  const site = await openSite(ctx, apps, { system })
  const jobs: unknown[] = []
  for (const request of [{}, { path: systemLayerPath, content: 'system' }] as const) {
    const layer = await site.list('tool', request)
    const layers = [{ path: layer.path, archive: archiveIdOf(await site.pack(layer)) }]
    jobs.push({ user: 'ada', roots: { layers }, site_layers: { positions: [0], bytes: 0 } })
  }
  for (const keepsModules of [false, true, false]) {
    Object.assign(site.settings, { keepsModules })
    assert.equal((await site.service().policy()).hasSystem, !keepsModules)
    for (const job of jobs)
      assert.equal(await site.service().mayLeave(job as JobDocument), !keepsModules)
  }
})
