// Implements the Kubernetes dialect with kubectl: one Indexed Job per tranche, and one listing of
// Jobs and pods for all tasks. The name of a Job is also its ID, so the API server itself rejects a
// repeated submission.

import { join } from 'node:path'
import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { clock } from '../../system/clock.ts'
import type { BatchRow, BatchShell, ContainerDialect, SchedulerDialect } from '../batch/dialect.ts'
import { BatchDriver, type BatchConfig } from '../batch/driver.ts'
import { jobNameOf } from '../batch/job-script.ts'
import { checkNodeLimits } from '../batch/limits.ts'
import { failed, unreadable } from '../batch/shell.ts'
import type { Capacity } from '../capacity.ts'
import { SchedulerFailure, type Abilities, type Submission, type SubmitRefusal } from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import { capacityOption, parseCapacity, parseGpusPerNode, queueName } from './capacity.ts'
import { enterArguments } from './enter.ts'
import {
  containerName,
  indexLabel,
  jobManifest,
  ownSelector,
  tagLabel,
  type ManifestConfig,
} from './manifest.ts'
import { eventsOption, parseEvents, parseRows, rowsOption, type PodRefusal } from './output.ts'
import { podScript } from './pod-script.ts'
import { checkMounts, removePodFiles, retireLinks, writePodFiles } from './volume.ts'

export interface KubernetesConfig extends BatchConfig, ManifestConfig {
  /** Default: the current context. */
  readonly context?: string
  /** Default: that of the context. */
  readonly namespace?: string
  /** Default: one day. */
  readonly walltimeSecondsMax?: number
  /** Time for which an error may keep a pod from starting. Default: 10 minutes. */
  readonly startTimeoutMs?: number
}

export function kubernetesDriver(config: KubernetesConfig): BatchDriver {
  // A pod sees only one task's directory, so it cannot run further tasks.
  return new BatchDriver(kubernetesDialect(config), { ...config, worklifeSeconds: 0 })
}

const abilities: Abilities = {
  // Suspending a Job deletes its running pods, and Kueue would resume it.
  hold: false,
  signal: true,
  suspend: false,
  accounting: true,
  memoryEnforced: true,
  requeue: false,
  reservations: false,
  gpus: true,
  licences: false,
  nodes: false,
  chunks: false,
  accounts: false,
  seenAt: true,
}

/** kubectl deletes pods one at a time, and each command must finish within its timeout. */
const podsPerDeletion = 100

