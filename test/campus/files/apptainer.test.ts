// Tests jobs from another site at a Slurm site that has Apptainer, but no bubblewrap.
// group: own-campuses

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { apptainerPrefix, installSetuid } from '../../real/data/apptainer.ts'
import { openCampus, type Campus, type CampusSite } from '../campus.ts'

const t = suite('campus: a host without bubblewrap')
let campus: Campus
let host: CampusSite
let env: Record<string, string>
t.before(async (ctx) => {
  const prefix = apptainerPrefix(ctx)
  env = { APPTAINER: prefix }
  const slurm = {
    set: { 'scheduler.bubblewrap': 'false', 'scheduler.apptainer': '"userns"' },
    prepare: (site: CampusSite) =>
      site
        .user('root')
        .run('rm /usr/bin/bwrap; ln -s $APPTAINER/bin/apptainer /usr/local/bin', { env }),
  }
  campus = await openCampus(ctx, {
    sites: { embedded: {}, slurm },
    inPlace: true,
    mounts: { [prefix]: prefix },
  })
  host = campus.site('slurm')
  for (const site of campus.sites) {
    await site.user('ada').run(`set -e; mkdir ref; echo ACGT >ref/genome
      python3 -m venv --without-pip ~/env; echo 'value = 7' >$(echo ~/env/lib/*/site-packages)/own.py
      find ~/env -exec touch -h -d '1 hour ago' {} +`)
  }
})

const files = {
  input: 'data\n',
  // Large messages within a node are copied directly between the processes.
  'sum.c': `#include <mpi.h>
#include <stdio.h>
static int own[1 << 18], sum[1 << 18];
int main(int argc, char **argv) {
  MPI_Init(&argc, &argv); MPI_Comm_rank(MPI_COMM_WORLD, own);
  MPI_Allreduce(own, sum, 1 << 18, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
  if (own[0] == 0) printf("sum %d\\n", sum[0]);
  return MPI_Finalize();
}
`,
  'job.sh': `#!/bin/bash -e
#SBATCH -t 5 -N 2 --ntasks-per-node 2 -o log
module load openmpi/4.1 seqtool/2.1
mpicc -o sum sum.c; mpirun ./sum >mpi; rm sum
greet() { echo "$(hostname) $PWD $(cat input ~/ref/genome)"; }; export -f greet
srun bash -c greet | sort >steps
srun sh -c 'echo $(hostname) $(readlink /proc/self/ns/user); : >up$SLURM_PROCID
  until [ $(ls up? | wc -l) = 4 ]; do sleep 0.1; done' | sort -u | wc -l >namespaces
srun -N1 -n1 sh -c 'exit 9' 2>/dev/null || echo $? >code
source ~/env/bin/activate; python -c 'import own; print(own.value)' >python
squeue -h -j $SLURM_JOB_ID -o %T >state
mv input moved; echo beside >../beside
`,
}

async function treeAfter(site: CampusSite, name: string): Promise<string> {
  const [ada, cwd] = [site.user('ada'), `${name}/run`]
  for (const [path, text] of Object.entries(files)) ada.write(`${cwd}/${path}`, text)
  const options = site === host ? { cwd } : ({ cwd, compat: 'slurm', host } as const)
  const { code, err } = await ada.attempt('sbatch -W job.sh', options)
  assert.equal(code, 0, err + (ada.exists(`${cwd}/log`) ? ada.read(`${cwd}/log`) : ''))
  return ada.run('find . -type f ! -path "*/.gridnode*" | sort | xargs tail', { cwd: name })
}

const home = () => campus.site('embedded').user('ada')
const atHost = (script: string, cwd = 'work') =>
  home().attempt(script, { cwd, compat: 'slurm', host })
const container = `mkdir -p root/{usr,etc}; ln -sfn usr/bin root/bin; cp -P /lib /lib64 root
  apptainer -s exec --no-home -B /usr root echo nested`
