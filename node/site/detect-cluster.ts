// Detects the Kubernetes cluster of kubectl's current context when a site is created. It changes
// nothing, and contacts no server unless kubectl has a context.
//
// Invariant: many machines have a kubectl for other purposes, so a cluster is selected unasked only
// if it has the site's volume claim.

import { existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { kubectlOf, type Kubectl } from '../scheduler/kubernetes/checks/kubectl.ts'
import { claimPhase } from '../scheduler/kubernetes/checks/setup-check.ts'
import { messageOf } from '../system/failure.ts'

interface DetectedCluster {
  readonly isSelected: boolean
  /** Configuration keys with their TOML values. */
  readonly set: Readonly<Record<string, string>>
  readonly notes: readonly string[]
}

interface ClusterRequest {
  readonly environment: Readonly<Record<string, string | undefined>>
  /** The administrator's own keys, with their TOML values. */
  readonly given: Readonly<Record<string, string>>
  readonly isRequested: boolean
}

/** It has bash, awk and script(1), which job scripts, `forward` and `shell` use. */
const defaultImage = 'docker.io/library/debian:13'
const timeoutMs = { requested: 30_000, unasked: 5_000 }
const machineNames: Readonly<Record<string, string>> = { amd64: 'x86_64', arm64: 'aarch64' }

export async function detectCluster(request: ClusterRequest): Promise<DetectedCluster> {
  const { environment, given, isRequested } = request
  const own = (key: string): string | undefined =>
    given[`scheduler.${key}`]?.replace(/^(["'])(.*)\1$/, '$2')
  const keys: Record<string, string | string[]> = { 'scheduler.image': defaultImage }
  const result = (isSelected: boolean, ...notes: string[]): DetectedCluster => {
    const set = Object.entries(keys).map(([key, value]) => [key, JSON.stringify(value)] as const)
    return { isSelected, set: isSelected ? Object.fromEntries(set) : {}, notes }
  }
  const binDirectory = own('bin') ?? directoryOfKubectl(environment['PATH'] ?? '')
  // The check of the new site's configuration reports what is missing.
  if (binDirectory === undefined) return result(isRequested)
  if (!['/bin', '/usr/bin', '/usr/local/bin'].includes(binDirectory)) {
    keys['scheduler.bin'] = binDirectory
  }
  const confPath = own('conf') ?? absolutePaths(environment['KUBECONFIG'] ?? '')
  if (confPath !== undefined) keys['scheduler.conf'] = confPath
  const [context, namespace] = [own('context'), own('namespace')]
  const kubectl = kubectlOf(
    {
      binDirectory,
      ...(confPath !== undefined && { environment: { KUBECONFIG: confPath } }),
      ...(context !== undefined && { context }),
      ...(namespace !== undefined && { namespace }),
    },
    {
      timeoutMs: timeoutMs[isRequested ? 'requested' : 'unasked'],
      signal: new AbortController().signal,
    },
  )
  const current = await currentContext(kubectl)
  if (!current) return result(isRequested)
  // The site must not move to another cluster when the current context changes.
  keys['scheduler.context'] = current.name
  keys['scheduler.namespace'] = namespace ?? current.namespace
  const title = `Kubernetes (context ${current.name}, namespace ${namespace ?? current.namespace})`
  const verdict = isRequested ? 'it was selected' : 'select it with --scheduler kubernetes'
  const claim = own('volume') ?? 'gridnode'
  try {
    if ((await claimPhase(kubectl, claim)) === '' && !isRequested) {
      return result(false, `${title} has no volume claim ${claim}; ${verdict}.`)
    }
    const archs = await architecturesOf(kubectl)
    if (archs[0] !== undefined) keys['attributes.arch'] = machineNames[archs[0]] ?? archs[0]
    if (archs.length > 1) keys['scheduler.node_selector'] = [`kubernetes.io/arch=${archs[0]}`]
    return result(true, `${title} is responding; it was selected.`)
  } catch (error) {
    return result(isRequested, `${title} is not usable (${messageOf(error)}); ${verdict}.`)
  }
}

function absolutePaths(list: string): string | undefined {
  const paths = list.split(':').filter((path) => path !== '')
  return paths.map((path) => resolve(path)).join(':') || undefined
}

function directoryOfKubectl(path: string): string | undefined {
  const programs = path.split(':').map((directory) => join(directory || '/', 'kubectl'))
  const program = programs.find((candidate) => existsSync(candidate))
  return program && resolve(dirname(program))
}

/** Reads only the kubeconfig. */
async function currentContext(
  kubectl: Kubectl,
): Promise<{ readonly name: string; readonly namespace: string } | undefined> {
  const fields = '{.contexts[0].name}{"\\n"}{.contexts[0].context.namespace}'
  const view = kubectl('config', 'view', '--minify', `--output=jsonpath=${fields}`)
  const result = await view.catch(() => undefined)
  const [name, namespace] = result?.code === 0 ? result.stdout.split('\n') : []
  return name ? { name, namespace: namespace || 'default' } : undefined
}

/** Returns the architectures of the nodes, the most common first; none if they cannot be listed. */
async function architecturesOf(kubectl: Kubectl): Promise<string[]> {
  const field = '{.items[*].status.nodeInfo.architecture}'
  const { code, stdout } = await kubectl('get', 'nodes', `--output=jsonpath=${field}`)
  const names = code === 0 ? stdout.split(/\s+/).filter((name) => /^\w+$/.test(name)) : []
  return [...Map.groupBy(names, (name) => name)]
    .toSorted(([, a], [, b]) => b.length - a.length)
    .map(([name]) => name)
}
