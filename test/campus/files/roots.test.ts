// Tests jobs that use software and files outside their directory, at sites that have none of them.
// group: job-files

import { readlinkSync } from 'node:fs'
import { assert, suite } from '../../harness.ts'
import type { SiteId } from '../campus.ts'
import { inOneBatch } from '../native/batches.ts'
import { endWork, type SharedCampus } from '../shared.ts'
import { filesCampus } from './campuses.ts'

const t = suite('campus: files outside the job directory')
const together = inOneBatch(t)
let campus: SharedCampus
t.before(async (ctx) => {
  campus = await filesCampus()
  await campus.site('sge').user('root').run(`set -e
    mkdir -p /proj/{ref,patients,lab} /sw/solver/{bin,lib}; ln -s /lustre/scratch /scr
    echo ACGT >/proj/ref/genome.fa; echo 4 >/proj/ref/genome.fa.fai; echo other >/proj/ref/other.fa
    echo case >/proj/patients/1.txt; echo notes >/proj/lab/notes; chgrp gridnode /proj/lab; chmod 750 /proj/lab
    printf '#!/bin/sh\\necho solved\\n' >/sw/solver/bin/solve; chmod +x /sw/solver/bin/solve`)
  for (const name of ['ada', 'bob']) {
    ctx.after(() => endWork(campus.site('sge'), name))
    await campus.site('sge').user(name).run(`set -e
      python3 -m venv --without-pip ~/envs/wf; site=$(echo ~/envs/wf/lib/*/site-packages)
      echo 'value = "${name}"' >$site/installed.py
      mkdir -p ~/src/tool ~/.ssh; echo 'value = 1' >~/src/tool/edited.py; echo ~/src/tool >$site/tool.pth
      echo key >~/.ssh/id_ed25519; echo 'token: x' >~/.condarc; echo 'export SETTING=1' >>~/.bashrc
      find ~/envs -exec touch -h -d '1 hour ago' {} +`)
  }
})

/** A directory at the Grid Engine site. Without `host`, its jobs may run anywhere. */
function project(name: string, host?: SiteId, userName = 'ada') {
  const user = campus.site('sge').user(userName)
  user.write(`${name}/README`, 'a project\n')
  const options = { cwd: name, compat: 'slurm', ...(host && { host: campus.site(host) }) } as const
  return {
    user,
    run: (script: string) => user.run(script, options),
    attempt: (script: string) => user.attempt(script, options),
    write: (path: string, text: string) => user.write(`${name}/${path}`, text),
    read: (path: string) => user.read(`${name}/${path}`),
    /** Submits a script, waits for it, and returns the messages and the job's output. */
    async submit(script: string, flags = '', expected = 0) {
      user.write(`${name}/job.sh`, `#!/bin/bash\n#SBATCH -t 2 -o out\nset -e\n${script}\n`)
      const { code, err } = await user.attempt(`sbatch -W ${flags} job.sh`, options)
      const out = user.exists(`${name}/out`) ? user.read(`${name}/out`) : ''
      assert.equal(code, expected, err + out)
      return { err, out }
    },
  }
}

const imports = `python -c 'import installed, edited; print(installed.value, edited.value)'`

for (const host of ['slurm', 'embedded'] as const) {
  together(
    `[ROOT-3] a venv, an editable package, reference data and $SCRATCH work at ${host}`,
    async () => {
      const work = project(`all-${host}`, host)
      await work.run(`mkdir -p $SCRATCH/${host}/{raw,res}; echo 1 >"$SCRATCH/${host}/raw/a b.txt"
      echo old >$SCRATCH/${host}/raw/gone; echo 2 >$SCRATCH/${host}/raw/unnamed
      ln -s $SCRATCH/${host}/res results`)
      work.write('helper', '#!/bin/sh\ncat /proj/ref/genome.fa /proj/ref/genome.fa.*\n')
      const { err, out } = await work.submit(`source ~/.bashrc; source ~/envs/wf/bin/activate
      ${imports}
      ./helper
      cat /scr/$USER/${host}/raw/a\\ b.txt >results/copy; rm $SCRATCH/${host}/raw/gone
      mkdir -p ~/runs/${host}; echo "$(whoami) $SETTING" >~/runs/${host}/who
      ln -s $SCRATCH/${host}/res/copy link
      python -c 'import os; os.chdir(os.environ["HOME"]); os.mkdir("." + "nv")'`)
      assert.equal(out, 'ada 1\nACGT\n4\n')
      assert.match(
        err,
        /gridnode: sharing .*: the job's directory, .*~\/envs\/wf \(.*results also return to /,
      )
      assert.equal(
        await work.run(`cat results/copy ~/runs/${host}/who; ls $SCRATCH/${host}/raw`),
        '1\nada 1\na b.txt\nunnamed\n',
      )
      assert.equal(
        readlinkSync(work.user.path(`all-${host}/link`)),
        `${work.user.scratch}/${host}/res/copy`,
      )
      // A plain run would get other answers.
      const probes = `source ~/envs/wf/bin/activate
      python -c 'import os; print(os.access(os.environ["VIRTUAL_ENV"], os.W_OK))'
      python -c 'import os; os.chdir(os.environ["HOME"]); print(set(filter(os.path.exists, [".ssh", ".condarc"])))'`
      assert.match((await work.submit(probes, '', 79)).out, /^False\nset\(\)\n/)
    },
  )
}

