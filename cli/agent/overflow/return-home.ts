// [FORWARD-5] Discards the run of a job, and has the service requeue it in its own partitions.
//
// Invariant: the proxy lives until the requeue, so that it restarts an agent that dies.

import { appendFileSync } from 'node:fs'
import { strandedPrefix } from '../../../node/overflow/spool.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import { failure, hasCode } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { asDetail, updateNative } from '../../jobs/native/owner-scheduler.ts'
import { reportStay } from '../../jobs/stay-causes.ts'
import { openRecords } from '../../results/records.ts'
import { attempt } from '../../submit/local-paths.ts'
import { waitedMs, type Agent, type Tracked } from './forwarded.ts'
import { endProxy, errorPath, grantOf, readProxy, requestLimit, type Proxy } from './spool.ts'

/** An unreachable host confirms no cancellation. */
const withdrawalMsMax = 120_000

/** Takes the next step, and returns whether the service has taken over. */
export async function returnHome(
  agent: Agent,
  one: Tracked,
  proxy: Proxy | undefined,
): Promise<boolean> {
  const { why, isTemporary, cause } = one.stored!.returning!
  if (!(await isWithdrawn(agent, one, why))) return false
  const path = proxy && attempt(() => errorPath(proxy))
  if (proxy) requestLimit(proxy, undefined)
  const { job } = one.stored!
  const known = cause ?? (job === undefined ? undefined : await reportStay(agent.context, job))
  if (known) await sendCause(agent, one.id, known)
  const refusal = await agent.change(one.id, `${isTemporary ? 'retry' : 'return'} ${why}`)
  if (refusal !== undefined && !reportStranded(path, why, refusal)) {
    const state = (await agent.slurm.job(one.id))?.state
    const isAway = state === 'running' ? proxy : state === 'pending' && grantOf(agent.spool, one.id)
    if (isAway) throw failure('not_run', `it cannot return yet: ${refusal}`)
  }
  // Once the proxy has ended, the file may belong to the next run.
  if (refusal === undefined && readProxy(agent.spool, one.id)?.isAlive) {
    report(path, `job ${one.id} has returned to Slurm's queue and will run again: ${why}`)
    // A job that is forwarded again takes over the number.
    if (one.hasStarted && !isTemporary)
      report(path, `for the output of the discarded run, use 'gridnode logs ${one.id}'`)
  }
  if (proxy) endProxy(proxy)
  return true
}

/** [STAY-3] A refusal means that the job no longer waits, or that the service is of an earlier version. */
export async function sendCause(
  agent: Agent,
  id: number,
  { code, subject = '' }: StayCause,
): Promise<void> {
  await agent.change(id, `cause ${code} ${subject}`)
}

/** Cancels the job at the daemon. Returns whether the files of its run have been removed. */
export async function isWithdrawn(agent: Agent, one: Tracked, why: string): Promise<boolean> {
  const [{ context }, { job }] = [agent, one.stored!]
  if (job === undefined || one.row === null) return true
  if (one.row?.proxy?.returnedBecause === undefined) {
    await updateNative(context, job, { stays: asDetail(why) }).catch((error: unknown) => {
      if (!hasCode(error, 'not_found')) throw error
    })
  }
  // A job that has not started has written nothing, and its host may take long to confirm.
  if (!one.hasStarted || openRecords(context.terminal).get(job)?.whole !== false) return true
  return waitedMs(agent, one, 'withdrawn') > withdrawalMsMax
}

/** Returns whether the service has cancelled the job. Its comment has the same text. */
export function reportStranded(
  path: string | undefined,
  why: string,
  reply: string | undefined,
): boolean {
  if (!reply?.startsWith(strandedPrefix)) return false
  const text = `not run: ${why}; it cannot return to this cluster: ${reply.slice(strandedPrefix.length)}`
  report(path, text)
  return true
}

function report(path: string | undefined, text: string): void {
  if (path) attempt(() => appendFileSync(path, `gridnode: ${printable(text)}\n`))
}
