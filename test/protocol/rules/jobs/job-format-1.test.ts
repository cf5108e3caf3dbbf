// Tests the conversion of signed jobs of format 1. Version 0.7.0 has signed the sample.

import { readFileSync } from 'node:fs'
import { shaped, unshape } from '../../../../protocol/base/shape.ts'
import { factsOf } from '../../../../protocol/rules/jobs/job-facts.ts'
import { fromFormat1 } from '../../../../protocol/rules/jobs/job-format-1.ts'
import { decodeVariables } from '../../../../protocol/rules/jobs/job-variables.ts'
import { jobDocumentShape, readJob } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('signed jobs of format 1')
const note = readFileSync(new URL('../../../fixtures/job-format-1.note', import.meta.url), 'utf8')

t('every fact becomes a field, and the signature still covers the original', () => {
  const { document } = assert.accepted(readJob(note))
  assert.accepted(shaped(jobDocumentShape, unshape(document)))
  assert.refused(readJob(note.replace('umask=022', 'umask=000')), 'bad_signature')
  assert.equal(factsOf(document), {
    slots: [
      { nodes: 2, processes: 4 },
      { nodes: 1, processes: 1 },
    ],
    implied_tasks: 1,
    signal: { name: 'USR1', seconds: 60, to_script: 1 },
    process: {
      umask: '077',
      joins_streams: 1,
      limits: [
        { name: 'CORE', value: '0', quiet: 1 },
        { name: 'STACK', value: 'unlimited', quiet: 0 },
      ],
    },
    gateway: 'gw.example',
    redirections: [{ mode: 'append', pattern: "it's.csv" }],
    check: ['home', 'waits'],
    replaceable_inputs: ['a', 'b c'],
    array_task: '31_1',
    pbs_job_id: '7',
    pbs_server: 'head',
    slurm_paths: { command: '/p/job.sh', directory: '/p', out: 'o', error: 'e' },
    additions: [
      { name: 'DISK', kind: 'scratch', value: '0' },
      { name: 'OMP_NUM_THREADS', kind: 'task_cpus', value: '1' },
    ],
    site_layers: { positions: [0, 2], bytes: 900 },
    home_login: [{ name: 'MODULEPATH', value: '/m' }],
    module_steps: [
      { action: 'load', argument: 'gcc', loads: ['gcc/9', 'gmp/6'] },
      { action: 'purge', argument: '', loads: [] },
    ],
    groups: ['staff', 'lab a'],
    owner_ids: { uid: 1_000, gid: 100 },
    logical_directory: '/home/ada/p',
  })
  assert.equal(document.requirements, '(arch == "x86_64") && gpu_model == "a100"')
  assert.equal(document.platform, {
    libc: '2.28',
    cpu_features: ['avx2|sve'],
    modules: ['gcc/9'],
    shell_modules: ['R/4'],
    full_names: 1,
    home_cpu: ['fma'],
    node_selectors: [{ kind: 'select', value: 'a && b' }],
  })
  const { named, inherited } = decodeVariables(document)
  assert.equal([...named.keys()], ['SLURM_NTASKS', 'N', 'GRIDNODE_SLURM_JOB_ID'])
  assert.equal(Object.fromEntries(inherited), {
    LOADEDMODULES: 'R/4',
    'BASH_FUNC_f%%': '() { echo é; }',
  })
})

t(
  "without a list of named variables, those before the submission directory are the shell's",
  () => {
    const inheritedOf = (names: string, script = ''): string[] => {
      const environment = names.split(' ').map((name) => ({ name, value: '' }))
      const job = fromFormat1({ environment, dialect: 'slurm', script, requirements: '' })
      return [...decodeVariables(job).inherited.keys()]
    }
    assert.equal(inheritedOf('SLURM_NTASKS PATH A SLURM_SUBMIT_DIR B'), ['PATH', 'A'])
    assert.equal(inheritedOf('PATH A', '#!/bin/sh\n#SBATCH --export=ALL\n'), ['PATH', 'A'])
    assert.equal(inheritedOf('PATH A', '#!/bin/sh\n#$ -cwd -V\n'), ['PATH', 'A'])
    assert.equal(inheritedOf('PATH A'), [])
  },
)

t('a malformed fact is ignored', () => {
  for (const [name, value] of [
    ['GRIDNODE_MORE_0', '['],
    ['GRIDNODE_MORE_0', '[null,["-i","x"],["a=b","x"],["A","\\u0000"],["B",1]]'],
    ['GRIDNODE_IDS', '9001:$(id -g)'],
    ['GRIDNODE_SIGNAL', 'B:$(id)@1'],
    ['GRIDNODE_SLOTS', "1x1'"],
    ['GRIDNODE_SLURM_PATHS', '{"command":1.5}'],
    ['GRIDNODE_REDIRECTIONS', '>> "a"'],
  ] as const) {
    const job = { environment: [], script: '', requirements: '' }
    assert.equal(fromFormat1({ ...job, environment: [{ name, value }] }), job, name)
  }
})
