// Performs the I/O of a host for a tranche: fetches the inputs, creates the task directories,
// submits the tranche to the scheduler and deletes the files. Each operation is identified by the
// tranche, can be repeated after a crash, and reports its result in one event.

import { shownId } from '../../protocol/base/decimal-id.ts'
import { parseHash, type Hash, type JobId, type TrancheId } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { parseRanges, rangesValues, type Ranges } from '../../protocol/base/ranges.ts'
import { excludedNodes } from '../../protocol/machine/host/failures/local-faults.ts'
import type { HostContract, HostTranche } from '../../protocol/machine/model/host-records.ts'
import { checkOf } from '../../protocol/rules/jobs/data/lookups.ts'
import { requiredGpuModel } from '../../protocol/rules/jobs/gpu-model.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { returnsChangedFiles } from '../../protocol/rules/jobs/output-names.ts'
import { requiredCpuFeatures } from '../../protocol/rules/jobs/platform/cpu-features.ts'
import { platformOf } from '../../protocol/rules/jobs/platform/platform-term.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { gateSeconds } from '../../protocol/rules/jobs/run.ts'
import type { Owner } from '../../protocol/rules/jobs/users/account-map.ts'
import type { Inbox } from '../attachments/inbox.ts'
import type { Outbox } from '../attachments/outbox.ts'
import type { Loop } from '../loop/loop.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import type { Driver, LocalAccount, Resources, Submission } from '../scheduler/driver.ts'
import { usesSudo } from '../scheduler/processes/switch-account.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import type { JobsSpace } from '../staging/jobs-space.ts'
import type { Workspace } from '../staging/workspace.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import { requireAccess } from './account-check.ts'
import type { PoolKeeper } from './accounts/pool-keeper.ts'
import { refusedCommands } from './children/task-commands.ts'
import type { TaskSubmission } from './children/task-submission.ts'
import { DataDirectory, type Mounts } from './data/data-directory.ts'
import type { HostData } from './data/host-data.ts'
import { inputTreesOf, stageOwner } from './data/input-trees.ts'
import { stageInputs, type StagedInputs } from './data/stage-inputs.ts'
import { SourcesFailed, type Staging } from './data/staging.ts'
import { openTransferTotals } from './data/transfer-totals.ts'
import type { KnownFacts } from './facts/known-facts.ts'
import { selectedNodes } from './facts/selected-nodes.ts'
import { createWithLinks } from './files/create-with-links.ts'
import { processesOf, type ProcessFields } from './foreign-scripts/processes.ts'
import { isSetByPreface, requiredMpiPlugin } from './foreign-scripts/scheduler-variables.ts'
import { hasPreface } from './foreign-scripts/variables.ts'
import { hostLogin } from './host-logins.ts'
import { asOwnerSubmission, withoutFilesInPlace } from './in-place/owner-work.ts'
import { createTaskDirectories } from './job-directories.ts'
import type { KeptTasks } from './kept-tasks.ts'
import { accountOf } from './local-account.ts'
import type { Waivers } from './lookups/waivers.ts'
import { submitChecked } from './open-gate.ts'
import { asRental } from './rentals/rental-submission.ts'
import { stagingFailure } from './staging-failure.ts'
import { openStagingProgress } from './staging-progress.ts'
import { commandOf } from './task-command.ts'
import { taskEnvironmentOf, type TaskEnvironment } from './task-environment.ts'

export interface HostParts {
  readonly site: string
  readonly loop: Loop
  readonly driver: Driver
  readonly network: Network
  readonly store: ChunkStore
  readonly inbox: Inbox
  readonly outbox: Outbox
  readonly workspace: Workspace
  /** Without it, results above a limit are deleted with their tranche. */
  readonly kept?: KeptTasks
  readonly jobsSpace: JobsSpace
  /** Requests a poll of the capacity. */
  readonly refreshCapacity: () => void
  readonly data: HostData
  readonly pool: Pick<PoolKeeper, 'prepare' | 'assignedEpochMs' | 'inspectSoon'>
  readonly taskSubmission: Pick<TaskSubmission, 'program' | 'tokenFor'>
  /** [OWNER-3] */
  readonly privateVariablesOf?: (job: JobId) => string
  readonly guestYieldSeconds?: () => number
  readonly facts?: KnownFacts
  /** Without it, spoiled runs are charged. */
  readonly waivers?: Waivers
  readonly logger: Logger
  /** Maximum size of the outputs of one task. */
  readonly outputBytesMax: number
  /**
   * Returns the scheduler account to charge for this owner, according to the current configuration.
   */
  readonly chargeAccount?: (owner: Owner) => string | undefined
}

