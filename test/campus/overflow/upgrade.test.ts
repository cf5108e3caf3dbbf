// [PROXY-10] Takes a site from version 0.5.0 to this one, and then to the current lines of slurm.conf,
// while forwarded jobs run. downgrade.test.ts covers the previous release.

import { assert, eventually, suite } from '../../harness.ts'
import { named } from '../../released/versions.ts'
import { openCampus, type Campus, type CampusSite } from '../campus.ts'
import type { User } from '../site.ts'
import { install, releaseMounts, startWithRelease } from './installed-release.ts'
import { setUpOverflow, type OverflowSite } from './overflow-site.ts'
import { jobShows } from './queue-view.ts'

const t = suite('campus: upgrade of overflow from 0.5.0')
const script =
  "#!/bin/bash\ntrap 'echo ended; exit 0' USR1\necho started\nwhile :; do sleep 1; done\n"
let campus: Campus
let overflow: OverflowSite
let root: User
let ada: User

const submit = async (options: string) =>
  (await ada.run(`sbatch --parsable -t 60 --mem 100 ${options}`, { cwd: 'work' })).trim()
const shows = (command: string, pattern: RegExp) =>
  eventually(async () => {
    assert.match((await root.attempt(command)).out, pattern)
    return true
  })
const until = (job: string, pattern: RegExp) => jobShows(campus.site('slurm'), job, pattern)
const reservations = "scontrol -o show reservation | cut -d ' ' -f 1,2"

/** Returns the function that lets the job end, and checks that it has run once. */
async function startForwarded(): Promise<() => Promise<void>> {
  const job = await submit('-p grid wait.sh')
  await eventually(() => /^started$/m.test(ada.read(`work/slurm-${job}.out`)))
  return async () => {
    await ada.run(`scancel -b -s USR1 ${job}`)
    await until(job, /^COMPLETED grid.* ran at embedded/)
    assert.equal(ada.read(`work/slurm-${job}.out`).match(/^(started|ended)$/gm), [
      'started',
      'ended',
    ])
  }
}

/** Submits with the batch commands. Returns the function that lets the job end, and checks its results. */
async function startBatch(home: CampusSite, host: CampusSite, name: string) {
  const [user, options] = [home.user('ada'), { compat: 'slurm', cwd: name } as const]
  user.write(`${name}/job.sh`, script.replace('exit 0', 'echo $GRIDNODE_SITE >>result; exit 0'))
  const sbatch = 'sbatch --parsable -t 60 --mem 100 -o out job.sh'
  // At the Slurm site, the job first waits in the scheduler.
  const job = (await user.run(sbatch, { ...options, ...(home.id !== 'slurm' && { host }) })).trim()
  await eventually(() => user.read(`${name}/out`).includes('started'))
  return async () => {
    await user.run(`scancel -b -s USR1 ${job} && gridnode wait ${job}`, options)
    assert.equal(await eventually(() => user.read(`${name}/result`)), `${host.name}\n`)
    assert.equal(user.read(`${name}/out`).match(/^(started|ended)$/gm), ['started', 'ended'])
    if (home.id === 'slurm') await until(job, /^CANCELLED/)
  }
}

/** Starts a job of the batch commands in each direction. Until they end, Slurm starts no other job. */
async function startBatchJobs(label: string): Promise<() => Promise<void>> {
  const [slurm, other] = [campus.site('slurm'), campus.site('embedded')]
  const finishGuest = await startBatch(other, slurm, `${label}-guest`)
  const filler = await submit('-p main --exclusive -N $(sinfo -h -p main -o %D) wait.sh')
  const finishOwn = await startBatch(slurm, other, `${label}-own`)
  return async () => {
    await finishOwn()
    await ada.run(`scancel ${filler}`)
    await finishGuest()
  }
}

t.before(async (ctx) => {
  const mounts = releaseMounts(ctx, named('5'))
  const prepare = async (site: CampusSite) => {
    await startWithRelease(site)
    await site.user('root').run(`set -e
      sacctmgr -i add account chem
      sacctmgr -i add user ada,bob,gridjob1,gridjob2,gridjob3,gridjob4 account=chem`)
  }
  const slurm = {
    accounting: true,
    qosNames: ['away'],
    configuration: ['AccountingStorageEnforce=limits'],
  }
  campus = await openCampus(ctx, {
    sites: { slurm: { slurm, prepare }, embedded: {} },
    mounts,
    inPlace: true,
  })
  const site = campus.site('slurm')
  ;[root, ada] = [site.user('root'), site.user('ada')]
  ada.write('work/wait.sh', script)
  overflow = await setUpOverflow(site)
  await overflow.applyLines(
    overflow.printed.replace(/^PartitionName=.*/m, '$& AllowGroups=ada QOS=away'),
  )
})

t('a forwarded job survives the upgrade, and the old lines keep forwarding', async () => {
  const finish = await startForwarded()
  const finishBatch = await startBatchJobs('up')
  await install(campus.site('slurm'), 'current')
  await campus.site('slurm').restart()
  await overflow.stop()
  await overflow.start()
  await shows(reservations, /^ReservationName=gridnode-overflow-\d+x\d+ \S+\n$/)
  const standing = await root.run(reservations)
  await until(await submit('-p grid --wrap true'), /^COMPLETED grid gridnode: ran at/)
  await Promise.all([finish(), finishBatch()])
  assert.equal(await root.run(reservations), standing)
  await shows('gridnode health', /partition grid has the line of gridnode 0\.5\.0/)
})

t("a forwarded job survives the new lines, which keep the administrator's additions", async () => {
  const finish = await startForwarded()
  const printed = await root.run('gridnode overflow setup')
  assert.match(printed, /^PartitionName=grid State=DOWN .*=0 AllowGroups=ada QOS=away$/m)
  assert.match(printed, /^PartitionName=grid-proxy State=UP .*=0 QOS=away$/m)
  await overflow.applyLines(printed)
  await shows('gridnode overflow status', /before the self-test/)
  await shows(reservations, /^No reservations/)
  const job = await submit('-p grid --wrap true')
  await overflow.tested()
  await until(job, /^COMPLETED grid-proxy gridnode: ran at/)
  await finish()
})

t("the partition's QOS lets a job leave that its own QOS would not start", async () => {
  await root.run(`sacctmgr -i modify qos normal set MaxJobsPerUser=1
    sacctmgr -i modify qos away set MaxJobsPerUser=9`)
  await until(await submit('-p main wait.sh'), /^RUNNING main/)
  await shows(`squeue -h -o %r -j ${await submit('-p main wait.sh')}`, /QOSMaxJobsPerUser/)
  await until(await submit('-p main,grid --wrap true'), /^COMPLETED grid-proxy gridnode: ran at/)
  await root.run('sacctmgr -i modify qos normal set MaxJobsPerUser=-1')
})

t('the service takes the partition of consent down again', async () => {
  await root.run('scontrol update PartitionName=grid State=UP')
  await shows('sinfo -h -p grid -o %a', /^down$/m)
})

t('[PROXY-9] remove works with the old lines', async () => {
  await ada.run('scancel -u ada')
  await shows('squeue -h', /^$/)
  await overflow.applyLines(overflow.printed)
  await shows(reservations, /^ReservationName=/)
  const finish = await startForwarded()
  const held = await submit('-H -p grid wait.sh')
  assert.match((await root.attempt('gridnode overflow remove')).err, /still has 1:[^]*State=UP/)
  await finish()
  await root.run('gridnode overflow remove')
  await until(held, /^PENDING main /)
  assert.equal(await root.run(`sinfo -h -o %R; ${reservations}`), 'main\nNo reservations\n')
})
