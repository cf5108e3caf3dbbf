// Tests the variables and the modules of a task at each kind of host.
// group: campus-jobs

import { assert, eventually, suite } from '../harness.ts'
import { overlapping } from '../overlap.ts'
import { jobsCampus } from './groups.ts'
import { setTemporarily, type SharedCampus } from './shared.ts'

const t = suite('campus: job environment at a host')
const together = overlapping(t, 4)
let campus: SharedCampus
let login: string
t.before(async (ctx) => {
  campus = await jobsCampus()
  login = campus.newUser(ctx)
})

const hosts = [
  ['sge', 'slurm', '/apps'],
  ['slurm', 'sge', '/sw'],
  ['sge', 'embedded', '/opt/software'],
] as const

for (const [home, id, software] of hosts) {
  const host = () => campus.site(id)

  together(
    `[VAR-7] [VAR-8] a job from ${home} at ${id} has its modules and variables, but no secrets`,
    async () => {
      const user = campus.site(home).user(login)
      user.write(`${id}/bin/seqtool-own`, '#!/bin/sh\necho own\n')
      user.write(
        `${id}/job.sh`,
        `#!/bin/bash -e
#SBATCH -t 1
echo "$SCRATCH"
command -v seqtool; seqtool --version; seqtool-own
module load python; command -v python
echo "$TOKENIZER $V600 $limit $root [$(env | grep OKEN=)] [$CUDA_VISIBLE_DEVICES]"
srun bash -c 'greet $task'
`,
      )
      const { err } = await user.attempt(
        `module load seqtool/1.0; PATH=$PWD/bin:$PATH
      greet() { echo "hello $1"; }; export -f greet
      for n in $(seq 600); do export V$n=$n; done
      export TOKENIZER=small HF_TOKEN=x CUDA_VISIBLE_DEVICES=0,1,2,3 limit=5 task=mine root=r
      sbatch -W -o log job.sh`,
        { cwd: id, compat: 'slurm', host: host() },
      )
      const [first = '', ...lines] = user.read(`${id}/log`).trim().split('\n')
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
      assert.equal(first, (await user.run('echo $SCRATCH')).trim())
      assert.match(err, 'possible secrets are not sent: HF_TOKEN;')
    },
  )

  together(`[VAR-8] module load works in shells other than bash at ${id}`, async () => {
    const user = campus.site(home).user(login)
    const code = 'module load seqtool/2.1\nseqtool --version\n'
    // The two clusters cover each shell with both module systems.
    const shells = ['sh', 'zsh', 'csh']
    for (const shell of shells) user.write(`${id}-${shell}`, `#!/bin/${shell}\n${code}`)
    const commands =
      id === 'embedded' ? [`-- sh -c '${code}'`] : shells.map((shell) => `${id}-${shell}`)
    const ran = await Promise.all(
      commands.map((command) =>
        user.attempt(
          `job=$(gridnode submit -qw -t 1m -m 64MiB --sites ${host().name} ${command}) ||
      gridnode status $job >&2; gridnode logs $job`,
        ),
      ),
    )
    for (const { out, err } of ran) assert.equal(out, 'seqtool 2.1\n', err)
  })
}

together(
  "[VAR-7] a variable in --export overrides the host's value; a missing module is reported",
  async () => {
    const user = campus.site('sge').user(login)
    user.write('gpu/job.sh', '#!/bin/sh\necho "$SLURM_JOB_GPUS $SCRATCH"\n')
    await user.run(
      `LOADEDMODULES=bwa/0.7 sbatch -W -t 1 --gpus 1 -o out -e err \\
    --export=ALL,SCRATCH=/mine job.sh`,
      { cwd: 'gpu', compat: 'slurm', host: campus.site('slurm') },
    )
    assert.equal(user.read('gpu/out'), '0 /mine\n')
    assert.match(user.read('gpu/err'), 'module bwa/0.7 was loaded at submission, but slurm.example')
  },
)

