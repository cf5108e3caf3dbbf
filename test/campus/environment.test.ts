// Tests the variables and the modules of a task at each kind of host.
// takes 60 s
// whole check only

import { assert, suite } from '../harness.ts'
import { openCampus, type Campus } from './campus.ts'

const t = suite('environment at a foreign site')
let campus: Campus
t.before(async (ctx) => {
  const slurm = { slurm: { nodes: [{ name: 'n1', cpus: 4, gpus: 2 }] } }
  campus = await openCampus(ctx, { sites: { embedded: { rhel8: true }, slurm, sge: {} } })
})

const hosts = [
  ['sge', 'slurm', '/apps', /^\/scratch\/gridjob\d$/],
  ['slurm', 'sge', '/sw', /^\/lustre\/scratch\/gridjob\d$/],
  ['sge', 'embedded', '/opt/software', /\/\.gridnode\/tmp$/],
] as const

for (const [home, id, software, scratch] of hosts) {
  const host = () => campus.site(id)

  t(`[VAR-7] [VAR-8] from ${home} at ${id}: software and variables`, async () => {
    const ada = campus.site(home).user('ada')
    ada.write(`${id}/bin/seqtool-own`, '#!/bin/sh\necho own\n')
    ada.write(
      `${id}/job.sh`,
      `#!/bin/bash -e
#SBATCH -t 1
echo "$SCRATCH"
command -v seqtool; seqtool --version; seqtool-own
module load python; command -v python
echo "$TOKENIZER $V600 $limit $root [$HF_TOKEN] [$CUDA_VISIBLE_DEVICES]"
srun bash -c 'greet $task'
`,
    )
    const { err } = await ada.attempt(
      `module load seqtool/1.0; PATH=$PWD/bin:$PATH
      greet() { echo "hello $1"; }; export -f greet
      for n in $(seq 600); do export V$n=$n; done
      export TOKENIZER=small HF_TOKEN=x CUDA_VISIBLE_DEVICES=0,1,2,3 limit=5 task=mine root=r
      sbatch -W -o log job.sh`,
      { cwd: id, compat: 'slurm', host: host() },
    )
    const [first = '', ...lines] = ada.read(`${id}/log`).trim().split('\n')
    assert.equal(
      [first, ...lines].slice(1),
      [
        `${software}/seqtool/1.0/bin/seqtool`,
        'seqtool 1.0',
        'own',
        `${software}/python/3.11/bin/python`,
        'small 600 5 r [] []',
        'hello mine',
      ],
      first,
    )
    assert.match(first, scratch)
    assert.match(err, 'possible secrets are not sent: HF_TOKEN;')
    assert.match(err, 'another site loads its own modules for seqtool/1.0;')
  })

  t(`[VAR-8] module in sh, zsh and csh at ${id}`, async () => {
    const ada = campus.site(home).user('ada')
    const code = 'module load seqtool/2.1\nseqtool --version\n'
    const shells = ['sh', 'zsh', 'csh']
    for (const shell of shells) ada.write(`${id}-${shell}`, `#!/bin/${shell}\n${code}`)
    const commands = [...shells.map((shell) => `${id}-${shell}`), `-- sh -c '${code}'`]
    const ran = await Promise.all(
      commands.map((command) =>
        ada.attempt(
          `job=$(gridnode submit -qw -t 1m -m 64MiB --sites ${host().name} ${command})
      gridnode status $job >&2; gridnode logs $job`,
        ),
      ),
    )
    for (const { out, err } of ran) assert.equal(out, 'seqtool 2.1\n', err)
  })
}

t('[VAR-7] a named variable overrides the login; a missing module is reported', async () => {
  const ada = campus.site('sge').user('ada')
  ada.write('gpu/job.sh', '#!/bin/sh\necho "$SLURM_JOB_GPUS $SCRATCH"\n')
  await ada.run(
    `LOADEDMODULES=bwa/0.7 sbatch -W -t 1 --gpus 1 -o out -e err \\
    --export=ALL,SCRATCH=/mine job.sh`,
    { cwd: 'gpu', compat: 'slurm', host: campus.site('slurm') },
  )
  assert.equal(ada.read('gpu/out'), '0 /mine\n')
  assert.match(ada.read('gpu/err'), 'module bwa/0.7 was loaded at submission, but slurm.example')
})

t('[VAR-2] the stand-in of srun finds a program in the directory', async () => {
  const ada = campus.site('slurm').user('ada')
  ada.write('here/tool.sh', '#!/bin/sh\necho found\n')
  await ada.run("sbatch -W -t 1 -o log --wrap 'srun tool.sh'", {
    cwd: 'here',
    compat: 'slurm',
    host: campus.site('embedded'),
  })
  assert.equal(ada.read('here/log'), 'found\n')
})
