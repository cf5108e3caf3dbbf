// [FORWARD-6] Forwards the signals of a proxy to its job.

import { minuteMs } from '../../../protocol/base/units.ts'
import { signalNames } from '../../../protocol/rules/jobs/request.ts'
import { isUnreachable } from '../../base/failure.ts'
import { signalNumber } from '../../base/signals.ts'
import { freshNonce } from '../../base/user-key.ts'
import { updateNative } from '../../jobs/native/owner-scheduler.ts'
import { openSession } from '../../jobs/session.ts'
import { request, type Agent, type Tracked } from './forwarded.ts'
import { pendingSignals, takeSignal, type Proxy } from './spool.ts'

/** The proxy and its child note the same signal within this time. */
const pairMs = 500
const sessionMsMax = 15_000
/** The script's process ID is valid only in its own namespace. */
const killScript =
  'read -r pid space <.gridnode/pid && [ "$space" = "$(readlink /proc/self/ns/pid)" ] && kill -s "$0" "$pid"'

export async function forwardSignal(agent: Agent, one: Tracked, proxy: Proxy): Promise<void> {
  if (pendingSignals(proxy).length === 0) return
  await agent.context.terminal.sleep(pairMs)
  const [first = '', second] = pendingSignals(proxy)
  const name = first.replace('+', '')
  const isPair = second !== first && second?.replace('+', '') === name
  // Slurm also sends TERM to requeue or cancel the job.
  if (name === 'TERM' && (await agent.slurm.job(one.id))?.state !== 'running') return
  const signal = signalNames.find((known) => known === name)
  if (signal && !isWarning(agent, one, name)) {
    const isSent = first === name && !isPair && (await signalScript(agent, one, name))
    if (!isSent) await request(agent, one.stored!.job!, 'signal', { signal })
  }
  takeSignal(proxy)
  if (isPair) takeSignal(proxy)
}

/** The request `signal` reaches all processes. Returns false if the host offers nothing else. */
async function signalScript({ context }: Agent, one: Tracked, name: string): Promise<boolean> {
  const command = ['/bin/sh', '-c', killScript, name]
  const start = { session: freshNonce(), task: 0, command, terminal: 0, rows: 0, columns: 0 }
  const [home, deadline] = [
    { site: '', job: one.stored!.job!, detail: one.row! },
    AbortSignal.timeout(sessionMsMax),
  ]
  if (home.detail.proxy?.idAtHosts) await updateNative(context, home.job, { signalled: 1 })
  try {
    const opened = await openSession(context, home, start, deadline)
    opened.stream.end()
    await Promise.all([opened.stream.toArray(), opened.errors.toArray()])
    return opened.exit()?.code === 0
  } catch (error) {
    if (isUnreachable(error)) throw error
    return false
  }
}

/** Detects Slurm's signal for a `--signal` that the host applies. It comes up to a minute early. */
function isWarning({ context }: Agent, one: Tracked, name: string): boolean {
  const [, own, seconds] = /^B:(\w+)@(\d+)$/.exec(one.stored!.signal ?? '') ?? []
  if (own !== name && Number(own) !== signalNumber(name)) return false
  const endEpochMs = one.seen!.startEpochMs + (one.stored!.minutes ?? Infinity) * minuteMs
  return endEpochMs - context.terminal.nowEpochMs() <= Number(seconds) * 1_000 + minuteMs
}
