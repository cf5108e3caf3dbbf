// Finds the records that 0.3.0 would misread or ignore. It changes nothing.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { timeText } from '../../protocol/base/iso-time.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { keepingPlatform, platformOf } from '../../protocol/rules/jobs/platform/platform-term.ts'
import { processVariable } from '../../protocol/rules/jobs/process-settings.ts'
import { readDefaultDirectives, siteDefaultsFile } from '../../protocol/scripts/site-defaults.ts'
import type { JobSecrets } from '../home/secret-files.ts'
import { readSharedTree } from '../staging/shared/tree-record.ts'
import type { Store } from '../store/level.ts'
import { ignoreAbsent } from '../system/failure.ts'
import { dependsOnKey } from './convert.ts'
import type { Found } from './findings.ts'
import { all, countOf, find, resident } from './records.ts'
import { missingBytes } from './spool-files.ts'

interface Site {
  readonly store: Store
  readonly directory: string
  /** `staging.jobs`, if the site has tasks. */
  readonly jobsDirectory?: string
  readonly name: string
  readonly nowEpochMs: number
}

/** Limits of 0.3.0. */
const [secretsMax, usageRecordsMax] = [256, 50_000]
const finishedJobsMax = 100_000
const newAttributes =
  /\b(?:capabilities|cpu_features|distribution|libc|licenses|memory_enforcement|programs)\b/g
/** Job options that 0.3.0 lacks, in the form `--NAME=VALUE`. */
const newOptions = [
  /^--(nodes|ntasks-per-node|share|no-share)=/,
  /^--sites=(anywhere|home|remote)$/,
  /^--image=(https?|s3|oras):\/\//,
  /^--(in|out-to)=s3:.*,(profile|payer)=/,
  // Any time except the common forms of Slurm.
  /^--(begin|deadline|start-by)=(?!(now(\+\d+[a-z]*)?|noon|midnight|tomorrow|\d{4}-\d\d-\d\d(T[\d:]+)?|[\d:]+)$)/i,
]

export async function* inspectRecords(site: Site): AsyncIterable<Found> {
  const { store } = site
  let finished = 0
  for await (const [id, job] of all(store, 'jobs')) {
    const { document } = (await find(store, 'jobNotes', id))!
    if (job.state.kind === 'ended') {
      finished += 1
      if (document.roots?.directories.length && !job.isPurged && job.contracts.length > 0)
        yield ['results', id]
    } else yield* inspectJob(site, job, document)
  }
  if (finished > finishedJobsMax) yield ['memory', `${finished} jobs`]
  yield* inspectTranches(site)
  yield* inspectUsers(site)
  yield* inspectSite(site)
  yield* inspectDefaults(site)
}

async function* inspectDefaults({ directory }: Site): AsyncIterable<Found> {
  const text = await readFile(join(directory, siteDefaultsFile), 'utf8').catch(ignoreAbsent)
  const read = readDefaultDirectives(text ?? '')
  if (!read.ok) {
    yield ['job_defaults', read.refusal]
    return
  }
  for (const { option, value } of read.value.settings) {
    const name = option.replace('#GRID ', '')
    if (newOptions.some((pattern) => pattern.test(`${name}=${value}`))) yield ['job_defaults', name]
  }
  const { requirements = '', rank = '' } = read.value.options
  for (const feature of newFeatures({ requirements, rank })) yield ['job_defaults', feature]
}

async function* inspectJob(site: Site, job: Job, signed: JobDocument): AsyncIterable<Found> {
  const { id, state } = job
  const control = await find(site.store, 'jobOrders', id)
  const { requirements, sites, place, as_owner: asOwner } = { ...signed, ...control?.changed }
  const features = [...newFeatures({ ...signed, requirements }), ...(await newSecrets(site, id))]
  if (job.native) features.push(`job ${job.native.id} of the scheduler`)
  if (asOwner) features.push('runs in place')
  if (features.length > 0) yield ['jobs', `${id} of ${job.user} (${features.join(', ')})`]
  if (job.races?.some(({ stage }) => stage.kind !== 'queued')) yield ['copies', id]
  if (control?.recalled) yield ['in_progress', `recall of tasks of ${id}`]
  if (state.kind === 'open' && state.assignments?.length) yield ['assignments', id]
  const token = (await find(site.store, 'keys', signed.key))?.token
  if (token?.origin) yield ['tokens', `${token.name} of ${job.user}`]
  if (job.waiting.length + job.parked.length === 0) return
  if (signed.environment.some(({ name }) => name === processVariable))
    yield ['process_settings', id]
  const platform = platformOf(keepingPlatform(requirements, signed.requirements))
  const staysHome = place === 'home' || sites.join() === site.name
  if (platform && (!staysHome || platform.nodeSelectors || platform.cpuFeatures.length > 0)) {
    yield ['platform', id]
  }
}

function newFeatures({
  roots,
  data,
  requirements,
  rank = '',
}: Pick<JobDocument, 'roots' | 'data' | 'requirements' | 'rank'>): string[] {
  const expressions = `${requirements} ${rank}`.replaceAll(
    /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/g,
    '',
  )
  return [
    ...(roots ? ['files outside its directory'] : []),
    ...(data?.image?.unpullable === 'url' ? ['image from a URL'] : []),
    ...Array.from(new Set(expressions.match(newAttributes)), (name) => `attribute ${name}`),
  ]
}

