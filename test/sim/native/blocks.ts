// [NATIVE-19] Follows the blocks of a simulated federation, draws the arrays that leave in them, and
// lets their owners and the network interfere.

import type { JobId } from '../../../protocol/base/ids.ts'
import { rangesValues, subtractRanges, type Ranges } from '../../../protocol/base/ranges.ts'
import type { HomeTask, HomeTranche } from '../../../protocol/machine/model/home-records.ts'
import { taskKey, type CoreTables } from '../../../protocol/machine/model/tables.ts'
import { requireThat } from '../checks/oracle.ts'
import { cutBetween } from '../faults.ts'
import type { Random } from '../random.ts'
import type { Federation } from '../swf/federation.ts'
import type { TraceJob } from '../swf/workload.ts'
import type { NativeUsers } from './native-users.ts'
import type { Repeated } from './proxy-faults.ts'

export type Lengths = keyof typeof lengths

const minuteMs = 60_000

const lengths = {
  brief: (random: Random) => random.between(200, 1_500),
  short: (random: Random) => random.between(4_000, 9_000),
  long: (random: Random) => random.between(20_000, 60_000),
  uneven: (random: Random) => (random.bernoulli(50) ? 3 * minuteMs : random.between(200, 1_500)),
  /** The first tasks say nothing about the others. */
  misleading: (_: Random, share: number) => (share < 0.4 ? 500 : minuteMs),
}

export function arrayOf(random: Random, kind: Lengths, tasks: number) {
  const taskRunsMs = Array.from({ length: tasks }, (_, at) => lengths[kind](random, at / tasks))
  const runMs = Math.max(...taskRunsMs)
  return { cores: 1, tasks, taskRunsMs, runMs, walltimeSeconds: 300 } satisfies Partial<TraceJob>
}

/** Each array finds its home full for some minutes. Other users fill a host now and then. */
export function submitArrays({ time, machines }: Federation, natives: NativeUsers, random: Random) {
  const occupy = (site: number, atMs: number, runMs: number): void => {
    const other = { cores: 8, walltimeSeconds: Math.ceil(runMs / 1_000), guest: false }
    time.after(atMs, () => machines[site]!.scheduler.submitNative(other, () => runMs))
  }
  return (['brief', 'uneven', 'short'] as const).map((kind, at): TraceJob => {
    const submitMs = at * 5 * minuteMs
    occupy(0, submitMs, random.between(minuteMs, 4 * minuteMs))
    occupy(random.between(1, machines.length - 1), submitMs + random.int(2 * minuteMs), minuteMs)
    const user = random.pick(['ada', 'bob'])
    const job = { ...arrayOf(random, kind, 100), site: 0, submitMs: submitMs + 1, user }
    natives.submit(job, 'native', random.bernoulli(250) ? 90 : undefined)
    return job
  })
}

/** @param left is called with each new block */
export function watchBlocks(
  { time, watchWrites }: Federation,
  left: (block: HomeTranche) => void = () => undefined,
) {
  const seen = { siblings: 0, blocks: 0, tasks: 0, returned: 0, waitMsMax: 0 }
  const leftMs = new Map<string, number>()
  watchWrites(({ disk }, writes) => {
    for (const { table, key, value } of writes) {
      if (table !== 'homeTranches' || !value || disk.get(table, key)) continue
      const tranche = value as HomeTranche
      seen[tranche.copy ? 'siblings' : 'blocks']++
      if (tranche.copy) continue
      const contract = (writes.find(
        (one) => one.key === tranche.contract && one.table === 'homeContracts',
      )?.value ?? disk.get('homeContracts', tranche.contract)) as CoreTables['homeContracts']
      const { tasks, ms } = contract.ran
      requireThat(
        tasks > 0 && ms <= tasks * 10_000,
        'NATIVE-4',
        () => `tranche ${key} of a native job has no gate, and follows no short task`,
      )
      for (const task of rangesValues(tranche.tasks)) {
        leftMs.set(taskKey(tranche.job, task), time.now())
        seen.tasks++
      }
      left(tranche)
    }
    for (const { table, key, value } of writes) {
      const task = table === 'homeTasks' && leftMs.has(key) && (value as HomeTask | undefined)
      if (!task || (task.state === 'queued' && !task.isNative)) continue
      seen.waitMsMax = Math.max(seen.waitMsMax, time.now() - leftMs.get(key)!)
      if (task.isNative) seen.returned++
      leftMs.delete(key)
    }
  })
  return seen
}