for (const [how, name, last] of [
  ['the job script', 'script', ':'],
  ['sudo', 'daemon', 'touch .gridnode/modes; chmod 640 .gridnode/modes'],
] as const) {
  together(`private directories keep their modes if ${how} opens them for the host`, async () => {
    const work = project(`private-${name}`, 'slurm')
    await work.run('mkdir -m 700 kept; echo 1 >kept/in')
    const { out } = await work.submit(`stat -c %a kept; umask 077; mkdir ~/new-${name}
    cat kept/in | tee kept/out >~/new-${name}/out; ${last}`)
    const modes = await work.run(`stat -c %a kept kept/out ~/new-${name} ~/new-${name}/out`)
    assert.equal([out, modes], ['700\n', '700\n600\n700\n600\n'])
  })
}

together(
  "[ROOT-4] a host caches one copy of a venv per user, shared by all of the user's jobs",
  async () => {
    const cached = () =>
      campus.site('slurm').user('root').run('find /shared/gridnode/cache -name pyvenv.cfg | wc -l')
    const script = `source ~/envs/wf/bin/activate; ${imports} >>all`
    const work = project('again', 'slurm')
    await work.submit(script, '-a 1-2')
    await work.submit(script)
    assert.equal([work.read('all'), await cached()], ['ada 1\n'.repeat(3), '1\n'])
    const other = project('again', 'slurm', 'bob')
    await other.submit(script)
    assert.equal([other.read('all'), await cached()], ['bob 1\n', '2\n'])
  },
)

together(
  "[VAR-5] steps on two nodes and a GPU task see the active venv and the submitter's paths",
  async () => {
    const work = project('steps', 'slurm')
    work.write(
      'step.sh',
      `#!/bin/bash\n#SBATCH -t 2 -N 2 -o out\nmkdir -p $SCRATCH/steps; cd $SCRATCH/steps\nsrun -o $SCRATCH/steps/rank-%t ${imports}\n`,
    )
    await work.run(`source ~/envs/wf/bin/activate; sbatch -W step.sh
    sbatch -W -t 2 --gres=gpu:1 -o gpu --wrap "echo \\$SLURM_GPUS;  python -c 'import installed'"`)
    assert.equal(await work.run('cat out $SCRATCH/steps/rank-{0,1} gpu'), 'ada 1\nada 1\n1\n')
  },
)

together(
  '[INHERIT-8] a dependent job in another directory sees the results of its parent',
  async () => {
    const work = project('chain', 'embedded')
    await work.run(`mkdir -p a b; export GRIDNODE_BATCH_HELPER=off
    first=$(cd a; sbatch --parsable -t 2 --wrap 'echo 1 >one; mkdir $SCRATCH/chain; echo 2 >$SCRATCH/chain/two')
    cd b; sbatch -W -t 2 -o out -d afterok:$first --wrap 'cat ../a/one $SCRATCH/chain/two'`)
    assert.equal(await work.run('cat b/out; ls b'), '1\n2\nout\n')
  },
)

