// Tests faults around a running site, which must keep trading and report them.

import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HealthResponse } from '../../../protocol/api/health.ts'
import type { PeerRow } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import { gridnode, run } from '../command.ts'
import { ended, settled, waitForLinks } from '../federation.ts'
import { openPair } from '../pair.ts'
import { program, setKey, siteAt, type Site } from '../site.ts'
import { fileLike, harms } from './advice.ts'
import { submit } from './site-rig.ts'

const t = suite('faults around a running site')

const options = ['--scheduler', 'embedded', '--cores', '2']
const open = (ctx: Context) => openPair(ctx, { peer: options, main: options })

const finding = ({ client }: Site, name: string) =>
  eventually(async () =>
    (await client.get<HealthResponse>('/v1/health')).findings.find(({ check }) => check === name),
  )

async function trades(home: Site): Promise<string> {
  const { job, state, note } = await ended(home, await submit(home, 'seq 9999'))
  assert.equal(state, 'done', note)
  return job
}

t('a daemon outlives a full or closed log, and counts the lost lines', async (ctx) => {
  const { main, peer } = await open(ctx)
  await main.stop()
  for (const [target, cause] of [
    ['/dev/full', /ENOSPC/],
    ['>(:)', /EPIPE/],
  ] as const) {
    const within = ['bash', '-c', `exec &> ${target}; wait $!; exec "$@"`, 'bash']
    const site = siteAt(ctx, main.name, main.directory, within)
    await site.start()
    await waitForLinks({ sites: [site, peer] })
    await trades(site)
    assert.match((await finding(site, 'log')).text, cause)
    assert.equal(await site.stop(), 0)
  }
})

t('a damaged result is named at once, and a damaged key fails a backup', async (ctx) => {
  const { main, folder } = await open(ctx)
  const job = await trades(main)
  harms.flipped(fileLike(main.directory, 'chunks/chunks/**'))
  const { code, err } = await run(program, ['fetch', '--dir', main.directory, job], { cwd: folder })
  assert.match(`${code} ${err.replaceAll(/\s+/g, ' ')}`, /^1 .*no longer in the spool.*corrupt/)
  await finding(main, 'checksums')
  assert.match(main.log(), 'fails its checksum')
  const key = join(main.directory, 'keys/network.key')
  writeFileSync(
    key,
    readFileSync(key, 'utf8').replace(/^./, (digit) => (digit === '0' ? '1' : '0')),
  )
  const backup = await gridnode('admin', 'backup', '--dir', main.directory, join(folder, 'backup'))
  assert.match(`${backup.code} ${backup.err}`, /^1 .*network\.key\s+is\s+not/s)
})

t('a copy of a site yields its links once it is in quarantine', async (ctx) => {
  const { main, peer, folder } = await open(ctx)
  await main.stop()
  const directory = join(folder, 'copy')
  cpSync(main.directory, directory, { recursive: true })
  const listen = `["/ip4/127.0.0.1/tcp/${await freePort()}"]`
  setKey(join(directory, 'gridnode.toml'), 'network.listen', listen)
  await main.start()
  await trades(main)
  await settled({ sites: [main, peer] })
  const copy = siteAt(ctx, main.name, directory)
  await copy.start()
  await finding(copy, 'quarantine')
  assert.match((await finding(peer, 'two_copies')).text, main.name)
  await Promise.all([main, peer].map(trades))
  const links = await copy.client.get<PeerRow[]>('/v1/peers')
  assert.equal(
    links.map(({ state }) => state),
    ['down'],
  )
})
