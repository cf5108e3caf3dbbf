// Tests PBS scripts that the daemon runs in place at a Slurm site which maps its users to their own
// accounts. The daemon has no right to read their home directories, and the site has no bubblewrap.
// The #GRID line keeps qsub from passing the scripts to Slurm itself.
// group: native-slurm

import { assert, eventually, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { slurmCampus } from '../native/campuses.ts'
import { endWork, setTemporarily } from '../shared.ts'

const t = suite('campus: jobs in place under accounts.map')
let campus: Campus
t.before(async (ctx) => {
  campus = await slurmCampus()
  const site = campus.site('slurm')
  await site.user('root').run("sed -i 's/GRIDNODE_JOBS = /&ada, /' /etc/sudoers.d/gridnode")
  await setTemporarily(ctx, site, {
    'accounts.map': '["slurm.example ada * = {user}", "* * * = pool"]',
  })
  for (const name of ['ada', 'bob']) ctx.after(() => endWork(site, name))
})

const pbs = { compat: 'posix', cwd: 'work' } as const

t('[OWNER-2] a job runs as its owner in the original directory, with logs and exec', async () => {
  const ada = campus.site('slurm').user('ada')
  ada.write('private/data', 'private\n')
  ada.write(
    'work/job.sh',
    `#!/bin/bash
#PBS -l walltime=5:00 -N probe -V
#GRID --cores 1
cd "$PBS_O_WORKDIR"
echo "$(id -un) $(cat ~/private/data) $MY_TOKEN"; echo "on $(hostname)" >&2
until [ -e STOP ]; do sleep 0.2; done
echo last`,
  )
  const id = /^\d+/.exec(await ada.run('MY_TOKEN=abc123xyz qsub job.sh', pbs))![0]
  const first = 'ada private abc123xyz\n'
  await eventually(() => ada.exists(`work/probe.o${id}`) && ada.read(`work/probe.o${id}`) !== '')
  assert.equal(ada.read(`work/probe.o${id}`), first)
  await eventually(async () => /running/.test(await ada.run(`gridnode status ${id}`)))
  assert.equal(await ada.run(`gridnode logs ${id}`), first)
  await ada.run(`gridnode exec ${id} -- touch STOP && gridnode wait ${id}`)
  assert.match(await ada.run(`gridnode status ${id}`), /done +slurm\.example .* in place/)
  assert.equal(await ada.run(`gridnode logs ${id}`), `${first}last\n`)
  assert.match(await ada.run(`gridnode logs -s stderr ${id}`), /^on n[12]\n$/)
  assert.equal(await ada.run(`stat -c %U probe.o${id} probe.e${id}`, pbs), 'ada\nada\n')
})

t('[OWNER-2] a job with a snapshot needs no bubblewrap at its home', async () => {
  const ada = campus.site('slurm').user('ada')
  ada.write(
    'work/held.sh',
    '#!/bin/sh\n#PBS -l walltime=5:00 -h\n#GRID --cores 1\necho $GRIDNODE_SITE >where\n',
  )
  const id = /^\d+/.exec(await ada.run('qsub held.sh', pbs))![0]
  await ada.run(`qrls ${id} && gridnode wait ${id}`, pbs)
  assert.equal(ada.read('work/where'), 'slurm.example\n')
  assert.ok(ada.exists('work/held.sh'))
})

t('[OWNER-1] the job of a user with a pool account runs in a copy', async () => {
  const bob = campus.site('slurm').user('bob')
  bob.write(
    'work/job.sh',
    '#!/bin/sh\n#PBS -l walltime=5:00\n#GRID --cores 1\necho $GRIDNODE_SITE >where\n',
  )
  await bob.run('qsub -W block=true job.sh', pbs)
  assert.equal(bob.read('work/where'), 'embedded.example\n')
})
