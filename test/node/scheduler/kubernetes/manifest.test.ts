// Tests the Job that is generated for a submission, and the paths that its pods may mount.

import { mkdirSync, readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { writeControlFiles } from '../../../../node/scheduler/batch/control.ts'
import { lockTasks } from '../../../../node/scheduler/batch/job-of-task.ts'
import { batchShell } from '../../../../node/scheduler/batch/shell.ts'
import { batchTasks } from '../../../../node/scheduler/batch/task-state.ts'
import type { Submission } from '../../../../node/scheduler/driver.ts'
import { jobManifest, type ManifestConfig } from '../../../../node/scheduler/kubernetes/manifest.ts'
import { checkMounts } from '../../../../node/scheduler/kubernetes/volume.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('the manifest of a Kubernetes Job')

const tag = 'feedfacefeedface'
const config = { volume: 'claim', volumePath: '/volume', image: 'site.example/default:1' }
const resources = { coresPerTask: 2, memoryBytesPerTask: 2 ** 30, walltimeSeconds: 60 }
const capacity = { coresTotal: 64, memoryBytesTotal: 2 ** 40, gpusTotal: 8 }
const tasksOf = (length: number) =>
  Array.from({ length }, (_, taskIndex) => ({ taskIndex, directory: `/volume/t/${taskIndex}` }))
const submission: Submission = {
  tag,
  jobName: 'j',
  command: ['echo', 'secret-argument'],
  environment: { TOKEN: 'secret-value' },
  tasks: tasksOf(1),
  resources,
}

function manifestOf(changes: Partial<Submission> = {}, more: Partial<ManifestConfig> = {}) {
  const params = { graceSeconds: 10, capacity }
  const job = jobManifest({ ...submission, ...changes }, params, { ...config, ...more })
  const pod = job.spec.template.spec
  return { job, pod, container: pod.containers[0]! }
}

t('has one completion index per task, no retries, and bounded parallelism', () => {
  const { job, pod } = manifestOf({ tasks: tasksOf(1_000) })
  const { completionMode, completions, parallelism, backoffLimitPerIndex } = job.spec
  assert.equal(job.metadata.name, `gn-${tag}`)
  assert.equal([completionMode, completions, parallelism], ['Indexed', 1_000, 32])
  assert.equal([backoffLimitPerIndex, pod.restartPolicy], [0, 'Never'])
})

t('is small, and contains neither the command nor the environment', () => {
  const text = JSON.stringify(manifestOf({ tasks: tasksOf(1_000) }).job)
  assert.ok(text.length < 4_096 && !text.includes('secret'), text)
})

t('gives a pod no privileges and no access to the API', () => {
  const { pod, container } = manifestOf()
  const { runAsNonRoot, runAsUser, seccompProfile } = pod.securityContext
  assert.equal([pod.automountServiceAccountToken, pod.enableServiceLinks], [false, false])
  assert.equal([runAsNonRoot, runAsUser > 0, seccompProfile.type], [true, true, 'RuntimeDefault'])
  assert.equal(container.securityContext, {
    allowPrivilegeEscalation: false,
    capabilities: { drop: ['ALL'] },
  })
})

t("uses the job's image, or else the site's", () => {
  const imageReference = `job.example/own@sha256:${'0'.repeat(64)}`
  assert.equal(manifestOf({ imageReference }).container.image, imageReference)
  assert.equal(manifestOf().container.image, config.image)
})

t("a job's GPU model cannot replace the site's node selector", () => {
  const { pod } = manifestOf(
    { resources: { ...resources, gpusPerTask: 1, gpuModel: 'X2' } },
    { gpuModelLabel: 'model', nodeSelector: { model: 'X1' } },
  )
  assert.equal(pod.nodeSelector, { 'kubernetes.io/os': 'linux', model: 'X1' })
})

t('requests GPUs as an extended resource, and their model by a node label', () => {
  const { job, pod, container } = manifestOf(
    { tasks: tasksOf(10), resources: { ...resources, gpusPerTask: 2, gpuModel: 'X1' } },
    { gpuResource: 'vendor.example/gpu', gpuModelLabel: 'model' },
  )
  const amounts = { cpu: '2', memory: '1073741824', 'vendor.example/gpu': '2' }
  assert.equal(container.resources, { requests: amounts, limits: amounts })
  assert.equal(pod.nodeSelector, { 'kubernetes.io/os': 'linux', model: 'X1' })
  assert.equal([job.spec.parallelism, container.env], [4, []])
  assert.equal(manifestOf().container.env, [{ name: 'NVIDIA_VISIBLE_DEVICES', value: 'void' }])
})

t(
  'sets the Kueue queue label on the Job but not on its pods, and allows partial admission of arrays',
  () => {
    const queue = 'kueue.x-k8s.io/queue-name'
    const labels = { [queue]: 'grid' }
    const [array, single] = [2, 1].map((n) => manifestOf({ tasks: tasksOf(n) }, { labels }).job)
    const partial = 'kueue.x-k8s.io/job-min-parallelism'
    assert.equal(
      [queue in array!.metadata.labels, queue in array!.spec.template.metadata.labels],
      [true, false],
    )
    assert.equal(
      [array!.metadata.annotations[partial], single!.metadata.annotations[partial]],
      ['1', undefined],
    )
  },
)

t("mounts only the script, the pod's own task directory and the read-only data", () => {
  const { container } = manifestOf({ seenAt: '/home/ada/run', readOnly: ['/volume/t.data/x'] })
  const own = { name: 'jobs', subPathExpr: `.pods/${tag}/$(JOB_COMPLETION_INDEX)` }
  assert.equal(
    container.volumeMounts.filter(({ name }) => name === 'jobs'),
    [
      {
        name: 'jobs',
        mountPath: '/gridnode/job.sh',
        subPath: `.pods/${tag}/job.sh`,
        readOnly: true,
      },
      { ...own, mountPath: '/gridnode/task' },
      { name: 'jobs', mountPath: '/volume/t.data/x', subPath: 't.data/x', readOnly: true },
      { ...own, mountPath: '/home/ada/run' },
    ],
  )
})

t('refuses to mount the whole volume, a path outside it, or one that a task can replace', () => {
  const check = (path: string) => checkMounts('/volume', { ...submission, readOnly: [path] })
  for (const path of ['/volume', '/volume/../etc', '/volume-2/data']) {
    assert.match(check(path) ?? '', /not below scheduler.volume_path/)
  }
  for (const path of ['/volume/t', '/volume/t/0/data']) assert.match(check(path) ?? '', /overlaps/)
  assert.equal(check('/volume/t.data'), undefined)
})

t('the daemon writes no control file through a symlink that a task has created', async (ctx) => {
  const [directory, elsewhere] = [ctx.tmp(), join(ctx.tmp(), 'other')]
  mkdirSync(elsewhere)
  symlinkSync(elsewhere, join(directory, '.gridnode'))
  const tasks = batchTasks({ ...submission, tasks: [{ taskIndex: 0, directory }] })
  const shell = batchShell({}, {})
  const file = { ending: 'signal', text: 'USR1\n' } as const
  await writeControlFiles(shell, [tasks[0]!.base], file, undefined, ctx.signal)
  await lockTasks(shell, { tasks, state: 'cancelled', account: undefined }, ctx.signal)
  assert.equal(readdirSync(elsewhere), [])
})
