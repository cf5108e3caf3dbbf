// Checks what a Kubernetes site needs before it can start a pod: its permissions, the volume claim
// and the default image. It changes nothing.

import { messageOf } from '../../../system/failure.ts'
import type { DriverFinding } from '../../driver.ts'
import type { KubernetesConfig } from '../driver.ts'
import { errorOf, kubectlOf, type Kubectl } from './kubectl.ts'

export type ClusterSettings = Omit<KubernetesConfig, 'stateDirectory'>

/** The arguments of `kubectl auth can-i`. Capacity needs either the quotas or the nodes. */
const permissions = [
  ...['create', 'get', 'list', 'delete'].map((verb) => `${verb} jobs.batch`),
  ...['get', 'list', 'delete'].map((verb) => `${verb} pods`),
  'create pods --subresource=exec',
  'list resourcequotas',
  'list events',
  'get persistentvolumeclaims',
]
const timeoutMs = 30_000

/** Never rejects: a cluster that does not respond is a fault. */
export async function setupFaults(
  settings: ClusterSettings,
  signal: AbortSignal,
): Promise<DriverFinding[]> {
  const kubectl = kubectlOf(settings, { timeoutMs, signal })
  const faults = await accessFaults(kubectl, settings.volume).catch((error: unknown) => [
    {
      text: `cannot query the Kubernetes cluster: ${messageOf(error)}`,
      todo: 'check scheduler.bin, scheduler.conf and scheduler.context',
    },
  ])
  if (settings.image !== undefined) return faults
  const text = 'the site has no default image, so jobs without --image cannot run'
  return [...faults, { text, todo: 'set scheduler.image, then restart the daemon' }]
}

async function accessFaults(kubectl: Kubectl, claim: string): Promise<DriverFinding[]> {
  const denied: string[] = []
  for (const permission of permissions) {
    const result = await kubectl('auth', 'can-i', ...permission.split(' '))
    if (result.code === 0) continue
    if (!result.stdout.startsWith('no')) throw new Error(errorOf(result))
    denied.push(permission.replace(' --subresource=', '/'))
  }
  if (denied.length > 0) {
    const text = `the daemon lacks these permissions in its namespace: ${denied.join(', ')}`
    const todo = 'check scheduler.namespace, and apply docs/deploy/kubernetes/account.yaml'
    return [{ text, todo }]
  }
  const phase = await claimPhase(kubectl, claim)
  // A claim of a storage class may remain pending until the first pod uses it.
  if (phase === 'Bound' || phase === 'Pending') return []
  const text = `the volume claim ${claim} ${phase === '' ? 'does not exist' : `is ${phase}`}`
  return [{ text, todo: 'check scheduler.volume, and apply docs/deploy/kubernetes/volume.yaml' }]
}

/** Returns '' if the claim does not exist. */
export async function claimPhase(kubectl: Kubectl, claim: string): Promise<string> {
  const options = ['--ignore-not-found', '--output=jsonpath={.status.phase}']
  const result = await kubectl('get', `persistentvolumeclaims/${claim}`, ...options)
  if (result.code !== 0) throw new Error(errorOf(result))
  return result.stdout.trim()
}