export function kubernetesDialect(config: KubernetesConfig): SchedulerDialect {
  const { startTimeoutMs = 600_000, walltimeSecondsMax = 86_400 } = config
  const environment = environmentOf(config)
  const kubectl = kubectlOf(config)
  // What the last capacity query found. It is read there, so that a poll needs only one command.
  let refusals: ReadonlyMap<string, PodRefusal> = new Map()
  let gpusPerNodeMax: number | undefined
  return {
    kind: 'kubernetes',
    title: 'Kubernetes',
    queue: queueName,
    abilities,
    environment,
    submitEnvironment: environment,
    containers: containersOf(config),
    submit: (_submission, manifest) => ({
      // Validation in kubectl would download the API's schema for every Job.
      argv: kubectl('create', '--validate=false', '--output=name', '--filename=-'),
      input: manifest.text,
    }),
    readSubmitted(result) {
      const jobId = /^job\.batch\/(gn-[0-9a-f]{16})$/m.exec(result.stdout)?.[1]
      if (result.code === 0 && jobId !== undefined) return ok({ jobId })
      if (/\(Forbidden\).*exceeded quota/.test(result.stderr)) {
        return refuse({ reason: 'full', words: result.stderr.trim() })
      }
      // The engine looks the Job up, which also handles AlreadyExists.
      throw result.code === 0 ? unreadable('kubectl', result.stdout) : failure(result)
    },
    refuse: (submission, capacity) =>
      checkPod(submission, config) ??
      checkNodeLimits(submission, capacity, queueName) ??
      checkGpus(submission, capacity, gpusPerNodeMax),
    query: ({ onlyTag }) => {
      const selector = onlyTag === undefined ? ownSelector : `${tagLabel}=${onlyTag}`
      return { argv: kubectl('get', 'jobs,pods', `--selector=${selector}`, rowsOption) }
    },
    readRows(result) {
      const text = outputOf(result)
      const rows = parseRows(text, { nowEpochMs: clock.now(), startTimeoutMs, refusals })
      if (!rows) throw unreadable('kubectl', text)
      return rows
    },
    async find(shell, { tag }, signal) {
      const names = await existingJobs(shell, config, [tag], signal)
      return names.filter((name) => name === jobNameOf(tag))
    },
    // A poll may have begun before its Job was created. A second look proves the deletion.
    async queryAccounting(shell, missing, signal) {
      const tags = missing.map(({ tag }) => tag)
      const names = await existingJobs(shell, config, tags, signal)
      return missing.filter(({ jobId }) => !names.includes(jobId)).map(rowOfDeletedJob)
    },
    cancel({ tag, positions }) {
      if (positions === 'all') return [{ argv: deleteJob(config, tag) }]
      return Array.from({ length: Math.ceil(positions.length / podsPerDeletion) }, (_, at) => {
        const some = positions.slice(at * podsPerDeletion, (at + 1) * podsPerDeletion)
        const options = ['--wait=false', '--ignore-not-found', podSelector(tag, some)]
        return { argv: kubectl('delete', 'pods', ...options) }
      })
    },
    readCancelled: (result) => void outputOf(result),
    // The only action is a signal, for which the script polls.
    control: () => [],
    readControlled: () => undefined,
    async enter(shell, { jobId, position = 0 }, signal) {
      const selector = podSelector(jobId.slice('gn-'.length), [position])
      const running = '--field-selector=status.phase=Running'
      const argv = kubectl('get', 'pods', selector, running, '--output=name')
      const pod = /^pod\/(\S+)$/m.exec(outputOf(await shell.run({ argv }, signal)))?.[1]
      if (pod === undefined) return []
      const [program = '', ...args] = kubectl('exec', `--container=${containerName}`, pod)
      return enterArguments([shell.path(program), ...args])
    },
    async capacity(shell, signal) {
      const list = (...args: readonly string[]): Promise<RunResult> =>
        shell.run({ argv: kubectl('get', ...args) }, signal)
      const option = capacityOption(config)
      const labels = Object.entries({ 'kubernetes.io/os': 'linux', ...config.nodeSelector })
      const [quotas, pods, nodes, events] = await Promise.all([
        list('resourcequotas', option),
        list('pods', '--field-selector=status.phase!=Succeeded,status.phase!=Failed', option),
        list('nodes', `--selector=${labels.map((pair) => pair.join('=')).join(',')}`, option),
        list('events', '--field-selector=reason=FailedCreate', eventsOption),
      ])
      const output = {
        quotas: outputOf(quotas),
        pods: outputOf(pods),
        nodes: isForbidden(nodes) ? undefined : outputOf(nodes),
      }
      const capacity = parseCapacity(output, { ...config, walltimeSecondsMax })
      const messages = parseEvents(outputOf(events))
      if (!capacity || !messages) throw unreadable('kubectl', `${output.quotas}${output.nodes}`)
      gpusPerNodeMax = parseGpusPerNode(output.nodes ?? '', config)
      refusals = new Map(
        [...messages].map(([name, message]) => {
          const sinceEpochMs = refusals.get(name)?.sinceEpochMs ?? clock.now()
          return [name, { message, sinceEpochMs }]
        }),
      )
      return capacity
    },
  }
}

function containersOf(config: KubernetesConfig): ContainerDialect {
  const { volumePath } = config
  return {
    async prepare(shell, { submission, graceSeconds, capacity }, signal) {
      const script = podScript(submission, graceSeconds)
      await writePodFiles(shell, { volumePath, submission, script }, signal)
      return JSON.stringify(jobManifest(submission, { graceSeconds, capacity }, config))
    },
    retire: (tag, positions) => retireLinks(volumePath, tag, positions),
    async deleteJob(shell, tag, signal) {
      outputOf(await shell.run({ argv: deleteJob(config, tag) }, signal))
    },
    removeScript: (tag) => removePodFiles(volumePath, tag),
  }
}

