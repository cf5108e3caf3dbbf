// [FORWARD-7] Finds the forwarded jobs that their Slurm jobs no longer wait for.

import { requireSuccess, unreadable } from '../batch/shell.ts'
import { listedPhaseOf } from '../slurm/output.ts'
import type { NativeShell } from './native-dialect.ts'

interface Proxy {
  readonly id: number
  readonly partition: string
  /** The job had not left before the query, so it may be pending in any partition. */
  readonly isAtHome?: boolean
}

/** `home`: the job has left the proxy partition. `hidden`: Slurm may have it, but does not list it. */
export type ProxyState = 'waiting' | 'home' | 'ended' | 'hidden'

const activePhases = ['queued', 'held', 'stuck', 'running', 'suspended']

/** Returns whether `name` is the partition that users request, or that in which its proxies run. */
export function isOverflowPartition(name: string, partition: string): boolean {
  return name === partition || name === `${partition}-proxy`
}

/** Returns the state of each job, in the same order. */
export async function observeProxies(
  shell: NativeShell,
  proxies: readonly Proxy[],
  signal: AbortSignal,
): Promise<ProxyState[]> {
  const ids = proxies.map(({ id }) => id).join(',')
  // Without --array, a requeued task shares the row of the other pending tasks.
  const argv = ['squeue', '--all', '--array', '-h', '-t', 'all', '-j', ids, '-o', '%A|%T|%P']
  const result = await shell.run({ argv }, signal)
  const isUnknown = result.code !== 0 && /invalid job id/i.test(result.stderr)
  const states = proxyStates(isUnknown ? '' : requireSuccess('squeue', result), proxies)
  if (!states.includes('hidden')) return states
  const settings = await shell.output(['scontrol', 'show', 'config'], signal)
  if (/^PrivateData\s*=.*\bjobs\b/m.test(settings)) return states
  return states.map((state) => (state === 'hidden' ? 'ended' : state))
}

export function proxyStates(text: string, proxies: readonly Proxy[]): ProxyState[] {
  const lines = text.split('\n').map((line) => line.split('|'))
  const rows = new Map(lines.map((fields) => [Number(fields[0]), fields]))
  return proxies.map(({ id, partition, isAtHome }) => {
    const [, state, partitions = ''] = rows.get(id) ?? []
    if (state === undefined) return 'hidden'
    if (isAtHome && state === 'CANCELLED') return 'ended'
    if (isAtHome && !/^(RUNNING|COMPLETED|FAILED|TIMEOUT)$/.test(state)) return 'waiting'
    if (!partitions.split(',').some((name) => isOverflowPartition(name, partition))) return 'home'
    // A job that is being requeued is completing too.
    if (state === 'COMPLETING') return 'waiting'
    const phase = listedPhaseOf(state)
    if (phase === undefined) throw unreadable('squeue', state)
    return activePhases.includes(phase) ? 'waiting' : 'ended'
  })
}
