// The campuses that the tests of a home's modules and prologs share. Their Slurm home has overflow.

import { sharedFixture, type Context } from '../../harness.ts'
import type { CampusPlan, CampusSite } from '../campus.ts'
import { inPlace } from '../native/native-site.ts'
import { setUpOverflow } from '../overflow/overflow-site.ts'
import { promptRequeue } from '../overflow/slurm-host.ts'
import { sharedCampus } from '../shared.ts'
import { installAtHome, installAtHost } from './module-trees.ts'

function withOverflow(plan: CampusPlan) {
  const open = sharedCampus({ ...plan, set: { ...inPlace, 'scheduler.capacity_interval': '"3s"' } })
  return sharedFixture(async () => {
    const campus = await open()
    await setUpOverflow(campus.site('slurm'), { skipsSelfTest: true })
    return campus
  })
}

/** For the group `home-modules`. */
export const modulesCampus = withOverflow({
  sites: {
    slurm: { slurm: { configuration: [promptRequeue] }, prepare: installAtHome },
    sge: { gridEngine: { slots: 16 }, prepare: installAtHost },
  },
})

export const prologFile = '/usr/local/bin/task-prolog'
const configuration = [promptRequeue, `TaskProlog=${prologFile}`]
const hostProlog = '#!/bin/sh\necho export SCRATCH_DIR=/tmp\necho export OMP_NUM_THREADS=77\n'
const listGpus = `#!/bin/sh
[ "$(uname -n)" = n2 ] || exit 9
[ "$1" = -L ] && echo 'GPU 0: Simulated (UUID: 0)' || echo 'Tesla V100-SXM2-32GB, 32510'
`

/** For the group `home-prologs`. The host has mixed nodes and a prolog of its own. */
export const prologsCampus = withOverflow({
  sites: {
    slurm: {
      slurm: {
        configuration,
        nodes: [
          { name: 'n1', cpus: 5, features: 'broadwell,secure' },
          { name: 'n2', cpus: 3, features: 'haswell,gpu,ib', gpus: 1, gpuModel: 'volta' },
        ],
        partitions: ['PartitionName=small Nodes=n2 MaxTime=1-0'],
      },
      prepare(site) {
        site.user('root').write(prologFile, '#!/bin/sh\n')
        site.user('root').write('/usr/local/bin/nvidia-smi', listGpus)
      },
      set: { 'platform.node_names': '{ ib = "any" }' },
    },
    south: {
      slurm: {
        configuration,
        nodes: [
          { name: 'n1', cpus: 8, features: 'westmere', gpus: 1, gpuModel: 'v100' },
          { name: 'n2', cpus: 12, features: 'rome', gpus: 1, gpuModel: 'tesla_v100_32g' },
        ],
      },
      prepare: (site) => site.user('root').write(prologFile, hostProlog),
    },
  },
})

/** Replaces the task prolog until `ctx` ends. */
export function setProlog(ctx: Context, site: CampusSite, text: string): void {
  const root = site.user('root')
  const before = root.read(prologFile)
  ctx.after(() => root.write(prologFile, before))
  root.write(prologFile, text)
}
