// Usage as OGF Usage Records 2.0 (GFD.204) or as records for APEL: of each final usage, as the
// ledger has it, and of what each job of our users has used at a site in a month.
// CpuDuration is the core time that was set apart, not what processes consumed. WallDuration is
// that time by core, and not more than lies between StartTime and EndTime: tasks may have run side
// by side. Processors then covers the tasks that must have run at the same time.

import { sha256Hex } from '../base/crypto.ts'
import { encode } from '../base/encoding.ts'
import type { Sid } from '../base/ids.ts'
import { dateTimeText, monthAfter, monthStart } from '../base/months.ts'
import { decimalCredits, type Microcredits } from '../base/units.ts'
import { jobIdOf } from '../rules/jobs/job.ts'
import type { RunTimes } from '../rules/jobs/run.ts'
import type { Usage } from '../rules/ledger/statement.ts'
import type { InvoiceRun } from './invoice.ts'
import { element, render, type MarkupElement } from './markup.ts'

export const usageRecordNamespace = 'http://schema.ogf.org/urf/2013/04/urf'
const computeRecordNamespace = 'http://eu-emi.eu/namespaces/2012/11/computerecord'

export type RecordFormat = 'ur' | 'apel'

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
  /** How many of its tasks failed. The ledger does not record that. */
  readonly failed?: number
}