const submitTimeoutMs = 120_000
const cancelTimeoutMs = 60_000

export interface Work {
  readonly tranche: HostTranche
  readonly contract: HostContract
  readonly document: JobDocument
  readonly job: JobId
}

/** Returns the records of a tranche, or undefined if it has already finished. */
export function workOf(parts: HostParts, id: TrancheId): Work | undefined {
  const tranche = get(parts.loop.tables, 'hostTranches', id)
  const contract = tranche && get(parts.loop.tables, 'hostContracts', tranche.contract)
  const job = tranche && get(parts.loop.tables, 'hostJobs', tranche.contract)
  return tranche && contract && job
    ? { ...withoutFilesInPlace({ tranche, document: job.document }), contract, job: job.job }
    : undefined
}

/**
 * Stages a tranche and reports the outcome.
 *
 * @param defer if set, is called instead for a tranche that needs downloads
 */
export async function stageTranche(
  parts: HostParts,
  id: TrancheId,
  signal: AbortSignal,
  defer?: () => void,
): Promise<void> {
  const work = workOf(parts, id)
  if (!work) return
  try {
    if (!(await prepareTasks(parts, work, { mayDownload: !defer, signal }))) return defer?.()
    parts.loop.push({ kind: 'trancheStaged', tranche: id })
  } catch (error) {
    if (signal.aborted) return
    const detail = messageOf(error)
    if (error instanceof SourcesFailed) {
      const { failures } = error
      parts.logger.info('a source failed', { tranche: id, count: failures.length, error: detail })
      return parts.loop.push({ kind: 'trancheSourcesFailed', tranche: id, failures })
    }
    const failure = await stagingFailure(parts, work, error)
    if (!signal.aborted) parts.loop.push({ kind: 'trancheStagingFailed', tranche: id, ...failure })
  }
}

/** Returns false if the tranche needs downloads, which are not allowed. */
async function prepareTasks(
  parts: HostParts,
  work: Work,
  { mayDownload, signal }: Pick<Staging, 'mayDownload' | 'signal'>,
): Promise<boolean> {
  const { site, workspace } = parts
  const { id, tasks, asOwner } = work.tranche
  const account = await accountOf(work, signal)
  if (work.contract.account) await parts.pool.prepare(work.contract.account, signal)
  // The first job of an account runs a login shell, which overlaps with the transfer.
  void hostLogin(parts, account, asOwner)
  const isBatchHost = traitsOf(parts.driver.kind).hasSchedulerCommands
  const inputs = await fetchInputs(parts, work, { account, mayDownload, signal })
  if (!inputs) return false
  const environment = await environmentFor(parts, work, account)
  const token =
    work.tranche.maySubmit &&
    (await parts.taskSubmission.tokenFor(work.tranche, work.document.user, signal))
  const plan = { ...work, ...inputs, site, account, environment, isBatchHost, token }
  const privateVariables = asOwner?.in_place && parts.privateVariablesOf?.(work.job)
  const isRental = work.contract.startEpochMs !== undefined
  const create = inputTreeOf(work) ? createWithLinks : createTaskDirectories
  await create(parts, { ...plan, isRental, privateVariables }, signal)
  if (account && isBatchHost && !usesSudo()) {
    await requireAccess(account, workspace.directory(id, tasks[0]![0]), signal)
  }
  return true
}

export function inputTreeOf({ tranche, document }: Work): Hash | undefined {
  return tranche.inputs?.tree ?? parseHash(document.inputs)
}

/** Without inputs, staging creates only the task directories. */
function hasInputs(work: Work): boolean {
  return (inputTreeOf(work) ?? work.document.data ?? work.document.roots) !== undefined
}

async function fetchInputs(
  parts: HostParts,
  work: Work,
  options: Pick<Staging, 'account' | 'mayDownload' | 'signal'>,
): Promise<StagedInputs | undefined> {
  const { site, store, data } = parts
  const progress = openStagingProgress(parts.loop, work.tranche.id)
  const [trees, transfers] = [inputTreesOf(parts, work), openTransferTotals(progress)]
  try {
    return await stageInputs({ ...work, ...options, site, store, data, trees, transfers })
  } finally {
    progress.close()
  }
}

