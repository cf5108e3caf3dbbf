// Checks on a real cluster what docs/deploy/kubernetes permits: to the daemon's service account, and
// to a job.

import { statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Driver, Submission } from '../../node/scheduler/driver.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import {
  gpuResource,
  manifestDirectory,
  startKubernetes,
  type KubernetesCluster,
} from '../real/kubernetes/cluster.ts'
import { images } from '../real/kubernetes/images.ts'
import { prepare, type KubernetesRig } from '../real/kubernetes/rig.ts'
import { all, allEnded, letGo, make, never, untilLetGo } from '../suites/driver-rig.ts'

const t = suite('kubernetes manifests')
let cluster: KubernetesCluster

t.before(async (ctx) => {
  // More than quota.yaml allows.
  cluster = await startKubernetes(ctx, { cores: 72, gpus: 2 })
})
t.after.each(() => cluster.clear())

function asDaemon(args: readonly string[], input?: string): Promise<string> {
  return cluster.kubectl([`--kubeconfig=${cluster.kubeconfig}`, ...args], input)
}

async function open(ctx: Context, image: string = images.debian): Promise<[KubernetesRig, Driver]> {
  const rig = prepare(ctx, cluster, { image })
  const driver = await rig.open()
  ctx.after(() => driver.stop())
  return [rig, driver]
}

/** What the service account may do in a namespace, beyond what every service account may. */
async function permissions(namespace: string): Promise<string[]> {
  const list = ['auth', 'can-i', '--list', '--no-headers', `--namespace=${namespace}`]
  const lines = (text: string): string[] =>
    text.split('\n').map((line) => line.replaceAll(/(\s|\[\])+/g, ' ').trim())
  const common = lines(await cluster.kubectl([...list, '--as=system:serviceaccount:other:other']))
  return lines(await asDaemon(list))
    .filter((line) => !common.includes(line))
    .toSorted()
}

t('the service account has the listed permissions and no others', async () => {
  assert.equal(statSync(cluster.kubeconfig).mode & 0o777, 0o600)
  assert.equal(await permissions('gridnode-jobs'), [
    'events [list]',
    'jobs.batch [create get list delete]',
    'nodes [list]',
    'persistentvolumeclaims [get]',
    'pods [get list delete]',
    'pods/exec [create get]',
    'resourcequotas [list]',
  ])
  assert.equal(await permissions('default'), ['nodes [list]'])
  for (const command of [
    'get secrets',
    'get pods --all-namespaces',
    `run direct --image=${images.busybox}`,
    `create job elsewhere --namespace=default --image=${images.busybox}`,
    'label namespace gridnode-jobs pod-security.kubernetes.io/enforce-',
    'create token gridnode',
  ]) {
    await assert.rejects(asDaemon(command.split(' ')), /forbidden/i)
  }
})

t('the namespace rejects pods that violate the restricted Pod Security Standard', async () => {
  await asDaemon(['create', 'job', 'unrestricted', `--image=${images.busybox}`])
  const events = [
    'get',
    'events',
    '--field-selector=reason=FailedCreate',
    '--output=jsonpath={..message}',
  ]
  const message = await eventually(() => cluster.kubectl(events))
  assert.match(message, /violates PodSecurity "restricted/)
  assert.equal(await cluster.kubectl(['get', 'pods', '--output=name']), '')
})

for (const [name, image] of Object.entries(images)) {
  t(
    `a task is unprivileged, has no token and sees only its own directory: ${name}`,
    async (ctx) => {
      const [rig, driver] = await open(ctx, image)
      const script = `id -u; id -g
      awk '/^(CapEff|CapBnd|NoNewPrivs|Seccomp):/ { print $1, $2 }' /proc/self/status
      find / -path /proc -prune -o -path /sys -prune -o \\( -name token -o -name '*.marker' \\) -print 2>/dev/null |
        sed 's,.*/,,' | sort -u`
      const submission = make(rig, script, { taskIndexes: [0, 1] })
      for (const { directory, taskIndex } of submission.tasks) {
        writeFileSync(join(directory, `${taskIndex}.marker`), '')
      }
      for (const directory of [cluster.volumeDirectory, rig.taskDirectory()]) {
        writeFileSync(join(directory, 'other.marker'), '')
      }
      assert.accepted(await driver.submit(submission, never))
      await allEnded(rig, driver, submission)
      const none = '0'.repeat(16)
      const privileges = `65534\n65534\nCapEff: ${none}\nCapBnd: ${none}\nNoNewPrivs: 1\nSeccomp: 2\n`
      for (const taskIndex of [0, 1]) {
        const stdout = `${privileges}${taskIndex}.marker\n`
        assert.equal(rig.output(submission, taskIndex), { stdout, stderr: '' })
      }
    },
  )
}

t('GPUs are offered, and a task waits until they are free', async (ctx) => {
  const [rig, driver] = await open(ctx)
  const withGpus = (gpusPerTask: number): Submission => {
    const plain = make(rig, untilLetGo(driver))
    return { ...plain, resources: { ...plain.resources, gpusPerTask } }
  }
  const [first, second] = [withGpus(2), withGpus(1)]
  assert.refused(await driver.submit(withGpus(3), never), 'tooLarge')
  assert.accepted(await driver.submit(first, never))
  await all(rig, driver, first, ({ kind }) => kind === 'running')
  const { gpusTotal, gpusFree } = await driver.capacity(never)
  assert.equal([gpusTotal, gpusFree], [2, 0])
  assert.accepted(await driver.submit(second, never))
  await all(rig, driver, second, (status) =>
    JSON.stringify(status).includes(`Insufficient ${gpuResource}`),
  )
  for (const one of [first, second]) {
    letGo(one)
    assert.equal((await allEnded(rig, driver, one))[0]?.exitCode, 0)
  }
})

t(
  'with the quota and network policy applied, capacity equals the quota and jobs run',
  async (ctx) => {
    const [rig, driver] = await open(ctx)
    assert.equal((await driver.capacity(never)).coresTotal, 72)
    const files = ['quota', 'network-policy'].map(
      (name) => `--filename=${join(manifestDirectory, name)}.yaml`,
    )
    await cluster.kubectl(['apply', ...files])
    ctx.after(() => cluster.kubectl(['delete', ...files]))
    await eventually(async () => (await driver.capacity(never)).coresTotal === 64)
    const submission = make(rig, 'exit 3')
    assert.accepted(await driver.submit(submission, never))
    assert.equal((await allEnded(rig, driver, submission))[0]?.exitCode, 3)
  },
)
