// The keys of [scheduler] that only Kubernetes has.

import type * as v from 'valibot'
import type { KubernetesConfig } from '../scheduler/kubernetes/driver.ts'
import { gpuModelLabelDefault, gpuResourceDefault } from '../scheduler/kubernetes/manifest.ts'
import * as fields from './fields.ts'
import { key, optionalKey } from './fields.ts'

/** The volume's default path depends on another section. */
export type KubernetesSettings = Omit<KubernetesConfig, 'stateDirectory' | 'volumePath'> & {
  readonly volumePath?: string
}

const word = '[A-Za-z0-9](?:[\\w.-]{0,61}[A-Za-z0-9])?'
const labelName = `(?:[a-z0-9][a-z0-9.-]{0,252}/)?${word}`
const objectName = /^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/

const qualifiedName = (expected: string) => fields.text(expected, new RegExp(`^${labelName}$`))
const labels = (example: string) =>
  fields.words(`labels such as ["${example}"]`, new RegExp(`^${labelName}=(?:${word})?$`))

export const kubernetesKeys = {
  context: optionalKey(
    'Context of the kubeconfig file.',
    fields.text('a context name', /^[^\u0000\n]{1,253}$/),
    { otherwise: 'the current context', example: '"gpu-cluster"' },
  ),
  namespace: optionalKey(
    'Namespace in which Jobs are created.',
    fields.text('a namespace name', objectName),
    { otherwise: 'that of the context', example: '"gridnode"' },
  ),
  image: optionalKey(
    'Container image for jobs that name none. It must contain /bin/sh.',
    fields.text('an image reference', /^[A-Za-z0-9][\w.:/@[\]-]{0,511}$/),
    { otherwise: 'none, so every job must name an image', example: '"debian:13"' },
  ),
  volume: key(
    'PersistentVolumeClaim that contains staging.jobs. The daemon and all nodes must be able to ' +
      'mount it at the same time.',
    fields.text('the name of a claim', objectName),
    'gridnode',
  ),
  volume_path: optionalKey(
    'Directory at which the daemon sees the root of that volume. Pods can read data sets only ' +
      'if they are below it.',
    fields.absolutePath(),
    { otherwise: 'staging.jobs', example: '"/mnt/gridnode"' },
  ),
  labels: key(
    'Labels of every Job, for example to select a queue of Kueue.',
    labels('kueue.x-k8s.io/queue-name=grid'),
    [],
  ),
  node_selector: key('Labels that a node must have to run tasks.', labels('pool=batch'), []),
  gpu_resource: key(
    'Extended resource by which pods request GPUs.',
    qualifiedName('a resource name'),
    gpuResourceDefault,
  ),
  gpu_model_label: key(
    'Node label that names the GPU model.',
    qualifiedName('a label name'),
    gpuModelLabelDefault,
  ),
  start_timeout: key(
    'Time for which an error, such as a failed image pull or a refusal by an admission policy, ' +
      'may keep a pod from starting. The task is then reported as lost.',
    fields.seconds({ min: 1, max: 3_600 }),
    '10m',
  ),
}

export type KubernetesRead = {
  readonly [Key in keyof typeof kubernetesKeys]?: v.InferOutput<(typeof kubernetesKeys)[Key]>
}

export function buildKubernetes(read: KubernetesRead): KubernetesSettings {
  const { context, namespace, image, volume_path: volumePath } = read
  return {
    ...(context !== undefined && { context }),
    ...(namespace !== undefined && { namespace }),
    ...(image !== undefined && { image }),
    ...(volumePath !== undefined && { volumePath }),
    volume: read.volume!,
    labels: labelsOf(read.labels),
    nodeSelector: labelsOf(read.node_selector),
    gpuResource: read.gpu_resource!,
    gpuModelLabel: read.gpu_model_label!,
    startTimeoutMs: read.start_timeout! * 1_000,
  }
}

function labelsOf(pairs: readonly string[] = []): Record<string, string> {
  return Object.fromEntries(pairs.map((pair) => pair.split('=') as [string, string]))
}
