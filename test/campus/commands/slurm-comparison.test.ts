// Runs one list of commands against Slurm and against its replacements, and compares the output.
// The replacements run at the Slurm site, for jobs that gridnode runs, and without Slurm at another.
// They imitate Slurm 22.05, so that version is the reference.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus } from '../campus.ts'
import type { User, UserRunOptions } from '../site.ts'

const t = suite('campus: the Slurm commands beside Slurm')

/** $R is running, $D depends on it, and $A is a held array. Later commands see earlier changes. */
const commands = [
  "squeue -h -j $R -o '%%i %%T'",
  'squeue -j $D -o "%i|%E|%k|%r"',
  'squeue -h -j $R -o "%k|%j|%l|100%%"',
  'squeue -j $A -O JobArrayID,StateCompact,Reason',
  'squeue -j $R | head -1',
  'squeue -s -j $R -o "%i %j %u"',
  'squeue -s -j $R | head -1',
  'scontrol sho j $D | grep -o "Dependency=.*"',
  'scontrol show job $R | grep Comment',
  'scontrol write batch_script $R -',
  'scontrol write batch_script $R && cat slurm-$R.sh',
  'scontrol show reservation',
  'scontrol show part -o | grep -c ^PartitionName=',
  'scontrol show partition nosuch 2>&1',
  'sacct -X -j $R -P -o JobID,State -o SubmitLine',
  'sacct -j $R | head -2',
  'sacct -l -j $R | head -2',
  'sstat -j $R.batch -P -o JobID',
  'sstat -j $D.batch -n 2>&1',
  'sinfo -R',
  'sinfo -Nl | sed -n 2p | xargs',
  'sinfo -l | sed -n 2p',
  'sbatch --test-only -c 999 --wrap true 2>&1 | grep -o "allocation failure"; exit $PIPESTATUS',
  'sbatch --test-only -t 1 --wrap true',
  'scontrol update JobId=$D TimeLimit=7 JobName=later && squeue -h -j $D -o "%l %j"',
  'scontrol update job $D timelimit+=2 && squeue -h -j $D -o %l',
  'scontrol update JobId=$D Dependency=afterany:$R && squeue -h -j $D -o %E',
  'scontrol update JobId=$A ArrayTaskThrottle=2 >/dev/null',
  'scontrol update JobId=99999 JobName=x 2>&1',
  'for job in $D $A $R; do scancel -v $job 2>&1; done',
]

const script = '#!/bin/sh\n#SBATCH --comment="a b" --mem=100\nsleep 600\n'

async function outputs(user: User, options: UserRunOptions): Promise<readonly string[]> {
  user.write(`${options.cwd}/job.sh`, script)
  const submit = async (args: string): Promise<string> =>
    (await user.run(`sbatch --parsable -t 10 ${args} job.sh`, options)).trim()
  const R = await submit('')
  const env = { R, D: await submit(`-d afterok:${R}`), A: await submit('-H -a 1-20') }
  const isListed = 'squeue -hs -j $R | grep -q batch && sacct -nX -j $R | grep -q RUNNING'
  await eventually(async () => (await user.attempt(isListed, { ...options, env })).code === 0)
  const results: string[] = []
  for (const command of commands) {
    const { code, out } = await user.attempt(command, { ...options, env })
    const ids = Object.entries(env).map(
      ([name, id]) => [name, new RegExp(`\\b${id}(?!\\d)`, 'g')] as const,
    )
    // A longer id leaves less padding.
    const text = ids.reduce((all, [name, id]) => all.replace(id, `$${name}`), out)
    results.push(`${command}\n${text.replace(/(\$[A-Z]\S*) +/g, '$1 ')}exit ${code}`)
  }
  return results
}

t('the replacements answer as Slurm does', async (ctx) => {
  // Other numbers in the output must differ from Slurm's job ids.
  const slurm = { accounting: true, configuration: ['FirstJobId=7001'] }
  const campus = await openCampus(ctx, {
    sites: { slurm: { slurm, slurmPrefix: '/usr' }, embedded: {} },
  })
  const host = campus.site('embedded')
  const [expected, ...replaced] = await Promise.all([
    outputs(campus.site('slurm').user('ada'), { cwd: 'real' }),
    ...campus.sites.map((site) => outputs(site.user('bob'), { cwd: 'own', compat: 'slurm', host })),
  ])
  for (const [index, site] of campus.sites.entries()) {
    for (const [at, text] of replaced[index]!.entries()) {
      assert.equal(text.replaceAll('bob', 'ada'), expected[at], site.name)
    }
  }
})