together('[VAR-2] the srun substitute finds a program in the job directory', async () => {
  const user = campus.site('slurm').user(login)
  user.write('here/tool.sh', '#!/bin/sh\necho found\n')
  await user.run("sbatch -W -t 1 -o log --wrap 'srun tool.sh'", {
    cwd: 'here',
    compat: 'slurm',
    host: campus.site('embedded'),
  })
  assert.equal(user.read('here/log'), 'found\n')
})

/** Submits a script from the embedded site, and returns the notes and the job's id. */
async function submit(name: string, code: string, options = '') {
  const user = campus.site('embedded').user(login)
  user.write(`${name}/job.sh`, `#!/bin/bash\n${code}\n`)
  const command = `gridnode submit -q -t 1m -m 64MiB ${options} job.sh`
  const { out, err } = await user.attempt(command, { cwd: name })
  return { job: out.trim(), err, user }
}

t(
  '[PLATFORM-3] a reload publishes new modules, and a job matches only if module load would succeed',
  async () => {
    const modulefile = '#%Module1.0\n'
    const names = ['base2019', 'apps/solver/1.0', 'gcc/9.3.0', 'R/4.3-foss', 'zlib/.1.2']
    const slurm = campus.site('slurm').user('root')
    for (const name of names) {
      slurm.write(`/apps/modulefiles/${name}`, modulefile)
      campus.site('sge').user('root').write(`/sw/modulefiles/${name}`, modulefile)
    }
    slurm.write('/apps/modulefiles/intel/21.lua', 'prepend_path("MODULEPATH", "/apps/by-intel")\n')
    slurm.write('/apps/modulefiles/chain/1.lua', 'depends_on("intel/21")\n')
    slurm.write('/apps/by-intel/fftw/3.3.lua', '\n')
    const matches = async (id: 'slurm' | 'sge', modules: string): Promise<boolean> => {
      const user = campus.site('embedded').user(login)
      user.write('probe.sh', `#!/bin/bash\nmodule load ${modules}\n`)
      const { out, err } = await user.attempt(
        `gridnode explain --sites embedded.example,${id}.example probe.sh`,
      )
      return !(out + err).includes('the job runs here')
    }
    for (const id of ['slurm', 'sge'] as const) {
      assert.equal(await matches(id, 'base2019'), false)
      await campus.site(id).user('gridnode').run('gridnode admin reload')
    }
    await eventually(
      async () => (await matches('slurm', 'intel fftw')) && matches('sge', 'base2019'),
    )
    const cases = [
      'base2019 apps/solver gcc/9 zlib/.1.2',
      'gcc/13',
      'R/4.3',
      'fftw',
      'chain fftw/3',
    ]
    for (const id of ['slurm', 'sge'] as const) {
      for (const modules of cases) {
        const loaded = await campus.site(id).user('bob').attempt(`module load ${modules}`)
        assert.equal(await matches(id, modules), loaded.code === 0, `${modules} at ${id}`)
      }
    }
  },
)

t(
  '[PLATFORM-5] a job whose module no other site has runs at home, with an explanation',
  async () => {
    const { job, err, user } = await submit('stays', 'module load gcc/8\necho $GRIDNODE_SITE', '-w')
    assert.match(err, /the job runs here, .*: the site lacks the module gcc\/8/)
    assert.equal(await user.run(`gridnode logs ${job}`), 'embedded.example\n')
    assert.match(
      await user.run(`gridnode why ${job}`),
      /sge.example .*the site lacks the module gcc\/8/,
    )
  },
)

t(
  '[PLATFORM-4] a CPU feature selects the site, and Slurm receives it as a constraint',
  async (ctx) => {
    await setTemporarily(ctx, campus.site('sge'), {
      'platform.libc': '"2.17"',
      'platform.cpu_features': '["avx"]',
    })
    const listOld = `gridnode sites --where 'libc < "2.28" && "perl" in programs'`
    const old = await eventually(async () =>
      (await campus.site('embedded').user(login).run(listOld)).match(/\w+\.example/g),
    )
    assert.equal(old.join(), 'sge.example')
    const code = '#SBATCH -C sve2\n/usr/bin/squeue -h -t running -o %f'
    const { job, err, user } = await submit('features', code, '-w --no-share')
    assert.equal(await user.run(`gridnode logs ${job}`), 'SVE2\n', err)
    assert.match(await user.run(`gridnode why ${job}`), /sge.example .*lacks the CPU feature sve2/)
  },
)

