// Tests how the search for a job's software finds venvs, programs and the libraries of interpreters.

import { createHash } from 'node:crypto'
import { installationAbove } from '../../../../cli/submit/software/installation-above.ts'
import { assert, suite } from '../../../harness.ts'
import { elfSample } from './elf-sample.ts'
import { condaBase, condaEnvironment, python, softwareBench, venv } from './software-bench.ts'

const test = suite("detection of a job's software")

/** Represents an interpreter of the distribution, and exists on every machine. */
const systemInterpreter = '/usr/bin/env'

test("a program's installation directory is the enclosing environment or prefix, never ~ or /usr", (ctx) => {
  const bench = softwareBench(ctx, {
    ...condaEnvironment('~/env'),
    ...Object.fromEntries(
      ['~', '~/env/lib/R', '~/R', '~/R/lib/R', '~/R/other', '~/.local', '~/.local/share/x'].flatMap(
        (prefix) => ['bin', 'lib'].map((name) => [`${prefix}/${name}/f`, '']),
      ),
    ),
  })
  for (const [path, prefix] of Object.entries({
    '~/env/lib/R/bin/f': '~/env',
    '~/R/lib/R/bin/f': '~/R',
    '~/R/other/bin/f': '~/R/other',
    '~/bin/f': undefined,
    '~/.local/bin/f': '~/.local/bin',
    '~/.local/share/x/bin/f': '~/.local/share/x',
    '~/.local/share/y': undefined,
    '/usr/bin/env': undefined,
  })) {
    const found = installationAbove(bench.absolute(path), [bench.absolute('~')])
    assert.equal(found, prefix && bench.absolute(prefix), path)
  }
})

test('a venv is sent with its base interpreter; one on the system Python requires the same distribution', (ctx) => {
  const bench = softwareBench(ctx, {
    ...python('/site/python'),
    ...python('~/.local/share/uv/python/3.11.9'),
    '~/.local/share/uv/python/3.11': '-> 3.11.9',
    ...venv('~/module', '/site/python/bin/python'),
    ...venv('~/job/.venv', '~/.local/share/uv/python/3.11/bin/python'),
    ...venv('~/.virtualenvs/system', systemInterpreter),
    ...venv('~/broken', '/site/removed/bin/python'),
    '~/.local/lib/python3.11/site-packages/x.py': '',
  })
  const found = bench.find('module load python\nsource ~/module/bin/activate\npython x.py')
  assert.equal(
    found.installations.map(({ path, kind, isPortable }) => [path, kind, isPortable]),
    [
      ['~/module', 'virtual environment', false],
      ['/site/python', 'installation', true],
    ],
  )
  assert.ok(!found.needsDistribution)
  const own = ['~/.local/share/uv/python/3.11', '~/job/.venv']
  assert.equal(bench.find('.venv/bin/pip list').roots, own)
  assert.equal(bench.find('date', { VIRTUAL_ENV: '~/job/.venv' }).roots, own)
  assert.equal(bench.find('date', { VIRTUAL_ENV: '~/job/.venv' }, false).roots, [])
  const system = bench.find('workon system')
  assert.equal(
    [system.roots, system.needsDistribution, system.needsShellSetup],
    [['~/.virtualenvs/system'], true, true],
  )
  assert.match(bench.find('. ~/broken/bin/activate').obstacles.join(), 'does not exist here')
  assert.match(bench.find('. ~/none/bin/activate').obstacles.join(), '~/none was not found')
  assert.match(bench.find('. .venv/bin/activate; pip install x').obstacles.join(), 'read-only')
  const created = bench.find('python3 -m venv .venv; . .venv/bin/activate; pip install x')
  assert.equal([created.roots.includes('~/job/.venv'), created.obstacles], [false, []])
})