export function factsOfRun({ hold, claim }: InvoiceRun): UsageFacts {
  return {
    host: hold.host,
    home: hold.home,
    usage: claim.said.sid,
    hold: hold.sid,
    job: hold.terms.job,
    cores: hold.terms.cores,
    heldEpochMs: hold.heldEpochMs ?? hold.asked.at,
    claimedEpochMs: claim.said.at,
    used: claim.usage,
    amount: claim.amount,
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
export function usageRecords(usages: readonly UsageFacts[], format: RecordFormat = 'ur'): string {
  return written(
    format,
    usages.map((facts) => ({
      id: `${facts.host}/usage/${facts.usage}`,
      createdEpochMs: facts.claimedEpochMs,
      home: facts.home,
      host: facts.host,
      coreSeconds: facts.used.core_s,
      cores: facts.cores,
      amount: facts.amount,
      // All runs lie between these, by the host's clock.
      startedEpochMs: facts.heldEpochMs,
      endedEpochMs: facts.claimedEpochMs,
      job: jobIdOf(facts.job as Sid),
      localJob: `hold/${facts.hold}`,
      status: facts.failed === undefined ? undefined : statusOf(facts.used.tasks, facts.failed),
    })),
  )
}

/** A later record of the same month and job has the same identity, and counts instead. */
export function jobRecords(
  jobs: readonly JobFacts[],
  nowEpochMs: number,
  format: RecordFormat = 'ur',
): string {
  return written(
    format,
    jobs.map((facts) => {
      const { month, home, site: host, user, project, queue, job, name, tasks, failed } = facts
      const [startedEpochMs, next] = [monthStart(month), monthStart(monthAfter(month))]
      const endedEpochMs = Math.min(next, Math.max(startedEpochMs, nowEpochMs))
      const ofMonth = { startedEpochMs, endedEpochMs, cores: 1 }
      const id = sha256Hex(encode([month, host, user, project, queue, job, name]))
      return {
        id: `${home}/usage/${id}`,
        createdEpochMs: nowEpochMs,
        home,
        host,
        user,
        project,
        queue,
        job,
        name,
        coreSeconds: facts.coreSeconds,
        amount: facts.amount,
        ...ofMonth,
        ...facts.ran,
        status: statusOf(tasks, failed),
      }
    }),
  )
}

function statusOf(tasks: number, failed: number): 'completed' | 'failed' {
  return tasks > 0 && failed >= tasks ? 'failed' : 'completed'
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
  readonly status: 'completed' | 'failed' | undefined
}

function written(format: RecordFormat, records: readonly RecordFacts[]): string {
  const [namespace, write] =
    format === 'apel' ? [computeRecordNamespace, apelRecordOf] : [usageRecordNamespace, recordOf]
  const root = element('urf:UsageRecords', { 'xmlns:urf': namespace }, ...records.map(write))
  return `<?xml version="1.0" encoding="UTF-8"?>\n${render(root)}`
}

/** CPU time never exceeds wall time times processors. */
function extentOf({ coreSeconds, cores, startedEpochMs, endedEpochMs }: RecordFacts): {
  readonly wallSeconds: number
  readonly processors: number
} {
  const betweenSeconds = Math.max(1, Math.ceil((endedEpochMs - startedEpochMs) / 1_000))
  const taskSeconds = Math.ceil(coreSeconds / cores)
  const wallSeconds = Math.min(taskSeconds, betweenSeconds)
  return { wallSeconds, processors: cores * Math.max(1, Math.ceil(taskSeconds / betweenSeconds)) }
}

/**
 * An EMI Compute Accounting Record. APEL's text messages are no alternative: its loader rejects
 * them without a benchmark score, which gridnode does not know.
 */
function apelRecordOf(facts: RecordFacts): MarkupElement {
  const { home, host, user = '', job, project = '' } = facts
  const { wallSeconds, processors } = extentOf(facts)
  return element(
    'urf:UsageRecord',
    {},
    element('urf:RecordIdentity', {
      'urf:createTime': dateTimeText(facts.createdEpochMs),
      'urf:recordId': facts.id,
    }),
    element(
      'urf:JobIdentity',
      {},
      element('urf:GlobalJobId', {}, `${home}/job/${job}`),
      // APEL identifies a record by this field, so the records of one job need a suffix.
      element('urf:LocalJobId', {}, `${job}.${facts.id.slice(-64, -48)}`),
    ),
    element(
      'urf:UserIdentity',
      {},
      named('urf:GlobalUserName', user && `${user}@${home}`),
      element('urf:Group', {}, home),
      project === '' ? undefined : element('urf:GroupAttribute', { 'urf:type': 'group' }, project),
      named('urf:LocalUserId', user),
    ),
    named('urf:JobName', facts.name),
    element('urf:Charge', { 'urf:unit': 'credit' }, decimalCredits(facts.amount)),
    named('urf:Status', facts.status),
    element('urf:Infrastructure', { 'urf:description': 'gridnode', 'urf:type': 'local' }),
    element('urf:WallDuration', {}, seconds(wallSeconds)),
    element('urf:CpuDuration', { 'urf:usageType': 'all' }, seconds(facts.coreSeconds)),
    element('urf:Processors', {}, String(processors)),
    element('urf:EndTime', {}, dateTimeText(facts.endedEpochMs)),
    element('urf:StartTime', {}, dateTimeText(facts.startedEpochMs)),
    element('urf:MachineName', {}, host),
    element('urf:SubmitHost', {}, home),
    named('urf:Queue', facts.queue),
    element('urf:Site', {}, host),
  )
}

function recordOf(facts: RecordFacts): MarkupElement {
  const { home, host, user = '', startedEpochMs, endedEpochMs } = facts
  const { wallSeconds, processors } = extentOf(facts)
  return element(
    'urf:UsageRecord',
    {},
    element(
      'urf:RecordIdentityBlock',
      {},
      element('urf:RecordId', {}, facts.id),
      element('urf:CreateTime', {}, dateTimeText(facts.createdEpochMs)),
      element('urf:Site', {}, host),
    ),
    element(
      'urf:SubjectIdentityBlock',
      {},
      named('urf:LocalUserId', user),
      named('urf:LocalGroupId', facts.project),
      named('urf:GlobalUserId', user && `${user}@${home}`),
      element('urf:GlobalGroupId', {}, home),
      element('urf:Site', {}, home),
    ),
    element(
      'urf:ComputeUsageBlock',
      {},
      element('urf:CpuDuration', { 'urf:usageType': 'all' }, seconds(facts.coreSeconds)),
      element('urf:WallDuration', {}, seconds(wallSeconds)),
      element('urf:StartTime', {}, dateTimeText(startedEpochMs)),
      element('urf:EndTime', {}, dateTimeText(endedEpochMs)),
      element('urf:Processors', {}, String(processors)),
      element('urf:Charge', { 'urf:unit': 'credit' }, decimalCredits(facts.amount)),
    ),
    element(
      'urf:JobUsageBlock',
      {},
      element('urf:GlobalJobId', {}, `${home}/job/${facts.job}`),
      named('urf:LocalJobId', facts.localJob),
      named('urf:JobName', facts.name),
      element('urf:MachineName', {}, host),
      element('urf:SubmitHost', {}, home),
      named('urf:Queue', facts.queue),
      named('urf:Status', facts.status),
    ),
  )
}

function named(name: string, text: string | undefined): MarkupElement | undefined {
  return text ? element(name, {}, text) : undefined
}

/** xsd:duration */
function seconds(count: number): string {
  return `PT${count}S`
}
