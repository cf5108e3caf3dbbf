// Checks the Kubernetes cluster of a site for `gridnode health`: first its setup, then a test pod.
// The result is cached, because a check runs a dozen commands and occupies a core of the cluster.

import { clock } from '../../../system/clock.ts'
import { messageOf } from '../../../system/failure.ts'
import type { Driver, DriverFinding, DriverFindings, SiteFacts } from '../../driver.ts'
import { kubernetesDriver } from '../driver.ts'
import { setupFaults } from './setup-check.ts'
import { runTestPod, type PodResult, type TestPod } from './test-pod.ts'

const cacheMs = { passed: 3_600_000, other: 60_000 }
/** How long after the start of a check a request waits for its result. */
const waitMs = 8_000
const unchecked: DriverFindings = {
  test_pod: { text: 'the check of the cluster has not finished yet', todo: 'gridnode health' },
}

/**
 * Returns the Kubernetes driver with the check as its `findings`. A call starts a check if the last
 * one is old, or if the config has been reloaded since.
 */
export function watchedKubernetesDriver(
  stateDirectory: string,
  testPod: Omit<TestPod, 'signal'>,
): Driver {
  const driver = kubernetesDriver({ ...testPod.settings, stateDirectory })
  const stopDriver = driver.stop.bind(driver)
  const stopping = new AbortController()
  const { signal } = stopping
  let last: { config: object; untilMs: number; findings: DriverFindings } | undefined
  let running: { done: Promise<void>; waited: Promise<void> } | undefined

  const check = async (arch: string): Promise<DriverFindings> => {
    const faults = await setupFaults(testPod.settings, signal)
    if (faults[0]) return { kubernetes: { ...faults[0], count: faults.length } }
    return podFindings(await runTestPod({ ...testPod, signal }), arch)
  }

  const start = ({ config, arch }: SiteFacts): typeof running => {
    const { promise: waited, resolve: stopWaiting } = Promise.withResolvers<void>()
    const timer = clock.after(waitMs, stopWaiting)
    const done = check(arch)
      .catch((error: unknown) => ({ kubernetes: faultOf(error) }))
      .then((findings: DriverFindings) => {
        const validMs = findings.kubernetes ? cacheMs.other : cacheMs.passed
        last = { config, untilMs: clock.monotonicMs() + validMs, findings }
        running = undefined
        timer.stop()
        stopWaiting()
      })
    return { done, waited }
  }

  return Object.assign(driver, {
    async findings(site: SiteFacts) {
      if (signal.aborted) return {}
      if (last?.config !== site.config || clock.monotonicMs() > last.untilMs) {
        running ??= start(site)
        await running?.waited
      }
      return last?.findings ?? unchecked
    },
    async stop() {
      stopping.abort()
      await running?.done
      await stopDriver()
    },
  })
}

function faultOf(error: unknown): DriverFinding {
  return {
    text: `cannot run a test pod: ${messageOf(error)}`,
    todo: 'check that the cluster responds and that the daemon can write to the volume',
  }
}

/** @param arch the architecture in the site's offer */
export function podFindings(pod: PodResult, arch: string): DriverFindings {
  if (pod.kind === 'failed') return { kubernetes: pod.fault }
  if (pod.kind === 'pending') {
    const text = `a test pod did not start in time${pod.reason === '' ? '' : `: ${pod.reason}`}`
    return { test_pod: { text, todo: 'if the cluster is not busy, run: kubectl get events' } }
  }
  if (pod.arch !== arch) {
    const text = `the site offers the architecture ${arch}, but a test pod ran on ${pod.arch}`
    return { kubernetes: { text, todo: 'set attributes.arch or scheduler.node_selector' } }
  }
  if (pod.missing.length === 0) return {}
  const text = `the default image has no ${pod.missing.join(', ')}, which job scripts may need`
  return { test_pod: { text, todo: 'set scheduler.image, then restart the daemon' } }
}
