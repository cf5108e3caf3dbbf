// Performs the duties of a user's agent when a case asks for them, instead of when they are due.
// It holds the agent's lock, so that no command starts another agent.

import type { Duty, Round } from '../../cli/agent/duty.ts'
import type { Context } from '../../cli/base/command.ts'
import { lock } from '../../cli/base/lock-file.ts'
import { agentFiles, type AgentPlace } from '../../cli/results/agent/agent-files.ts'
import type { BatchRow } from '../../protocol/api/batch.ts'
import type { Checkout } from './checkout.ts'

export interface Agent extends Disposable {
  /** Returns whether the job was submitted without a snapshot. */
  staysHome(job: string): boolean
  /** Rescans the directory for the jobs that wait for that. Returns those that still wait. */
  rescan(): Promise<readonly string[]>
  /** Runs one round of each duty. Throws if a part of it fails. */
  round(): Promise<void>
  /** Makes early copies of the files of a running job. */
  watch(row: BatchRow): Promise<void>
}

/** Longer than any pause between two visits of a task, and than the wait for an unchanged file. */
const visitMs = 150_000

export async function openAgent(checkout: Checkout, place: AgentPlace): Promise<Agent> {
  const { terminal, directory } = place
  const { openRecords } = await checkout.load('cli/results/records.ts')
  const client = (await checkout.load('cli/base/client.ts')).siteClient({ ...place, isLocal: true })
  const suggest: Context['suggest'] = (...words) => `gridnode ${words.join(' ')}`
  const context = { ...place, client: () => client, json: false, suggest } as Context
  const records = openRecords(terminal)
  const files = agentFiles(place)
  files.create()
  const release = (await lock(files.lock, terminal, 0, { isAdvisory: true }))!
  const ignore = (): void => undefined
  const round: Round = {
    signal: new AbortController().signal,
    wake: ignore,
    note: ignore,
    succeeded: ignore,
    failed(subject, cause) {
      throw new Error(`the agent has failed at ${subject}: ${String(cause)}`, { cause })
    },
  }
  let duties: readonly Duty[] | undefined
  return {
    staysHome: (job) => records.get(job)?.inPlace === 'always',
    async rescan() {
      const { rescanDue, rescanDelayMs } = await checkout.load('cli/results/rescan.ts')
      // The first pass finds the jobs whose parents have ended. Other records have no pause for that.
      for (let pass = 0; pass < 2 && records.rescanIds().length > 0; pass++) {
        for (const one of records.pendingRescans(directory))
          records.scheduleRescan({ ...one, epochMs: one.epochMs - rescanDelayMs }, true)
        await rescanDue(context, { ...records })
      }
      return records.rescanIds()
    },
    async round() {
      duties ??= (await checkout.load('cli/agent/result-duties.ts')).resultDuties(context, records)
      for (const duty of duties) await duty.round(round)
    },
    async watch(row) {
      const { openFileFollower } = await checkout.load('cli/results/early/follow-files.ts')
      let visits = 0
      const nowEpochMs = (): number => terminal.nowEpochMs() + visits * visitMs
      const follower = openFileFollower(
        { ...context, terminal: { ...terminal, nowEpochMs } },
        records,
      )
      follower.track([row])
      while (++visits <= 2) await follower.poll(round.signal)
    },
    [Symbol.dispose]: release,
  }
}
