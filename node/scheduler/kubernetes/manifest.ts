// Builds the Indexed Job of a submission.
//
// Invariants: its pods satisfy the "restricted" Pod Security Standard. It contains neither the
// command nor the environment, which are in the script. Its size therefore does not depend on them,
// readers of the API see no secrets, and Kubernetes expands no `$(NAME)` in them.

import { jobNameOf, ownerText, plainName } from '../batch/job-script.ts'
import type { Capacity } from '../capacity.ts'
import type { Submission } from '../driver.ts'
import { containerCommand, scriptPath, taskPath } from './pod-script.ts'
import { podFilesOf, podUser, subPathOf } from './volume.ts'

export interface ManifestConfig {
  /** Name of the PersistentVolumeClaim that contains the task directories. */
  readonly volume: string
  /** Absolute path at which the daemon sees the root of that volume. */
  readonly volumePath: string
  /** Image of submissions that name none. */
  readonly image?: string
  /** Labels of every Job, such as the queue of Kueue. */
  readonly labels?: Readonly<Record<string, string>>
  /** Labels that a node must have to run tasks. */
  readonly nodeSelector?: Readonly<Record<string, string>>
  /** Extended resource that counts GPUs. */
  readonly gpuResource?: string
  /** Node label that names the GPU model. */
  readonly gpuModelLabel?: string
}

export const gpuResourceDefault = 'nvidia.com/gpu'
export const gpuModelLabelDefault = 'nvidia.com/gpu.product'
export const containerName = 'task'
export const tagLabel = 'gridnode/tag'
export const indexLabel = 'batch.kubernetes.io/job-completion-index'
const managedBy = 'app.kubernetes.io/managed-by'
/** Selects the Jobs and pods of all tranches. */
export const ownSelector = `${managedBy}=gridnode`
const kueueLabel = 'kueue.x-k8s.io/queue-name'

/** Time that a pod may spend on its node before its container starts, mostly to pull the image. */
export const startSecondsMax = 3_600
/** Time after the grace period in which the script writes its end record. */
const recordSeconds = 20
/** Removes the Jobs of a daemon that never returns. */
const retainSeconds = 7 * 86_400

interface ManifestParams {
  readonly graceSeconds: number
  readonly capacity: Pick<Capacity, 'coresTotal' | 'memoryBytesTotal' | 'gpusTotal'>
}

export function jobManifest(
  submission: Submission,
  { graceSeconds, capacity }: ManifestParams,
  config: ManifestConfig,
) {
  const { tag, tasks, owner } = submission
  const own = { [managedBy]: 'gridnode', [tagLabel]: tag }
  const parallelism = parallelismOf(submission, capacity)
  // Kueue would otherwise wait until all pods fit its quota at once.
  const isDivisible = config.labels?.[kueueLabel] !== undefined && parallelism > 1
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: {
      name: jobNameOf(tag),
      labels: { ...config.labels, ...own },
      annotations: {
        'gridnode/name': plainName(submission.jobName),
        ...(owner && { 'gridnode/owner': ownerText(owner) }),
        ...(isDivisible && { 'kueue.x-k8s.io/job-min-parallelism': '1' }),
      },
    },
    spec: {
      completionMode: 'Indexed',
      completions: tasks.length,
      parallelism,
      backoffLimitPerIndex: 0,
      ttlSecondsAfterFinished: retainSeconds,
      template: {
        metadata: {
          labels: { ...withoutKueue(config.labels), ...own },
          // An interrupted task cannot continue on another node.
          annotations: { 'cluster-autoscaler.kubernetes.io/safe-to-evict': 'false' },
        },
        spec: podSpec(submission, graceSeconds, config),
      },
    },
  }
}

/** Kueue would manage a pod with its labels separately from the Job. */
function withoutKueue(labels: ManifestConfig['labels'] = {}): Record<string, string> {
  return Object.fromEntries(
    Object.entries(labels).filter(([name]) => !name.startsWith('kueue.x-k8s.io/')),
  )
}