async function newSecrets({ directory }: Site, job: string): Promise<string[]> {
  const text = await readFile(join(directory, 'secrets', job), 'utf8').catch(ignoreAbsent)
  if (text === undefined) return []
  const { own, inherited } = JSON.parse(text) as JobSecrets
  const secrets = [...own, ...inherited.map(({ secret }) => secret)]
  return [
    ...(own.length > secretsMax ? [`more than ${secretsMax} credentials`] : []),
    ...(secrets.some((one) => 'requester_pays' in one) ? ['Requester Pays'] : []),
    ...(secrets.some((one) => 'username' in one && one.username === '<token>')
      ? ['identity token']
      : []),
  ]
}

async function* inspectTranches(site: Site): AsyncIterable<Found> {
  const { store, name, nowEpochMs, jobsDirectory } = site
  for await (const [, tranche] of resident(store, 'homeTranches')) {
    const { job, host, state, downUntilEpochMs = 0 } = tranche
    const isLive = state.kind === 'live'
    if (tranche.adoption || (isLive && tranche.dropped?.length))
      yield ['outage', `${job} at ${host}`]
    if (state.kind !== 'settled' && (tranche.copy ?? tranche.ceded))
      yield ['copies', `${job} at ${host}`]
    if (!isLive) continue
    const isSilent = ((await find(store, 'pulsesHeard', host)) ?? 0) < nowEpochMs
    const untilEpochMs = Math.max(downUntilEpochMs, isSilent ? (state.waitsUntilEpochMs ?? 0) : 0)
    if (untilEpochMs > nowEpochMs) yield ['downtime', `${job} at ${host}`]
  }
  for await (const [id, { contract, home, phase, dropped, gate }] of resident(
    store,
    'hostTranches',
  )) {
    const known = await find(store, 'hostJobs', contract)
    if (!known || phase === 'claimed' || phase === 'settled') continue
    if (gate) yield ['copies', `${known.job} of ${home}`]
    if (dropped?.length) yield ['outage', `${known.job} of ${home}`]
    // Their directories lack the inputs, whose absence 0.3.0 would return as deletions.
    if (jobsDirectory !== undefined && (await readSharedTree(jobsDirectory, id)))
      yield ['shared_inputs', `${known.job} of ${home}`]
    const isSubmitted = phase === 'running' || phase === 'settling'
    if (!isSubmitted && platformOf(known.document.requirements)?.nodeSelectors) {
      yield ['platform', known.job]
    }
  }
  for await (const [id, { home, open, outstanding, allocated }] of resident(
    store,
    'hostContracts',
  )) {
    const known = await find(store, 'hostJobs', id)
    if (known && outstanding > 0 && (allocated?.tasks ?? 1) > 1)
      yield ['in_progress', `tasks of ${known.job} that share a node`]
    if (!known || home === name || (!open && outstanding === 0)) continue
    // A host evaluates the expressions only when it bids.
    const features = newFeatures({ ...known.document, requirements: '', rank: '' })
    if (features.length > 0)
      yield ['guest_jobs', `${known.job} of ${home} (${features.join(', ')})`]
  }
}

async function* inspectUsers({ store, nowEpochMs }: Site): AsyncIterable<Found> {
  for await (const [, { token, user, untilEpochMs = 0 }] of resident(store, 'keys')) {
    if (!token?.active || untilEpochMs <= nowEpochMs) continue
    if (token.origin) yield ['tokens', `${token.name} of ${user}`]
    if (token.scope === 'allocations') yield ['settings', `token ${token.name} of ${user}`]
  }
  for await (const [, { payer, name }] of resident(store, 'allowances')) {
    yield ['allocations', `${payer} ${name}`]
  }
  for await (const [, { user }] of resident(store, 'usageErasures')) {
    yield ['in_progress', `erasure of ${user}`]
  }
  const usage = await countOf(all(store, 'jobUsage'))
  if (usage > usageRecordsMax) yield ['usage', `${usage} records`]
  for await (const [, { kind, job }] of resident(store, 'notices')) {
    if (kind === 'lost') yield ['notices', job]
  }
  for await (const [key] of resident(store, 'used')) {
    if (key.startsWith('project/')) yield ['statistics', 'fair share of projects']
  }
}

async function* inspectSite({ store, directory, nowEpochMs }: Site): AsyncIterable<Found> {
  const bytes = await missingBytes(store, directory)
  if (bytes > 0) yield ['disk', `${formatBytes(bytes)} more needed`]
  for await (const [site, { isUsed }] of resident(store, 'grantors')) {
    if (isUsed) yield ['authorities', site]
  }
  const council = await find(store, 'council', 'federation')
  if (council) yield ['governance', `policy ${council.motion.version}`]
  for await (const [site, { state }] of resident(store, 'arrivals')) {
    const departed = await find(store, 'departed', site)
    if (state !== 'new' && departed?.kind !== 'retired') yield ['governance', site]
  }
  for await (const [account] of resident(store, 'poolAccounts')) yield ['pool', account]
  for await (const [, invite] of resident(store, 'invites')) {
    if (!dependsOnKey(invite) || invite.expiresEpochMs <= nowEpochMs) continue
    yield ['invitations', invite.note || `valid until ${timeText(invite.expiresEpochMs)}`]
  }
  const { untilEpochMs = 0 } = (await find(store, 'drained', 'own')) ?? {}
  if (untilEpochMs > nowEpochMs) yield ['settings', 'drain --until']
  if (await find(store, 'guestLosses', 'own')) yield ['statistics', 'lost guest work']
  if (await countOf(resident(store, 'startRecords')))
    yield ['statistics', 'promised starts of hosts']
}
