// Defines the campus of each group of files. README.md lists them.

import { existsSync } from 'node:fs'
import { openCampus, type CampusSite } from '../campus.ts'
import { softwarePrefix } from '../centers/software.ts'
import { installSolver } from '../job-scripts/trials.ts'
import { setUpOverflow, slurmDirectory } from './overflow-site.ts'
import { jobShows } from './queue-view.ts'
import { shareCampus } from './shared-campus.ts'
import { promptRequeue } from './slurm-host.ts'

const minJobAgeSeconds = 3_600
/** Each is a partition with one node of the same name. */
const sides = [1, 2, 3, 4, 5, 6, 7, 8, 9].map((number) => `side${number}`)
let sidesTaken = 0

const strictFilter = `
function slurm_job_submit(job)
  if job.partition == "main" and job.time_limit == 13 then
    slurm.log_user("main is not for such jobs")
    return slurm.ERROR
  end
  return slurm.SUCCESS
end
function slurm_job_modify(request, job, partitions, uid)
  if uid == 0 or job.name == "changeable" then return slurm.SUCCESS end
  if job.name == "undone" then
    request.partition = job.partition
    return slurm.SUCCESS
  end
  slurm.log_user("jobs cannot be changed")
  return slurm.ERROR
end
`

/** The group `overflow-jobs`: the home has accounting, and its filter lets only root change a job. */
export const jobsGroup = shareCampus(async (ctx) => {
  const users = ['ada', 'bob', 'eve', 'fay', 'gus', 'kim', 'lee', 'max', 'sam']
  const slurm = {
    submitFilter: strictFilter,
    accounting: true,
    minJobAgeSeconds,
    nodes: ['n1', 'n2', ...sides].map((name) => ({ name, cpus: 4 })),
    omitsMain: true,
    partitions: [
      'PartitionName=main Nodes=n1,n2 Default=YES MaxTime=1-0',
      'PartitionName=debug Nodes=n1 MaxTime=2',
      ...sides.map((name) => `PartitionName=${name} Nodes=${name} MaxTime=1-0`),
    ],
    configuration: [
      'AccountingStorageEnforce=limits',
      'EnforcePartLimits=ANY',
      // Some cases act while a requeued job waits for the expiry of its credential.
      `AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=20`,
    ],
  }
  const prepare = async (site: CampusSite) => {
    installSolver(site)
    await site.user('root').run(`set -e; groupadd lab; usermod -aG lab ada
      sacctmgr -i add account lab; sacctmgr -i add user ${users.join()} account=lab`)
  }
  const embedded = { set: { 'scheduler.cores': '24', 'scheduler.memory': '"96GiB"' } }
  const campus = await openCampus(ctx, {
    sites: { slurm: { slurm, users, prepare }, embedded },
    inPlace: true,
  })
  return { campus, overflow: await setUpOverflow(campus.site('slurm'), { skipsSelfTest: true }) }
})

/** Occupies a partition of `jobsGroup` that no other case uses. */
export async function fullPartition(): Promise<{ side: string; free: () => Promise<unknown> }> {
  const [side, root] = [sides[sidesTaken++], jobsGroup.home().user('root')]
  if (side === undefined) throw new Error('all side partitions are taken; add one')
  const id = await root.run(
    `sbatch --parsable -p ${side} --exclusive -t 600 -o /dev/null --wrap 'exec sleep 10h'`,
  )
  await jobShows(jobsGroup.home(), id.trim(), /^RUNNING/)
  return { side, free: () => root.run(`scancel ${id}`) }
}

const lenientFilter = `
function slurm_job_submit(job) return slurm.SUCCESS end
function slurm_job_modify(request, job, partitions, uid)
  return (uid == 0 or job.name ~= "fixed") and slurm.SUCCESS or slurm.ERROR
end
`

/** The group `overflow-service`: both sites have eight cores. */
export const plainGroup = shareCampus(async (ctx) => {
  const slurm = { submitFilter: lenientFilter, minJobAgeSeconds, configuration: [promptRequeue] }
  const prepare = (site: CampusSite) =>
    site.user('root').run(String.raw`install -D /bin/echo /apps/solver/bin/solve
      printf '#%%Module\nsetenv MESHER 1\n' | install -D -m 644 /dev/stdin /apps/modulefiles/mesher/2`)
  const campus = await openCampus(ctx, {
    sites: { slurm: { slurm, prepare, users: ['ada', 'bob', 'eve', 'fay'] }, embedded: {} },
    inPlace: true,
  })
  return { campus, overflow: await setUpOverflow(campus.site('slurm'), { skipsSelfTest: true }) }
})

/** The group `overflow-to-slurm`: the host has an older release of Slurm and another MpiDefault. */
export const slurmGroup = shareCampus(async (ctx) => {
  const mpich = `${softwarePrefix}/mpich`
  if (!existsSync(mpich)) ctx.skip('needs test/campus/centers/install-software basic')
  const nodes = ['n1', 'n2'].map((name) => ({ name, cpus: 16, memoryMib: 65_536 }))
  // The home's job IDs are like no other number, and unknown to the host.
  const configuration = [promptRequeue, 'FirstJobId=7001', 'MpiDefault=pmi2']
  const campus = await openCampus(ctx, {
    sites: {
      slurm: { slurm: { nodes, minJobAgeSeconds, configuration }, prepare: installSolver },
      south: { slurm: { nodes }, slurmPrefix: '/usr' },
    },
    mounts: { '/opt/mpich': mpich },
  })
  return { campus, overflow: await setUpOverflow(campus.site('slurm'), { skipsSelfTest: true }) }
})
