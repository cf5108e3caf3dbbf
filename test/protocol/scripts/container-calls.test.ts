// Tests the detection of scripts that run Apptainer or Singularity.

import { usableAttributes } from '../../../protocol/rules/jobs/container-program.ts'
import { requirementWithContainers } from '../../../protocol/scripts/container-calls.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { factsWithoutFiles } from '../../../protocol/scripts/script-facts.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('container calls in scripts')

function requirementOf(script: string, options: JobOptions): string | undefined {
  const { containerProgram } = factsWithoutFiles({ script, args: [], options, env: {} })
  return requirementWithContainers(containerProgram, options)
}

t('[DATA-13] a script that runs Apptainer or Singularity requires that program at the host', () => {
  for (const [script, software] of [
    ['apptainer exec tools.sif bwa', 'apptainer'],
    ['srun -n 2 singularity -s exec --nv \\\n  ./tools.sif bwa', 'singularity'],
    ['RUN="apptainer exec"; $RUN tools.sif bwa', 'apptainer'],
    ['echo "$(apptainer run tools.sif)"', 'apptainer'],
  ] as const) {
    assert.equal(requirementOf(script, {}), `"${software}" in software`)
  }
  assert.equal(
    requirementOf('apptainer exec a.sif b', { requirements: 'a || b' }),
    '(a || b) && "apptainer" in software',
  )
})

t(
  '[DATA-13] Apptainer is not required for a commented-out or guarded call, or if the script loads its module',
  () => {
    for (const script of [
      '# apptainer exec tools.sif bwa',
      ': <<OLD\napptainer exec tools.sif bwa\nOLD',
      'echo try apptainer exec tools.sif',
      'module load singularity-ce/4.1\nsingularity exec tools.sif bwa',
      'bin/apptainer exec tools.sif bwa',
      'if command -v apptainer; then apptainer exec tools.sif bwa; else bwa; fi',
    ]) {
      assert.equal(requirementOf(script, {}), undefined, script)
    }
    const [script, requirements] = ['apptainer exec a.sif b', 'software["apptainer"] >= "1.3"']
    assert.equal(requirementOf(script, { place: 'home' }), undefined)
    assert.equal(requirementOf(script, { requirements }), requirements)
  },
)

t('[DATA-13] only a job without a view can run Apptainer at a site whose views are setuid', () => {
  const [plain, offered] = [
    { cores: 1, memory_mib: 1 },
    { software_apptainer: '1.4', os: 'linux' },
  ]
  const [inView, setuid] = [
    { ...plain, seen_at: '/x' },
    { ...offered, no_nested_containers: 'yes' },
  ]
  assert.equal(usableAttributes(offered, inView, false), offered)
  assert.equal(usableAttributes(setuid, plain, false), setuid)
  assert.equal(Object.keys(usableAttributes(setuid, inView, false)), ['os', 'no_nested_containers'])
})
