// Exports usage as OGF Usage Records 2.0 (GFD.204) or as APEL records: one per final usage in the
// ledger, or one per local user's job, site and month. CpuDuration is the allocated core time, not
// the time that processes consumed. WallDuration is that time per core, capped at the interval from
// StartTime to EndTime because tasks may have run concurrently. Processors then includes the tasks
// that must have overlapped.

import { sha256Hex } from '../base/crypto.ts'
import { encode } from '../base/encoding.ts'
import type { Sid } from '../base/ids.ts'
import { isoTime, monthAfter, monthStart } from '../base/months.ts'
import { decimalCredits, type Microcredits } from '../base/units.ts'
import { jobIdOf } from '../rules/jobs/job.ts'
import type { RunTimes } from '../rules/jobs/run.ts'
import type { Usage } from '../rules/ledger/statement.ts'
import type { InvoiceRun } from './invoice.ts'
import { element, render, type MarkupElement } from './markup.ts'

const usageRecordNamespace = 'http://schema.ogf.org/urf/2013/04/urf'
const computeRecordNamespace = 'http://eu-emi.eu/namespaces/2012/11/computerecord'

export type RecordFormat = 'ur' | 'apel'

/** A final usage. Its statement id identifies the record, so recipients can detect duplicates. */
interface UsageFacts {
  readonly host: string
  readonly home: string
  readonly usage: string
  readonly hold: string
  readonly job: string
  readonly cores: number
  /** The GPUs and the metered cores of one task. */
  readonly gpu?: { readonly gpus: number; readonly cores: number } | undefined
  readonly heldEpochMs: number
  readonly claimedEpochMs: number
  readonly used: Usage
  readonly amount: Microcredits
  /** The number of failed tasks, which the ledger does not record. */
  readonly failed?: number
}

export function factsOfRun({ hold, claim, ...times }: InvoiceRun): UsageFacts {
  return {
    host: hold.host,
    home: hold.home,
    usage: claim.said.sid,
    hold: hold.sid,
    job: hold.terms.job,
    cores: hold.terms.cores,
    gpu: hold.gpu,
    ...times,
    used: claim.usage,
    amount: claim.amount,
  }
}

/** The usage and cost of a job at one site in one month, as recorded by its home. */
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
  readonly gpuSeconds?: number
  /** If undefined, only the month is known. */
  readonly ran: RunTimes | undefined
}

/** Formats records for final usages. The ledger contains no users, so the subject is the home. */
export function usageRecords(usages: readonly UsageFacts[], format: RecordFormat = 'ur'): string {
  return renderRecords(
    format,
    usages.map((facts) => ({
      id: `${facts.host}/usage/${facts.usage}`,
      createdEpochMs: facts.claimedEpochMs,
      home: facts.home,
      host: facts.host,
      coreSeconds: facts.used.core_s,
      cores: facts.cores,
      gpuSeconds: facts.gpu && Math.floor((facts.used.core_s * facts.gpu.gpus) / facts.gpu.cores),
      amount: facts.amount,
      // All runs are within this interval, according to the host's clock.
      startedEpochMs: facts.heldEpochMs,
      endedEpochMs: facts.claimedEpochMs,
      job: jobIdOf(facts.job as Sid),
      localJob: `hold/${facts.hold}`,
      status: facts.failed === undefined ? undefined : statusOf(facts.used.tasks, facts.failed),
    })),
  )
}

/**
 * Formats records for jobs. A later record for the same month and job has the same id, and
 * supersedes the earlier one.
 */
export function jobRecords(
  jobs: readonly JobFacts[],
  nowEpochMs: number,
  format: RecordFormat = 'ur',
): string {
  return renderRecords(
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
        gpuSeconds: facts.gpuSeconds,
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

/** The contents of a record. Empty or absent strings produce no element. */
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
  readonly gpuSeconds: number | undefined
  readonly name?: string
  readonly queue?: string
  readonly status: 'completed' | 'failed' | undefined
}

function renderRecords(format: RecordFormat, records: readonly RecordFacts[]): string {
  const [namespace, write] =
    format === 'apel' ? [computeRecordNamespace, apelRecordOf] : [usageRecordNamespace, recordOf]
  const root = element('urf:UsageRecords', { 'xmlns:urf': namespace }, ...records.map(write))
  return `<?xml version="1.0" encoding="UTF-8"?>\n${render(root)}`
}

/** Derives wall time and processor count so that CPU time never exceeds their product. */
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
 * Creates an EMI Compute Accounting Record. APEL's text messages cannot be used: its loader rejects
 * them without a benchmark score, which gridnode does not have.
 */
function apelRecordOf(facts: RecordFacts): MarkupElement {
  const { home, host, user = '', job, project = '' } = facts
  const { wallSeconds, processors } = extentOf(facts)
  return element(
    'urf:UsageRecord',
    {},
    element('urf:RecordIdentity', {
      'urf:createTime': isoTime(facts.createdEpochMs),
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
    element('urf:EndTime', {}, isoTime(facts.endedEpochMs)),
    element('urf:StartTime', {}, isoTime(facts.startedEpochMs)),
    element('urf:MachineName', {}, host),
    element('urf:SubmitHost', {}, home),
    named('urf:Queue', facts.queue),
    element('urf:Site', {}, host),
    ...gpuResources(facts, wallSeconds),
  )
}

/** The record has no element for GPUs. APEL's loader ignores these additional ones. */
function gpuResources({ gpuSeconds }: RecordFacts, wallSeconds: number): MarkupElement[] {
  if (!gpuSeconds) return []
  const amounts = { GPUs: Math.ceil(gpuSeconds / Math.max(1, wallSeconds)), GpuSeconds: gpuSeconds }
  return Object.entries(amounts).map(([name, amount]) =>
    element('urf:ConsumableResource', { 'urf:description': name }, String(amount)),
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
      element('urf:CreateTime', {}, isoTime(facts.createdEpochMs)),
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
      element('urf:StartTime', {}, isoTime(startedEpochMs)),
      element('urf:EndTime', {}, isoTime(endedEpochMs)),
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

/** Formats seconds as an xsd:duration. */
function seconds(count: number): string {
  return `PT${count}S`
}
