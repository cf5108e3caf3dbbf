// Tests how the search for a job's software follows conda, mamba and micromamba.

import { assert, suite } from '../../../harness.ts'
import { elfSample } from './elf-sample.ts'
import { condaBase, condaEnvironment, softwareBench } from './software-bench.ts'

const test = suite("detection of a job's conda environments")

const layout = {
  ...condaBase('~/conda'),
  ...condaEnvironment('~/conda/envs/a'),
  ...condaEnvironment('~/conda/envs/b'),
}
const inBase = {
  PATH: '~/conda/bin:~/conda/condabin:/usr/bin:/bin',
  CONDA_PREFIX: '~/conda',
  CONDA_EXE: '~/conda/bin/conda',
}
const inA = {
  ...inBase,
  PATH: '~/conda/envs/a/bin:~/conda/condabin:/usr/bin:/bin',
  CONDA_PREFIX: '~/conda/envs/a',
}
const setup = '. ~/conda/etc/profile.d/conda.sh\n'
const bashrc = `export TOKEN=secret
__conda_setup="$('~/conda/bin/conda' 'shell.bash' 'hook' 2> /dev/null)"
    export PATH="~/conda/bin:$PATH"
TOOLS=$HOME/tools
export PATH=$TOOLS/bin:$HOME/unused/bin:/site/bin:$PATH
`

test('finds the environment and the base installation for each way of activating an environment', (ctx) => {
  const bench = softwareBench(ctx, { ...layout, '~/.bashrc': bashrc })
  const needsSetup = {
    'conda activate a': true,
    'conda activate --stack ~/conda/envs/a': true,
    'source ~/conda/etc/profile.d/conda.sh; conda activate a': false,
    '. $(conda info --base)/etc/profile.d/conda.sh; conda activate a': false,
    'eval "$(conda shell.bash hook)"; conda activate a': false,
    'source ~/.bashrc; conda activate a': false,
    'source activate a': false,
    "source $(conda info --json | awk '/conda_prefix/ { print $2 }')/bin/activate ~/conda/envs/a": false,
    'source ~/conda/bin/activate a': false,
    'conda run --no-capture-output -n a srun python -n x': false,
    'conda run -p ../conda/envs/a python': false,
  }
  for (const [script, needsShellSetup] of Object.entries(needsSetup)) {
    const found = bench.find(script.includes(' run ') ? script : `${script}\npython x.py`, inBase)
    assert.equal(
      [found.roots, found.programs, found.shellSetup, found.needsShellSetup, found.obstacles],
      [['~/conda', '~/conda/envs/a'], ['~/conda/envs/a/bin/python'], setup, needsShellSetup, []],
      script,
    )
  }
  assert.equal(bench.find('\nconda activate a', inBase).installations[0], {
    path: '~/conda',
    kind: 'conda installation',
    omitted: ['pkgs', 'envs', 'conda-bld'],
    isPortable: false,
    origin: { file: '', line: 2 },
  })
})

test('an active environment is always sent, but an active base environment only if the job uses it', (ctx) => {
  const bench = softwareBench(ctx, layout)
  assert.equal(bench.find('date', inA).roots, ['~/conda/envs/a'])
  assert.equal(bench.find('date', inBase).roots, [])
  assert.equal(bench.find('date', inBase).systemPrograms, ['date'])
  assert.equal(bench.find('python x.py', inBase).roots, ['~/conda'])
  assert.equal(bench.find('#!/usr/bin/env python\nprint(1)', inBase).roots, ['~/conda'])
  assert.equal(bench.find('apptainer exec x.sif python x.py', inBase).roots, [])
})

test("a job without the submitter's variables gets its conda and PATH setup from .bashrc, if it needs them", (ctx) => {
  const bench = softwareBench(ctx, {
    ...layout,
    '~/.bashrc': bashrc,
    '~/tools/bin/tool': elfSample(),
    '~/tools/lib/x': '',
    '~/unused/bin/other': elfSample(),
  })
  const idle = bench.find('date', inA, false)
  assert.equal([idle.roots, idle.shellSetup, idle.needsShellSetup], [[], '', false])
  const found = bench.find('python x.py; tool', inA, false)
  assert.equal(found.roots, ['~/conda', '~/tools'])
  assert.equal(found.shellSetup, `${setup}conda activate base\nexport PATH=~/tools/bin:"$PATH"\n`)
  assert.ok(found.needsShellSetup)

  bench.add({ '~/.condarc': 'auto_activate_base: false\n' })
  assert.equal(bench.find('python x.py', inA, false).roots, [])
  bench.add({ '~/.bashrc': `${bashrc}conda activate b\n` })
  const activated = bench.find('python x.py', inA, false)
  assert.equal(activated.roots, ['~/conda', '~/conda/envs/b'])
  assert.equal(activated.shellSetup, `${setup}conda activate ~/conda/envs/b\n`)
})

test("a login shell gets the entries of the user's profile that /etc/profile removes from PATH", (ctx) => {
  const bench = softwareBench(ctx, {
    '~/.profile': 'PATH="$HOME/bin:$PATH"\n',
    '~/bin/tool': '#!/bin/sh\n',
  })
  const pathsOf = (shell: string) => bench.find(`#!${shell}\ntool`, { PATH: '/usr/bin:/bin' }).paths
  for (const shell of ['/bin/bash -l', '/bin/bash -el', '/usr/bin/env -S bash -e --login'])
    assert.equal(pathsOf(shell), ['~/bin/tool'], shell)
  assert.equal(pathsOf('/bin/bash -e'), [])
})

