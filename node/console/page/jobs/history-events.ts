// Lists the events of a job's history: its submission, control commands with each site's response,
// returned and preempted tasks, and its end.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { preemptionText } from '../../../../protocol/rules/jobs/preemption-text.ts'
import { capitalized, hundredths, plain, plural, sentence } from '../shared/format.ts'

export interface HistoryEvent {
  readonly key: string
  readonly epochMs: number
  readonly event: string
  /** A user or a site. */
  readonly by: string
  readonly lines: readonly string[]
}

const pastTense = new Map([
  ['alter', 'Altered'],
  ['cancel', 'Cancelled'],
  ['hold', 'Held'],
  ['release', 'Released'],
  ['requeue', 'Requeued'],
  ['resume', 'Resumed'],
  ['signal', 'Signaled'],
  ['suspend', 'Suspended'],
])

/** Returns the events, newest first. The home keeps only the latest return of each site. */
export function historyOf(job: JobDetail): readonly HistoryEvent[] {
  const { user, asked = [], givenBack = [], preempted, endedEpochMs, tasks } = job
  const events: HistoryEvent[] = [
    {
      key: 'submitted',
      epochMs: job.submittedEpochMs,
      event: 'Submitted',
      by: plain(user),
      lines: [plural(tasks.total, 'task')],
    },
    ...asked.map(({ nonce, epochMs, verb, tasks: which, operator, detail, sites }) => ({
      key: nonce,
      epochMs,
      event: `${pastTense.get(verb) ?? capitalized(verb)}${which && ` tasks ${which}`}`,
      by: plain(operator ?? user),
      lines: [
        capitalized(sentence(detail)),
        ...sites
          .filter(({ state }) => state !== 'done')
          .map(({ site, tasks: of, state, words }) => {
            return `${site}, tasks ${of}: ${state === 'sent' ? 'no response yet' : sentence(words)}`
          }),
      ],
    })),
    ...givenBack.map(({ site, epochMs, words }) => {
      const row = { key: `returned ${site}`, epochMs, by: site }
      if (preempted?.site !== site) {
        return { ...row, event: 'Tasks returned', lines: [capitalized(sentence(words))] }
      }
      const paid = job.contracts
        .filter((one) => one.site === site)
        .reduce((sum, { accepted }) => sum + BigInt(accepted), 0n)
      const charge = `Charged for the time run: ${hundredths(paid)} cr at ${site} in total`
      return {
        ...row,
        event: 'Interrupted',
        lines: [capitalized(preemptionText(preempted)), charge],
      }
    }),
  ]
  if (endedEpochMs !== undefined) {
    const counts = (['done', 'failed', 'cancelled'] as const)
      .filter((state) => tasks[state] > 0)
      .map((state) => `${plural(tasks[state], 'task')} ${state}`)
    const lines = [counts.join(', ')]
    events.push({ key: 'ended', epochMs: endedEpochMs, event: 'Ended', by: '', lines })
  }
  return events.toSorted((a, b) => a.epochMs - b.epochMs).toReversed()
}
