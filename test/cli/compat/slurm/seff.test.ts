// Tests the usage that `seff` and `sacct` print.

import { assert, suite } from '../../../harness.ts'
import { call } from '../batch/rows.ts'

const t = suite('seff')

t('prints the efficiency of a finished job', async (ctx) => {
  assert.equal(await call(ctx, 'slurm/seff', ['1003']), {
    code: 0,
    err: '',
    out: `Job ID: 1003
Cluster: gridnode
User/Group: alice/alice
State: COMPLETED (exit code 0)
Nodes: 1
Cores per node: 2
CPU Utilized: 00:01:01
CPU Efficiency: 43.74% of 00:02:20 core-walltime
Job Wall-clock time: 00:01:10
Memory Utilized: 3.00 MB
Memory Efficiency: 0.59% of 512.00 MB (512.00 MB/node)
`,
  })
})

t('uses the live sample of a running array task', async (ctx) => {
  const tasks = [3, 2].map((task) => ({ task, cpuMs: task * 10_000, elapsedMs: 20_000 }))
  const routes = { 'GET /v1/jobs/0000000003ef/metrics': { json: { tasks } } }
  const { out } = await call(ctx, 'slurm/seff', ['1007_2'], routes)
  assert.match(out, /Array Job ID: 1007_2\n[^]*State: RUNNING\n[^]*50\.00% of 00:00:40[^]*WARNING/)
})

t('reports pending, unmeasured and unknown jobs, and a missing id', async (ctx) => {
  const seff = (...args: string[]) => call(ctx, 'slurm/seff', args)
  assert.match((await seff('1001')).out, 'not available for jobs in the PENDING state')
  assert.match((await seff('1004')).out, /FAILED \(exit code 7\)[^]*CPU Efficiency: N\/A/)
  assert.equal(await seff('999'), { code: 2, out: '', err: 'Job not found.\n' })
  assert.equal((await seff()).code, 1)
})

t('sacct --long includes the usage', async (ctx) => {
  const { out } = await call(ctx, 'slurm/sacct', ['-nPl', '-j', '1003'])
  assert.match(out, /\|3072K\|+01:01\.230\|.*\|cpu=00:01:01,mem=3072K\|+\n$/)
})
