// Checks a job against the site's config before it is signed: computes its default budget, and
// lists settings that may not work as the owner expects. Nothing is stored and no other site is
// queried.

import type { DraftResponse } from '../../../protocol/api/drafts.ts'
import type { PreflightNote, PreflightResponse } from '../../../protocol/api/quotes.ts'
import { amountText } from '../../../protocol/base/amount-text.ts'
import { nearest } from '../../../protocol/base/nearest.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { shaped } from '../../../protocol/base/shape.ts'
import { formatCredits } from '../../../protocol/base/units.ts'
import { inherits, isSameOwner } from '../../../protocol/machine/home/inherited-inputs.ts'
import { needsHomeQueue } from '../../../protocol/machine/home/native/admission.ts'
import {
  defaultBudget,
  homeSoftwareGap,
  sitesWithoutPlatform,
  whyUnfit,
} from '../../../protocol/machine/home/prices/default-budget.ts'
import { coresLeft, gpusLeft, memoryLeft } from '../../../protocol/machine/host/capacity.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import { payerNames, projectName } from '../../../protocol/machine/model/payers.ts'
import { defaultBudgetMin } from '../../../protocol/rules/jobs/budget.ts'
import {
  constraintsShape,
  type NoticeConstraints,
} from '../../../protocol/rules/jobs/constraints.ts'
import { jobDocumentShape, tasksOf, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { projectKey } from '../../../protocol/rules/jobs/users/project-name.ts'
import {
  asChildOf,
  inheritedSettings,
  inheritedSettingsOf,
  type InheritedSettings,
} from '../../../protocol/rules/jobs/users/task-token.ts'
import { mailRuleText, recipientsOf } from '../../config/mail-recipients.ts'
import { viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import type { Services } from '../services.ts'

type Site = Pick<Services, 'self' | 'tables' | 'mailDomains'>

interface PreflightRequest {
  readonly job: JobDocument
  readonly wishes: NoticeConstraints
  /** Whether an option sets the job's budget. */
  readonly hasBudget: boolean
}

export function preflight(site: Site, request: PreflightRequest): PreflightResponse {
  const { self, tables } = site
  const { hasBudget } = request
  const parent = parentSettings(site, request.job.key)
  const job = asChildOf(parent, request.job)
  const turn = { self, view: viewOf(tables), now: clock.now() }
  const { budget, needed } = hasBudget
    ? { budget: job.budget, needed: job.budget }
    : defaultBudget(turn, job)
  return {
    budget: String(budget),
    ...(parent && { parent }),
    ...(self.accounts?.inPlace && needsHomeQueue(turn, job) && { needsHomeQueue: true }),
    ...(self.accounts?.inPlace && startsAtHome(site, job) && { startsAtHome: true }),
    notes: [
      ...replacedNotes(request.job, job),
      ...(hasBudget ? [] : budgetNotes({ budget, needed })),
      ...projectNotes(site, job),
      ...queueNotes(site, job),
      ...mailNotes(site, request.wishes),
      ...platformNotes(site, { ...job, budget }),
      ...parentNotes(site, job),
    ],
  }
}

/** [OWNER-5] Jobs that already wait get the free resources first. */
function startsAtHome({ self, tables }: Site, job: JobDocument): boolean {
  const reader = { self, view: viewOf(tables), now: clock.now() }
  const offer = reader.view.get('offers', self.site)?.offer
  const all = tasksOf(job)
  const { seen_at: _, ...inPlace } = job
  if (!offer || !all.ok || whyUnfit(reader, inPlace, offer) !== undefined) return false
  const tasks = rangesSize(all.value)
  const needed = { cores: tasks * job.cores, memory: tasks * job.memory_mib }
  for (const [, { first, jobs, cores, memoryMib }] of reader.view.entries('jobClasses')) {
    const waiting = jobs * rangesSize(reader.view.get('jobs', first)?.waiting ?? [])
    needed.cores += waiting * cores
    needed.memory += waiting * memoryMib
  }
  return (
    needed.cores <= coresLeft(reader) &&
    needed.memory <= memoryLeft(reader) &&
    tasks * (job.gpus ?? 0) <= Math.max(0, gpusLeft(reader))
  )
}

/** Adds the default budget and the notes to a draft of the web console. */
export function withPreflight(site: Site, draft: DraftResponse): DraftResponse {
  const job = shaped(jobDocumentShape, draft.job?.document ?? {})
  const constraints = shaped(constraintsShape, draft.job?.wishes ?? {})
  if (!draft.job || !job.ok || !constraints.ok) return draft
  const row = draft.rows.find(({ what }) => what === 'budget')
  const { budget, notes } = preflight(site, {
    job: job.value,
    wishes: constraints.value,
    hasBudget: row?.from !== 'default',
  })
  return {
    ...draft,
    rows: draft.rows.map((one) =>
      one === row ? { ...one, value: formatCredits(BigInt(budget)) } : one,
    ),
    notes: [...draft.notes, ...notes.map(({ code, text }) => ({ code, line: 0, words: text }))],
    job: { ...draft.job, document: { ...draft.job.document, budget } },
  }
}

/** [CHILD-4] Returns the settings that the jobs of a task's token must have. */
function parentSettings({ tables }: Site, key: string): InheritedSettings | undefined {
  const view = viewOf(tables)
  const parent = documentNow(view, view.get('keys', key)?.token?.parent ?? '')
  return parent && inheritedSettingsOf(parent)
}

function replacedNotes(requested: JobDocument, job: JobDocument): PreflightNote[] {
  return inheritedSettings
    .filter((name) => requested[name] !== undefined && requested[name] !== job[name])
    .map((name) => ({
      code: 'from_parent',
      text: `${name} ${requested[name]} is ignored, because the job has the ${name} of its parent: ${job[name] ?? 'none'}`,
    }))
}

function projectNotes({ self, tables }: Site, { project }: JobDocument): PreflightNote[] {
  const rules = { self, view: viewOf(tables) }
  if (project === undefined || projectName(rules, project) !== undefined) return []
  const names = payerNames(rules, 'project')
  if (names.length === 0) return []
  const near = nearest(projectKey(project), names.map(projectKey))
  const hint =
    near === undefined
      ? "'gridnode account' lists yours"
      : `did you mean ${projectName(rules, near)}?`
  const text =
    `${project} is not a project of this site, so it is only a label and does not ` +
    `pay for the job; ${hint}`
  return [{ code: 'unknown_project', text }]
}

/** A site with queues refuses an unknown one. The batch commands show `gridnode` for a job without any. */
function queueNotes({ self }: Site, { queue = 'gridnode' }: JobDocument): PreflightNote[] {
  if (queue === 'gridnode' || self.queues?.queues.length) return []
  const text =
    `the partition or queue ${queue} is only a label for this site, and is not passed to a ` +
    'scheduler; if your cluster has it, other sites must match its hardware'
  return [{ code: 'unknown_queue', text }]
}

function parentNotes({ tables }: Site, job: JobDocument): PreflightNote[] {
  const view = viewOf(tables)
  return (inherits(job) ? (job.after ?? []) : []).flatMap(({ job: id }): PreflightNote[] => {
    const parent = view.get('jobs', id)
    if (parent?.native && job.seen_at === undefined) {
      const text = `job ${parent.native.id} runs in its own directory, so this job gets none of its files`
      return [{ code: 'foreign_parent', text }]
    }
    const text = `job ${id} belongs to another user, so this job waits for it but gets no files`
    if (parent && !isSameOwner(view, parent, job)) return [{ code: 'foreign_parent', text }]
    if (parent?.state.kind === 'ended' || job.place === 'home') return []
    const { as_owner: asOwner, roots } = documentNow(view, id) ?? {}
    const files = asOwner?.in_place ? 'its files' : 'files outside its own directory'
    const note = {
      code: 'parent_in_place',
      text: `if job ${id} runs at this site, it writes ${files} in place, and this job does not inherit them`,
    } as const
    return asOwner && (asOwner.in_place ?? roots) ? [note] : []
  })
}

function platformNotes({ self, tables }: Site, job: JobDocument): PreflightNote[] {
  const reader = { self, view: viewOf(tables), now: clock.now() }
  const [first, ...others] = sitesWithoutPlatform(reader, job)
  const more = others.length > 0 ? `; 'gridnode why' lists ${others.length} more` : ''
  const mayStay =
    job.place !== 'remote' && (job.sites.length === 0 || job.sites.includes(self.site))
  const gap = mayStay ? homeSoftwareGap(reader, job) : undefined
  return [
    first &&
      `the job runs here, because no other site can run it (${first.site}: ${first.detail}${more})`,
    gap && !gap.site && `the job may run here without its software: ${gap.missing}`,
  ].flatMap((text): PreflightNote[] => (text ? [{ code: 'runs_at_home', text }] : []))
}

function mailNotes(site: Site, { notify, notify_to: to = '' }: NoticeConstraints): PreflightNote[] {
  if (notify?.length === 0) return []
  if (to === '') {
    const text = 'this site sends no notifications, so no mail is sent about the job'
    return notify && site.self.notifiesOwners !== true ? [{ code: 'no_notifications', text }] : []
  }
  // Schedulers silently accept an address without events, and many scripts have one.
  return notify ? addressNotes(site, to) : []
}

/** @param to comma-separated addresses */
export function addressNotes({ self, mailDomains }: Site, to: string): PreflightNote[] {
  const domains = mailDomains()
  const { rejected } = recipientsOf({ user: '', to }, domains)
  // A site with only `notify.program` delivers notifications by its own rules.
  const isOwnRules = domains.length === 0 && self.notifiesOwners === true
  return rejected.length === 0 || isOwnRules ? [] : [noMail(rejected, mailRuleText(domains))]
}

function noMail(addresses: readonly string[], why: string): PreflightNote {
  return { code: 'no_mail', text: `no mail is sent to ${addresses.join(', ')}: ${why}` }
}

function budgetNotes({
  budget,
  needed,
}: {
  readonly budget: bigint
  readonly needed: bigint
}): PreflightNote[] {
  if (needed > budget) {
    const text =
      `the job may cost up to ${amountText(needed)}, but without --budget this ` +
      `site limits it to ${amountText(budget)}; tasks that exceed the budget are not placed`
    return [{ code: 'budget_limited', text }]
  }
  if (budget <= defaultBudgetMin) return []
  const text = `the job may cost up to ${amountText(budget)}; --budget sets another limit`
  return [{ code: 'budget_raised', text }]
}
