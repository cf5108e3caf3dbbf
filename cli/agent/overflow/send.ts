// [FORWARD-2] Takes the snapshot of a job whose proxy has started, and submits it if another site can
// start it now.

import { realpathSync } from 'node:fs'
import { relative } from 'node:path'
import { readSettings } from '../../../node/overflow/settings.ts'
import type { SlurmJob } from '../../../node/overflow/slurm-job.ts'
import type { QuoteResponse } from '../../../protocol/api/quotes.ts'
import { clip } from '../../../protocol/base/clip.ts'
import type { DefaultedLimits } from '../../../protocol/rules/jobs/native/native-job.ts'
import { literalPattern } from '../../../protocol/rules/jobs/output-paths.ts'
import {
  overrideJobOptions,
  type JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { failure, hasCode, isUnreachable, messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { defaultOptions } from '../../compat/batch/defaults.ts'
import { readBatchScript } from '../../compat/batch/script.ts'
import { prepareBatch, withRetries, type PreparedBatch } from '../../compat/batch/submission.ts'
import { variableOptions } from '../../compat/batch/variables.ts'
import { gridOptions, hasOwnOptions, understood } from '../../compat/native/native-job.ts'
import { openRecords } from '../../results/records.ts'
import { beginCopyBack } from '../../results/start-agent.ts'
import { signedConstraints } from '../../submit/constraints.ts'
import { attempt } from '../../submit/local-paths.ts'
import { requestQuote } from '../../submit/plan-selection.ts'
import { limitsFromSlurm } from '../../submit/resource-limits.ts'
import { scriptText } from '../../submit/script-text.ts'
import { siteDefaults } from '../../submit/site-defaults.ts'
import { withheldLines } from '../../submit/variables.ts'
import { siteDetails } from '../native/quote.ts'
import { defaultedLimits, requireNoWarning } from '../native/snapshot.ts'
import { store, waitedMs, type Agent, type Return, type Tracked } from './forwarded.ts'
import {
  identityVariables,
  sbatchArguments,
  submittersVariables,
  unsendableVariable,
  whyLocal,
  withHomeId,
} from './job-request.ts'
import type { Launch } from './spool.ts'

type Prepared = PreparedBatch & { readonly defaulted: DefaultedLimits }

/** [FORWARD-4] A slot of a job that has just ended is free within this time. */
const slotMsMax = 10_000
/** Covers a restart of the daemon or of a host. */
const outageMsMax = 30_000
const snapshotMsMax = 30 * 60_000
const retryMs = 1_000
const signalVariable = 'GRIDNODE_SIGNAL'
const temporaryReasons = ['unreachable', 'draining', 'credit', 'gave_back', 'failing']
const temporaryCodes = ['unreachable', 'busy', 'spool_full']

/** Stores the signed job, or why the job returns. */
export async function prepare(agent: Agent, one: Tracked, launch: Launch): Promise<void> {
  for (;;) {
    try {
      await requireShare(agent, one)
      const prepared = await snapshotInTurn(agent, one, launch)
      const returning = await awaitSlot(agent.context, prepared)
      return returning
        ? store(agent, one, { returning })
        : await adopt(agent, one, prepared, launch)
    } catch (error) {
      // The job is sent again when it has a proxy, and the controller responds.
      if (one.seen?.state !== 'running' || hasCode(error, 'scheduler_down')) return
      if (!isUnreachable(error) || waitedMs(agent, one, 'unsent') > outageMsMax) {
        return store(agent, one, { returning: returnFor(error) })
      }
      await agent.context.terminal.sleep(retryMs)
    }
  }
}

async function snapshotInTurn(agent: Agent, one: Tracked, launch: Launch): Promise<Prepared> {
  const { context, slurm } = agent
  const [job, stop] = [one.seen!, new AbortController()]
  const late = failure('busy', 'its files were not sent within 30 minutes')
  const usual = (await slurm.partitions()).find(({ isDefault }) => isDefault)?.defaults ?? {}
  return Promise.race([
    agent.inTurn(() => {
      if (stop.signal.aborted || one.seen?.state !== 'running') throw late
      return snapshotOf(context, job, launch, usual)
    }),
    context.terminal.sleep(snapshotMsMax, stop.signal).then(() => Promise.reject(late)),
  ]).finally(() => stop.abort())
}

/** [FORWARD-4] Admission cannot tell users apart. */
async function requireShare({ table, slurm }: Agent, { stored }: Tracked): Promise<void> {
  const { proxiesPerUserMax: max = Infinity } = readSettings() ?? {}
  if (table.keys().length <= max) return
  const sent = table
    .keys()
    .map((key) => table.get(key))
    .filter((one) => one?.job !== undefined && !one.isDone)
  if (sent.length < max || !(await slurm.isContended(stored!.partition))) return
  throw failure('busy', `you have ${max} forwarded jobs, and other users are waiting`)
}

/** Repeating this is harmless, because the daemon recognizes a signed job. */
export async function submit(agent: Agent, one: Tracked): Promise<void> {
  const { context } = agent
  const { job, unsent } = one.stored!
  const records = openRecords(context.terminal)
  try {
    const { obstacle } = await context.client().call('POST /v1/forwarded-jobs', { body: unsent! })
    const returning = obstacle && { why: `no other site can run it: it ${obstacle.detail}` }
    store(agent, one, { unsent: undefined, ...(returning && { returning }) })
  } catch (error) {
    // The daemon may have the job. FORWARD-7 cancels it after the return.
    if (isUnreachable(error) && waitedMs(agent, one, 'unsent') < 4 * outageMsMax) throw error
    records.remove(job!)
    return store(agent, one, { returning: returnFor(error) })
  }
  await beginCopyBack(context, records.get(job!)!)
}

export function returnFor(error: unknown): Return {
  const why = messageOf(error)
    .split('\n', 1)[0]!
    .replace(/^sbatch: error: /, '')
  return { why, isTemporary: temporaryCodes.some((code) => hasCode(error, code)) }
}

async function snapshotOf(
  own: Context,
  job: SlurmJob,
  launch: Launch,
  usual: JobOptions,
): Promise<Prepared> {
  const { directory, umask, args } = launch
  const env = { ...submittersVariables(launch.env), HOME: own.terminal.env['HOME'] }
  const err = { ...own.terminal.err, write: async () => undefined }
  const context = { ...own, terminal: { ...own.terminal, env, cwd: directory, err } }
  const { text: script, isUtf8 } = portableScript(job, launch, await siteDefaults(context))
  const placed = (path: string): string =>
    literalPattern(path.startsWith(`${directory}/`) ? relative(directory, path) : path)
  // Slurm's record does not show --signal.
  const { environment = [] } = understood('slurm', [], script).options
  const { job: read } = await readBatchScript(context, 'slurm', sbatchArguments(job, launch.env), {
    script: withHomeId(script),
    command: job.fields.Command || '(null)',
    options: {
      ...gridOptions(script),
      name: clip(printable(job.fields.Name), 120) || 'job',
      place: 'remote',
      stdoutPath: placed(launch.files.stdout),
      stderrPath: placed(launch.files.stderr),
      ...(launch.empty.length < 2 && { appendStdout: true, appendStderr: true }),
      environment: environment.filter(({ name }) => name === signalVariable),
    },
  })
  const batch = {
    ...read,
    options: overrideJobOptions(usual, read.options),
    isUtf8,
    args,
    waits: true,
  }
  const variables = overrideJobOptions(
    variableOptions(batch, { directory, env, process: { umask, limits: limitsFromSlurm(env) } }),
    { environment: identityVariables(job, launch.env) },
  )
  const prepared = await withRetries(context, () =>
    prepareBatch(context, batch, { owner: own, variables, check: requireNoWarning }),
  )
  return { ...prepared, defaulted: defaultedLimits(read.options) }
}

/** @throws CommandFailure if the job must run at its home */
function portableScript(job: SlurmJob, launch: Launch, site: JobOptions) {
  const stays = (why: string): Error => failure('not_portable', why)
  const why = whyLocal(job, launch)
  if (why !== undefined) throw stays(why)
  // Slurm starts such a job in /tmp.
  if (attempt(() => realpathSync(job.fields.WorkDir)) !== launch.directory) {
    throw stays(`the proxy machine cannot access ${job.fields.WorkDir}`)
  }
  const script = scriptText(launch.script)
  if (!script) throw stays('the script is not a text file')
  const variable = unsendableVariable(script.text, launch.env)
  if (variable) throw stays(`it uses $${variable} of this cluster`)
  const defaults = { ...site, ...defaultOptions(launch.env) }
  // Images and remote data would also run the user's programs on this machine.
  if (hasOwnOptions(script.text, defaults)) {
    throw stays("it has #GRID options that only gridnode's own commands apply")
  }
  if ({ ...defaults, ...gridOptions(script.text) }.place === 'home') {
    throw stays('it is restricted to this site')
  }
  return script
}

/** [FORWARD-4] Returns undefined as soon as a site has a free slot. */
async function awaitSlot(
  context: Context,
  { document, constraints }: PreparedBatch,
): Promise<Return | undefined> {
  const { client, terminal } = context
  const job = {
    document: { ...document, script: '', args: [], environment: [] },
    constraints: constraints ?? {},
    times: '',
  }
  let silentMs = 0
  let quote: QuoteResponse | undefined
  for (const startEpochMs = terminal.nowEpochMs(); ; await terminal.sleep(retryMs)) {
    try {
      quote = await requestQuote(context, job)
    } catch (error) {
      if (!hasCode(error, 'busy')) throw error
    }
    // A burst of jobs exceeds the limit on quotes. Admission has seen free cores for them.
    if (!quote || (quote.plans.length > 0 && freeSlots(quote) > 0)) return undefined
    const { site: home } = await client().call('GET /v1/info')
    const others = quote.sites.filter(({ site }) => site !== home)
    const list = siteDetails(others)
    if (others.length > 0 && others.every(isLasting)) {
      return { why: `no other site can run it${list}` }
    }
    const elapsedMs = terminal.nowEpochMs() - startEpochMs
    if (!others.some(isResponsive)) silentMs = elapsedMs
    if (silentMs > outageMsMax || elapsedMs - silentMs > slotMsMax) {
      return { why: `no other site can start it now${list}`, isTemporary: true }
    }
  }
}

function freeSlots({ sites }: QuoteResponse): number {
  return sites
    .filter(({ verdict, reason }) => verdict === 'bid' && reason === undefined)
    .reduce((sum, { slots = 0, tasksMax = Infinity }) => sum + Math.min(slots, tasksMax), 0)
}

function isResponsive({ verdict, reason }: QuoteResponse['sites'][number]): boolean {
  return verdict === 'bid' || (verdict === 'refused' && reason !== 'scheduler_unknown')
}

function isLasting({ verdict, reason = '' }: QuoteResponse['sites'][number]): boolean {
  return verdict === 'unfit' && !temporaryReasons.includes(reason)
}

async function adopt(agent: Agent, one: Tracked, prepared: Prepared, launch: Launch) {
  const { context } = agent
  const { record, listing, rescan, note, user, constraints, options } = prepared
  const { job } = record
  const alter = await signedConstraints(context, { job, user, constraints, isSilent: true })
  const records = openRecords(context.terminal)
  // Slurm has opened the files, and appends its own messages to them.
  const streams = { ...record.streams, append: { out: true, error: true } }
  const omissions = [...(record.omissions ?? []), ...withheldLines(options, launch.env)]
  records.put({ ...record, number: one.id, streams, umask: launch.umask, omissions }, listing)
  records.scheduleRescan(rescan, false)
  const proxy = {
    id: one.id,
    partition: one.stored!.partition,
    defaulted: prepared.defaulted,
  }
  store(agent, one, {
    job,
    unsent: { job: note, ...(alter !== undefined && { alter }), ...proxy },
    signal: options.environment?.find(({ name }) => name === signalVariable)?.value,
  })
}
