// Tests the precedence of the submitter's variables and the host's, and what a login shell
// provides.

import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { loginEnvironment } from '../../../node/host/environment/login-environment.ts'
import { isBareCommand, scriptFiles } from '../../../node/host/environment/script-setup.ts'
import {
  taskEnvironmentOf,
  type TaskEnvironment,
} from '../../../node/host/environment/task-environment.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { encodeVariables } from '../../../protocol/rules/jobs/job-variables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('environment of a task')
const mapOf = (values: Readonly<Record<string, string>>) => new Map(Object.entries(values))

const login = mapOf({
  PATH: '/host/bin:/usr/bin',
  MODULEPATH: '/host/modules',
  SCRATCH: '/host/scratch',
  WORK: '/host/w',
  LICENSE: 'host',
  OMP_NUM_THREADS: '1',
  CUDA_VISIBLE_DEVICES: '',
})
const inherited = mapOf({
  PATH: '/scratch/ada/p/.venv/bin:/apps/bin:/usr/bin',
  MODULEPATH: '/apps/modules',
  SCRATCH: '/scratch/ada',
  WORK: '/w',
  VIRTUAL_ENV: '/scratch/ada/p/.venv',
  CONDA_PREFIX: '/conda',
  LD_LIBRARY_PATH: '/apps/lib',
  CUDA_VISIBLE_DEVICES: '0,1',
  OMP_NUM_THREADS: '8',
  SEED: '7',
  BASH_ENV: '/apps/i',
  LOADEDMODULES: 'bwa/1:gcc/9',
})
const named = mapOf({ LICENSE: 'mine', ROCR_VISIBLE_DEVICES: '3' })

const merged = (isHome: boolean, script = '') =>
  taskEnvironmentOf(
    {
      environment: encodeVariables({ named, inherited }),
      dialect: 'slurm',
      script,
      seen_at: '/scratch/ada/p',
    },
    { login, isHome, isSandboxed: false },
  )

t("[SOFT-7] a task with its home's software drops the module system of the host's profile", () => {
  const env = { BASH_ENV: '/host/init', MODULEPATH: '/home/modules' }
  const environment = taskEnvironmentOf(
    {
      environment: [],
      home_login: [{ name: 'MODULEPATH', value: '/home/modules' }],
      dialect: 'slurm',
      script: '',
    },
    { login: mapOf(env), isHome: false, isSandboxed: false },
  )
  const setup = scriptFiles('#!/bin/sh\nexec "$@"\n', environment).get('script')!
  const args = ['-c', setup, 'sh', 'printenv', ...Object.keys(env)]
  assert.equal(spawnSync('/bin/sh', args, { env, encoding: 'utf8' }).stdout, '/home/modules\n')
})

t(
  "[VAR-7] at another site, the host's login provides only the software and what the submitter lacks",
  () => {
    const { variables, defaults, fallbacks, modules } = merged(false)
    assert.equal(Object.fromEntries(variables), {
      PATH: '/scratch/ada/p/.venv/bin:/host/bin:/usr/bin',
      MODULEPATH: '/host/modules',
      SCRATCH: '/host/scratch',
      WORK: '/w',
      LICENSE: 'mine',
      OMP_NUM_THREADS: '8',
      SEED: '7',
      VIRTUAL_ENV: '/scratch/ada/p/.venv',
    })
    assert.equal([[...defaults], modules], [[['ROCR_VISIBLE_DEVICES', '3']], ['bwa/1', 'gcc/9']])
    assert.equal(
      [...fallbacks],
      [
        ['PATH', ['/apps/bin']],
        ['LD_LIBRARY_PATH', ['/apps/lib']],
      ],
    )
  },
)

t(
  "[VAR-7] a variable that the script uses to cd to its submit directory retains the submitter's value",
  () => {
    assert.equal(merged(false, 'cd "${SCRATCH}/p"').variables.get('SCRATCH'), '/scratch/ada')
  },
)

t(
  "[VAR-7] at its home, a job inherits all the submitter's variables except those the scheduler sets",
  () => {
    const { CUDA_VISIBLE_DEVICES: _gpus, ...expected } = Object.fromEntries(inherited)
    assert.equal(Object.fromEntries(merged(true).variables), { ...expected, LICENSE: 'mine' })
  },
)

t(
  "[VAR-7] a GPU variable that the scheduler sets overrides the user's explicit value, with a warning",
  (ctx) => {
    const cwd = ctx.tmp()
    mkdirSync(join(cwd, '.gridnode'))
    const script = '#!/bin/sh\necho "$ROCR_VISIBLE_DEVICES"\n'
    for (const [name, text] of scriptFiles(script, merged(true))) {
      writeFileSync(join(cwd, '.gridnode', name), text, { mode: 0o700 })
    }
    const printed = (env: Readonly<Record<string, string>>): string[] => {
      const { stdout, stderr } = spawnSync('.gridnode/script', { cwd, env, encoding: 'utf8' })
      return [stdout, stderr]
    }
    assert.equal(printed({}), ['3\n', ''])
    assert.equal(printed({ ROCR_VISIBLE_DEVICES: '1' }), [
      '1\n',
      'gridnode: ROCR_VISIBLE_DEVICES keeps the value of the allocation: 1\n',
    ])
  },
)

