// Tests the campus itself: its sites are isolated, their schedulers and modules work for ordinary
// users, and a job survives outages of its sites.
// group: campus-jobs

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { assert, eventually, invariant, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import { jobsCampus } from './groups.ts'
import { setTemporarily, type SharedCampus } from './shared.ts'

const t = suite('campus test environment')
const together = overlapping(t, 7)
let campus: SharedCampus

t.before(async () => {
  campus = await jobsCampus()
})

together('sites share no files, accounts, processes or network', async () => {
  campus.site('slurm').user('ada').write('/tmp/mark', '')
  campus.site('slurm').user('ada').write('mark', '')
  const seen = await Promise.all(
    campus.sites.map((site) =>
      site
        .user('ada')
        .run(
          'echo $(hostname) $(id -u) $PWD $SCRATCH $(hostname -I) $(ls mark /tmp/mark 2>/dev/null) ' +
            '$(pgrep -cx slurmctld) $(type -P sbatch qsub)',
        ),
    ),
  )
  assert.equal(seen, [
    'slurm-head 2001 /home/ada /scratch/ada 198.18.1.2 /tmp/mark mark 1 /usr/bin/sbatch\n',
    'sge-head 3001 /users/ada /lustre/scratch/ada 198.18.2.2 0 /usr/bin/qsub\n',
    'embedded-head 4001 /home/ada /data/scratch/ada 198.18.3.2 0\n',
  ])
})

together('every site has its own module system', async () => {
  const seen = await Promise.all(
    campus.sites.map((site) =>
      site.user('bob').run('module load seqtool/1.0 && echo $(type -P seqtool) ${LMOD_CMD:+Lmod}'),
    ),
  )
  assert.equal(seen, [
    '/apps/seqtool/1.0/bin/seqtool Lmod\n',
    '/sw/seqtool/1.0/bin/seqtool\n',
    '/opt/software/seqtool/1.0/bin/seqtool Lmod\n',
  ])
})

together('Slurm has two nodes, each with its own name and /tmp', async () => {
  const out = await campus
    .site('slurm')
    .user('bob')
    .run("srun -N 2 sh -c 'touch /tmp/on-$(hostname); echo $(id -un) /tmp/on-* $(ls /srv)' | sort")
  assert.equal(out, 'bob /tmp/on-n1\nbob /tmp/on-n2\n')
})

together('a plain batch job starts steps on both nodes', async () => {
  const bob = campus.site('slurm').user('bob')
  await bob.run("sbatch -W -N 2 -o steps.out --wrap 'srun hostname | sort'")
  assert.equal(bob.read('steps.out'), 'n1\nn2\n')
})

together('Grid Engine runs the job of a user', async () => {
  const bob = campus.site('sge').user('bob')
  await bob.run('qsub -sync y -cwd -o plain.out -b y id -un')
  assert.equal(bob.read('plain.out'), 'bob\n')
})

together('env and bwrap reject options that RHEL 8 lacks, and accept the others', async () => {
  const out = await campus.site('slurm').user('ada').run(`
    /usr/bin/env --ignore-signal=TERM true; echo $?
    bwrap --dev-bind / / --perms 0755 --tmpfs /tmp true; echo $?
    env -u A bwrap --dev-bind / / -- echo --perms`)
  assert.equal(out, '125\n1\n--perms\n')
})

together("an ordinary user cannot read the site's keys or drain the site", async () => {
  const ada = campus.site('embedded').user('ada')
  assert.match((await ada.attempt('ls /srv/gridnode/keys')).err, /Permission denied/)
  assert.ok((await ada.attempt('gridnode admin drain')).code !== 0)
})

t(
  '[LAW-8] a Slurm job survives outages of the host, the home and the network, and is paid once',
  async (ctx) => {
    const [home, host] = [campus.site('embedded'), campus.site('slurm')]
    const [user, root] = [home.user(campus.newUser(ctx)), host.user('root')]
    // Only the home's lease applies.
    await setTemporarily(ctx, home, { 'market.lease': '"10s"' })
    const script = 'echo $SLURM_JOB_ID; until [ -e /shared/gate ]; do sleep 0.2; done'
    const job = (
      await user.run(`gridnode submit -q --sites ${host.name} -- sh -c '${script}'`)
    ).trim()
    const status = () => home.client.get<JobDetail>(`/v1/jobs/${job}`)
    const untilRunning = () => eventually(async () => (await status()).tasks.running === 1)
    const untilLapsed = () => eventually(async () => (await status()).contracts[0]?.adoptable === 1)
    await untilRunning()
    const slurmId = await root.run('squeue -h -o %A')

    await host.stop()
    await untilLapsed()
    assert.match(await user.run(`gridnode status ${job}`), /outage +slurm.example is unreachable/)
    await host.start()
    await untilRunning()

    const { leaseUntilEpochMs } = (await status()).contracts[0]!
    await home.stop('KILL')
    await eventually(() => Date.now() > leaseUntilEpochMs!)
    await home.start()
    await untilRunning()

    campus.network.cutLine('slurm')
    await root.run('touch /shared/gate')
    await untilLapsed()
    campus.network.mendLine('slurm')
    await eventually(async () => (await status()).held === '0')
    const { state, contracts, lostWork, spent } = await status()
    const paid = contracts.map(({ accepted }) => accepted).filter((amount) => amount !== '0')
    invariant(() => assert.equal([state, paid, lostWork], ['done', [spent], undefined]))
    assert.equal(await user.run(`gridnode logs ${job}`), slurmId)
  },
)
