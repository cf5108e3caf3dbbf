// Selects jobs by their displayed state or by their state in the API.

import type { JobSummary } from './jobs.ts'
import { shownState, shownStates, type ShownState } from './shown-state.ts'

/** The displayed states, each as one word. */
export const stateFilters = shownStates.map(asWord)

/** The states of the API that are not displayed. */
export const stateAliases = ['waiting', 'auctioning', 'active']

const unstarted: readonly ShownState[] = ['held', 'cannot run', 'placing', 'queued', 'booked']

/** Ignores case. Returns undefined for an unknown state. */
export function parseStateFilter(text: string): string | undefined {
  const word = asWord(text.trim().toLowerCase()).replace(/^canceled$/, 'cancelled')
  return stateFilters.includes(word) || stateAliases.includes(word) ? word : undefined
}

/** Returns the filters that select a job. `pending` includes every job that has not started. */
export function stateFiltersOf(job: JobSummary): string[] {
  const shown = shownState(job)
  const isUnstarted = unstarted.includes(shown) && job.tasks.done + job.tasks.failed === 0
  return [job.state, asWord(shown), ...(isUnstarted ? ['pending'] : [])]
}

function asWord(state: string): string {
  return state.replace(/[ _]/, '-')
}
