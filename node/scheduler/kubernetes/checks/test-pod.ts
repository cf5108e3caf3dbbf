// Runs one short task in the default image, to verify that pods start and share the volume with the
// daemon. It uses a driver of its own, so the task belongs to no job and is not charged.
//
// Invariant: a run first removes what an interrupted one has left.

import { mkdir, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { toHex } from '../../../../protocol/base/crypto.ts'
import { printable } from '../../../../protocol/base/printable.ts'
import { clock } from '../../../system/clock.ts'
import { entropy } from '../../../system/entropy.ts'
import type { Driver, DriverFinding, TaskStatus } from '../../driver.ts'
import { prefacePrograms } from '../../processes/image-entry.ts'
import { kubernetesDriver } from '../driver.ts'
import type { ClusterSettings } from './setup-check.ts'

export type PodResult =
  | { readonly kind: 'passed'; readonly arch: string; readonly missing: readonly string[] }
  | { readonly kind: 'failed'; readonly fault: DriverFinding }
  /** A busy cluster is not a fault. `reason` may be empty. */
  | { readonly kind: 'pending'; readonly reason: string }

export interface TestPod {
  readonly settings: ClusterSettings
  readonly stateDirectory: string
  /** An unused path on the volume. */
  readonly taskDirectory: string
  readonly signal: AbortSignal
}

const waitMs = 120_000
const startTimeoutMs = 10_000
const pollMs = 1_000
const reportName = 'report'
const reportBytesMax = 1_024
const script = `exec >${reportName}
uname -m
for name in /bin/bash ${prefacePrograms.join(' ')}; do
  command -v $name >/dev/null || echo $name
done`

/** @throws SchedulerFailure, and errors of the file system */
export async function runTestPod(pod: TestPod): Promise<PodResult> {
  const { settings, stateDirectory, taskDirectory, signal } = pod
  const driver = kubernetesDriver({ ...settings, stateDirectory, startTimeoutMs })
  const cleanUp = async (): Promise<void> => {
    for (const { tag } of await driver.query(signal)) {
      await driver.cancel(tag, 'all', signal)
      await driver.forget(tag)
    }
    await rm(taskDirectory, { recursive: true, force: true })
  }
  await driver.start()
  try {
    await cleanUp()
    await mkdir(taskDirectory, { recursive: true, mode: 0o700 })
    const result = await submitAndWait(driver, pod)
    await cleanUp()
    return result
  } finally {
    await driver.stop()
  }
}

async function submitAndWait(driver: Driver, pod: TestPod): Promise<PodResult> {
  const { taskDirectory, signal } = pod
  const submitted = await driver.submit(
    {
      tag: toHex(entropy.randomBytes(8)),
      jobName: 'gridnode-health',
      tasks: [{ taskIndex: 0, directory: taskDirectory }],
      command: ['/bin/sh', '-c', script],
      environment: {},
      resources: { coresPerTask: 1, memoryBytesPerTask: 64 * 2 ** 20, walltimeSeconds: 60 },
    },
    signal,
  )
  if (!submitted.ok) return failed(`Kubernetes rejects a test pod: ${submitted.refusal.words}`)
  const untilMs = clock.monotonicMs() + waitMs
  let status: TaskStatus | undefined
  while (clock.monotonicMs() < untilMs) {
    await clock.sleep(pollMs, signal)
    status = (await driver.query(signal))[0]?.status
    if (status?.kind === 'ended')
      return resultOf(pod, status.words ?? `exit code ${status.exitCode}`)
    // The driver learns of a pod that is not admitted when it reads the capacity.
    if (status?.kind === 'queued' && untilMs - clock.monotonicMs() < waitMs - startTimeoutMs) {
      await driver.capacity(signal)
      await clock.sleep(4 * pollMs, signal)
    }
  }
  return { kind: 'pending', reason: (status?.kind === 'queued' && status.words) || '' }
}

async function resultOf({ settings, taskDirectory }: TestPod, cause: string): Promise<PodResult> {
  const report = await readReport(join(taskDirectory, reportName)).catch(() => '')
  const [arch, ...missing] = report.trim().split('\n').map(printable)
  if (arch) return { kind: 'passed', arch, missing }
  return failed(
    `a test pod wrote nothing to ${settings.volumePath} (${cause}); either it could not start, ` +
      `or that directory is not the volume of the claim ${settings.volume}`,
  )
}

async function readReport(path: string): Promise<string> {
  await using file = await open(path)
  const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(reportBytesMax) })
  return buffer.toString('utf8', 0, bytesRead)
}

function failed(text: string): PodResult {
  const todo = 'check scheduler.image, scheduler.volume, scheduler.volume_path and staging.jobs'
  return { kind: 'failed', fault: { text, todo } }
}
