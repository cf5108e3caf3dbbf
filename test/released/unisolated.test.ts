// A new site on Slurm without job accounts refuses guest jobs until its config accepts the risk.
// The last version that does not know this refusal still shows its reason.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { ended } from '../e2e/federation.ts'
import type { Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { slurmMissing, startSlurmCluster } from '../real/slurm-cluster.ts'
import { openPair } from './pair.ts'
import { lastBefore } from './versions.ts'

const t = suite('a host that cannot isolate tasks')

const version = lastBefore('3')

t(
  `[ACCOUNT-1] refuses jobs from a home of gridnode version ${version.name}, and that home shows the reason`,
  async (ctx) => {
    const missing = slurmMissing()
    if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
    const cluster = await startSlurmCluster(ctx.tmp(), { nodes: [{ name: 'n1', cpus: 4 }] })
    ctx.after(() => cluster.stop())
    const { folder, earlier, today } = await openPair(ctx, version, {
      earlier: ['--scheduler', 'embedded', '--cores', '1'],
      today: ['--scheduler', 'slurm', '--set', `scheduler.conf=${cluster.confPath}`],
    })
    const out = async (site: Site, ...args: string[]): Promise<string> =>
      (await gridnodeAs(site, args, { user: 'ada', folder })).out
    const submit = async (site: Site): Promise<string> =>
      (await out(site, 'submit', '--quiet', '-t', '2m', '--sites', today.name, '--', 'true')).trim()
    const refused = await submit(earlier)
    const reason = /accepts no guest jobs/
    await eventually(async () => reason.test(await out(earlier, 'why', refused)))
    assert.match(await out(today, 'bids'), reason)
    assert.match(await out(today, 'health'), reason)
    assert.match(await out(earlier, 'offers', '--json'), /no_guests/)
    assert.equal((await ended(today, await submit(today))).state, 'done')

    const path = join(today.directory, 'gridnode.toml')
    const configure = async (line: string): Promise<string> => {
      writeFileSync(path, readFileSync(path, 'utf8').replace(/^#?shared = (true|false)$/m, line))
      await out(today, 'reload')
      return out(today, 'health')
    }
    assert.ok(!(await configure('shared = true')).includes('without a sandbox'))
    assert.equal((await ended(earlier, await submit(earlier))).state, 'done')
    // The config of an older site.
    assert.match(await configure('#shared = true'), /can read this site's keys/)
    assert.equal((await ended(earlier, await submit(earlier))).state, 'done')
  },
)