/** Returns a function that aims one action at a block, and the tasks that may not run exactly once. */
export function disturbBlocks(
  federation: Federation,
  natives: NativeUsers,
  { random, log }: { readonly random: Random; readonly log: (text: string) => void },
) {
  const { time, machines, network } = federation
  const [cancelled, lapsed]: [Repeated[], Repeated[]] = [[], []]
  const submissionOf = (job: JobId) => natives.submitted.find(({ ids }) => ids.get(0) === job)!
  const isolated = new Set<string>()
  federation.watchWrites(({ disk, identity }, writes) => {
    for (const { table, key, value } of writes) {
      const tranche = table === 'homeTranches' && (value as HomeTranche | undefined)
      if (!tranche || tranche.state.kind !== 'lapsed') continue
      if ((disk.get(table, key) as HomeTranche | undefined)?.state.kind !== 'live') continue
      // A short outage makes no tranche lapse, and so excuses no second run.
      if (!isolated.has(tranche.host) && !isolated.has(identity.site)) continue
      for (const task of rangesValues(subtractRanges(tranche.tasks, tranche.taken))) {
        lapsed.push({ own: submissionOf(tranche.job).own, task })
      }
    }
  })
  let requests = 0

  function disturb({ job, tasks, host }: HomeTranche): void {
    const { own, owner } = submissionOf(job)
    const home = machines[owner.site]!
    const commands = natives.homes[owner.site]!.placeholderOf(own)
    // The tasks before the block are those of the next.
    const task = Math.max(0, tasks.at(-1)![1] - random.int(40))
    const one: Ranges = [[task, task]]
    const action = random.pick(['scancel', 'scontrol hold', 'gridnode hold', 'partition'] as const)
    log(`${action} of task ${task} of ${job.slice(0, 6)}`)
    if (action === 'scancel') {
      cancelled.push({ own, task })
      commands.finish(one)
    } else if (action === 'scontrol hold' && own.tasks[task]!.state === 'ready') {
      commands.claim(one)
      const release = (): void => {
        // A placeholder has a distant start time, so its release has no effect.
        const isClaimed = subtractRanges(one, owner.state.claims.get(job)?.tasks ?? []).length === 0
        if (!isClaimed) commands.release(one)
      }
      time.after(random.int(minuteMs), release)
    } else if (action === 'gridnode hold') {
      const number = (requests += 2)
      const ask = (verb: 'hold' | 'release', nonce: number): void => {
        const asked = { verb, job, tasks: String(task), nonce: String(nonce).padStart(32, '0') }
        const event = (request: string) => ({ kind: 'verbRequested', request, job, asked })
        federation.ask(home, event as never)(() => undefined)
      }
      if ((home.disk.get('homeTasks', taskKey(job, task)) as HomeTask).isNative) return
      ask('hold', number)
      // The daemon may be down, and ignores a repetition.
      for (const minutes of [3, 6, 9])
        time.after(minutes * minuteMs, () => ask('release', number + 1))
    } else if (action === 'partition') {
      isolated.add(host)
      const side = new Set(machines.filter(({ identity }) => identity.site === host))
      time.after(random.pick([5_000, minuteMs, 7 * minuteMs]), cutBetween(network, machines, side))
    }
  }

  return { disturb, cancelled, lapsed }
}
