// Runs the crash drills on a real Kubernetes cluster, and the failures that only Kubernetes has: a
// kubelet that restarts, an eviction, the OOM killer and an image that cannot be pulled.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Driver, Submission } from '../../node/scheduler/driver.ts'
import { kubernetesDriver } from '../../node/scheduler/kubernetes/driver.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { drillTests, type Drill } from '../real/drills.ts'
import { namespace, startKubernetes, type KubernetesCluster } from '../real/kubernetes/cluster.ts'
import { prepare, type KubernetesRig } from '../real/kubernetes/rig.ts'
import { all, allEnded, letGo, make, never, untilLetGo } from '../suites/driver-rig.ts'

const t = suite('Kubernetes failure drills')
let cluster: KubernetesCluster

t.before(async (ctx) => {
  cluster = await startKubernetes(ctx, { cores: 8 })
})
t.after.each(() => cluster.clear())

drillTests(t, (ctx): Drill => {
  const { bench, config } = prepare(ctx, cluster, { graceSeconds: 1 })
  return {
    bench,
    submitProgram: 'submit',
    queryProgram: 'query',
    tasksMany: 40,
    order: (submission) => ({ kind: 'kubernetes', config, submission }),
    driver: (changes = {}) => kubernetesDriver({ ...config, ...changes }),
    killScheduler: () => cluster.kill('apiServer'),
    startScheduler: () => cluster.start('apiServer'),
  }
})

async function open(ctx: Context): Promise<[KubernetesRig, Driver]> {
  const rig = prepare(ctx, cluster, { startTimeoutMs: 1_000 })
  const driver = await rig.open()
  ctx.after(() => driver.stop())
  return [rig, driver]
}

async function outcomes(rig: KubernetesRig, driver: Driver, one: Submission): Promise<string[]> {
  return (await allEnded(rig, driver, one)).map(({ how, exitCode }) => `${how} ${exitCode}`)
}

t(
  'tasks that end, keep running or are submitted during a kubelet outage run only once',
  async (ctx) => {
    const [rig, driver] = await open(ctx)
    const script = `echo once; ${untilLetGo(driver)}; exit 5`
    const [ending, running, late] = [make(rig, script), make(rig, script), make(rig, script)]
    for (const one of [ending, running]) {
      assert.accepted(await driver.submit(one, never))
      await eventually(() => rig.output(one, 0).stdout !== '')
    }
    await cluster.kill('kubelet')
    letGo(ending)
    await eventually(() =>
      existsSync(join(ending.tasks[0]!.directory, '.gridnode', `${ending.tag}.end`)),
    )
    assert.accepted(await driver.submit(late, never))
    await all(rig, driver, late, ({ kind }) => kind === 'queued')
    await cluster.start('kubelet')
    for (const one of [running, late]) await all(rig, driver, one, ({ kind }) => kind === 'running')
    for (const one of [ending, running, late]) {
      letGo(one)
      assert.equal(await outcomes(rig, driver, one), ['exited 5'])
      assert.equal(rig.output(one, 0).stdout, 'once\n')
    }
  },
)

t(
  'a task whose pod is evicted is reported as lost, and Kubernetes does not rerun it',
  async (ctx) => {
    const [rig, driver] = await open(ctx)
    const submission = make(rig, 'echo once; sleep 8000')
    assert.accepted(await driver.submit(submission, never))
    await eventually(() => rig.output(submission, 0).stdout !== '')
    const name = await cluster.kubectl([
      'get',
      'pods',
      '--output=jsonpath={.items[0].metadata.name}',
    ])
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } }
    const url = `/api/v1/namespaces/${namespace}/pods/${name}/eviction`
    await cluster.kubectl(['create', `--raw=${url}`, '--filename=-'], JSON.stringify(eviction))
    const [ended] = await allEnded(rig, driver, submission)
    assert.equal(ended?.how, 'lost')
    await cluster.kubectl(['wait', 'jobs', '--all', '--for=condition=Failed', '--timeout=600s'])
    assert.equal(rig.output(submission, 0).stdout, 'once\n')
  },
)

t('a task that exceeds its memory is distinguished from one that is killed', async (ctx) => {
  const [rig, driver] = await open(ctx)
  const script =
    '[ $GRIDNODE_TASK_ID = 0 ] || kill -9 $$; exec dd if=/dev/zero of=/dev/null bs=512M count=1'
  const submission = make(rig, script, { taskIndexes: [0, 1] })
  assert.accepted(await driver.submit(submission, never))
  assert.equal(await outcomes(rig, driver, submission), ['memory 137', 'exited 137'])
})

t('a task whose image cannot be pulled is reported as lost, with the reason', async (ctx) => {
  const [rig, driver] = await open(ctx)
  // Nothing listens on this port in the cluster's network namespace.
  const imageReference = `127.0.0.1:1/missing@sha256:${'0'.repeat(64)}`
  const submission = { ...make(rig, 'true'), imageReference }
  assert.accepted(await driver.submit(submission, never))
  const [ended] = await allEnded(rig, driver, submission)
  assert.equal([ended?.how, ended?.exitCode], ['lost', -1])
  assert.match(ended?.words ?? '', /pull/i)
  await eventually(async () => (await cluster.kubectl(['get', 'pods', '--output=name'])) === '')
})