test('editable packages are found in each format', (ctx) => {
  const packages = '~/env/lib/python3.11/site-packages'
  const project = (path: string): string =>
    `{"dir_info": {"editable": true}, "url": "file://${path}"}`
  const bench = softwareBench(ctx, {
    ...condaEnvironment('~/env'),
    [`${packages}/a.pth`]: '# c\nimport os\n~/a\n../../../../b\n~/missing\n~\n',
    [`${packages}/c.egg-link`]: '~/c\n..',
    [`${packages}/__editable___d_1_finder.py`]: "MAPPING = {'d': '~/d/d', 'e': '~/job/e'}\n",
    [`${packages}/e-1.dist-info/direct_url.json`]: project('~/job'),
    [`${packages}/f-1.dist-info/direct_url.json`]: project('~/f%20g'),
    [`${packages}/h-1.dist-info/direct_url.json`]: '{"dir_info": {}, "url": "file://~/h"}',
    ...Object.fromEntries(['a', 'b', 'c', 'd/d', 'f g', 'h'].map((one) => [`~/${one}/x.py`, ''])),
    '~/job/e.py': '',
  })
  const paths = ['~/a', '~/b', '~/c', '~/d/d', '~/f g', '~/job/e.py']
  assert.equal(bench.find('~/env/bin/python x.py').paths, paths)
})

test('uv, pixi, poetry and pipenv run in the environment of the project', (ctx) => {
  const bench = softwareBench(ctx, {
    '~/uv/pyproject.toml': '',
    '~/uv/uv.lock': '',
    ...venv('~/uv/.venv', systemInterpreter),
    '~/pixi/pixi.toml': '',
    ...condaEnvironment('~/pixi/.pixi/envs/gpu'),
    '~/job/pyproject.toml': '',
    '~/job/Pipfile': '',
    ...venv('~/.local/share/virtualenvs/job-x', systemInterpreter),
    '~/.local/share/virtualenvs/job-x/.project': '~/job',
  })
  const hash = createHash('sha256').update(bench.absolute('~/job')).digest('base64url').slice(0, 8)
  const poetry = `~/.cache/pypoetry/virtualenvs/p-${hash}-py3.11`
  bench.add(venv(poetry, systemInterpreter))
  const uv = bench.find('uv run --project ~/uv x.py')
  assert.equal(
    [uv.roots, uv.paths, uv.variables],
    [['~/uv/.venv'], ['~/uv/pyproject.toml', '~/uv/uv.lock'], { UV_NO_SYNC: '1' }],
  )
  assert.equal(bench.find('cd ~/pixi; pixi run -e gpu python').roots, ['~/pixi/.pixi/envs/gpu'])
  const found = bench.find('poetry run python x.py')
  assert.equal([found.roots, found.variables], [[poetry], { VIRTUAL_ENV: poetry }])
  bench.add(venv(poetry.replace('3.11', '3.12'), systemInterpreter))
  assert.match(bench.find('poetry run x').obstacles.join(), 'several Poetry environments')
  assert.equal(bench.find('pipenv run python x.py').roots, ['~/.local/share/virtualenvs/job-x'])
  assert.equal(bench.find('uv run python x.py').roots, [])
})

test('a program in ~/.local is sent with its link target and its interpreter', (ctx) => {
  const bench = softwareBench(ctx, {
    ...python('~/python'),
    ...venv('~/.local/share/pipx/tool', '~/python/bin/python'),
    '~/.local/bin/tool': '-> ~/.local/share/pipx/tool/bin/pip',
    '~/.local/bin/long': `#!/bin/sh\n'''exec' "~/python/bin/python" "$0" "$@"\n`,
    '~/.local/lib/x': '',
    '~/.local/share/keyrings/x': '',
  })
  const env = { PATH: '~/.local/bin:/usr/bin:/bin' }
  const parts = ['~/.local/bin', '~/.local/lib']
  const all = [...parts, '~/.local/share/pipx/tool', '~/python']
  assert.equal(bench.find('tool', env).roots, all)
  assert.equal(bench.find('long', env).roots, [...parts, '~/python'])
  assert.equal(bench.find('export PATH=~/.local/bin:$PATH').roots, all)
  assert.equal(bench.find('date', env).roots, [])
})

