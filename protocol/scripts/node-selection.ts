// Decides what happens to a job whose script selects nodes by names of its own cluster
// [PLATFORM-6]: it stays at its home, the selection is ignored, or the script is rejected.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import type { SelectionOption } from '../rules/jobs/platform/job-platform.ts'
import { appliesTo } from '../rules/jobs/platform/node-selectors.ts'
import { hasOwnNodes } from '../rules/jobs/platform/scheduler-traits.ts'
import type { JobOptions } from './options/job-options.ts'
import { clusterSpecificError, type OverridableError } from './options/parser-state.ts'

export interface Home {
  readonly site: string
  /** The value of `scheduler.kind`; absent if the daemon is not running. */
  readonly scheduler?: string
}

export interface SelectionPlan {
  /** `applied` and `unapplied` keep the job at its home. */
  readonly kind: 'applied' | 'unapplied' | 'ignored'
  /** The line of the first directive, and a clause that describes the effect. */
  readonly line: number
  readonly text: string
}

/** Returns undefined if the script selects no nodes. */
export function planSelection(
  { nodeSelection = [], place, sites = [] }: JobOptions,
  { site, scheduler }: Home,
): Outcome<SelectionPlan | undefined, readonly OverridableError[]> {
  const [first] = nodeSelection
  if (!first) return ok(undefined)
  const { line } = first
  const all = optionNames(nodeSelection)
  const runsJobs = scheduler === undefined || hasOwnNodes(scheduler)
  if (!runsJobs || place === 'remote' || (sites.length > 0 && !sites.some((one) => one === site))) {
    // No other site has the excluded nodes, and a user who names sites has chosen the hardware.
    const required = sites.length > 0 ? [] : nodeSelection.filter(({ kind }) => kind !== 'exclude')
    if (required.length > 0) return refuse(required.map(clusterSpecificError))
    const text = `${all} is ignored: it is cluster-specific, and the job runs elsewhere`
    return ok({ kind: 'ignored', line, text })
  }
  const text = `${all} selects nodes of this cluster`
  const others = nodeSelection.filter((one) => scheduler && !appliesTo(one, scheduler))
  if (others.length === 0) return ok({ kind: 'applied', line, text })
  const subject = others.length === nodeSelection.length ? 'the selection' : optionNames(others)
  return ok({
    kind: 'unapplied',
    line,
    text: `${text}, but ${subject} is not applied, because the site's scheduler is ${scheduler}`,
  })
}

function optionNames(selection: readonly SelectionOption[]): string {
  return [...new Set(selection.map(({ option }) => option))].join(' with ')
}
