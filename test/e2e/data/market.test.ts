// Tests the selection of sites for jobs with data through the commands: offers, eligibility, failed
// sources, prices and health.

import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../../harness.ts'
import { startFileServer, type FileServer } from '../../real/data/file-server.ts'
import { dataToolsDirectory, programPath } from '../../real/data/service.ts'
import { gridnodeAs } from '../command.ts'
import { verifyLedgers, ended, openFederation, untilJob, type Federation } from '../federation.ts'
import type { Site } from '../site.ts'

const t = suite('auctions for jobs with data')
let federation: Federation
let [home, host] = [] as unknown as [Site, Site]
let server: FileServer
let [folder, genomes] = ['', '']

t.before(async (ctx) => {
  server = await startFileServer(ctx)
  ;[folder, genomes] = [ctx.tmp(), ctx.tmp()]
  writeFileSync(join(folder, 'job.sh'), '#!/bin/sh\ncat part-*.csv\n')
  const from = { 'data.allow': `["public", "${server.origin}"]` }
  const set = {
    ...from,
    'dataset.genomes.path': `"${genomes}"`,
    'dataset.genomes.version': '"2026.09"',
    'dataset.private.path': `"${genomes}"`,
    'dataset.private.homes': '["b"]',
  }
  federation = await openFederation(ctx, {
    within: ['env', `PATH=${process.env['PATH']}:${dataToolsDirectory}`],
    sites: [
      { name: 'a' },
      { name: 'b', set },
      { name: 'c', set: { ...from, 'scheduler.sandbox': '"auto"' } },
    ],
  })
  ;[home, host] = [federation.site('a'), federation.site('b')]
})

async function run(site: Site, ...words: string[]): Promise<string> {
  const { out, err } = await gridnodeAs(site, words, { user: 'ann', folder })
  return out + err
}

async function submit(...words: string[]): Promise<{ job: string; warnings: string }> {
  const resources = '--memory 64MiB --walltime 1m --budget 1000cr'.split(' ')
  const all = ['submit', '--json', ...resources, ...words]
  const { code, out, err } = await gridnodeAs(home, all, { user: 'ann', folder })
  assert.equal(code, 0, err)
  return { job: (JSON.parse(out) as { job: string }).job, warnings: out + err }
}

t(
  '[DATA-3] gridnode sites lists download servers and data sets; gridnode why reports missing ones',
  async () => {
    const offer = await run(home, 'offers', 'b')
    assert.match(offer, `public HTTPS servers, ${server.origin}`)
    assert.match(offer, /data sets .*genomes 2026.09/)
    const missing = await submit('--in', 'data:proteins', 'job.sh')
    assert.match(missing.warnings, 'the site has no data set proteins')
    const restricted = await submit('--in', 'data:private', 'job.sh')
    await untilJob(home, restricted.job, ({ note }) => note.includes('lack'))
    assert.match(await run(home, 'why', restricted.job), 'data set private is restricted')
    for (const { job } of [missing, restricted]) await run(home, 'cancel', job)
  },
)

t(
  '[DATA-13] a script that runs apptainer is offered only to sites where tasks can run apptainer',
  async (ctx) => {
    programPath(ctx, 'apptainer')
    if (!/sandbox +bubblewrap/.test(await run(home, 'offers', 'c'))) ctx.skip('needs bubblewrap')
    writeFileSync(join(folder, 'sif.sh'), '#!/bin/sh\napptainer exec --help >/dev/null\n')
    const sandboxed = await submit('--sites', 'c', 'sif.sh')
    assert.match(sandboxed.warnings, 'runs apptainer, which no allowed site provides')
    await run(home, 'cancel', sandboxed.job)
    const { job } = await submit('--place', 'remote', 'sif.sh')
    assert.equal((await ended(home, job)).state, 'done')
    assert.match(await run(home, 'why', job), /c is not eligible .* cannot run apptainer/)
  },
)

t('[DATA-6] a deleted input source fails only the task that uses it, at no cost', async () => {
  for (const task of [1, 2, 3]) writeFileSync(join(server.root, `part-${task}.csv`), `${task}\n`)
  const input = `${server.origin}/part-{task}.csv`
  const { job } = await submit('--hold', '--array', '1-3', '--in', input, 'job.sh')
  rmSync(join(server.root, 'part-2.csv'))
  await run(home, 'release', job)
  const { taskRows } = await ended(home, job)
  assert.equal(
    taskRows.map(({ state, reason }) => reason ?? state),
    ['done', 'source_failed', 'done'],
  )
  assert.match(await run(home, 'status', job), /part-2.csv.*(\n {4}.*)?404/)
  await verifyLedgers(federation)
})

t(
  'a config reload publishes new prices and data sets, and health reports a missing data set path',
  async (ctx) => {
    const path = join(ctx.tmp(), 'proteins')
    const sections = `[dataset.proteins]\npath = "${path}"\n[price.heavy]\nbytes_min = "1MiB"\n`
    appendFileSync(join(host.directory, 'gridnode.toml'), sections)
    assert.match(await run(host, 'reload'), 'dataset.proteins')
    await eventually(async () => (await run(host, 'health')).includes(`${path} does not exist`))
    await eventually(async () =>
      /heavy .*inputs from 1 MiB per task/.test(await run(home, 'prices', 'b')),
    )
    mkdirSync(path)
    await run(host, 'reload')
    await eventually(async () => (await run(home, 'offers', 'b')).includes('proteins'))
  },
)
