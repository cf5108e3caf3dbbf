// Enforces the rules for jobs that submit jobs [CHILD-1 to CHILD-4]. A job's *children* are the
// jobs signed by the tokens of its tasks. They are unrelated to the table `children`, which lists
// the jobs that depend on a job.
//
// Invariants: a task's token is active only while its job has an unfinished task at the token's
// host. A job that a token has signed never gets tokens itself, so one budget bounds all children.

import { compareBytes, type JobId, type SiteName } from '../../../base/ids.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import type { JobChange, JobRequest } from '../../../rules/jobs/request.ts'
import { inheritedSettings, sitesRequired } from '../../../rules/jobs/users/task-token.ts'
import { documentNow } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import type { KnownKey } from '../../model/user-records.ts'
import { signerOfNote } from '../archive/job-records.ts'
import { endToken, tokensOfJob } from './tokens.ts'

type Reads = Pick<Turn['view'], 'get'>

interface Refusal {
  readonly code: string
  readonly detail: string
}

/** Returns the budget of the job's children, or undefined if it may not submit jobs. */
export function childBudgetOf(view: Reads, job: string): JobChange['may_submit'] {
  return view.get('jobOrders', job)?.changed.may_submit || undefined
}

/** Returns the job whose task has submitted this job. */
export function parentOf(view: Reads, job: string): JobId | undefined {
  return view.get('keys', view.get('jobNotes', job)?.document.key ?? '')?.token?.parent
}

/** Returns whether the job's tasks at this host may hold a token. */
export function mayHoldToken(view: Reads, id: JobId, host: SiteName): boolean {
  const owner = view.get('keys', view.get('jobNotes', id)?.document.key ?? '')
  if (childBudgetOf(view, id) === undefined || owner?.state === 'forgotten') return false
  const { contracts = [], adoptable = [] } = view.get('jobs', id) ?? {}
  // [ADOPT-3] An adopted task would not receive a new token.
  if (adoptable.some((tranche) => view.get('homeTranches', tranche)?.host === host)) return true
  return contracts.some((name) => {
    const contract = view.get('homeContracts', name)
    return contract?.host === host && contract.outstanding > 0
  })
}

/** Runs at the end of each step that has changed the job. A token's `about` names its host. */
export function endUnusedTokens(turn: Turn, id: JobId): void {
  if (childBudgetOf(turn.view, id) === undefined) return
  for (const [key, { about }] of tokensOfJob(turn.view, id)) {
    if (!mayHoldToken(turn.view, id, about as SiteName)) endToken(turn, key)
  }
}

/** Returns why a job cannot be submitted as a parent or as a child, or undefined if it can. */
export function familyRefusal(
  { view }: Turn,
  document: JobDocument,
  change: JobChange = {},
): Refusal | undefined {
  const token = view.get('keys', document.key)?.token
  if (change.may_submit) {
    if (token) {
      const who = token.parent ? 'a job that another job submits' : 'a job of a token'
      return { code: 'token_scope', detail: `${who} cannot have --may-submit` }
    }
    const { place, sites } = { ...document, ...change }
    if (place !== 'home' && sites.length === 0) return { code: 'bad_wish', detail: sitesRequired }
  }
  if (!token?.parent) return undefined
  const parent = documentNow(view, token.parent)
  if (!parent || view.get('jobs', token.parent)?.state.kind !== 'open') {
    return { code: 'token_ended', detail: `job ${token.parent} is ending and cannot submit jobs` }
  }
  const other = inheritedSettings.find((name) => document[name] !== parent[name])
  if (other === undefined) return undefined
  const detail = `a job that ${token.parent} submits must have its ${other}: ${parent[other] ?? 'none'}`
  return { code: 'token_scope', detail }
}

/** Returns why a submitted parent or child cannot be changed in this way, or undefined. */
export function whyFamilyUnchanged(
  { view }: Turn,
  id: JobId,
  { key, change = {} }: Pick<JobRequest, 'key' | 'change'>,
): string | undefined {
  if (change.may_submit !== undefined) {
    // The hosts of placed tasks learned at the award whether the tasks get a token.
    if (childBudgetOf(view, id) === undefined || change.may_submit === 0n) {
      return '--may-submit can be added or omitted only at submission; alter changes only its amount'
    }
    // Otherwise the token could spend more than its own budget.
    if (view.get('keys', key)?.token) return 'a token cannot change --may-submit'
  }
  if (change.sites?.length === 0 && childBudgetOf(view, id) !== undefined) {
    if (documentNow(view, id)?.place !== 'home') return sitesRequired
  }
  const parent = change.queue === undefined ? undefined : parentOf(view, id)
  return parent && `job ${id} keeps the queue of its parent, ${parent}`
}

export function openChildrenOf({ view }: Turn, id: JobId): readonly Job[] {
  if (childBudgetOf(view, id) === undefined) return []
  return view
    .having('keys', parentOfKey, id)
    .flatMap(([key]) => view.having('jobNotes', signerOfNote, key))
    .map(([child]) => view.get('jobs', child)!)
    .filter(({ state }) => state.kind === 'open')
    .sort((a, b) => a.submittedEpochMs - b.submittedEpochMs || compareBytes(a.id, b.id))
}

function parentOfKey({ token }: KnownKey): string | undefined {
  return token?.parent
}
