// Fetches the inputs of a tranche and creates the directories of its tasks. The operation can be repeated
// after a crash, and reports its result in one event.

import type { TrancheId } from '../../../protocol/base/ids.ts'
import { checkOf } from '../../../protocol/rules/jobs/data/lookups.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Driver, LocalAccount } from '../../scheduler/driver.ts'
import { usesSudo } from '../../scheduler/processes/switch-account.ts'
import { messageOf } from '../../system/failure.ts'
import { requireAccess } from '../accounts/account-check.ts'
import { accountOf } from '../accounts/local-account.ts'
import { refusedCommands } from '../children/task-commands.ts'
import { inputTreesOf } from '../data/input-trees.ts'
import { createTaskDirectories } from '../data/job-directories.ts'
import { stageInputs, type StagedInputs } from '../data/stage-inputs.ts'
import { openStagingProgress } from '../data/staging-progress.ts'
import { SourcesFailed, type Staging } from '../data/staging.ts'
import { openTransferTotals } from '../data/transfer-totals.ts'
import { hostLogin } from '../environment/host-logins.ts'
import { taskEnvironmentOf, type TaskEnvironment } from '../environment/task-environment.ts'
import { inputTreeOf, workOf, type HostParts, type Work } from '../tranche-work.ts'
import { createWithLinks } from './create-with-links.ts'
import { stagingFailure } from './staging-failure.ts'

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

export async function environmentFor(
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

export function isForwarded({ kind }: Driver): boolean {
  return traitsOf(kind).tasksRun === 'forwarded'
}
