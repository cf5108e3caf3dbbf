// Tests the names of a forwarded job's output files.

import { spawn } from 'node:child_process'
import { mkdirSync, openSync, closeSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  arrayOutputs,
  outputPattern,
  removeUnusedFiles,
} from '../../../../cli/agent/overflow/output-files.ts'
import { withArrayOutputs } from '../../../../cli/submit/share/array-outputs.ts'
import { emptyFields } from '../../../../node/overflow/slurm-job.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('output files of forwarded jobs')

t('[FORWARD-12] only %N is left for the site, and other names are those of the proxy', () => {
  const patternsOf = (STDOUT: string, STDERR: string): string[] => {
    const own = { STDOUT, STDERR, WorkDir: '/job', JobID: '9', ArrayJobID: '7', ArrayTaskID: '2' }
    const job = { fields: { ...emptyFields, ...own }, minutes: 1 }
    const launch = { directory: '/job', files: { stdout: '/job/out', stderr: '/logs/err' } }
    return (['stdout', 'stderr'] as const).map((one) => outputPattern(job, launch as never, one))
  }
  assert.equal(patternsOf('%A_%a-%j.%N', ''), ['7_2-9.%N', '7_2-9.%N'])
  assert.equal(patternsOf('%j', '/logs/%N/%n'), ['out', '/logs/%N/0'])
  assert.equal(patternsOf('%%N', '\\%N'), ['out', '/logs/err'])
})

function jobWith(STDOUT: string, { WorkDir = '/job', ArrayTaskID = '2', STDERR = '' } = {}) {
  const ids = { JobID: '79', ArrayJobID: ArrayTaskID === '' ? '79' : '77', ArrayTaskID }
  return { fields: { ...emptyFields, ...ids, STDOUT, STDERR, WorkDir, Name: 'a+b' }, minutes: 1 }
}

t(
  '[FORWARD-12] an empty file of the proxy machine remains if another job may have it open',
  (ctx) => {
    const directory = ctx.tmp()
    const [path, scriptPath] = [join(directory, 'log'), join(directory, 'script')]
    writeFileSync(scriptPath, '')
    const isRemoved = (pattern: string, ArrayTaskID = '2', text = ''): boolean => {
      writeFileSync(path, text)
      const file = openSync(path, 'a')
      const child = spawn('cat', { stdio: ['pipe', file, file, file, file, file, file, file] })
      const proxy = { path: directory, pid: child.pid!, scriptPath }
      removeUnusedFiles(jobWith(pattern, { ArrayTaskID }), proxy as never)
      child.kill()
      closeSync(file)
      return !readdirSync(directory).includes('log')
    }
    const patterns = [
      '%j.%N',
      '%A_%a.%N',
      '%N/%4J',
      '%N',
      '%x.%N',
      '%A.%N',
      '%a.%N',
      '%%j.%N',
      '%j',
    ]
    assert.equal(
      patterns.filter((one) => isRemoved(one)),
      ['%j.%N', '%A_%a.%N', '%N/%4J'],
    )
    assert.equal(
      [isRemoved('%A.%N', ''), isRemoved('%a.%N', ''), isRemoved('%j.%N', '', 'text')],
      [true, false, false],
    )
  },
)

t(
  "[FORWARD-13] the outputs of an array's tasks are known by its ID, and not by a job ID",
  (ctx) => {
    const WorkDir = ctx.tmp()
    mkdirSync(join(WorkDir, 'real'))
    symlinkSync('real', join(WorkDir, 'logs'))
    const outputs = (STDOUT: string, STDERR: string, names: string): string => {
      const env = arrayOutputs(jobWith(STDOUT, { WorkDir, STDERR }))
      const isResult = withArrayOutputs(() => false, { env })
      return names
        .split(' ')
        .filter((name) => isResult(join(WorkDir, name)))
        .join(' ')
    }
    assert.equal(
      [
        outputs(
          '',
          '',
          'slurm-77_1.out slurm-76_1.out slurm-177_1.out slurm-77_1xout a/slurm-77_1.out',
        ),
        outputs(
          'logs/%x.%j',
          '%6A-%3a.%N',
          'real/a+b.76 real/a+b.77 real/a+b.100 real/aab.80 000077-001.n1',
        ),
        outputs('out.%a', 'all.%A', 'out.1 all.77'),
        outputs('logs/%x.%A_%a', '', 'real/a+b.77_3 real/aab.77_3 real/a+b.78_3'),
      ],
      ['slurm-77_1.out', '000077-001.n1', '', 'real/a+b.77_3'],
    )
  },
)
