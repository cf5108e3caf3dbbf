// Tests what scontrol and squeue report inside a job at another site. Plain Slurm is the reference.
// group: overflow-to-slurm

import { assert } from '../../harness.ts'
import { slurmGroup as group } from './groups.ts'
import { runScript } from './slurm-host.ts'

const t = group.suite("campus: a job's record at another site")

const sites = () => ({ home: group.home(), host: group.host() })

t.together('[VAR-12] a script finds its paths, and the files in its own directory', async () => {
  group.home().user('ada').write('scripts/par.txt', 'parameters\n')
  const script = String.raw`echo "$GRIDNODE_SITE"
scontrol show job $SLURM_JOB_ID | grep -E '^ *(Command|WorkDir|StdOut|StdErr)='
squeue -h -j $SLURM_JOB_ID -o '%o %Z'
cat "$(dirname "$(scontrol show job $SLURM_JOB_ID | awk -F= '/Command=/{print $2}')")/par.txt"`
  for (const way of ['plain', 'overflow', 'batch'] as const) {
    const args = '-e ~/scripts/errors ~/scripts/job.sh'
    const { out } = await runScript(
      { ...sites(), way, cwd: 'work', args },
      script,
      'scripts/job.sh',
    )
    assert.equal(out.split('\n'), [
      way === 'plain' ? '' : 'south.example',
      '   Command=/home/ada/scripts/job.sh',
      '   WorkDir=/home/ada/work',
      '   StdErr=/home/ada/scripts/errors',
      `   StdOut=/home/ada/work/${way}.ID`,
      '/home/ada/scripts/job.sh /home/ada/work',
      'parameters',
      '',
    ])
  }
})

t.together('[VAR-12] a forwarded array task is known by its index', async () => {
  const { out } = await runScript(
    { ...sites(), way: 'overflow', cwd: 'task', args: '-a 77 job.sh' },
    'squeue -h -j ${SLURM_ARRAY_JOB_ID}_77 -o "%F %K %P $GRIDNODE_SITE"',
  )
  assert.equal(out, 'ID 77 grid south.example\n')
})
