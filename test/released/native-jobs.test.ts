// Upgrades both sites and the user's commands from release 0.5.0 while native jobs are in progress.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import { openPbsHome } from '../e2e/agent/pbs-home.ts'
import { jobOf } from '../e2e/federation.ts'
import { program } from '../e2e/site.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { named, programOf } from './versions.ts'

const t = suite('native jobs across an upgrade from 0.5.0')

async function openOldHome(ctx: Context) {
  const [old, folder] = [programOf(ctx, named('5')), ctx.tmp()]
  const installed = join(ctx.tmp(), 'installed')
  writeFileSync(installed, old)
  // The current `init` creates the sites, but that of 0.5.0 writes no automatic sizes.
  const asReleased = `sed -i '/_max = "auto"/d' "$3/init-defaults.toml"`
  const within = ['sh', '-c', `shift; ${asReleased}; exec "$(cat ${installed})" "$@"`, 'sh']
  const host = { name: 'other.example', set: { 'scheduler.sandbox': '"bubblewrap"' } }
  const { machine, federation, site, userIn } = await openPbsHome(ctx, [host], within)
  const [after, before] = [await userIn(folder, {}), await userIn(folder, {}, old)]
  const until = (id: string, holds: (job: JobDetail) => unknown) =>
    eventually(async () => {
      const job = await jobOf(site, id)
      assert.ok(holds(job), `job ${id}: ${job.note}; ${JSON.stringify(job.native)}`)
      return true
    })
  return {
    before,
    after,
    until,
    submit: (name: string, first = ':') =>
      before.submit(`cd $PBS_O_WORKDIR; ${first}; echo $GRIDNODE_SITE >${name}`),
    async upgradeDaemons() {
      writeFileSync(installed, program)
      for (const one of federation.sites) await one.stop()
      await Promise.all(federation.sites.map((one) => one.start()))
    },
    async requireDelivered(id: string, name: string) {
      await eventually(() => machine.jobs.get(Number(id))!.tasks[0]!.ending === 'deleted')
      assert.equal((await jobOf(site, id)).state, 'done')
      assert.equal(readFileSync(join(before.cwd, name), 'utf8'), 'other.example\n')
    },
  }
}

const pause = 'for n in $(seq 600); do [ -e go ] && break; sleep 1; done; rm go'
const go = ['--', 'touch', 'go']
const runs = ({ tasks }: JobDetail): boolean => tasks.running === 1

t(
  'jobs that wait, run elsewhere or return complete, and earlier ones can be restored',
  async (ctx) => {
    const { before, after, until, submit, upgradeDaemons, requireDelivered } =
      await openOldHome(ctx)
    writeFileSync(join(before.cwd, 'earlier'), 'original\n')
    const earlier = await submit('earlier')
    await requireDelivered(earlier, 'earlier')
    const [away, returning] = [await submit('away', pause), await submit('returning', pause)]
    for (const id of [away, returning]) await until(id, runs)
    const waiting = await submit('waiting')
    const agent = (await eventually(before.agent))!
    process.kill(agent, 'SIGSTOP')
    const kill = () => process.kill(agent, 'SIGKILL')
    await before.gridnode('job', 'exec', returning, ...go).finally(kill)
    await until(returning, (job) => !runs(job))

    await upgradeDaemons()
    await after.gridnode('status')
    await requireDelivered(returning, 'returning')
    await requireDelivered(waiting, 'waiting')
    await after.gridnode('job', 'exec', away, ...go)
    await requireDelivered(away, 'away')
    await after.gridnode('job', 'restore', earlier)
    assert.equal(readFileSync(join(before.cwd, 'earlier'), 'utf8'), 'original\n')
  },
)

t('the agent of either version works with the daemon of the other', async (ctx) => {
  const { before, after, submit, upgradeDaemons, requireDelivered } = await openOldHome(ctx)
  const first = await before.submit('cd $PBS_O_WORKDIR; echo $GRIDNODE_SITE >first', '-h')
  await eventually(before.agent)
  before.killAgents()
  await eventually(() => before.agent() === undefined)
  await after.gridnode('job', 'release', first)
  await after.gridnode('status')
  await requireDelivered(first, 'first')
  await eventually(() => after.agent() === undefined)
  await upgradeDaemons()
  await requireDelivered(await submit('second'), 'second')
})
