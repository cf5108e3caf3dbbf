// Tests the sampler of batch jobs with each installed awk, and how its samples are combined with the
// values of the scheduler.

import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  finalMetrics,
  runningMetrics,
  type MetricSources,
} from '../../../../node/scheduler/batch/metrics/combine.ts'
import {
  parseSample,
  sampleFunction,
  type Sample,
} from '../../../../node/scheduler/batch/metrics/sampler.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('metrics of batch tasks')
const mib = 2 ** 20

/** Runs `script` beside an idle task. `at SECONDS` offers a sample, and waits for it. */
async function sampled(ctx: Context, script: string, { awk = 'awk', gpusPerTask = 0 } = {}) {
  const cwd = ctx.tmp()
  symlinkSync(`/usr/bin/${awk}`, join(cwd, 'awk'))
  writeFileSync(join(cwd, 'nvidia-smi'), '#!/bin/sh\necho "$@" >arguments; cat gpus\n', {
    mode: 0o755,
  })
  // Drops the time limit, which a busy machine could exceed.
  writeFileSync(join(cwd, 'timeout'), '#!/bin/sh\nshift 3; exec "$@"\n', { mode: 0o755 })
  const resources = { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 1, gpusPerTask }
  const input = `${sampleFunction(resources)}
    at() { gn_sample $task task $(($1 * 100)); [ -z "$gn_sampler" ] || wait $gn_sampler; }
    sleep 3000 & task=$!
    until grep -q '(sleep) S' /proc/$task/stat; do sleep 0.01; done
    ${script}
    kill $task; wait`
  const env = { PATH: `${cwd}:${process.env['PATH']}` }
  assert.equal((await run(['sh', '-s'], { timeoutMs: 600_000, input, env, cwd })).code, 0)
  const read = (name: string) =>
    existsSync(join(cwd, name)) ? readFileSync(join(cwd, name), 'utf8') : undefined
  return { read, sample: parseSample(read('task.usage') ?? '') }
}

const gpus = (...rows: string[]): string =>
  `printf '${rows.map((row, at) => `${at}, GPU-${at}abc, ${row}, 40960\\n`).join('')}' >gpus`

for (const awk of ['awk', 'mawk', 'busybox'].filter((one) => existsSync(`/usr/bin/${one}`))) {
  t(`${awk} averages the task's own GPUs over time, and reads its cgroup`, async (ctx) => {
    const script = `export CUDA_VISIBLE_DEVICES=0,GPU-2a
      gn_cpu_file=cpu; echo usage_usec 5000000000000 >cpu
      ${gpus('100, 900', '7, 40000', '60, 12000')}; at 10
      ${gpus('0, 5', '7, 40000', '0, 5')}; at 40`
    const { sample, read } = await sampled(ctx, script, { awk, gpusPerTask: 2 })
    assert.equal(sample?.gpu, {
      gpuPercent: 20,
      gpuMemoryBytesPeak: 12_000 * mib,
      gpuMemoryBytesTotal: 40_960 * mib,
    })
    assert.equal([sample?.elapsedMs, sample?.groupCpuMs], [40_000, 5e9])
    assert.ok(sample && sample.memoryBytes > 0 && sample.memoryBytesPeak >= sample.memoryBytes)
    assert.equal(
      read('arguments'),
      '--query-gpu=index,uuid,utilization.gpu,memory.used,memory.total --format=csv,noheader,nounits\n',
    )
  })
}

if (existsSync('/usr/bin/mawk')) {
  t('mawk loses no sample to processes that end while it reads them', async (ctx) => {
    const script = `: >lost; : >churn
      for i in $(seq 10); do while [ -e churn ]; do sleep 0.005; done & done
      for second in $(seq 1000 30 2800); do
        at $second; read -r word elapsed rest <task.usage
        [ "$elapsed" = \${second}00 ] || echo $second >>lost
      done
      rm churn`
    assert.equal((await sampled(ctx, script, { awk: 'mawk' })).read('lost'), '')
  })
}

