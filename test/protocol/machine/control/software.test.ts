// Tests where a job runs if its home lacks the modules or CVMFS repositories of its script.

import type { Platform } from '../../../../protocol/rules/jobs/platform/job-platform.ts'
import { moduleListOf } from '../../../../protocol/rules/jobs/platform/module-list.ts'
import { assert, suite } from '../../../harness.ts'
import { capacity, carry, dispatch, federation, hostTranches, pass, submitJob } from '../pair.ts'
import { remoteJob } from './requests.ts'

const t = suite('software that the home lacks')

function siteOf(needs: Platform, change: Parameters<typeof remoteJob>[0] = {}): string {
  const [world, home, host] = federation(2)
  for (const [site, names, cvmfs] of [
    [home!, ['gcc/13'], ['both.org']],
    [host!, ['gcc/13', 'fftw/3.3'], ['both.org', 'stack.org']],
  ] as const) {
    const entries = names.map((name) => ({ name }))
    const { modules } = moduleListOf(entries, { separators: '.', loaded: [] })
    const platform = { modules, cvmfs, software: [] }
    dispatch(world, site, { kind: 'capacityObserved', capacity: { ...capacity(), platform } })
  }
  carry(world)
  pass(world, 60_000)
  submitJob(world, home!, remoteJob({ place: 'anywhere', tasks: '1', platform: needs, ...change }))
  pass(world, 5_000)
  return hostTranches(home!).length > 0 ? 'home' : hostTranches(host!).length > 0 ? 'host' : 'none'
}

t('[PLATFORM-7] [PLATFORM-8] a site with the software is preferred, if it can run the job', () => {
  assert.equal(siteOf({ cvmfs: ['both.org'], modules: ['gcc/13'] }), 'home')
  assert.equal(siteOf({ modules: ['gcc/13', 'fftw/3.3'] }), 'host')
  assert.equal(siteOf({ cvmfs: ['stack.org'] }), 'host')
  assert.equal(siteOf({ modules: ['fftw/3.3', 'nowhere'] }), 'home')
  assert.equal(siteOf({ modules: ['fftw/3.3'], programs: ['julia'] }), 'home')
  assert.equal(siteOf({ modules: ['fftw/3.3'] }, { budget: 0n as never }), 'home')
  assert.equal(siteOf({ cvmfs: ['nowhere.org'] }, { place: 'remote' }), 'none')
})

t('[PLATFORM-1] a job whose platform exceeds the limits runs only at its home', () => {
  assert.equal(siteOf({ oversized: 1 }), 'home')
  assert.equal(siteOf({ oversized: 1 }, { place: 'remote' }), 'none')
})