/** Returns the data directory of a tranche, or undefined if its job cannot have one. */
export function dataDirectoryOf(
  { data }: HostParts,
  { tranche, document }: Work,
): DataDirectory | undefined {
  return document.data || document.roots || tranche.inputs
    ? new DataDirectory(data.jobsDirectory, tranche, document)
    : undefined
}

async function environmentFor(
  parts: HostParts,
  { tranche, document }: Work,
  account: LocalAccount | undefined,
): Promise<TaskEnvironment> {
  const isHome = tranche.home === parts.site && !isForwarded(parts.driver)
  const login = await hostLogin(parts, account, tranche.asOwner)
  const environment = taskEnvironmentOf(document, { ...login, isHome })
  const directory = tranche.asOwner?.in_place?.directory
  if (directory !== undefined && !tranche.maySubmit) return { ...environment, directory }
  const program = tranche.maySubmit && parts.taskSubmission.program
  const submitCommands = program
    ? { kind: 'allowed' as const, ...program, dialect: document.dialect }
    : refusedCommands(document)
  const isChecked = isHome ? checkOf(document)?.home === true : checkOf(document) !== undefined
  const recordsLookups =
    isChecked && !tranche.isUnrecorded && !environment.hasImage && !isForwarded(parts.driver)
  const own = { submitCommands, directory, recordsLookups }
  return { ...environment, ...own, ...(account && { mayLackHome: true }) }
}

function isForwarded({ kind }: Driver): boolean {
  return traitsOf(kind).tasksRun === 'forwarded'
}

/** A checkpoint may need files that match no output pattern [RUN-12]. */
function forOtherFederation({ document }: Work): Pick<Submission, 'outputs' | 'isRerunnable'> {
  const needsAll = document.inherits === 1 || returnsChangedFiles(document)
  return {
    ...(!needsAll && { outputs: document.outputs }),
    ...(document.rerun === 0 && { isRerunnable: false }),
  }
}

export async function submitTranche(
  parts: HostParts,
  id: TrancheId,
  signal: AbortSignal,
): Promise<void> {
  const work = workOf(parts, id)
  if (!work) return
  const { tranche, contract, document } = work
  const deadline = AbortSignal.any([signal, clock.deadline(submitTimeoutMs)])
  try {
    const account = await accountOf(work, deadline)
    const environment = await environmentFor(parts, work, account)
    const chargeAccount = parts.chargeAccount?.({
      home: tranche.home,
      user: document.user,
      project: document.project ?? '',
    })
    const assignedEpochMs = account && (await parts.pool.assignedEpochMs(account))
    const mpiPlugin = requiredMpiPlugin(document)
    const submission: Submission = {
      tag: id,
      ...(chargeAccount !== undefined && { chargeAccount }),
      jobName: document.name,
      tasks: [...rangesValues(tranche.tasks)].map((taskIndex) => ({
        taskIndex,
        directory: parts.workspace.directory(id, taskIndex),
      })),
      ...commandOf(parts.driver, document, environment),
      environment: variablesOf(work, environment, parts.site),
      resources: {
        coresPerTask: contract.cores,
        memoryBytesPerTask: contract.memoryMib * 2 ** 20,
        walltimeSeconds: contract.walltimeSeconds,
        ...optionalResources(document),
        ...selectedNodes(document.requirements, tranche.home === parts.site, parts.facts),
        ...nodesToExclude(parts, work),
      },
      ...(loadsModules(document) && { loadsModules: true }),
      ...(mpiPlugin !== undefined && { mpiPlugin }),
      ...(contract.queue !== undefined && { queue: contract.queue }),
      ...(document.seen_at !== undefined && { seenAt: document.seen_at }),
      ...(parts.driver.abilities.apptainer && { apptainer: parts.driver.abilities.apptainer }),
      ...(await mountsOf(parts, work)),
      ...(inputTreeOf(work) && (await parts.data.inputs.submitted(id))),
      ...(isForwarded(parts.driver) && forOtherFederation(work)),
      owner: { user: document.user, home: tranche.home },
      origin: { job: work.job, project: document.project ?? '' },
      ...(assignedEpochMs !== undefined && { assignedEpochMs }),
      ...(tranche.home !== parts.site && { guest: true }),
      queued: { epochMs: clock.now(), yieldSeconds: parts.guestYieldSeconds?.() },
      ...(tranche.gate && { gateSeconds }),
      ...(account && { account }),
      ...(contract.noticeSeconds !== undefined && { noticeSeconds: contract.noticeSeconds }),
    }
    const adapted = asOwnerSubmission(asRental(submission, contract), tranche.asOwner)
    const submitted = await submitChecked(parts.driver, adapted, deadline)
    if (submitted.ok) {
      parts.loop.push({ kind: 'trancheSubmitted', tranche: id, localId: submitted.value.localId })
    } else {
      const { reason, words } = submitted.refusal
      // Released sites match this prefix: see `refusalMeaning`.
      const detail = `${reason}: ${words}`
      parts.logger.warn('the scheduler rejected a submission', { tranche: id, detail })
      parts.loop.push({ kind: 'trancheSubmitRefused', tranche: id, detail })
    }
  } catch (error) {
    if (signal.aborted) return
    const detail = messageOf(error)
    parts.logger.warn('submission failed; will check whether the scheduler received it', {
      tranche: id,
      error: detail,
    })
    parts.loop.push({ kind: 'trancheSubmitFailed', tranche: id, detail })
  }
}

