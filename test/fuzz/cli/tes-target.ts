// Fuzzes the task documents that `gridnode tes` receives.

import { hasCode } from '../../../cli/base/failure.ts'
import { readTask } from '../../../cli/tes/task-document.ts'
import { taskLayout } from '../../../cli/tes/task-layout.ts'
import { taskOptions, withSupportedResources } from '../../../cli/tes/task-options.ts'
import { taskScript } from '../../../cli/tes/task-script.ts'
import { pathErrorOf } from '../../../protocol/rules/jobs/manifest.ts'
import { isMountPoint } from '../../../protocol/rules/jobs/roots.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const sample = {
  name: 'align',
  inputs: [
    { path: '/data/in', content: 'text' },
    { path: '/tmp/reads', url: 's3://lab/reads', type: 'DIRECTORY' },
  ],
  outputs: [{ path: '/work/**/[[:alpha:]]\\?*.{bam,bai}', path_prefix: '/work', url: '/results' }],
  resources: { ram_gb: 0.5, zones: ['a.example'], backend_parameters: { walltime: '2h' } },
  executors: [{ image: 'bwa', command: ['bwa'], stdout: '/logs/out', env: { A: 'b' } }],
  volumes: ['/vol/a/'],
  tags: { parent: null },
}

export const tesTarget: Target = {
  name: 'TES tasks',
  cost: 2,
  seeds: () => [JSON.stringify(sample)],
  check(input) {
    try {
      const { task } = withSupportedResources(readTask(input))
      const layout = taskLayout(task)
      taskOptions(task, [])
      requireThat(layout.roots.every(isMountPoint), 'valid roots')
      requireThat(!layout.inputs.some(pathErrorOf), 'valid names of inputs')
      requireThat(!taskScript(task, layout).includes('\0'), 'a script without NUL')
    } catch (error) {
      if (!hasCode(error, 'usage')) throw error
    }
  },
}
