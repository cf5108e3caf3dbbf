// Two sites of the latest release run each other's jobs, and upgrade one after the other without
// draining. In between, open work settles, no new work starts, and both say who must upgrade.

import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HealthResponse } from '../../protocol/api/health.ts'
import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../harness.ts'
import { releaseProgram } from '../released/release.ts'
import { run } from './command.ts'
import { balancesAgree, jobOf, untilJob, waitForLinks } from './federation.ts'
import { addSite, allVerify, costOf } from './pair.ts'
import { siteAt, type Site } from './site.ts'

const t = suite('a partner with another protocol number')

const options = [
  '--scheduler=embedded',
  '--cores=2',
  '--set=scheduler.sandbox="none"',
  '--set=accounts.shared=true',
  '--set=tariff.task=0.01 cr',
]
/** Larger than what a report's attachment or a single connection carries. */
const resultBytes = 9 * 2 ** 20
const sentence = 'late.example must upgrade gridnode: it uses protocol 1, and early.example uses'

t('[PROTOCOL-1] [PROTOCOL-4] open work settles in both roles, and new work waits', async (ctx) => {
  const [folder, cwd, program] = [ctx.tmp(), ctx.tmp(), releaseProgram(ctx)]
  let early = await addSite(ctx, folder, { name: 'early', program, options })
  let late = await addSite(ctx, folder, { name: 'late', program, options, sponsor: early })
  await waitForLinks({ sites: [early, late] })
  const shown = async (site: Site, ...words: string[]): Promise<string> => {
    const [command = '', ...rest] = words
    const ran = await run(site.program, [command, '--dir', site.directory, ...rest], { cwd })
    assert.equal([command, ran.code], [command, 0], ran.out + ran.err)
    return ran.out.replaceAll(/\s+/g, ' ')
  }
  const submit = async (home: Site, host: Site, name: string): Promise<string> => {
    const script =
      `#!/bin/sh\necho run >>${folder}/${name}.runs\n` +
      `until [ -e ${folder}/gate ]; do sleep 0.2; done\nhead -c ${resultBytes} /dev/urandom >out\n`
    writeFileSync(join(cwd, name), script)
    const words = ['--sites', host.name, '--memory=64M', '--walltime=30m', '--out=out', '--json']
    return (
      JSON.parse(await shown(home, 'submit', '--no-share', ...words, name)) as { job: string }
    ).job
  }
  const upgraded = async (site: Site): Promise<Site> => {
    await site.stop()
    const current = siteAt(ctx, site.name, site.directory)
    await current.start()
    return current
  }
  const requireResult = async (home: Site, host: Site, job: string, name: string) => {
    assert.ok((await costOf(home, host, job)) > 0n)
    await shown(home, 'fetch', job, `${name}.results`)
    assert.equal(statSync(join(cwd, `${name}.results`, 'out')).size, resultBytes)
    assert.equal(readFileSync(join(folder, `${name}.runs`), 'utf8'), 'run\n')
  }

  const [sent, received] = [await submit(early, late, 'a'), await submit(late, early, 'b')]
  await untilJob(early, sent, ({ tasks }) => tasks.running === 1)
  await untilJob(late, received, ({ tasks }) => tasks.running === 1)
  early = await upgraded(early)

  await eventually(async () => (await shown(early, 'sites')).includes(sentence))
  const { findings } = await early.client.get<HealthResponse>('/v1/health')
  const finding = findings.find(({ check }) => check === 'outdated_hosts')
  assert.match(finding!.text, 'must upgrade gridnode: late.example (protocol 1)')
  const [ours, theirs] = [await submit(early, late, 'c'), await submit(late, early, 'd')]
  await untilJob(early, ours, ({ note }) => note.includes(sentence))
  assert.match(await shown(early, 'why', ours), sentence)
  await eventually(async () => (await shown(late, 'why', theirs)).includes(sentence))

  writeFileSync(join(folder, 'gate'), '')
  await requireResult(early, late, sent, 'a')
  await requireResult(late, early, received, 'b')
  for (const [home, job] of [
    [early, ours],
    [late, theirs],
  ] as const) {
    const { sites, held, spent } = await jobOf(home, job)
    assert.equal([sites, held, spent], [[], '0', '0'])
    const { out } = await run(home.program, ['health', '--json', '--dir', home.directory])
    const checks = (JSON.parse(out) as HealthResponse).findings.map(({ check }) => check)
    assert.ok(!checks.includes('peer') && !checks.includes('peer_down'), out)
    const version = JSON.parse(await shown(home, 'version', '--json')) as { node: DaemonInfo }
    const malformed = Object.keys(version.node.counters).filter((one) => one.includes('malformed'))
    assert.equal(malformed, [], home.name)
  }
  await balancesAgree({ sites: [early, late] })
  await allVerify(folder, [early, late])

  late = await upgraded(late)
  await requireResult(early, late, ours, 'c')
  await requireResult(late, early, theirs, 'd')
  assert.ok(!(await shown(early, 'sites')).includes('must upgrade'))
  await allVerify(folder, [early, late])
})