async function mountsOf(parts: HostParts, work: Work): Promise<Mounts> {
  const isRequired = (work.document.data ?? work.document.roots) !== undefined
  const mounts = (await dataDirectoryOf(parts, work)?.readMounts({ isRequired })) ?? {}
  const program = (work.tranche.maySubmit && parts.taskSubmission.program?.readOnly) || []
  return program.length === 0
    ? mounts
    : { ...mounts, readOnly: [...(mounts.readOnly ?? []), ...program] }
}

/** [FAIL-11] The nodes of a rental are those of its reservation. */
function nodesToExclude({ loop }: HostParts, { tranche, contract }: Work): Partial<Resources> {
  const nodes = excludedNodes({ view: viewOf(loop.tables), now: clock.now() }, tranche)
  return nodes.length > 0 && contract.startEpochMs === undefined ? { excludedNodes: nodes } : {}
}

function loadsModules({ requirements, data }: JobDocument): boolean {
  return !data?.image && (platformOf(requirements)?.modules.length ?? 0) > 0
}

/** Returns the optional resources of a job: processes, GPUs, node chunks and licenses. */
export function optionalResources(
  document: Pick<JobDocument, 'gpus' | 'licences' | 'requirements'> & ProcessFields,
): Partial<Resources> {
  const { gpus, chunks, licences, requirements } = document
  const processes = processesOf(document)
  const gpuModel = gpus === undefined ? undefined : requiredGpuModel(requirements)
  const features = requiredCpuFeatures(requirements)
  return {
    ...(features.length > 0 && { features }),
    ...(processes && { processes }),
    ...(gpuModel !== undefined && { gpuModel }),
    ...(gpus !== undefined && { gpusPerTask: gpus }),
    ...(chunks && {
      chunks: chunks.map((chunk) => ({
        nodes: chunk.nodes,
        coresPerNode: chunk.cores,
        memoryBytesPerNode: chunk.memory_mib * 2 ** 20,
        gpusPerNode: chunk.gpus,
      })),
    }),
    ...(licences && { licences }),
  }
}

/** Returns a task's variables. The job's variables cannot override the GRIDNODE_ ones. */
function variablesOf(
  { tranche, contract, document, job }: Work,
  environment: TaskEnvironment,
  site: string,
) {
  const isEarly = (name: string): boolean => !hasPreface(document) || !isSetByPreface(name)
  return {
    ...Object.fromEntries([...environment.variables].filter(([name]) => isEarly(name))),
    // The task's wrappers use this path to find the scheduler's commands and bubblewrap.
    ...((hasPreface(document) || document.data?.image) && {
      GRIDNODE_HOST_PATH: environment.hostPath,
    }),
    ...(document.roots && { HOME: document.roots.home }),
    GRIDNODE_JOB_ID: job,
    GRIDNODE_JOB_NUMBER: shownId({ job, number: tranche.number }),
    GRIDNODE_JOB_NAME: document.name,
    GRIDNODE_USER: document.user,
    GRIDNODE_HOME: tranche.home,
    GRIDNODE_SITE: site,
    GRIDNODE_CONTRACT: contract.id,
    ...(tranche.restarts && { GRIDNODE_RESTART_COUNT: String(tranche.restarts) }),
    GRIDNODE_CORES: String(contract.cores),
    GRIDNODE_MEMORY_MIB: String(contract.memoryMib),
    GRIDNODE_WALLTIME_SECONDS: String(contract.walltimeSeconds),
  }
}