t('[METRIC-1] GPUs that cannot be identified or measured are unknown', async (ctx) => {
  for (const [script, percent] of [
    [`export CUDA_VISIBLE_DEVICES=3; ${gpus('55, 1')}`, 55],
    [gpus('0, 0'), 0],
    [gpus('55, 1', '66, 1'), undefined],
    [gpus('[N/A], 1'), undefined],
    ['echo No devices were found >gpus', undefined],
  ] as const) {
    const { sample } = await sampled(ctx, `${script}; at 2`, { gpusPerTask: 1 })
    assert.equal([sample?.elapsedMs, sample?.gpu.gpuPercent], [2_000, percent], script)
  }
})

t('a short task is not sampled, and a long one only every 30 seconds', async (ctx) => {
  assert.equal((await sampled(ctx, 'at 1')).read('task.usage'), undefined)
  const { sample, read } = await sampled(ctx, 'at 1000; at 1030; at 1050')
  assert.equal([sample?.elapsedMs, read('arguments')], [1_030_000, undefined])
})

t('the sampler does not write through a link', async (ctx) => {
  const { read } = await sampled(ctx, 'echo kept >other; ln -s other task.usage; at 2')
  assert.equal(read('other'), 'kept\n')
})

const sample: Sample = {
  elapsedMs: 9_000,
  cpuMs: 800,
  groupCpuMs: undefined,
  steps: 'none',
  stepCpuMs: 0,
  memoryBytes: 50,
  memoryBytesPeak: 100,
  gpu: {},
  gpuMs: 0,
}
const running: MetricSources = {
  row: undefined,
  sample,
  cpuMsBefore: 0,
  isMultiNode: false,
  elapsedMs: 10_000,
}
const finished = { ...running, record: { cpuMs: 1_000 } }
const row = { cpuMs: 4_000, memoryBytesPeak: 400 }
const withSteps = { ...sample, steps: 'seen', stepCpuMs: 500 } as const
const both = ['cpu', 'memory']

const cases: [string, Partial<MetricSources>, [number, number?, string[]?]][] = [
  ['no accounting', {}, [1_000, 100]],
  ['accounting', { row }, [4_000, 400]],
  ['accounting that lags', { row: { cpuMs: 1, memoryBytesPeak: 1 } }, [1_000, 100]],
  ['no sample', { sample: undefined }, [1_000]],
  ['an old sample', { elapsedMs: 900_000 }, [1_000, 100, ['memory']]],
  ['no end record', { record: undefined }, [800, 100, ['cpu']]],
  ['an earlier task in its job', { cpuMsBefore: 150 }, [850, 100]],
  ['unknown earlier tasks in its job', { cpuMsBefore: undefined }, [800, 100, ['cpu']]],
  ['job steps', { sample: withSteps }, [1_500, 100, ['cpu']]],
  ['hidden job steps', { sample: { ...sample, steps: 'hidden' } }, [1_000, 100, both]],
  [
    'job steps in a cgroup',
    { sample: withSteps, record: { ...row, hasGroupCpu: true } },
    [4_000, 400],
  ],
  ['several nodes', { isMultiNode: true }, [1_000, 100, both]],
  ['several nodes and accounting', { isMultiNode: true, row }, [4_000, 400, []]],
  [
    'several nodes and accounting of the first',
    { isMultiNode: true, row: { cpuMs: 1_010, memoryBytesPeak: 101 } },
    [1_010, 101, both],
  ],
  [
    'several nodes and sacct',
    { isMultiNode: true, row: { ...row, isScriptMemory: true } },
    [4_000, 400, ['memory']],
  ],
]
for (const [name, sources, [cpu, memory, marked]] of cases) {
  t(`[METRIC-2] a finished task with ${name}`, () => {
    const { cpuMs, memoryBytesPeak, partial } = finalMetrics({ ...finished, ...sources }, false)
    assert.equal([cpuMs, memoryBytesPeak, partial], [cpu, memory, marked])
  })
}

t('a sample is not the peak of a task that ran out of memory', () => {
  assert.equal(finalMetrics(finished, true), { cpuMs: 1_000 })
})

t('the elapsed time of a running task is that of the source of its CPU time', () => {
  assert.equal(runningMetrics(running), {
    cpuMs: 800,
    memoryBytesPeak: 100,
    memoryBytes: 50,
    elapsedMs: 9_000,
  })
  assert.equal(runningMetrics({ ...running, row }), { ...row, memoryBytes: 50, elapsedMs: 10_000 })
  assert.equal(runningMetrics({ ...running, sample: undefined }), undefined)
})
