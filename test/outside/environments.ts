// Runs unmodified job scripts that need a user's conda environments, venv and R library at sites
// that have none of them. It downloads packages from conda-forge and from Debian.
// time limit: 3600 s

import { openCampus, type Campus } from '../campus/campus.ts'
import { guideExample } from '../docs/user-guide.ts'
import { run } from '../e2e/command.ts'
import { assert, eventually, suite } from '../harness.ts'
import { programPath } from '../real/data/service.ts'
import { compare, hosts, openProject, receivedBytes, type Work } from './campus/compared.ts'
import { copyInto, installPrefix, sciencePackages } from './campus/conda.ts'

const t = suite('conda, venv and R environments')
let campus: Campus
const secret = 'only-at-the-home'

t.before(async (ctx) => {
  programPath(ctx, 'micromamba')
  programPath(ctx, 'Rscript')
  campus = await openCampus(ctx)
  const [ada, root] = [campus.site('slurm').user('ada'), campus.site('slurm').user('root')]
  await installPrefix(ctx, ada, `${ada.home}/miniforge3`, ['python=3.12', 'conda'])
  await installPrefix(ctx, ada, `${ada.home}/miniforge3/envs/science`, sciencePackages)
  // The hosts have a module of this name in other directories.
  await root.run('rm -f /apps/python/3.11/bin/python')
  await installPrefix(ctx, root, '/apps/python/3.11', ['python=3.11', 'pip'])
  await root.run('cd /apps/python/3.11/bin; ln -sf python3.11 python')
  const debian = ctx.tmp()
  const unpack = 'apt-get download r-cran-jsonlite && dpkg -x *.deb .'
  assert.equal((await run('sh', ['-c', unpack], { cwd: debian })).code, 0)
  const library = await ada.run(`Rscript -e 'cat(path.expand(Sys.getenv("R_LIBS_USER")))'`)
  await ada.run(`mkdir -p ${library}`)
  await copyInto(ada, `${debian}/usr/lib/R/site-library`, library)
  ada.write('src/tool/pyproject.toml', '[project]\nname = "tool"\nversion = "1"\n')
  ada.write('src/tool/tool/__init__.py', 'value = 1\n')
  ada.write('.ssh/id_ed25519', `${secret}\n`)
  ada.write('.condarc', `# ${secret}\nchannels: [conda-forge]\n`)
  ada.write('.bash_profile', '. ~/.bashrc\n')
  ada.write('.zshrc', `PRIVATE=${secret}\n`)
  ada.write('.bashrc', '')
  await ada.run(`set -e
    ~/miniforge3/envs/science/bin/pip install -q --no-index --no-build-isolation -e ~/src/tool
    module load python/3.11; python -m venv ~/venvs/module`)
  await ada.run('~/miniforge3/bin/conda init bash')
})

const fit = `import sys, numpy
from sklearn.linear_model import LinearRegression
x = numpy.arange(10).reshape(-1, 1)
print(sys.prefix, round(LinearRegression().fit(x, 3 * x + 1).coef_[0][0]))
`
const fitted = '/home/ada/miniforge3/envs/science 3\n'
const activate = 'source ~/miniforge3/etc/profile.d/conda.sh\nconda activate science'
const submit = 'sbatch -W job.sh >/dev/null; cat result'

function job(name: string, script: string, shell = '/bin/bash'): Work {
  return { name, files: { 'job.sh': `#!${shell}\n#SBATCH -t 5\n${script}\n`, 'fit.py': fit } }
}

const activations = {
  'conda.sh': `${activate}\npython fit.py`,
  bashrc: 'source ~/.bashrc\nconda activate science\npython fit.py',
  hook: 'eval "$(conda shell.bash hook)"\nconda activate science\npython fit.py',
  activate: 'source activate science\npython fit.py',
  run: 'conda run -n science python fit.py',
}
for (const [name, script] of Object.entries(activations)) {
  t(`a job script activates a conda environment by name: ${name}`, async () => {
    assert.equal(await compare(campus, job(name, `${script} >result`), submit), fitted)
  })
}

t('the conda example of the user guide runs at another site', async () => {
  const { files, commands } = guideExample('A conda environment')
  const project = openProject(campus, { name: 'guide', files: { ...files, 'analyze.py': fit } })
  await project.run(commands.join('\n').replace('submit', 'submit --sites remote'))
  assert.equal(await project.run('cat results/summary.txt'), fitted)
})

t('a job uses the active conda environment', async () => {
  const work = job('active', 'python fit.py >result')
  assert.equal(await compare(campus, work, `conda activate science; ${submit}`), fitted)
})

