// Tests that a CVMFS repository is required from a host, and how a site finds its repositories.

import { repositoriesOf } from '../../../../node/host/platform/detect-platform.ts'
import type { Platform } from '../../../../protocol/rules/jobs/platform/job-platform.ts'
import { assert, suite } from '../../../harness.ts'
import { shareBench } from '../share/share-bench.ts'

const t = suite('CVMFS repositories')

t('[PLATFORM-7] a job requires its repositories instead of their modules', async (ctx) => {
  const { wrap, rig } = await shareBench(ctx, {})
  for (const [script, cvmfs, modules] of [
    ['module load gcc; source /cvmfs/stack/init; module load fftw', ['stack'], ['gcc']],
    ['module use /cvmfs/a.org/modules; module load fftw', ['a.org'], []],
    ['R=/cvmfs; cat $R/b.org/x /cvmfs/$1/y; module load fftw', ['b.org'], ['fftw']],
  ] as const) {
    const { place, err } = await wrap(script)
    const needs = rig.job().body['platform'] as Platform | undefined
    assert.equal([place, err, needs?.cvmfs, needs?.modules ?? []], ['anywhere', '', cvmfs, modules])
  }
})

t('a site has the mounted and the configured repositories', () => {
  const settings =
    "CVMFS_REPOSITORIES=old\n#CVMFS_REPOSITORIES=no\nCVMFS_REPOSITORIES='sft,b.org'\n"
  assert.equal(repositoriesOf(['a.org', 'b.org'], settings), ['a.org', 'b.org', 'sft.cern.ch'])
})
