// [PROXY-10] Takes a site from version 0.5.0 to this one, and then to the current lines of slurm.conf,
// while forwarded jobs run.
// tier: full

import { realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { assert, eventually, suite } from '../../harness.ts'
import { readableTree } from '../../readable-tree.ts'
import { named, programOf } from '../../released/versions.ts'
import { openCampus, type Campus, type CampusSite } from '../campus.ts'
import type { User } from '../site.ts'
import { setUpOverflow, type OverflowSite } from './overflow-site.ts'

const t = suite('campus: upgrade of overflow')
const installed = '/opt/installed/gridnode'
let campus: Campus
let overflow: OverflowSite
let root: User
let ada: User

const submit = async (options: string) =>
  (await ada.run(`sbatch --parsable -t 60 --mem 100 ${options}`, { cwd: 'work' })).trim()
const shows = (command: string, pattern: RegExp) =>
  eventually(async () => {
    assert.match((await root.attempt(`sleep 1; ${command}`)).out, pattern)
    return true
  })
const until = (job: string, pattern: RegExp) =>
  shows(`squeue -h -t all -j ${job} -o '%T %P %k'`, pattern)
const reservations = "scontrol -o show reservation | cut -d ' ' -f 1,2"

/** Returns the function that lets the job end, and checks that it has run once. */
async function startForwarded(): Promise<() => Promise<void>> {
  const job = await submit('-p grid wait.sh')
  await shows(`cd ~ada; cat work/slurm-${job}.out`, /^started$/m)
  return async () => {
    await ada.run(`scancel -b -s USR1 ${job}`)
    await until(job, /^COMPLETED grid.* ran at embedded/)
    assert.equal(ada.read(`work/slurm-${job}.out`).match(/^(started|ended)$/gm), [
      'started',
      'ended',
    ])
  }
}

t.before(async (ctx) => {
  const release = dirname(dirname(programOf(ctx, named('5'))))
  const mounts = {
    [installed]: readableTree(ctx, release),
    // The release's relative link to the checkout's packages leads here.
    '/node_modules': readableTree(ctx, realpathSync(join(release, 'node_modules'))),
  }
  const prepare = (site: CampusSite) =>
    site.user('root').run(`set -e
      ln -sf ${installed}/cli/gridnode /usr/local/bin/
      sacctmgr -i add account chem
      sacctmgr -i add user ada,bob account=chem`)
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
  ada.write(
    'work/wait.sh',
    "#!/bin/bash\ntrap 'echo ended; exit 0' USR1\necho started\nwhile :; do sleep 1; done\n",
  )
  overflow = await setUpOverflow(site)
  await overflow.applyLines(
    overflow.printed.replace(/^PartitionName=.*/m, '$& AllowGroups=ada QOS=away'),
  )
})

t('a forwarded job survives the upgrade, and the old lines keep forwarding', async () => {
  const finish = await startForwarded()
  // A package replaces the files in place, and restarts both services.
  await root.run(`mount --rbind /opt/gridnode ${installed}`)
  await campus.site('slurm').restart()
  await overflow.stop()
  await overflow.start()
  await shows(reservations, /^ReservationName=gridnode-overflow-\d+x\d+ \S+\n$/)
  const standing = await root.run(reservations)
  await until(await submit('-p grid --wrap true'), /^COMPLETED grid gridnode: ran at/)
  await finish()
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