/** Limits the pods that exist at a time to those that the cluster could run. */
function parallelismOf(
  { tasks, resources }: Submission,
  { coresTotal, memoryBytesTotal, gpusTotal = 0 }: ManifestParams['capacity'],
): number {
  const fitting = [
    coresTotal / resources.coresPerTask,
    memoryBytesTotal / resources.memoryBytesPerTask,
    gpusTotal / (resources.gpusPerTask ?? 0),
  ].filter((count) => count > 0)
  return Math.max(1, Math.floor(Math.min(tasks.length, ...fitting)))
}

function podSpec(submission: Submission, graceSeconds: number, config: ManifestConfig) {
  const { coresPerTask, memoryBytesPerTask, walltimeSeconds, gpuModel } = submission.resources
  const { gpuResource = gpuResourceDefault, gpuModelLabel = gpuModelLabelDefault } = config
  const gpus = submission.resources.gpusPerTask ?? 0
  const amounts = {
    cpu: String(coresPerTask),
    ...(memoryBytesPerTask > 0 && { memory: String(Math.ceil(memoryBytesPerTask)) }),
    ...(gpus > 0 && { [gpuResource]: String(gpus) }),
  }
  const { uid, gid } = podUser()
  return {
    restartPolicy: 'Never',
    automountServiceAccountToken: false,
    enableServiceLinks: false,
    // The script enforces the walltime. This deadline also counts the time before it starts.
    activeDeadlineSeconds: startSecondsMax + walltimeSeconds + graceSeconds + recordSeconds,
    terminationGracePeriodSeconds: graceSeconds + recordSeconds,
    nodeSelector: {
      'kubernetes.io/os': 'linux',
      ...(gpus > 0 && gpuModel !== undefined && { [gpuModelLabel]: gpuModel }),
      ...config.nodeSelector,
    },
    // The capacity includes the cores of GPU nodes, so every task must be able to use them.
    tolerations: [{ key: gpuResource, operator: 'Exists', effect: 'NoSchedule' }],
    // No fsGroup: the kubelet would change the group of the entire volume.
    securityContext: {
      runAsNonRoot: true,
      runAsUser: uid,
      runAsGroup: gid,
      seccompProfile: { type: 'RuntimeDefault' },
    },
    containers: [
      {
        name: containerName,
        image: submission.imageReference ?? config.image,
        imagePullPolicy: 'IfNotPresent',
        command: containerCommand,
        // The image's own directory may be inaccessible to this user.
        workingDir: '/',
        // CUDA images set this variable to `all`, which exposes GPUs that were not requested.
        env: gpus > 0 ? [] : [{ name: 'NVIDIA_VISIBLE_DEVICES', value: 'void' }],
        resources: { requests: amounts, limits: amounts },
        securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
        volumeMounts: mountsOf(submission, config),
      },
    ],
    volumes: [
      { name: 'jobs', persistentVolumeClaim: { claimName: config.volume } },
      { name: 'tmp', emptyDir: {} },
      { name: 'shm', emptyDir: { medium: 'Memory' } },
    ],
  }
}

interface Mount {
  readonly name: string
  readonly mountPath: string
  readonly subPath?: string
  readonly subPathExpr?: string
  readonly readOnly?: true
}

function mountsOf({ tag, seenAt, readOnly = [] }: Submission, config: ManifestConfig): Mount[] {
  const files = podFilesOf(tag)
  const task = { name: 'jobs', subPathExpr: `${files}/$(JOB_COMPLETION_INDEX)` }
  const mounts: Mount[] = [
    { name: 'tmp', mountPath: '/tmp' },
    { name: 'shm', mountPath: '/dev/shm' },
    { name: 'jobs', mountPath: scriptPath, subPath: `${files}/job.sh`, readOnly: true },
    { ...task, mountPath: taskPath },
    ...readOnly.map((path): Mount => {
      const subPath = subPathOf(config.volumePath, path)
      // An empty subPath would mount the entire volume.
      if (subPath === undefined) throw new Error(`${path} is not on the volume`)
      return { name: 'jobs', mountPath: path, subPath, readOnly: true }
    }),
    ...(seenAt === undefined ? [] : [{ ...task, mountPath: seenAt }]),
  ]
  // Mount paths must be unique. The last one wins, as it would if they were stacked.
  return [...new Map(mounts.map((mount) => [mount.mountPath, mount])).values()]
}
