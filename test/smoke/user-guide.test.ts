// Runs the examples of docs/user/ at a site that shares no files with the home. The conda
// example is in test/outside/environments.ts.

import { openCampus, type Campus } from '../campus/campus.ts'
import { read } from '../docs/pages.ts'
import { guideExample } from '../docs/user-guide.ts'
import { assert, suite } from '../harness.ts'

const t = suite('campus: examples of the user guide')
let campus: Campus

t.before(async (ctx) => {
  const nodes = [
    { name: 'n1', cpus: 4, gpus: 1, gpuModel: 'v100' },
    { name: 'n2', cpus: 4, gpus: 1, gpuModel: 'a100' },
  ]
  campus = await openCampus(ctx, { sites: { embedded: {}, slurm: { slurm: { nodes } } } })
})

/** Writes an example's script and the user's own `files` to a new directory. */
function prepare(heading: string, files: Readonly<Record<string, string>>) {
  const example = guideExample(heading)
  const ada = campus.site('embedded').user('ada')
  const cwd = heading.replaceAll(' ', '-')
  for (const [path, text] of Object.entries({ ...files, ...example.files })) {
    ada.write(`${cwd}/${path}`, text)
  }
  return {
    commands: example.commands.join('\n'),
    run: (script: string) => ada.run(`set -e\n${script}`, { cwd }),
    result: (path: string) => ada.read(`${cwd}/results/${path}`),
  }
}

t('the compiled program prints a help topic', async () => {
  const ada = campus.site('embedded').user('ada')
  assert.match(await ada.run('gridnode help inputs'), /^Input and output files\n/)
})

t('an existing script runs at another site', async () => {
  const { commands, run, result } = prepare('Run an existing script', {
    'job.sh': '#!/bin/sh\n#PBS -l walltime=60\nsort in.txt >out.txt\necho ran at $GRIDNODE_SITE\n',
    'in.txt': 'b\na\n',
  })
  assert.match(await run(commands.replaceAll('JOB', 'job.sh')), /^ran at slurm\.example$/m)
  assert.equal(result('out.txt'), 'a\nb\n')
})

t('[ARCHIVE-5] deleted and replaced files are restored', async () => {
  const { commands, run } = prepare('Restore files', { 'raw/a': 'only copy\n', table: 'old\n' })
  const job = await run(`gridnode compat ~/grid-bin >/dev/null
    GRIDNODE_BATCH_OPTIONS=--sites=remote ~/grid-bin/sbatch --parsable -W -t 1 -o /dev/null \\
      --wrap 'rm -r raw; echo new >table'`)
  assert.equal(await run('grep -r .'), 'table:new\n')
  assert.match(await run(commands.replaceAll('JOB', job.trim())), /^deleted +raw\/a$/m)
  assert.equal(await run('grep -r . *'), 'raw/a:only copy\ntable:old\n')
})

t('a command runs without a script', async () => {
  const { commands, run } = prepare('Write a job', { Makefile: 'all:\n\t@echo $$GRIDNODE_CORES\n' })
  await run(commands)
  assert.equal(await run('gridnode logs make'), '4\n')
})

t('an array returns a file for each task, and its failed task is corrected and rerun', async () => {
  const { commands, run, result } = prepare('An array', {
    'fit.py': 'import sys\nprint(2 * int(open(sys.argv[1]).read()))\n',
    'data/6.csv': '6',
    'data/7.csv': 'seven',
  })
  await run(`${commands.replace('submit', 'submit --array 6-7')} || [ $? = 1 ]`)
  assert.equal(result('6/fit.txt'), '12\n')
  const rerun = guideExample('Find out why tasks failed, and rerun them').commands.join('\n')
  const output = await run(`echo 7 >data/7.csv\n${rerun.replaceAll(/(NEW)?JOB/g, 'sweep.sh')}`)
  assert.match(output, /^ValueError: .*'seven'$/m)
  assert.equal([result('6/fit.txt'), result('7/fit.txt')], ['12\n', '14\n'])
})

t('a GPU job runs on the node that has its model', async () => {
  const { commands, run, result } = prepare('A GPU job', {
    'train.py': 'import os\nprint(os.uname().nodename)\n',
  })
  await run(commands)
  assert.equal(result('stdout'), 'n2\n')
})

t('an MPI job runs eight ranks', async () => {
  const { commands, run, result } = prepare('An MPI job', {
    'solve.c': read('test/fixtures/job-scripts/mpi/sum.c'),
    'input.dat': '100\n',
  })
  await run(commands)
  assert.equal(result('solution.txt'), '8 ranks: 5050\n')
})
