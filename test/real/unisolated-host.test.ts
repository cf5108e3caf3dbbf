// A new site on Slurm without job accounts refuses guest jobs until its config accepts the risk.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { ended } from '../e2e/federation.ts'
import { openPair } from '../e2e/pair.ts'
import type { Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { slurmMissing, startSlurmCluster } from './slurm-cluster.ts'

const t = suite('a host that cannot isolate tasks')

t('[ACCOUNT-1] refuses guest jobs, and their home shows the reason', async (ctx) => {
  const missing = slurmMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
  const cluster = await startSlurmCluster(ctx.tmp(), { nodes: [{ name: 'n1', cpus: 4 }] })
  ctx.after(() => cluster.stop())
  const { folder, peer, main } = await openPair(ctx, {
    peer: ['--scheduler', 'embedded', '--cores', '1'],
    main: ['--scheduler', 'slurm', '--set', `scheduler.conf=${cluster.confPath}`],
  })
  const out = async (site: Site, ...args: string[]): Promise<string> =>
    (await gridnodeAs(site, args, { user: 'ada', folder })).out
  const submit = async (site: Site): Promise<string> =>
    (await out(site, 'submit', '--quiet', '-t', '2m', '--sites', main.name, '--', 'true')).trim()
  const refused = await submit(peer)
  const reason = /accepts no guest jobs/
  await eventually(async () => reason.test(await out(peer, 'why', refused)))
  assert.match(await out(main, 'bids'), reason)
  assert.match(await out(main, 'health'), reason)
  assert.match(await out(peer, 'offers', '--json'), /no_guests/)
  assert.equal((await ended(main, await submit(main))).state, 'done')

  const path = join(main.directory, 'gridnode.toml')
  const configure = async (line: string): Promise<string> => {
    writeFileSync(path, readFileSync(path, 'utf8').replace(/^#?shared = (true|false)$/m, line))
    await out(main, 'reload')
    return out(main, 'health')
  }
  assert.ok(!(await configure('shared = true')).includes('without a sandbox'))
  assert.equal((await ended(peer, await submit(peer))).state, 'done')
  // A config without the key.
  assert.match(await configure('#shared = true'), /can read this site's keys/)
  assert.equal((await ended(peer, await submit(peer))).state, 'done')
})
