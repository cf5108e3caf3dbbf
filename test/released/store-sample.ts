// Stores two sites of the latest release, with open work, in test/fixtures/sites/. Run it once after
// a release. It uses a fixed directory and an empty environment, which the sample records.

import { execFileSync } from 'node:child_process'
import { cpSync, globSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withContext } from '../campus/manual-use.ts'
import { jobOf } from '../e2e/federation.ts'
import { eventually } from '../harness.ts'
import { leaveOpenWork, openGate } from './open-work.ts'
import { release, releaseProgram } from './release.ts'

const folder = '/tmp/gridnode-sample'
const target = join(import.meta.dirname, '../fixtures/sites', release.version)

await withContext(async (ctx) => {
  mkdirSync(folder)
  ctx.after(() => rmSync(folder, { recursive: true }))
  const installed = join(folder, 'gridnode')
  cpSync(join(releaseProgram(ctx), '../..'), installed, { recursive: true, verbatimSymlinks: true })
  for (const name of Object.keys(process.env)) delete process.env[name]
  Object.assign(process.env, { PATH: '/usr/bin:/bin', HOME: folder })
  process.chdir(folder)
  const { home, partner, jobs } = await leaveOpenWork(ctx, folder, join(installed, 'cli/gridnode'))
  const states: Record<string, object> = {}
  for (const [name, job] of Object.entries(jobs)) {
    const { state, spent } = await jobOf(home, job)
    states[name] = { job, state, spent }
  }
  await home.stop()
  await partner.stop()
  mkdirSync(target, { recursive: true })
  writeFileSync(join(target, 'jobs.json'), `${JSON.stringify(states, undefined, 2)}\n`)
  const options = [
    '--owner=0',
    '--group=0',
    '--numeric-owner',
    '--exclude=node.lock',
    '--exclude=LOG*',
  ]
  execFileSync('tar', ['-czf', join(target, 'sites.tar.gz'), ...options, 'home', 'partner'])
  // The tasks outlive their daemons.
  for (const name of ['running', 'ending', 'local', 'guest']) {
    openGate(folder, name)
    await eventually(() => globSync(`*/spool/*/*/${name}.result`).length > 0)
  }
})