t("[VAR-7] a checked task keeps the submitter's scratch directory and parameters", () => {
  const valuesOf = (values: Record<string, string>) => {
    const environment = encodeVariables({ named: new Map(), inherited: mapOf(values) })
    const host = { login, isHome: false, isSandboxed: true }
    const { variables, scratch } = taskEnvironmentOf({ environment, script: '', check: [] }, host)
    return [...['SCRATCH', 'ENV', 'FPATH'].map((name) => variables.get(name)), ...scratch]
  }
  const own = { SCRATCH: '/scratch/ada', ENV: 'prod', FPATH: '/data/run7.csv' }
  assert.equal(valuesOf(own), Object.values(own))
  assert.equal(valuesOf({}), [undefined, undefined, undefined])
  const ofModules = { ...own, MODULESHOME: '/lmod', FPATH: '/lmod/init/ksh_funcs' }
  assert.equal(valuesOf(ofModules), ['/scratch/ada', 'prod', undefined])
})

function outputOf(cwd: string, script: string, environment: TaskEnvironment): string {
  mkdirSync(join(cwd, '.gridnode'), { recursive: true })
  for (const [name, text] of scriptFiles(script, environment))
    writeFileSync(join(cwd, '.gridnode', name), text, { mode: 0o700 })
  const env = { ...Object.fromEntries(environment.variables), HOME: cwd, PATH: '/usr/bin:/bin' }
  const { stdout, stderr } = spawnSync('.gridnode/script', {
    cwd,
    env,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  return (stdout + stderr).replaceAll(cwd, '.')
}

t("[VAR-7] variables that lead to the job's files survive a login shell's profile", (ctx) => {
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, '.profile'), 'export SCRATCH=/host LICENSE=host; readonly WORK=/w\n')
  const printed = (shell: string, values: Record<string, string>): string => {
    const environment = encodeVariables({ named: mapOf(values), inherited: new Map() })
    const job = { environment, script: '', seen_at: '/scratch/ada/p' }
    const script = `#!/bin/${shell} -el\necho $SCRATCH $LICENSE $WORK\n`
    return outputOf(
      cwd,
      script,
      taskEnvironmentOf(job, { login, isHome: false, isSandboxed: true }),
    )
  }
  for (const shell of ['bash', 'sh']) {
    const values = { SCRATCH: '/scratch/ada', WORK: '/scratch', LICENSE: 'mine' }
    assert.equal(printed(shell, values), '/scratch/ada mine /w\n')
    assert.equal(printed(shell, {}), './.gridnode/tmp host /w\n')
  }
  const sourcing = '#!/bin/sh\n. /etc/profile\ncat <<E\n. /etc/profile\nE\n'
  const text = scriptFiles(sourcing, merged(false, 'cd $SCRATCH/p')).get('job-script')!
  assert.match(text, /profile; .*export SCRATCH='?\/scratch\/ada.*\ncat <<E\n\. \/etc\/profile\nE/)
})

t('[VAR-8] a bash helper of an sh script has module', (ctx) => {
  const cwd = ctx.tmp()
  mkdirSync(join(cwd, 'init'))
  writeFileSync(join(cwd, 'init/bash'), 'bash -c ": $UNSET"; module() { echo "$@"; }\n')
  writeFileSync(join(cwd, 'helper'), 'module load gcc\n')
  const host = { login: mapOf({ MODULESHOME: cwd }), isHome: false, isSandboxed: false }
  const environment = taskEnvironmentOf({ environment: [], script: '' }, host)
  assert.equal(outputOf(cwd, '#!/bin/sh\nbash -ue helper\n', environment), 'load gcc\n')
})

t('[VAR-7] a checked job keeps the variables of a module that the host cannot load', (ctx) => {
  const cwd = ctx.tmp()
  const load = 'module() { [ $2 != b/1 ] || export EBROOTB=/host/b1 LOADEDMODULES=b/1; }\n'
  writeFileSync(join(cwd, 'init'), load)
  const variablesAt = (site: string, versions: Record<string, number>) =>
    Object.entries(versions).flatMap(([name, version]): [string, string][] => [
      [`EBROOT${name}`, `/${site}/${name.toLowerCase()}${version}`],
      [`EBVERSION${name}`, String(version)],
    ])
  const inherited = new Map(variablesAt('home', { A: 1, B: 1, C: 1, D: 1 }))
  inherited.set('LOADEDMODULES', 'a/1:b/1:c/1:d/1')
  const login = new Map(variablesAt('host', { C: 1, D: 2 })).set('BASH_ENV', `${cwd}/init`)
  const environment = taskEnvironmentOf(
    { environment: encodeVariables({ named: new Map(), inherited }), script: '', check: [] },
    { login: login.set('LOADEDMODULES', 'c/1:d/2'), isHome: false, isSandboxed: false },
  )
  const printed = outputOf(
    cwd,
    '#!/bin/sh\necho $EBROOTA $EBROOTB $EBROOTC $EBROOTD\n',
    environment,
  )
  assert.equal(printed.split('\n')[0], '/home/a1 /host/b1 /host/c1 /home/d1')
})

t("[HOST-14] a task's own commands precede those of modules, also through a link", (ctx) => {
  const cwd = ctx.tmp()
  spawnSync('ln', ['-s', '.', 'link'], { cwd })
  writeFileSync(join(cwd, 'init'), 'module() { PATH=/module:$PATH LOADEDMODULES=$2; }\n')
  const host = { login: new Map(), isHome: false, isSandboxed: false }
  const environment = {
    ...taskEnvironmentOf({ environment: [], script: '' }, host),
    logicalDirectory: `${cwd}/link`,
    variables: mapOf({ BASH_ENV: `${cwd}/init` }),
    additions: { setup: ['PATH=$PWD/.gridnode/bin:$PATH'], directories: new Map() },
    modules: ['mpi'],
  } as unknown as TaskEnvironment
  const printed = outputOf(cwd, '#!/bin/sh\necho $PWD $PATH\n', environment)
  assert.match(printed, /^\.\/link \.\/\.gridnode\/bin:\/module:/)
})

t('a command runs without a wrapper script only if it needs no environment setup', () => {
  const job = { script: '#!/bin/sh\nexec "$@"\n', args: ['true'], environment: [] }
  const plain = taskEnvironmentOf(job, { login: new Map(), isHome: false, isSandboxed: false })
  const isBare = (more: Partial<JobDocument>, environment = plain): boolean =>
    isBareCommand({ ...job, ...more } as JobDocument, environment)
  assert.equal(
    [
      isBare({}),
      isBare({ script: '#!/bin/sh\ntrue\n' }),
      isBare({ dialect: 'slurm' }),
      isBare({}, { ...plain, scratch: ['SCRATCH'] }),
      isBare({}, { ...plain, special: mapOf({ 'a.b': '1' }) }),
    ],
    [true, false, false, false, false],
  )
})

t(
  "a task inherits no secrets from the host's login environment, and in a sandbox only site-wide variables",
  async (ctx) => {
    const home = ctx.tmp()
    writeFileSync(
      join(home, '.bash_profile'),
      `echo welcome; module() { :; }; export -f module
export MODULEPATH='/opt/a b' MY_SECRET=no EDITOR=ed PATH=/opt/bin:$PATH\n`,
    )
    const base = { HOME: home, PATH: '/daemon:/usr/bin:/bin' }
    for (const isSandboxed of [false, true]) {
      const found = await loginEnvironment({ isSandboxed, base })
      assert.equal(
        ['MODULEPATH', 'MY_SECRET', 'EDITOR', 'HOME'].map((name) => found.get(name)),
        ['/opt/a b', undefined, isSandboxed ? undefined : 'ed', undefined],
      )
      assert.ok(found.has('BASH_FUNC_module%%'), 'the function')
      assert.match(found.get('PATH') ?? '', /^\/opt\/bin:(.*:)?\/daemon:\/usr\/bin:/)
    }
    const without = await loginEnvironment({ isSandboxed: false, base: { PATH: '/nowhere' } })
    assert.equal([...without], [['PATH', '/nowhere']])
  },
)

t(
  "[IMAGE-5] a task in an image inherits no software paths or modules of the host or submitter's site",
  () => {
    const sizes = { common_bytes: 0, task_bytes_max: 0, source_bytes: 0 }
    const image = { name: 'tiny', archs: [] }
    const job = {
      environment: encodeVariables({ named, inherited }),
      dialect: 'slurm',
      script: '',
      seen_at: '/scratch/ada/p',
      data: { list: sha256Hex(''), ...sizes, origins: [], datasets: [], image },
    } as const
    for (const isHome of [true, false]) {
      const environment = taskEnvironmentOf(job, { login, isHome, isSandboxed: false })
      assert.equal(Object.fromEntries(environment.variables), {
        WORK: '/w',
        VIRTUAL_ENV: '/scratch/ada/p/.venv',
        OMP_NUM_THREADS: '8',
        SEED: '7',
        LICENSE: 'mine',
      })
      assert.equal([...environment.fallbacks], [['PATH', ['/scratch/ada/p/.venv/bin']]])
      assert.equal(environment.modules, [])
      assert.ok(!scriptFiles('', environment).get('script')!.includes('/usr/bin/env'))
    }
  },
)