function environmentOf({ environment, stateDirectory }: KubernetesConfig): Record<string, string> {
  // In a pod, kubectl finds the API server through these variables.
  const inPod = ['KUBERNETES_SERVICE_HOST', 'KUBERNETES_SERVICE_PORT'].flatMap((name) => {
    const value = process.env[name]
    return value === undefined ? [] : [[name, value] as const]
  })
  return {
    // A kuberc file could change the defaults of options.
    KUBERC: 'off',
    // The home directory of a service may be read-only.
    KUBECACHEDIR: join(stateDirectory, 'cache'),
    LC_ALL: 'C',
    ...(environment?.['KUBECONFIG'] === undefined && Object.fromEntries(inPod)),
  }
}

function kubectlOf({ context, namespace }: KubernetesConfig) {
  return (...args: readonly string[]): string[] => [
    'kubectl',
    ...(context === undefined ? [] : [`--context=${context}`]),
    ...(namespace === undefined ? [] : [`--namespace=${namespace}`]),
    ...args,
  ]
}

function podSelector(tag: string, positions: readonly number[]): string {
  return `--selector=${tagLabel}=${tag},${indexLabel} in (${positions.join(',')})`
}

function deleteJob(config: KubernetesConfig, tag: string): string[] {
  const options = ['--cascade=background', '--wait=false', '--ignore-not-found']
  return kubectlOf(config)('delete', 'jobs', jobNameOf(tag), ...options)
}

async function existingJobs(
  shell: BatchShell,
  config: KubernetesConfig,
  tags: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const options = ['--ignore-not-found', '--output=name']
  const argv = kubectlOf(config)('get', 'jobs', ...tags.map(jobNameOf), ...options)
  const text = outputOf(await shell.run({ argv }, signal))
  if (!/^(job\.batch\/\S+\n)*$/.test(text)) throw unreadable('kubectl', text)
  return text.match(/(?<=\/)\S+/g) ?? []
}

function rowOfDeletedJob({ tag, jobId }: Pick<BatchRow, 'tag' | 'jobId'>): BatchRow {
  const unknown = { positions: undefined, startEpochMs: 0, endEpochMs: 0, exitCode: undefined }
  return { tag, jobId, ...unknown, phase: 'cancelled', reason: 'the Kubernetes Job was deleted' }
}

function checkPod(submission: Submission, config: KubernetesConfig): SubmitRefusal | undefined {
  const words = whyNoPod(submission, config)
  return words === undefined ? undefined : { reason: 'refused', words }
}

function whyNoPod(submission: Submission, config: KubernetesConfig): string | undefined {
  const { image, imageReference, account, seenAt = '', resources } = submission
  if (image) return 'Kubernetes runs only images from a registry'
  if ((imageReference ?? config.image) === undefined) {
    return 'the job names no image, and the site has no default (scheduler.image); use --image'
  }
  if (account) return 'Kubernetes does not run tasks under job accounts'
  if ((resources.chunks ?? []).reduce((sum, { nodes }) => sum + nodes, 0) > 1) {
    return 'a task on Kubernetes cannot span several nodes'
  }
  if (/^\/gridnode(\/|$)/.test(seenAt)) {
    return `invalid working directory ${seenAt}: /gridnode is reserved in pods`
  }
  return checkMounts(config.volumePath, submission)
}

function checkGpus(
  { resources: { gpusPerTask = 0 } }: Submission,
  { gpusTotal = 0, coresTotal }: Capacity,
  gpusPerNodeMax = gpusTotal,
): SubmitRefusal | undefined {
  const limit = Math.min(gpusTotal, gpusPerNodeMax)
  // All nodes may be down temporarily.
  if (gpusPerTask <= limit || coresTotal === 0) return undefined
  return { reason: 'tooLarge', words: `${gpusPerTask} GPUs per node exceed the limit of ${limit}` }
}

function isForbidden({ code, stderr }: RunResult): boolean {
  return code !== 0 && stderr.includes('(Forbidden)')
}

function outputOf(result: RunResult): string {
  if (result.code !== 0) throw failure(result)
  return result.stdout
}

const unreachableText =
  /was refused|ServiceUnavailable|\(Timeout\)|TooManyRequests|Unauthorized|logged in|\bEOF\b/

function failure(result: RunResult): SchedulerFailure {
  // kubectl logs each failed attempt before its own message.
  const stderr = result.stderr.replaceAll(/^[EWI]\d{4} .*\n/gm, '').slice(0, 2_000)
  const error = failed('kubectl', { ...result, stderr })
  return unreachableText.test(stderr) ? new SchedulerFailure('unreachable', error.message) : error
}
