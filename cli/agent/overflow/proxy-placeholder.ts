// [FORWARD-4] The placeholder of a forwarded job: its proxy, which starts when a copy is at its gate.

import { sharedRuns } from '../../../node/overflow/shared-runs.ts'
import { released } from '../../../protocol/agent/proxy-record.ts'
import type { NativeJobs } from '../../../protocol/api/native/native-jobs.ts'
import { emptyRanges } from '../../../protocol/base/ranges.ts'
import { nativeJobs } from '../../jobs/native/owner-scheduler.ts'
import { nameOf, type Acting, type Custody } from '../native/actions.ts'
import type { Placeholder } from '../placeholder.ts'
import { differenceOf } from './forecast.ts'
import { amend, awaitingProxy, type Agent } from './forwarded.ts'
import { outputPattern } from './output-files.ts'
import { planOfJob } from './plan.ts'
import { claim, grantOf } from './spool.ts'

const pollMs = 50
/** Covers a cycle of the backfill scheduler. */
const startMsMax = 40_000
/** [FORWARD-13] The pause between two listings, whose cost grows with the number of jobs. */
const [listGapMsPerJob, listGapMsMax] = [10, 200]

export function proxyCustody(agent: Agent): Custody {
  const { context, records } = agent
  const gapMs = (): number => Math.min(listGapMsMax, listGapMsPerJob * records.jobs.keys().length)
  const list = sharedRuns<void, NativeJobs>(
    async () => {
      const listed = await nativeJobs(context, 1)
      const work = listed.work.map((one) => ({
        ...one,
        expectedEpochMs: agent.listed.get(one.id)?.expectedEpochMs ?? 0,
      }))
      return { ...listed, work }
    },
    () => context.terminal.sleep(gapMs()),
  )
  return {
    // A late move only starts a proxy, which runs nothing, so no claim is in doubt.
    records: {
      ...records,
      held: {
        ...records.held,
        put: (job, { doubtEpochMs: _, ...held }) => records.held.put(job, held),
      },
    },
    list,
    // No other agent sees these jobs.
    lock: async () => () => undefined,
    placeholder: async (acting) => proxyOf(agent, acting),
    // The service lists a job only while it may leave, and again if it is changed.
    requireMovable: async () => undefined,
    showStep: (job, step) => {
      if (step) agent.steps.set(job, step)
      else agent.steps.delete(job)
    },
    withRequest: async ({ plan }) => plan,
  }
}

function proxyOf(agent: Agent, acting: Acting): Placeholder {
  const { job, context, stop } = acting
  const { id } = nameOf(acting)
  const isGranted = (): boolean => grantOf(agent.spool, id) !== undefined

  async function start() {
    const refusal = awaitingProxy(agent, id) ? undefined : await agent.change(id, 'move')
    if (refusal !== undefined)
      await context.terminal.err.write(`job ${id} is not moved: ${refusal}\n`)
    const untilMs = agent.activeMs + startMsMax
    while (!awaitingProxy(agent, id) && isGranted() && agent.activeMs < untilMs)
      await context.terminal.sleep(pollMs, stop.signal)
  }

  return {
    observe: async (tasks) => (agent.listed.has(id) || isGranted() ? tasks : emptyRanges),
    async claim(tasks) {
      await start()
      const [found, planned] = [awaitingProxy(agent, id), planOfJob(agent, job)?.forwarded]
      if (!found || !planned || differenceOf(planned.start, found.start) || !claim(found.proxy))
        return emptyRanges
      amend(agent, id, { job, signal: planned.signal })
      agent.launches.remove(String(id))
      // Slurm has opened the files, and appends its own messages to them.
      const { snapshot, outdated } = acting.current!
      const [out, error] = (['stdout', 'stderr'] as const).map((name) =>
        outputPattern(found.start.job, found.start.launch!, name),
      )
      const streams = {
        ...snapshot.record.streams,
        out: out!,
        error: error!,
        append: { out: true, error: true },
      }
      acting.current = {
        outdated,
        snapshot: { ...snapshot, record: { ...snapshot.record, streams } },
      }
      return tasks
    },
    async release() {
      const one = agent.tracked.get(id)
      // A proxy that has started waits for the next copy, because a requeue costs the job its turn.
      if (one?.stored?.job === job) amend(agent, id, released(one.stored))
      else if (!one?.stored && isGranted()) await agent.change(id, 'back')
    },
    // Slurm counts a proxy toward its array's limit, and takes the outcome from its exit code.
    throttle: async () => undefined,
    finish: async () => undefined,
  }
}
