// [FORWARD-7] Cancels forwarded jobs whose Slurm jobs have ended or have left the proxy partition. The
// owner's agent does that sooner, unless it has died with the proxy machine.

import { dayMs } from '../../../protocol/base/units.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { Loop } from '../../loop/loop.ts'
import { viewOf } from '../../loop/tables.ts'
import type { NativeShell } from '../../scheduler/native/native-dialect.ts'
import { observeProxies } from '../../scheduler/native/slurm-proxies.ts'
import { clock } from '../../system/clock.ts'

/** An argument must stay below the kernel's limit of 128 KiB. */
const jobsPerCall = 5_000

/** Results that wait for their copy-back must not be merged into those of a second run. */
const ifForwarded = ({ proxy, native, state, copyBack }: Job): string | undefined =>
  proxy &&
  proxy.returnedBecause === undefined &&
  (state.kind === 'open' || (native?.away.length !== 0 && !copyBack?.complete))
    ? 'open'
    : undefined

export function forwardedJobs(loop: Loop): Job[] {
  return viewOf(loop.tables)
    .having('jobs', ifForwarded, 'open')
    .map(([, job]) => job)
    .filter(
      ({ state, lastProgressEpochMs }) =>
        state.kind === 'open' || clock.now() - lastProgressEpochMs < dayMs,
    )
}

export async function pollProxies(
  loop: Loop,
  shell: NativeShell,
  signal: AbortSignal,
): Promise<void> {
  const groups = Map.groupBy(forwardedJobs(loop), (_, at) => Math.floor(at / jobsPerCall))
  for (const jobs of groups.values()) {
    const proxies = jobs.map(({ proxy, native }) => ({
      ...proxy!,
      isAtHome: native?.away.length === 0,
    }))
    for (const [at, seen] of (await observeProxies(shell, proxies, signal)).entries()) {
      if (seen !== 'home' && (seen !== 'ended' || jobs[at]!.state.kind !== 'open')) continue
      const row = { tasks: '', state: seen === 'home' ? 'running' : 'cancelled' } as const
      loop.push({ kind: 'nativeObserved', job: jobs[at]!.id, rows: [row], isIncomplete: false })
    }
  }
}