export async function cancelTranche(
  parts: HostParts,
  { tranche: id, tasks }: { readonly tranche: TrancheId; readonly tasks: Ranges | undefined },
  signal: AbortSignal,
): Promise<void> {
  const deadline = AbortSignal.any([signal, clock.deadline(cancelTimeoutMs)])
  try {
    await parts.driver.cancel(id, tasks ? [...rangesValues(tasks)] : 'all', deadline)
  } catch (error) {
    // The state machine repeats the request until the tasks are observed to have finished.
    if (!signal.aborted) {
      parts.logger.warn('cancellation failed', { tranche: id, error: messageOf(error) })
    }
  }
}

/** Executes the first pending control command of a tranche. */
export async function controlTranche(
  parts: HostParts,
  id: TrancheId,
  n: number,
  signal: AbortSignal,
): Promise<void> {
  const command = get(parts.loop.tables, 'hostOrders', id)?.open[0]
  if (command?.n !== n) return
  const deadline = AbortSignal.any([signal, clock.deadline(cancelTimeoutMs)])
  const tasks = [...rangesValues(parseRanges(command.tasks, { last: limits.taskNumberMax }) ?? [])]
  const ids = { tranche: id, n }
  try {
    if (command.verb === 'cancel' || command.verb === 'requeue') {
      await parts.driver.cancel(id, tasks, deadline)
      return parts.loop.push({ kind: 'commandDone', ...ids, words: '' })
    }
    const action =
      command.verb === 'signal'
        ? { kind: command.verb, name: command.signal }
        : { kind: command.verb }
    const done = await parts.driver.control(id, tasks, action, deadline)
    const words = done.ok ? '' : `${done.refusal.reason}: ${done.refusal.words}`
    parts.loop.push({ kind: 'commandDone', ...ids, words })
  } catch (error) {
    if (signal.aborted) return
    const detail = messageOf(error)
    parts.logger.warn('control command failed', { ...ids, verb: command.verb, error: detail })
    parts.loop.push({ kind: 'commandFailed', ...ids, detail })
  }
}

/** All tasks share one chunk owner, because thousands of them often produce identical files. */
export function outOwner(tranche: TrancheId): string {
  return `out-${tranche}`
}

/** A terminating process may still write while its files are being removed. */
const removalTries = 3

export async function removeTranche(parts: HostParts, id: TrancheId): Promise<void> {
  for (let tries = 1; ; tries++) {
    const tranche = get(parts.loop.tables, 'hostTranches', id)
    if (!tranche) return
    try {
      await parts.driver.forget(id)
      const isDue = (task: number): boolean => !parts.kept?.homeOf({ tranche: id, task })
      await parts.workspace.removeTasks(id, [...rangesValues(tranche.tasks)].filter(isDue))
      await parts.kept?.seal(id)
      await Promise.all([parts.store.release(outOwner(id)), removeInputs(parts, id)])
      const account = get(parts.loop.tables, 'hostContracts', tranche.contract)?.account
      if (account) parts.pool.inspectSoon(account.name)
      return parts.loop.push({ kind: 'trancheRemoved', tranche: id })
    } catch (error) {
      if (tries < removalTries) await clock.sleep(1_000)
      else {
        return parts.logger.warn('cleanup failed; retrying in five minutes', {
          tranche: id,
          error: messageOf(error),
        })
      }
    }
  }
}

async function removeInputs(parts: HostParts, id: TrancheId): Promise<void> {
  const work = workOf(parts, id)
  // [FILE-5] Even a tranche without inputs may have results in the cache.
  if (work && !hasInputs(work)) return parts.data.cache.release(id)
  await Promise.all([parts.store.release(stageOwner(id)), parts.data.release(id)])
}