t(
  'a job imports the current source of an editable Python package, even after the source is edited',
  async () => {
    const work = job('editable', `${activate}\npython -c 'import tool; print(tool.value)' >result`)
    for (const value of [2, 3]) {
      campus.site('slurm').user('ada').write('src/tool/tool/__init__.py', `value = ${value}\n`)
      assert.equal(await compare(campus, work, submit), `${value}\n`)
    }
  },
)

t('a job uses a venv that was created with the Python of a module', async () => {
  const print = `python -c 'import pip, ssl, sys; print(pip.__file__, sys.version)' >result`
  const work = job('venv', `module load python/3.11\nsource ~/venvs/module/bin/activate\n${print}`)
  assert.match(await compare(campus, work, submit), /^\/home\/ada\/venvs\/module\/.* 3\.11\./)
})

t('a job loads a package with compiled code from the R user library', async () => {
  const { name, files } = job('r', 'Rscript convert.R')
  const convert = 'library(jsonlite)\nwrite_json(fromJSON("[1, 2]") * 2, "result")\n'
  const work = { name, files: { ...files, 'convert.R': convert } }
  assert.equal(await compare(campus, work, submit), '[2,4]\n')
})

for (const host of hosts) {
  t(
    `gridnode submit runs a job at ${host} in a named or the active conda environment`,
    async () => {
      const project = openProject(campus, job('native', `${activate}\npython fit.py`), host)
      const native = `gridnode submit --wait --sites ${host}.example`
      for (const command of [
        `${native} job.sh`,
        `conda activate science; ${native} -- python fit.py`,
      ]) {
        const [, id] = /job ([0-9a-f]{12})/.exec(await project.run(command))!
        assert.equal(await project.run(`gridnode logs ${id}`), fitted)
      }
    },
  )

  t(
    `qsub without -V at ${host} initializes conda, but does not inherit the active environment`,
    async () => {
      const script =
        'echo $CONDA_DEFAULT_ENV >result\nconda activate science\npython fit.py >>result'
      const work = {
        ...job('qsub', `#$ -cwd -l h_rt=300\n${script}`, '/bin/bash -l'),
        flavor: 'grid_engine',
      } as const
      const command = 'conda activate science; qsub -sync y job.sh >/dev/null; cat result'
      assert.equal(await openProject(campus, work, host).run(command), `base\n${fitted}`)
    },
  )

  t(`a second job and an array of 100 reuse the conda environment cached at ${host}`, async () => {
    const script = `stat -Lc '%i %z' $(command -v python) >>seen`
    const project = openProject(campus, job('again', script), host)
    await project.run('conda activate science; sbatch -W job.sh')
    const before = await receivedBytes(campus, host)
    await project.run('conda activate science; sbatch -W job.sh; sbatch -W -a 1-100 job.sh')
    const bytes = (await receivedBytes(campus, host)) - before
    assert.ok(bytes < 4 * 2 ** 20, `${bytes} bytes`)
    assert.match(await project.run('sort seen | uniq -c'), /^ +102 \d+ .*\n$/)
  })

  t(`keys, .condarc and unread start-up files do not reach ${host}`, async () => {
    const script = `source ~/.bashrc\nconda activate science\nconda config --show-sources
      python -c 'import os; os.system("grep -rs " + "only-at" + "-the-home $HOME/.[a-z]*")'
      echo "[$(compgen -v | grep ^PRIV)]"`
    const project = openProject(campus, job('private', `exec >result\n${script}`), host)
    assert.equal((await project.run(submit)).trim(), '[]')
    const found = await campus
      .site(host)
      .user('root')
      .attempt(
        `find /srv/gridnode /shared/gridnode -type f -size -64k -print0 | xargs -0 grep -ls ${secret}`,
      )
    assert.equal(found.out, '')
  })
}

t('a host with an older C library does not bid, and `why` gives the reason', async () => {
  const config = { input: '\n[platform]\nlibc = "2.12"\n' }
  const admin = campus.site('sge').user('gridnode')
  await admin.run('cat >>/srv/gridnode/gridnode.toml && gridnode admin reload', config)
  const project = openProject(campus, job('libc', `${activate}\necho $GRIDNODE_SITE`))
  await eventually(async () =>
    (await project.run(`gridnode sites --where 'libc < "2.17"'`)).includes('sge.example'),
  )
  const submitted = await project.run(
    'gridnode submit -w --sites sge.example,embedded.example job.sh',
  )
  const [, id] = /job ([0-9a-f]{12})/.exec(submitted)!
  assert.equal(await project.run(`gridnode logs ${id}`), 'embedded.example\n')
  assert.match(
    await project.run(`gridnode why ${id}`),
    /sge\.example .*has glibc 2\.12, but the job's software\s+needs 2\.\d+/,
  )
})
