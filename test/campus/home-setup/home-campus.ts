// The campus of the group `home-campus`. The home has overflow and Lmod. The host has Environment
// Modules, mixed nodes and a prolog of its own.

import { sharedFixture, type Context } from '../../harness.ts'
import type { CampusSite } from '../campus.ts'
import { inPlace } from '../native/native-site.ts'
import { setUpOverflow } from '../overflow/overflow-site.ts'
import { promptRequeue } from '../overflow/slurm-host.ts'
import { sharedCampus } from '../shared.ts'
import { installAtHome, installAtHost } from './module-trees.ts'

export const prologFile = '/usr/local/bin/task-prolog'
const configuration = [promptRequeue, `TaskProlog=${prologFile}`]
const hostProlog = '#!/bin/sh\necho export SCRATCH_DIR=/tmp\necho export OMP_NUM_THREADS=77\n'
const listGpus = `#!/bin/sh
[ "$(uname -n)" = n2 ] || exit 9
[ "$1" = -L ] && echo 'GPU 0: Simulated (UUID: 0)' || echo 'Tesla V100-SXM2-32GB, 32510'
`

const open = sharedCampus({
  set: { ...inPlace, 'scheduler.capacity_interval': '"3s"' },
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
        return installAtHome(site)
      },
      // The probe finds this machine's CPU features on every node, and they exceed the host's "rome".
      set: { 'platform.node_names': '{ ib = "any", broadwell = "haswell", haswell = "haswell" }' },
    },
    south: {
      slurm: {
        configuration,
        nodes: [
          { name: 'n1', cpus: 8, features: 'westmere', gpus: 1, gpuModel: 'v100' },
          { name: 'n2', cpus: 12, features: 'rome', gpus: 1, gpuModel: 'tesla_v100_32g' },
        ],
      },
      modules: 'environment-modules',
      prepare(site) {
        site.user('root').write(prologFile, hostProlog)
        installAtHost(site)
      },
    },
  },
})

export const homeCampus = sharedFixture(async () => {
  const campus = await open()
  await setUpOverflow(campus.site('slurm'), { skipsSelfTest: true })
  return campus
})

/** Replaces the task prolog until `ctx` ends. */
export function setProlog(ctx: Context, site: CampusSite, text: string): void {
  const root = site.user('root')
  const before = root.read(prologFile)
  ctx.after(() => root.write(prologFile, before))
  root.write(prologFile, text)
}
