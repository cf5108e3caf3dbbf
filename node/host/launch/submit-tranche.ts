// Submits a staged tranche to the scheduler. The operation can be repeated after a crash, and reports its
// result in one event.

import { dirname } from 'node:path'
import { shownId } from '../../../protocol/base/decimal-id.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { excludedNodes } from '../../../protocol/machine/host/failures/local-faults.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { returnsChangedFiles } from '../../../protocol/rules/jobs/output-names.ts'
import { gateSeconds } from '../../../protocol/rules/jobs/run.ts'
import { viewOf } from '../../loop/tables.ts'
import type { Resources, Submission } from '../../scheduler/driver.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { accountOf } from '../accounts/local-account.ts'
import { optionalResources } from '../capacity/optional-resources.ts'
import type { Mounts } from '../data/data-directory.ts'
import type { TaskEnvironment } from '../environment/task-environment.ts'
import { selectedNodes } from '../facts/selected-nodes.ts'
import { isSetByPreface, requiredMpiPlugin } from '../foreign-scripts/scheduler-variables.ts'
import { hasPreface } from '../foreign-scripts/variables.ts'
import { asOwnerSubmission } from '../in-place/owner-work.ts'
import { asRental } from '../rentals/rental-submission.ts'
import { environmentFor, isForwarded } from '../stage/stage-tranche.ts'
import { dataDirectoryOf, inputTreeOf, workOf, type HostParts, type Work } from '../tranche-work.ts'
import { submitChecked } from './open-gate.ts'
import { commandOf } from './task-command.ts'

const submitTimeoutMs = 120_000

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
        ...selectedNodes(document, tranche.home === parts.site, parts.facts),
        ...nodesToExclude(parts, work),
      },
      ...(document.gateway !== undefined && { hasPassedGateway: true }),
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
      ...(tranche.home !== parts.site && grantsNetwork(document) && { mayConnect: true }),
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
      const { reason: refusal, words: detail } = submitted.refusal
      parts.logger.warn('the scheduler rejected a submission', { tranche: id, refusal, detail })
      parts.loop.push({ kind: 'trancheSubmitRefused', tranche: id, refusal, detail })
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
  const program = work.tranche.maySubmit && parts.taskSubmission.program
  if (!program) return mounts
  const socket = work.tranche.home === parts.site ? undefined : program.relaySocket
  const paths = [...program.readOnly, ...(socket === undefined ? [] : [dirname(socket)])]
  return paths.length === 0
    ? mounts
    : { ...mounts, readOnly: [...(mounts.readOnly ?? []), ...paths] }
}

/** [FAIL-11] The nodes of a rental are those of its reservation. */
function nodesToExclude({ loop }: HostParts, { tranche, contract }: Work): Partial<Resources> {
  const nodes = excludedNodes({ view: viewOf(loop.tables), now: clock.now() }, tranche)
  return nodes.length > 0 && contract.startEpochMs === undefined ? { excludedNodes: nodes } : {}
}

function loadsModules({ platform, data }: JobDocument): boolean {
  return !data?.image && platform?.modules !== undefined
}

/** [ISOLATE-2] A declared job has the network unless it states that it needs none. */
function grantsNetwork({ network, check }: JobDocument): boolean {
  return network === undefined ? !check?.includes('required') : network === 'allow'
}

/** [OUTSIDE-1] [OUTSIDE-4] A copy at the job's home has the network of a plain run. */
function networkOptions({ network, check }: JobDocument, isHome: boolean): string[] {
  if (network === 'none') return ['offline']
  // No verdict repeats the run of a declared job.
  if (isHome || !check?.includes('required')) return ['local', 'open']
  return network === undefined ? [] : [check?.includes('waits') ? 'gated' : 'open']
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
    // The recorder and record.sh read their options here.
    ...(document.check && {
      GRIDNODE_RECORD_LOOKUPS: [
        '1',
        ...document.check,
        ...networkOptions(document, tranche.home === site),
      ].join(),
    }),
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
