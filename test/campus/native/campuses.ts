// The campuses that the tests of native jobs share, and the batches of tests for their full clusters.

import { sharedCampus } from '../shared.ts'
import { whileFull } from './full-home.ts'
import { inPlace } from './native-site.ts'

/** While this file exists, the submit filter lets no user modify any job. */
export const frozenFile = '/etc/frozen-jobs'

/** Users cannot modify a job named `fixed`, and can only hold or release one named `holdable`. */
const submitFilter = `function slurm_job_submit() return slurm.SUCCESS end
function slurm_job_modify(change, job, partitions, uid)
  local frozen = io.open("${frozenFile}")
  if frozen then frozen:close() end
  local isHold = change.begin_time == 0 and change.dependency == nil
  local isRefused = frozen or job.name == "fixed" or (job.name == "holdable" and not isHold)
  if uid == 0 or not isRefused then return slurm.SUCCESS end
  slurm.log_user("jobs cannot be modified")
  return slurm.ERROR
end
`
const promptOffers = { 'scheduler.capacity_interval': '"3s"' }

/** For the group `native-slurm`. Slurm has no bubblewrap, which native jobs do not need. */
export const slurmCampus = sharedCampus({
  set: inPlace,
  sites: {
    slurm: {
      slurm: { submitFilter, partitions: ['PartitionName=lab Nodes=n2 State=UP'] },
      set: { ...promptOffers, 'scheduler.bubblewrap': 'false' },
      modules: 'none',
      // To map a user to their own account, the daemon must have started with that user's group.
      prepare: (site) => site.user('root').run('usermod -aG ada gridnode'),
    },
    embedded: { modules: 'none' },
  },
})

/** For the group `native-clusters`. */
export const clustersCampus = sharedCampus({
  set: { ...inPlace, ...promptOffers, 'scheduler.poll_interval': '"5s"' },
  sites: {
    sge: { gridEngine: { loadReportSeconds: 5 }, set: { 'staging.spool_max': '"20GiB"' } },
    slurm: {
      slurm: { configuration: ['PriorityType=priority/basic'] },
      set: { 'staging.spool_max': '"1TiB"' },
    },
  },
})

export const atFullSlurm = whileFull(slurmCampus, 'slurm')
export const atFullGridEngine = whileFull(clustersCampus, 'sge')
