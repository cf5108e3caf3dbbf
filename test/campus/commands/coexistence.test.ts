// Tests that the commands of `gridnode compat` leave users their own Slurm and Grid Engine, and
// cover the jobs of both the scheduler and gridnode.
// group: campus-accounting

import { assert, eventually, suite } from '../../harness.ts'
import { accountingCampus } from '../groups.ts'
import type { SharedCampus } from '../shared.ts'

let campus: SharedCampus
let login: string
let other: string
const t = suite('campus: batch commands beside the native ones')
t.before(async (ctx) => {
  campus = await accountingCampus()
  ;[login, other] = [campus.newUser(ctx), campus.newUser(ctx)]
})

/** Returns a shell in which gridnode's jobs run at `embedded`, and /usr/bin has the real commands. */
function shell(site: 'slurm' | 'sge' | 'embedded', name = login) {
  const user = campus.site(site).user(name)
  const options = {
    compat: site === 'sge' ? 'grid_engine' : 'slurm',
    host: campus.site('embedded'),
    cwd: 'work',
  } as const
  user.write('work/job.sh', '#!/bin/sh\nsleep 600\n')
  return {
    user,
    run: async (script: string) => (await user.run(script, options)).trim(),
    attempt: (script: string) => user.attempt(script, options),
  }
}

async function assertUnchanged(site: 'slurm' | 'sge', commands: readonly string[]): Promise<void> {
  const { attempt } = shell(site)
  for (const command of commands) {
    // Loads and times may change between the two calls.
    await eventually(
      async () => {
        assert.equal(await attempt(command), await attempt(`/usr/bin/${command}`), command)
        return true
      },
      { what: `${command} answers as the real command does`, timeoutSeconds: 60 },
    )
  }
}

const sorted = (text: string): string[] => text.split('\n').toSorted()

t('Slurm answers for the cluster, for interactive jobs and for its own ids', async () => {
  const { run, attempt } = shell('slurm')
  const native = await run('/usr/bin/sbatch --parsable -H job.sh')
  // The database learns of a job a few seconds later.
  await eventually(async () => (await run(`/usr/bin/sacct -n -j ${native}`)) !== '')
  await assertUnchanged('slurm', [
    'sinfo -p main',
    'sinfo --version',
    'scontrol show node n1',
    'scontrol show part -o',
    'sacctmgr -nP show cluster format=cluster',
    'squeue --me',
    'squeue -o %all -h -j 999',
    `scontrol show job ${native} -o`,
    `sacct -j ${native}`,
    'scancel',
  ])
  assert.match(await run('srun hostname'), /^n[12]$/)
  assert.equal((await attempt("srun sh -c 'exit 7'")).code, 7)
  assert.equal(await run('echo piped | salloc -Q -n 1 srun cat'), 'piped')
  assert.match(await run('sinfo -M gridnode -N'), 'embedded.example')
  assert.match(await run('sinfo -pgridnode'), 'sge.example')
  assert.match(await run('scontrol show node sge.example'), 'NodeName=sge.example')
  await run(`scancel ${native}`)
  assert.equal(await run('squeue -h --me'), '')
})

t('a native job reaches the real commands on a node without gridnode', async () => {
  const { user, run } = shell('slurm')
  user.write(
    'work/steps.sh',
    '#!/bin/sh\nset -e\nsrun hostname\nscontrol show hostnames\nsbatch --parsable --wrap true\n',
  )
  await run('/usr/bin/sbatch -W -n 2 -o steps.out steps.sh')
  assert.match(user.read('work/steps.out'), /^(n[12]\n){3,4}\d{1,3}\n$/)
})