test("environment names resolve in conda's search order, and CONDA_ENVS_PATH replaces conda's config files", (ctx) => {
  const bench = softwareBench(ctx, {
    ...layout,
    ...condaEnvironment('~/.conda/envs/b'),
    ...condaEnvironment('~/.conda/envs/c'),
    ...condaEnvironment('~/big/a'),
    ...condaEnvironment('~/set/a'),
    ...condaEnvironment('~/listed/d'),
    '~/.conda/environments.txt': '~/gone/d\n~/listed/d\n',
  })
  const resolved = (script: string, env = {}): unknown => {
    const { roots, variables } = bench.find(script, { ...inBase, ...env })
    return [...roots.filter((path) => path !== '~/conda'), variables['CONDA_ENVS_PATH']]
  }
  assert.equal(resolved('conda activate b'), ['~/conda/envs/b', undefined])
  assert.equal(resolved('conda activate c'), ['~/.conda/envs/c', undefined])
  assert.equal(resolved('conda activate d'), ['~/listed/d', '~/listed'])
  for (const list of ['\n  - ~/none\n  - "$HOME/big" # c\nx: 1', '\n- ~/big', ' [~/no, ~/big]']) {
    bench.add({ '~/.condarc': `channels:\n  - ~/set\nenvs_dirs:${list}\n` })
    assert.equal(resolved('conda activate a'), ['~/big/a', '~/big'], list)
  }
  assert.equal(resolved('conda activate a', { CONDA_ENVS_PATH: '~/set' }), ['~/set/a', undefined])
  const assigned = 'D=$HOME\nexport CONDA_ENVS_PATH="$D/set"\nconda activate a'
  assert.equal(resolved(assigned), ['~/set/a', undefined])
})

test('micromamba is sent as one file', (ctx) => {
  const bench = softwareBench(ctx, {
    ...condaEnvironment('~/root/envs/m'),
    '~/.local/bin/micromamba': elfSample(),
    '~/.local/lib/other': '',
  })
  const env = { MAMBA_EXE: '~/.local/bin/micromamba', MAMBA_ROOT_PREFIX: '~/root' }
  const found = bench.find('micromamba activate m', env)
  assert.equal([found.roots, found.paths], [['~/root/envs/m'], ['~/.local/bin/micromamba']])
  assert.equal(found.shellSetup, 'eval "$(~/.local/bin/micromamba shell hook --shell bash)"\n')
  assert.equal(found.variables, { MAMBA_ROOT_PREFIX: '~/root' })
})

test('a site-wide conda installation loaded as a module is not sent, unless the script names its path', (ctx) => {
  const bench = softwareBench(ctx, {
    ...condaBase('/site/conda'),
    ...condaEnvironment('/site/conda/envs/shared'),
    ...condaEnvironment('~/.conda/envs/a'),
  })
  const loaded = { PATH: '/site/conda/bin:/usr/bin:/bin', CONDA_EXE: '/site/conda/bin/conda' }
  for (const env of [{}, loaded]) {
    for (const [script, roots] of [
      ['python x.py', []],
      ['source activate shared; python x.py', []],
      ['. $(conda info --base)/etc/profile.d/conda.sh; conda activate a', ['~/.conda/envs/a']],
    ] as const) {
      const found = bench.find(`module load conda\n${script}`, env)
      assert.equal([found.roots, found.obstacles, found.shellSetup], [roots, [], ''], script)
    }
  }
  const script = 'module load gcc\n. /site/conda/etc/profile.d/conda.sh\nconda activate shared'
  assert.equal(
    bench.find(script).installations.map(({ path, isPortable }) => [path, isPortable]),
    [
      ['/site/conda', true],
      ['/site/conda/envs/shared', false],
    ],
  )
})

test('a job cannot run remotely if it activates an unknown environment or installs into an existing one', (ctx) => {
  const bench = softwareBench(ctx, { ...layout, '~/job/env.yml': 'name: new\n' })
  const obstacles = (script: string): readonly string[] => bench.find(script, inBase).obstacles
  assert.equal(obstacles('conda activate c'), ['line 1: the conda environment c was not found'])
  assert.match(obstacles('conda activate $(hostname)').join(), 'not known before the job runs')
  for (const script of [
    'conda activate a; pip install x',
    'conda activate a; python -m pip -q install x',
    'conda activate a; conda install -y x',
    'conda activate a; python -u src/setup.py build install',
    'conda env update -n a',
    'conda create -y -n a python',
    'conda run -n a pip install x',
  ]) {
    assert.equal(obstacles(script), [
      'line 1: the script changes the packages in ~/conda/envs/a, which is read-only at other sites; install them before the job instead',
    ])
  }
  for (const script of [
    'conda create -y -n c python; conda activate c; pip install x; conda install y',
    'conda env create -f env.yml; conda activate new; python -m pip install x',
    'conda create -p ./env; conda activate ./env; pip install x',
    'conda create -n c; conda run -n c pip install x',
    'pip install --target lib x',
  ]) {
    const found = bench.find(script, inBase)
    assert.equal([found.roots, found.obstacles], [['~/conda'], []], script)
  }
})

test("finds the conda that a site's script initializes", (ctx) => {
  const scripts = {
    '/site/setup.sh': '. "/site/conda/etc/profile.d/conda.sh"\nconda activate',
    '/site/conda/setup.sh': 'eval "$($DIR/bin/conda shell.bash hook)"',
  }
  const bench = softwareBench(ctx, {
    ...condaBase('/site/conda'),
    ...condaEnvironment('~/.conda/envs/a'),
    ...scripts,
  })
  for (const path of Object.keys(scripts)) {
    const { roots, obstacles } = bench.find(`source ${path}\nconda activate a`)
    assert.equal([roots, obstacles], [['/site/conda', '~/.conda/envs/a'], []], path)
  }
})