t(
  '[PLATFORM-6] a job that selects nodes runs at its home site, whose scheduler applies the selection',
  async () => {
    const run = async (id: 'slurm' | 'sge', name: string, lines: string, command: string) => {
      const user = campus.site(id).user(login)
      user.write(`${name}/job.sh`, `#!/bin/bash\n${lines}\n~/selection-tools/hello\n`)
      user.write('selection-tools/hello', '#!/bin/sh\necho hello\n')
      const { code, err } = await user.attempt(
        `chmod 700 ~/selection-tools{,/hello}; ${command} -o log job.sh`,
        {
          cwd: name,
          compat: command.startsWith('qsub') ? 'grid_engine' : 'slurm',
        },
      )
      assert.equal(code, 0, err)
      return err + user.read(`${name}/log`)
    }
    const slurm = '#SBATCH -t 1 --constraint="SVE2|ib" -w n1\u200b\n'
    const [features, complexes, unapplied] = await Promise.all([
      run('slurm', 'selected', `${slurm}/usr/bin/squeue -h -t running -o '%f %n'`, 'sbatch -W'),
      run(
        'sge',
        'selected',
        `#$ -cwd -S /bin/bash -l h_rt=60,arch=lx*\n/usr/bin/qstat -u '*' -r`,
        'qsub -sync y',
      ),
      run('sge', 'unapplied', slurm, 'sbatch -W'),
    ])
    assert.match(
      features,
      /runs at this site: line 2: #SBATCH --constraint with #SBATCH -w selects/,
    )
    assert.match(features, /^SVE2\|ib n1\nhello$/m)
    assert.match(complexes, /runs at this site: line 2[^]*arch=lx\*[^]*^hello$/m)
    assert.match(unapplied, /not applied, because the site's scheduler is grid-engine[^]*^hello$/m)
  },
)

t("the site's program in the inherited PATH is not sent, and its module is required", async () => {
  const install = (id: 'slurm' | 'sge', top: string): void => {
    const root = campus.site(id).user('root')
    root.write(`${top}/licensed/6/run/licensed`, `#!/bin/sh\necho ${id} at $GRIDNODE_SITE\n`)
    root.write(
      `${top}/modulefiles/licensed/6`,
      `#%Module\nprepend-path PATH ${top}/licensed/6/run\n`,
    )
  }
  install('slurm', '/apps')
  const user = campus.site('slurm').user(login)
  user.write('licensed/job.sh', '#!/bin/bash\nlicensed\n')
  const [load, options] = ['module load licensed/6', { cwd: 'licensed', compat: 'slurm' } as const]
  for (const [setup, reason] of [
    [load, 'lacks the module licensed/6'],
    ['PATH=$PATH:/apps/licensed/6/run', 'licensed is software of this site'],
  ] as const) {
    const { out, err } = await user.attempt(
      `${setup}; sbatch -W -t 1 -o log job.sh >&2; cat log`,
      options,
    )
    assert.equal([out, /sending|copying/.test(err)], ['slurm at slurm.example\n', false], err)
    assert.match(err, reason)
  }
  install('sge', '/sw')
  await campus.site('sge').user('gridnode').run('gridnode admin reload')
  await eventually(async () => {
    const { out, err } = await user.attempt(`${load}; gridnode explain job.sh`, options)
    return !(out + err).includes('the job runs here')
  })
  const command = 'gridnode logs $(gridnode submit -qw -t 1m -m 64MiB --sites sge.example job.sh)'
  assert.equal(await user.run(`${load}; ${command}`, options), 'sge at sge.example\n')
})
