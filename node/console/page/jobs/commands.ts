// Builds the command lines that are equivalent to the tabs of a job's page.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { jobLabel } from '../../../../protocol/api/shown-state.ts'
import { commandWord } from '../shared/shell-quote.ts'

/**
 * Returns the task whose log is shown: the requested one, else the first failed one, else the
 * first.
 */
export function logTask({ taskRows, tasks }: JobDetail, requested: string | null): string {
  const first = taskRows.find(({ state }) => state === 'failed') ?? taskRows[0]
  return tasks.total === 1 ? '' : (requested ?? String(first?.task ?? 0))
}

const endedStates: readonly string[] = ['done', 'failed', 'cancelled']

export function jobCommand(job: JobDetail, tab: string, query: URLSearchParams): string {
  switch (tab) {
    case 'why':
      return `gridnode why ${jobLabel(job)}`
    case 'results':
      return `gridnode fetch ${jobLabel(job)}`
    case 'script':
      return `gridnode status --json ${jobLabel(job)} | jq -r .script`
    case 'log': {
      const task = logTask(job, query.get('task'))
      const row = job.taskRows.find((one) => String(one.task) === task)
      const isOver = job.endedEpochMs !== undefined || (row && endedStates.includes(row.state))
      // When both streams are shown, the user is most likely looking for an error.
      const isError = ['stderr', 'both'].includes(query.get('stream') ?? '')
      return [
        'gridnode logs',
        ...(task === '' ? [] : [`--task ${commandWord(task)}`]),
        ...(isError ? ['--stream stderr'] : []),
        ...(isOver ? [] : ['--follow']),
        jobLabel(job),
      ].join(' ')
    }
    default:
      return `gridnode status ${jobLabel(job)}`
  }
}
