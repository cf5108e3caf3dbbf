// Usage as OGF Usage Records 2.0 (GFD.204), for accounting systems that read them: of each final
// usage, as the ledger has it, and of what each job of our users has used at a site in a month.
// CpuDuration is the core time that was set apart, not what processes consumed. WallDuration is
// that time by core, and not more than lies between StartTime and EndTime: tasks may have run side
// by side.

import { sha256Hex } from '../base/crypto.ts'
import { encode } from '../base/encoding.ts'
import { dateTimeText, monthAfter, monthStart } from '../base/months.ts'
import type { Microcredits } from '../base/units.ts'
import { decimalCredits } from '../base/units.ts'
import type { RunTimes } from '../rules/jobs/run.ts'
import type { Usage } from '../rules/ledger/statement.ts'
import type { InvoiceRun } from './invoice.ts'
import type { MarkupElement } from './markup.ts'
import { element, render } from './markup.ts'

export const usageRecordNamespace = 'http://schema.ogf.org/urf/2013/04/urf'

/** A final usage. Its statement names the record: whoever gets it twice knows it. */
export interface UsageFacts {
  readonly host: string
  readonly home: string
  readonly usage: string
  readonly hold: string
  readonly job: string
  readonly cores: number
  readonly heldEpochMs: number
  readonly claimedEpochMs: number
  readonly used: Usage
  readonly amount: Microcredits
}

export function factsOfRun({ hold, claim }: InvoiceRun): UsageFacts {
  return {
    host: hold.host, home: hold.home, usage: claim.said.sid, hold: hold.sid, job: hold.terms.job,
    cores: hold.terms.cores, heldEpochMs: hold.heldEpochMs ?? hold.asked.at,
    claimedEpochMs: claim.said.at, used: claim.usage, amount: claim.amount,
  }
}

/** What a job has used and cost at a site in a month, as its home knows. */
export interface JobFacts {
  readonly month: string
  readonly home: string
  readonly site: string
  readonly user: string
  readonly project: string
  readonly queue: string
  readonly job: string
  readonly name: string
  readonly tasks: number
  readonly failed: number
  readonly coreSeconds: number
  readonly amount: bigint
  /** Undefined: it was some time in that month. */
  readonly ran: RunTimes | undefined
}

/** Of final usages. Users are not on the ledger: the subject is the home. */
export function usageRecords(usages: readonly UsageFacts[]): string {
  return written(usages.map((facts) => ({
    id: `${facts.host}/usage/${facts.usage}`, createdEpochMs: facts.claimedEpochMs,
    home: facts.home, host: facts.host,
    coreSeconds: facts.used.core_s, cores: facts.cores, amount: facts.amount,
    // All runs lie between these, by the host's clock.
    startedEpochMs: facts.heldEpochMs, endedEpochMs: facts.claimedEpochMs,
    job: facts.job, localJob: `hold/${facts.hold}`, status: 'completed',
  })))
}

/** A later record of the same month and job has the same identity, and counts instead. */
export function jobRecords(jobs: readonly JobFacts[], nowEpochMs: number): string {
  return written(jobs.map((facts) => {
    const { month, home, site: host, user, project, queue, job, name, tasks, failed } = facts
    const [startedEpochMs, next] = [monthStart(month), monthStart(monthAfter(month))]
    const endedEpochMs = Math.min(next, Math.max(startedEpochMs, nowEpochMs))
    const ofMonth = { startedEpochMs, endedEpochMs, cores: 1 }
    const id = sha256Hex(encode([month, host, user, project, queue, job, name]))
    return {
      id: `${home}/usage/${id}`, createdEpochMs: nowEpochMs, home, host, user, project, queue, job,
      name, coreSeconds: facts.coreSeconds, amount: facts.amount, ...ofMonth, ...facts.ran,
      status: tasks > 0 && failed === tasks ? 'failed' : 'completed',
    }
  }))
}

/** What stands in a record. Texts that are empty or absent have no element. */
interface RecordFacts extends RunTimes {
  readonly id: string
  readonly createdEpochMs: number
  readonly home: string
  readonly host: string
  readonly user?: string
  readonly project?: string
  readonly coreSeconds: number
  readonly amount: bigint
  readonly job: string
  readonly localJob?: string
  readonly name?: string
  readonly queue?: string
  readonly status: 'completed' | 'failed'
}

function written(records: readonly RecordFacts[]): string {
  const root = element(
    'urf:UsageRecords', { 'xmlns:urf': usageRecordNamespace }, ...records.map(recordOf))
  return `<?xml version="1.0" encoding="UTF-8"?>\n${render(root)}`
}

function recordOf(facts: RecordFacts): MarkupElement {
  const { home, host, user = '', cores, startedEpochMs, endedEpochMs } = facts
  const betweenSeconds = Math.max(0, Math.floor((endedEpochMs - startedEpochMs) / 1_000))
  const wallSeconds = Math.min(Math.floor(facts.coreSeconds / cores), betweenSeconds)
  return element('urf:UsageRecord', {},
    element('urf:RecordIdentityBlock', {},
      element('urf:RecordId', {}, facts.id),
      element('urf:CreateTime', {}, dateTimeText(facts.createdEpochMs)),
      element('urf:Site', {}, host)),
    element('urf:SubjectIdentityBlock', {},
      named('urf:LocalUserId', user),
      named('urf:LocalGroupId', facts.project),
      named('urf:GlobalUserId', user && `${user}@${home}`),
      element('urf:GlobalGroupId', {}, home),
      element('urf:Site', {}, home)),
    element('urf:ComputeUsageBlock', {},
      element('urf:CpuDuration', { 'urf:usageType': 'all' }, seconds(facts.coreSeconds)),
      element('urf:WallDuration', {}, seconds(wallSeconds)),
      element('urf:StartTime', {}, dateTimeText(startedEpochMs)),
      element('urf:EndTime', {}, dateTimeText(endedEpochMs)),
      element('urf:Processors', {}, String(cores)),
      element('urf:Charge', { 'urf:unit': 'credit' }, decimalCredits(facts.amount))),
    element('urf:JobUsageBlock', {},
      element('urf:GlobalJobId', {}, `${home}/job/${facts.job}`),
      named('urf:LocalJobId', facts.localJob),
      named('urf:JobName', facts.name),
      element('urf:MachineName', {}, host),
      element('urf:SubmitHost', {}, home),
      named('urf:Queue', facts.queue),
      element('urf:Status', {}, facts.status)))
}

function named(name: string, text: string | undefined): MarkupElement | undefined {
  return text ? element(name, {}, text) : undefined
}

/** xsd:duration */
function seconds(count: number): string {
  return `PT${count}S`
}