test('a pyenv shim is sent with only the selected version', (ctx) => {
  const bench = softwareBench(ctx, {
    ...python('~/.pyenv/versions/3.11.9'),
    ...python('~/.pyenv/versions/3.11.10'),
    ...python('~/.pyenv/versions/3.9.1'),
    '~/.pyenv/shims/python': '#!/bin/sh\n',
    '~/.pyenv/version': '3.9.1\n',
  })
  const roots = (): readonly string[] => bench.find('python', { PATH: '~/.pyenv/shims' }).roots
  assert.equal(roots(), ['~/.pyenv', '~/.pyenv/versions/3.9.1'])
  bench.add({ '~/job/.python-version': '3.11\n' })
  assert.equal(roots(), ['~/.pyenv', '~/.pyenv/versions/3.11.10'])
})

test("a program's installation prefix is sent as software, unless the job runs in that directory", (ctx) => {
  const bench = softwareBench(ctx, {
    '~/tool/bin/tool': elfSample(),
    '~/tool/share/data': '',
    '~/job/bin/step': elfSample(),
    '~/job/lib/x': '',
  })
  assert.equal(bench.find('PATH=$PATH:~/tool/bin').roots, ['~/tool'])
  assert.equal(bench.find('cd ~/tool; bin/tool > log').roots, [])
  const inJob = bench.find('bin/step')
  assert.equal([inJob.roots, inJob.paths, inJob.programs], [[], [], ['~/job/bin/step']])
})

test("a program is sent with the user's shared libraries", (ctx) => {
  const bench = softwareBench(ctx, {
    '~/bin/a': elfSample({ needed: ['liba.so', 'libm.so.6'], runpath: '$ORIGIN/../libs' }),
    '~/libs/liba.so': '-> liba.so.1',
    '~/libs/liba.so.1': elfSample({ needed: ['libb.so', 'libstdc++.so.6'] }),
    '~/libs/unused.so': '',
    '~/more/libb.so': elfSample(),
    '~/bin/mpi': elfSample({ needed: ['libsite.so'], runpath: '$ORIGIN/../../site/mpi/lib' }),
    '/site/mpi/lib/libsite.so': elfSample(),
    '/site/mpi/bin/mpicc': '',
  })
  const found = bench.find('~/bin/a', { LD_LIBRARY_PATH: '/site/mpi/lib:~/more' })
  assert.equal(found.paths, ['~/bin/a', '~/libs/liba.so', '~/libs/liba.so.1', '~/more'])
  assert.equal(found.programs, ['~/bin/a', '~/libs/liba.so', '~/more/libb.so'])
  assert.ok(!found.needsDistribution)
  assert.ok(bench.find('~/bin/a').needsDistribution)
  assert.equal(bench.find('~/bin/mpi').roots, ['/site/mpi'])
  for (const copy of ['cp ~/bin/mpi .; ./mpi', 'cp -r ~/bin .; ./bin/mpi'])
    assert.equal(bench.find(`mkdir ~/run; cd ~/run; ${copy}`).roots, ['/site/mpi'], copy)
  const withModule = bench.find('module load mpi; ~/bin/mpi')
  assert.equal([withModule.roots, withModule.needsDistribution], [[], false])
})

test("an interpreter is sent with the user's packages for it", (ctx) => {
  const bench = softwareBench(ctx, {
    ...python('~/python'),
    '~/.local/lib/python3.11/site-packages/x.py': '',
    '~/.local/lib/python3.8/site-packages/x.py': '',
    '~/perl5/lib/perl5/X.pm': '',
    '~/.julia/packages/x': '',
    '~/.nextflow/assets/nf-core/rnaseq/main.nf': '',
    '~/.nextflow/assets/nf-core/other/main.nf': '',
    '~/py/x.py': '',
    '~/jars/x.jar': '',
    '/site/py/x.py': '',
  })
  const env = { PYTHONPATH: '~/py:/site/py', CLASSPATH: '~/jars/*' }
  const found = (script: string, more = {}): readonly string[] => {
    const { roots, paths } = bench.find(`module load x\n${script}`, { ...env, ...more })
    return [...roots, ...paths]
  }
  assert.equal(found('date'), [])
  assert.equal(found('~/python/bin/python'), ['~/.local/lib/python3.11', '~/python', '~/py'])
  assert.equal(found('~/python/bin/python', { PYTHONNOUSERSITE: '1' }), ['~/python', '~/py'])
  assert.equal(found('python'), ['~/.local/lib/python3.11', '~/.local/lib/python3.8', '~/py'])
  assert.match(bench.find('module load x; pip install --user y').obstacles.join(), 'read-only')
  assert.equal(found('perl x.pl'), ['~/perl5'])
  assert.equal(found('nextflow run nf-core/rnaseq'), [
    '~/.nextflow/assets/nf-core/rnaseq',
    '~/jars',
  ])
  const julia = bench.find('julia x.jl')
  assert.equal(
    [julia.roots, julia.variables],
    [['~/.julia'], { JULIA_DEPOT_PATH: '~/.julia-job:~/.julia:' }],
  )
  assert.match(bench.find('export JULIA_DEPOT_PATH=~/.julia; julia').obstacles.join(), 'read-only')
})

