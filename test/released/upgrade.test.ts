// Upgrades two real sites of the latest release that were not drained, and takes one of them back
// with its automatic backup.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../e2e/command.ts'
import { ended, entriesOf, jobOf, ledgerOf, settled, untilJob } from '../e2e/federation.ts'
import { allVerify } from '../e2e/pair.ts'
import { siteAt, type Site } from '../e2e/site.ts'
import { assert, eventually, invariant, suite } from '../harness.ts'
import { asAda, leaveOpenWork, openGate, runsOf, taskMicrocredits } from './open-work.ts'
import { releaseProgram } from './release.ts'

const t = suite('upgrade from the latest release')

t('open work survives, is paid once, and the release restores the backup', async (ctx) => {
  const [folder, release] = [ctx.tmp(), releaseProgram(ctx)]
  const old = await leaveOpenWork(ctx, folder, release)
  const { jobs, work } = old
  const entries = await entriesOf(old.home)
  await old.home.stop()
  await old.partner.kill()
  assert.ok(!existsSync(join(work, 'uncopied.result')))
  openGate(folder, 'ending')

  const upgrade = async ({ name, directory }: Site): Promise<Site> => {
    const site = siteAt(ctx, name, directory)
    await site.start()
    return site
  }
  const home = await upgrade(old.home)
  const partner = await upgrade(old.partner)
  const ada = (site: Site, ...words: string[]) => asAda(folder, site, ...words)
  assert.equal((await ended(home, jobs.ending)).state, 'done')
  assert.equal((await jobOf(home, jobs.running)).tasks.running, 1)
  await ada(home, 'release', jobs.held)
  for (const name of ['running', 'local', 'guest']) openGate(folder, name)

  const owned = [
    ...Object.entries(jobs).map(([name, job]) => [home, name, job] as const),
    [partner, 'guest', old.guest] as const,
  ]
  for (const [site, name, job] of owned) {
    assert.equal([name, (await ended(site, job)).state], [name, 'done'])
    const target = name === 'uncopied' ? work : join(folder, `${name}.fetched`)
    // Without an agent, a command that queries jobs copies results back.
    if (name === 'uncopied') {
      await eventually(async () => {
        await ada(site, ...'compat --as slurm/squeue --'.split(' '))
        return existsSync(join(work, 'uncopied.result'))
      })
    } else await ada(site, 'fetch', job, target)
    assert.equal(readFileSync(join(target, `${name}.result`), 'utf8'), `${name} input\n`)
    const { spent } = await untilJob(site, job, ({ held }) => held === '0')
    const cost = name === 'local' ? 0n : taskMicrocredits
    invariant(() => assert.equal([name, BigInt(spent)], [name, cost]))
    if (name !== 'uncopied') invariant(() => assert.equal([name, runsOf(folder, name)], [name, 1]))
  }
  assert.equal(readFileSync(join(work, 'input'), 'utf8'), 'input\n')
  await settled({ sites: [home, partner] })
  // Seven tasks ran at the partner, and one of the partner's ran here.
  const balance = (await ledgerOf(partner)).pairs.find(({ site }) => site === home.name)?.balance
  invariant(() => assert.equal(balance, String(6n * taskMicrocredits)))
  assert.equal((await entriesOf(home)).slice(0, entries.length), entries)
  await allVerify(folder, [home, partner])
  await ada(home, 'audit', partner.name)
  await ada(partner, 'audit', home.name)

  await home.stop()
  await home.start()
  await home.stop()
  await partner.stop()
  const backups = readdirSync(join(home.directory, 'backups'))
  assert.equal(backups.length, 1)
  const backup = join(home.directory, 'backups', backups[0]!)
  assert.match(home.log(), `made a backup in ${backup}`)
  const refused = await run(release, ['start', '--dir', home.directory])
  assert.match(refused.err, /layout version is 6/)
  const restored = await run(release, [
    'admin',
    'restore',
    '--replace',
    '--dir',
    home.directory,
    backup,
  ])
  assert.equal(restored.code, 0, restored.err)
  await old.home.start()
  await ada(old.home, 'fetch', jobs.finished, join(folder, 'restored'))
  assert.equal(readFileSync(join(folder, 'restored/finished.result'), 'utf8'), 'finished input\n')
})