const submitContainer = (option: string): ReturnType<typeof atHost> => {
  home().write('work/nested.sh', `#!/bin/bash\ncd "$(mktemp -d)"\n${container}\n`)
  return atHost(`sbatch ${option} -t 2 -o nested nested.sh`)
}

async function checkJobs(mode: string): Promise<void> {
  const where = `"roots" in capabilities && "apptainer" in software`
  const isOffered = async (site: CampusSite) =>
    (await site.user('ada').attempt(`gridnode sites --where '${where}'`)).out.includes(host.name)
  for (const site of campus.sites) await eventually(() => isOffered(site))
  const probe = await host.user('gridnode').run('gridnode admin probe --job-account gridjob1')
  assert.match(probe, `Apptainer mounts a job's directory (${mode})`)
  await Promise.all([checkFiles(mode), checkLookups(mode), checkSession()])
}

let plainTree: Promise<string> | undefined

async function checkFiles(mode: string): Promise<void> {
  plainTree ??= treeAfter(host, 'plain')
  const expected = (await plainTree).replaceAll('/plain/', `/${mode}/`)
  assert.match(expected, /sum 6[^]*namespaces <==\n2\n/)
  assert.equal(await treeAfter(campus.site('embedded'), mode), expected)
}

async function checkLookups(mode: string): Promise<void> {
  // [MISS-1] No scanner sees this path.
  await home().run(`touch .rank1-${mode}`)
  home().write(
    'lookups/misses.sh',
    `#!/bin/bash\nsrun python3 -c "import os; os.path.exists(chr(46) * 2 + chr(47) + '.rank%s-${mode}' % os.getenv('SLURM_PROCID'))"\n`,
  )
  await atHost('sbatch -W -t 2 -N 2 -o missed misses.sh', 'lookups')
  assert.match(home().read('lookups/missed'), `needed ~/.rank1-${mode}, which was not sent`)
}

async function checkSession(): Promise<void> {
  home().write(
    'work/waits.sh',
    `#!/bin/bash\ntrap 'echo usr1; exit 3' USR1\nmv waits.sh started\nwhile :; do sleep 0.1; done\n`,
  )
  const job = (await atHost('sbatch --parsable -t 5 -o signaled waits.sh')).out.trim()
  const { client } = campus.site('embedded')
  await eventually(async () => (await client.get<JobDetail>(`/v1/jobs/${job}`)).tasks.running)
  const session = `gridnode job exec ${job} -- sh -c 'ls $PWD/started /home/ada/work/started'`
  await eventually(async () => (await home().attempt(session)).code === 0)
  await atHost(`scancel -b -s USR1 ${job}; gridnode wait ${job}`)
  assert.match(await home().run(`gridnode logs ${job}`), /^usr1$/m)
  await eventually(() => !home().exists('work/waits.sh'))
  await home().run('rm work/started')
}

t('in a user namespace, MPI and srun on two nodes leave the same files as plain Slurm', () =>
  checkJobs('userns'),
)

t('in a user namespace, a job can start Apptainer itself', async () => {
  const { code, err } = await submitContainer('-W')
  assert.equal(code, 0, err + home().read('work/nested'))
  assert.match(home().read('work/nested'), /^nested$/m)
})

t('a setuid Apptainer does the same, after the probe has named the setting', async () => {
  await host.user('root').run(installSetuid, { env })
  const admin = host.user('gridnode')
  const { out } = await admin.attempt('gridnode admin probe --job-account gridjob1')
  assert.match(out, /set\s+scheduler\.apptainer\s+=\s+"setuid"/)
  await admin.run(`sed -i 's/"userns"/"setuid"/' /srv/gridnode/gridnode.toml`)
  await host.restart()
  await checkJobs('setuid')
})

t('[DATA-13] a job that starts Apptainer is not offered to a site with a setuid one', async () => {
  const { out, err } = await submitContainer('--parsable')
  assert.match(err, /runs\s+apptainer,\s+which\s+no|cannot\s+run\s+apptainer/)
  const status = () => home().run(`gridnode status ${out.trim()}`)
  await eventually(async () => /runs?\s+apptainer/.test(await status()))
})