test('Julia from juliaup, or with a depot in a conda environment, cannot run at other sites', (ctx) => {
  const bench = softwareBench(ctx, {
    ...condaBase('~/conda'),
    '~/conda/bin/julia': elfSample(),
    '~/conda/share/julia/x': '',
    '~/.juliaup/bin/julia': elfSample(),
    '~/.juliaup/bin/juliaup': elfSample(),
  })
  assert.match(bench.find('~/.juliaup/bin/julia').obstacles.join(), 'juliaup needs to write')
  assert.match(bench.find('. ~/conda/bin/activate; julia').obstacles.join(), '~/conda/share/julia')
  assert.equal(bench.find('~/conda/bin/julia').obstacles, [])
})

test("R is sent with the user's package library for its version, from .Renviron, or from renv", (ctx) => {
  const library = '~/R/x86_64-pc-linux-gnu-library'
  const bench = softwareBench(ctx, {
    '/site/R/bin/Rscript': elfSample(),
    '/site/R/lib/R/library/stats/DESCRIPTION': 'Built: R 4.2.2; x86_64-pc-linux-gnu; date; unix\n',
    [`${library}/4.2/x/DESCRIPTION`]: '',
    [`${library}/3.6/x/DESCRIPTION`]: '',
    '~/rlibs/4.2/x/DESCRIPTION': '',
    '~/job/always.R': 'install.packages("x")\n',
    '~/job/once.R': 'if (!require(x)) {\n  install.packages("x")\n}\n',
  })
  const known = '/site/R/bin/Rscript'
  const unknown = 'module load R; Rscript'
  assert.equal(bench.find(known).roots, ['/site/R', `${library}/4.2`])
  assert.equal(bench.find(unknown).roots, [`${library}/3.6`, `${library}/4.2`])
  assert.match(
    bench.find(`${known} always.R`).obstacles.join(),
    `${library}/4.2, which is read-only`,
  )
  assert.equal(bench.find(`${known} once.R`).obstacles, [])

  bench.add({ '~/.Renviron': 'TOKEN=secret\nR_LIBS_USER="${HOME}/rlibs/%v"\n' })
  const set = bench.find(unknown)
  assert.equal([set.roots, set.variables], [['~/rlibs/4.2'], { R_LIBS_USER: '~/rlibs/%v' }])

  bench.add({
    '~/.cache/renv/x/1/x/DESCRIPTION': '',
    '~/job/renv/library/linux/R-4.2/x86_64/x': '-> ~/.cache/renv/x/1/x',
  })
  const renv = bench.find(unknown)
  assert.equal(
    [renv.roots[0], renv.paths],
    ['~/job/renv/library', ['~/.Renviron', '~/.cache/renv/x/1/x']],
  )
})

test("the scheduler's commands are not software of the job, also outside /usr", (ctx) => {
  const programs = ['/site/slurm/bin/sbatch', '/site/slurm/bin/sacct', '~/bin/tool']
  const bench = softwareBench(ctx, Object.fromEntries(programs.map((one) => [one, '#!/bin/sh\n'])))
  const { paths, roots } = bench.find('tool; sbatch next; sacct', {
    PATH: '/site/slurm/bin:~/bin:/usr/bin',
  })
  assert.equal([...paths, ...roots], ['~/bin/tool'])
})

test('[HOST-12] a job that sets an ACL stays', (ctx) => {
  assert.equal(softwareBench(ctx, {}).find('setfacl -m u:grace:r table').obstacles, [
    'line 1: setfacl names the accounts of this site',
  ])
})
