// [ANNOUNCE-21] A full home names the idle sites that its jobs cannot use, until they upgrade.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HealthResponse } from '../../protocol/api/health.ts'
import { openPbsHome } from '../e2e/agent/pbs-home.ts'
import { run } from '../e2e/command.ts'
import { ended, untilJob, waitForLinks } from '../e2e/federation.ts'
import { program, siteAt } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { addSite } from './pair.ts'
import { lastBefore, programOf } from './versions.ts'

const t = suite('hosts that must upgrade')

const outdated =
  /old\.example runs gridnode 0\.5\.0, and must upgrade to 0\.6\.0 .* to upgrade gridnode/

t('[ANNOUNCE-21] health, status and why name the sites, and their remedies', async (ctx) => {
  const plain = { name: 'plain.example', set: { 'scheduler.sandbox': '"none"' } }
  const { federation, site: home, userIn } = await openPbsHome(ctx, [plain])
  const old = await addSite(ctx, ctx.tmp(), {
    name: 'old',
    program: programOf(ctx, lastBefore('6')),
    options: ['--scheduler=embedded', '--cores=1', '--set=scheduler.sandbox="bubblewrap"'],
    sponsor: home,
  })
  await waitForLinks({ sites: [...federation.sites, old] })
  const user = await userIn(ctx.tmp(), {})
  const shown = async (...words: string[]) =>
    (await user.gridnode(...words)).replaceAll(/\s+/g, ' ')
  const hostFindings = async () => {
    const { out } = await run(program, ['health', '--json', '--dir', home.directory])
    return (JSON.parse(out) as HealthResponse).findings
      .filter(({ check }) => check.endsWith('_hosts'))
      .map(({ check, severity, text }) => `${severity} ${check} ${/\S+\.example/.exec(text)?.[0]}`)
  }
  await eventually(async () => (await hostFindings()).length === 2)
  assert.equal(await hostFindings(), [
    'info outdated_hosts old.example',
    'info unrecorded_hosts plain.example',
  ])
  assert.match(await shown('health'), /^OK: .* can be reached, 1 must upgrade /)

  const script = 'cd $PBS_O_WORKDIR; echo $GRIDNODE_SITE >ran'
  const first = await user.submit(script)
  const requireNamed = async (job: string): Promise<void> => {
    for (const command of ['status', 'why']) {
      const text = await shown(command, job)
      assert.match(text, outdated)
      assert.match(text, /plain\.example needs no upgrade, but cannot record .* 'gridnode health'/)
    }
  }
  await requireNamed(first)
  // The snapshot replaces the assumption that the job needs a record.
  await untilJob(home, first, ({ native }) => native?.idAtHosts !== undefined)
  await requireNamed(first)

  await old.stop()
  await eventually(async () =>
    /old\.example: last connected \w+ ago/.test(await shown('sites', 'peers', '--addresses')),
  )
  await siteAt(ctx, old.name, old.directory, [], program).start()
  await eventually(async () => (await hostFindings()).length === 1)
  assert.equal((await ended(home, first)).state, 'done')
  await eventually(() => readFileSync(join(user.cwd, 'ran'), 'utf8') === 'old.example\n')
})