t('the Slurm listings and scancel -u cover both kinds of job, each once', async () => {
  const { run, attempt } = shell('slurm', other)
  const native = await run('/usr/bin/sbatch --parsable -J native -H job.sh')
  const own = await run('sbatch --parsable -J own -H job.sh')
  const both = `${native} native\n${own} own`
  assert.equal(await run('squeue --me -o "%i %j"'), `JOBID NAME\n${both}`)
  assert.equal(await run(`squeue -h -j ${own},${native} -o "%i %j"`), both)
  assert.equal(await run(`squeue -h -j ${own},9999 -o %j`), 'own')
  assert.equal(await run('squeue -h -u $USER -M all -O Name:0'), 'native\nown')
  assert.equal(await run('squeue -h --me -p gridnode -o %j'), 'own')
  assert.equal(await run('squeue -h --me -p main -o %j'), 'native')
  const table = (await run('squeue --me; echo .')).split('\n').slice(1, -1)
  assert.equal(new Set(table.map((line) => line.indexOf(' PD '))).size, 1, 'aligned')
  assert.match(await run('squeue --me -l'), /^\w{3} .*\n +JOBID .*\n.* native .*\n.* own .*$/)
  assert.equal(await run('scontrol -o show job | grep -c UserId=$USER'), '2')
  const omitted = await attempt('squeue -h --me --licenses none')
  assert.match(omitted.err, "gridnode's jobs are omitted")

  await run(`scontrol release ${native},${own}`)
  const running = `${native}|RUNNING\n${own}|RUNNING`
  await eventually(async () => (await run('sacct -nXP -o JobID,State')) === running)
  for (const command of ['sacct -X', 'sacct -X -o State,JobName%4,jobid%-20']) {
    const lines = (await run(command)).split('\n')
    assert.equal(lines.length, 4, command)
    assert.equal(lines.slice(0, 3).join('\n').trim(), await run(`/usr/bin/${command}`), command)
  }
  await run('scancel -u $USER')
  await eventually(async () => (await run('squeue -h --me')) === '')
})

t("the daemon's own Slurm job is not listed beside the job that it runs", async () => {
  const user = campus.site('slurm').user(other)
  const options = { compat: 'slurm' } as const
  const job = (
    await user.run('gridnode submit --quiet --place home --name inner --memory 100MiB work/job.sh')
  ).trim()
  await eventually(async () => (await user.run('squeue -h -t R -o %j')).startsWith('gn-'))
  assert.equal(await user.run('squeue -h -o %j', options), 'inner\n')
  await user.run(`gridnode cancel ${job}`)
  await eventually(async () => (await user.run('squeue -h')) === '')
  assert.ok(!(await user.run('sacct -a -P -o JobName', options)).includes('gn-'))
})

t('Grid Engine answers for the cluster, and the commands cover both kinds of job', async () => {
  const { run, attempt } = shell('sge')
  const native = await run('/usr/bin/qsub -terse -h -N twin job.sh')
  await assertUnchanged('sge', ['qconf -sql', 'qstat', 'qstat -g c', 'qselect', 'qdel 9999'])
  const own = await run('qsub -terse -h -N twin job.sh')
  const listed = async (): Promise<string[]> =>
    sorted(await run(`qstat | awk 'NR > 2 { print $1, $5 }'`))
  assert.equal(await listed(), [`${native} hqw`, `${own} hqw`].toSorted())
  const xml = await run(`qstat -xml | python3 -c 'import sys, xml.etree.ElementTree as E
print(*[one.text for one in E.parse(sys.stdin).findall("job_info/job_list/JB_job_number")])'`)
  assert.equal(xml, `${native} ${own}`)
  for (const jobs of ['twin', `${own},${native}`]) {
    assert.equal(
      await run(`qstat -j ${jobs} | awk '/^job_number/ { print $2 }'`),
      `${native}\n${own}`,
    )
  }
  await run(`qalter -N pair ${native} ${own} && qrls pair`)
  await eventually(async () => (await listed()).every((line) => line.endsWith(' r')))
  await run('qdel -u $USER')
  await eventually(async () => (await run('qstat')) === '')
  await eventually(async () => (await attempt('qacct -j pair | grep -c ^jobnumber')).out === '2\n')
  await run('qsub -h job.sh && qdel -u $USER')
})

t('an installed client without a cluster is not used', async () => {
  const { run, attempt } = shell('embedded')
  assert.equal(await attempt('squeue -h -u $USER -t PD'), { code: 0, out: '', err: '' })
  assert.match(await run('sinfo'), 'gridnode*')
  assert.match((await attempt('srun true')).err, 'interactive jobs are not supported')
})

t('without the daemon, queries reach Slurm with a notice', async (ctx) => {
  const { run, attempt } = shell('slurm')
  const own = await run('sbatch --parsable -H job.sh')
  await campus.site('slurm').stop('TERM')
  ctx.after(() => campus.site('slurm').start())
  const nodes = await attempt('sinfo -h -o %P')
  assert.equal([nodes.code, nodes.out], [0, 'main*\n'])
  assert.match(nodes.err, /^sinfo: warning: gridnode's jobs are omitted/)
  assert.match(await run('srun hostname'), /^n[12]$/)
  assert.equal((await attempt(`squeue -h --me`)).code, 3, `${own} must not appear to have ended`)
})