together(
  'gridnode submit sends the files that a command names, and copies back results in $SCRATCH',
  async () => {
    const work = project('native')
    work.write('main.py', 'import installed, sys\nopen(sys.argv[1], "w").write(installed.value)\n')
    const { code, err } = await work.attempt(`source ~/envs/wf/bin/activate
    gridnode submit --wait --sites embedded.example -- python main.py $SCRATCH/native.txt`)
    assert.equal(code, 0, err)
    assert.match(err, /note: sharing .*main\.py/)
    assert.equal(await work.run('cat $SCRATCH/native.txt'), 'ada')
    work.write('job.sh', '#!/bin/sh\n~/envs/wf/bin/python main.py out\ncat ~/.ssh/id_ed25519\n')
    const explained = await work.run('gridnode explain job.sh')
    assert.match(explained, /envs\/wf +read-only/)
    assert.match(explained, /line 3: .*id_ed25519 may contain credentials, so it is not sent/)
  },
)

together(
  'a job that needs restricted data or site software runs at home, with an explanation',
  async () => {
    const work = project('home')
    const here = 'echo $GRIDNODE_SITE'
    const restricted = await work.submit(`cat /proj/patients/1.txt; ${here}`)
    assert.match(restricted.err, /runs at this site: \/proj\/patients must not leave this site/)
    assert.equal(restricted.out, 'case\nsge.example\n')
    const licensed = await work.submit(
      `/sw/solver/bin/solve >$SCRATCH/solved; ~/envs/wf/bin/python -c 'import installed'; ${here}`,
    )
    assert.match(licensed.err, /runs at this site: line 4: \/sw\/solver is software of this site/)
    assert.equal(
      [licensed.out, await work.run('cat $SCRATCH/solved')],
      ['sge.example\n', 'solved\n'],
    )
    const forced = await project('home', 'slurm').attempt(
      `sbatch --wrap 'cat /proj/patients/1.txt'`,
    )
    assert.match(forced.err, /must not leave this site \(data.no_export\), but the job uses it/)
    assert.ok(forced.code !== 0)
  },
)

together(
  '[INHERIT-7] all lines that array tasks append to a new file through a helper script are copied back',
  async () => {
    const work = project('appended', 'embedded')
    work.write('count', '#!/bin/sh\ntable=counts.txt\necho "task $1" >>"$table"\n')
    await work.submit('./count $SLURM_ARRAY_TASK_ID', '-a 1-3 -o /dev/null')
    assert.equal(await work.run('sort counts*'), 'task 1\ntask 2\ntask 3\n')
    assert.equal(await work.run('ls counts*'), 'counts.txt\n')
  },
)

together('--share sends files that the script scan misses or is not allowed to send', async () => {
  const work = project('listed', 'embedded')
  work.write(
    'job.sh',
    `#!/bin/sh\n#GRID --share /proj/lab,readonly\ncat $(printf '/%s' proj lab notes); /sw/solver/bin/solve\n`,
  )
  await work.run('GRIDNODE_SHARE=/sw/solver,readonly sbatch -W -t 2 -o out job.sh')
  assert.equal(work.read('out'), 'notes\nsolved\n')
})

t(
  'a job in a 20 GiB directory is sent only the files it names, and its results are copied back',
  async () => {
    const work = project('large', 'slurm')
    await work.run(
      'mkdir -p results/plots; truncate -s 10G results/{a,b}.bam; head -c 1M /dev/urandom >results/in; echo 1 >results/in.idx',
    )
    const { err, out } = await work.submit(
      'cp results/in results/plots/copy; ls -R | grep -c "^in"; du -sm --apparent-size 2>/dev/null | cut -f1',
    )
    assert.match(err, /too large to send, except for the files that the job names: results\n/)
    assert.equal(out, '2\n20483\n')
    await work.run('cmp results/in results/plots/copy; test -e results/a.bam')
    // The job account of the home cannot read the user's files either.
    const refused = await project('large').attempt(`sbatch --wrap 'cat results/*.bam'`)
    assert.match(refused.err, /a\.bam does not fit into the 4 GiB/)
    assert.ok(refused.code !== 0)
    await work.run('chmod 711 ~')
    const whole = await project('large').submit('stat -c %s results/*.bam; echo $GRIDNODE_SITE')
    assert.match(whole.err, /runs at this site: .*a\.bam does not fit/)
    assert.equal(whole.out, `${10 * 2 ** 30}\n`.repeat(2) + 'sge.example\n')
  },
)
