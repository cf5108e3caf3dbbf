// Translates a task into a job of the other federation, and that job's end into a task status. Pure.
//
// The task's directory, including its `.gridnode/`, becomes the subdirectory `task/` of the job.
// The command and the variables are in the input file `run`, where the other site's script parser
// does not look for directives.

import * as v from 'valibot'
import type { SubmissionBody } from '../../../protocol/api/request-bodies.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { decimalCredits } from '../../../protocol/base/units.ts'
import { withGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import { changedFilesPattern } from '../../../protocol/rules/jobs/output-names.ts'
import type { EndedHow, EndedTask, Submission, SubmitRefusal, TaskStatus } from '../driver.ts'
import { checkSubmission, taskEnvironment } from '../tranche-store.ts'
import { taskMetricsSchema, type Detail } from './responses.ts'

export interface Terms {
  /** The name of the gateway site. */
  readonly site: string
  /** An expression that the sites of the other federation must satisfy; '' for none. */
  readonly require: string
  /** Limits in microcredits of the other federation. */
  readonly taskBudget: bigint
  readonly coreHourMax: bigint | undefined
  readonly startWithinSeconds: number
}

export interface Link {
  readonly path: string
  readonly target: string
}

export const taskDirectory = 'task'
export const runName = 'run'

const finalStates: readonly string[] = ['done', 'failed', 'cancelled', 'expired']
/** The reasons of tasks that ran to their end. A task that failed otherwise is lost. */
const endsByReason: Readonly<Record<string, EndedHow>> = {
  exit_code: 'exited',
  missing_output: 'exited',
  results_too_large: 'exited',
  walltime: 'walltime',
  memory: 'memory',
}

/** A reason that concerns only this job is `tooLarge`, which does not count against the site. */
export function whyUnsupported(submission: Submission): SubmitRefusal | undefined {
  const invalid = checkSubmission(submission)
  if (invalid !== undefined) return { reason: 'refused', words: invalid }
  const { queue, image, seenAt, readOnly = [], startsEpochMs } = submission
  if (queue !== undefined) return { reason: 'queueUnknown', words: 'a gateway site has no queues' }
  if (submission.hasPassedGateway) {
    return { reason: 'tooLarge', words: 'the job has already passed through a gateway site' }
  }
  if (!image && seenAt === undefined && readOnly.length === 0 && startsEpochMs === undefined) {
    return undefined
  }
  const words = 'a gateway site provides no images, remote inputs, rentals or submission paths'
  return { reason: 'tooLarge', words }
}

/** [FED-2] The name by which the job is found again. It is also the nonce. */
export function jobName(site: string, tag: string, taskIndex: number): string {
  return `${tag}.${taskIndex}@${clip(site, 96)}`
}

/** Returns the body of `POST /v1/jobs`. */
export function jobRequest(
  submission: Submission,
  taskIndex: number,
  { tree, sites, ...terms }: Terms & { readonly tree: string; readonly sites: readonly string[] },
): SubmissionBody {
  const { resources, outputs } = submission
  const name = jobName(terms.site, submission.tag, taskIndex)
  // [FED-1] `sites` excludes gateway sites too, but a site may change its scheduler.
  const own = `scheduler != "federation"${terms.require === '' ? '' : ` && (${terms.require})`}`
  // The API has no option for this, and Grid Engine's directive adds no launcher to the task.
  const noRerun = submission.isRerunnable === false ? '#$ -r n\n' : ''
  return {
    script: `#!/bin/sh\n${noRerun}exec /bin/sh ${runName}\n`,
    nonce: name,
    files: { tree },
    gateway: terms.site,
    options: {
      name,
      cores: resources.coresPerTask,
      memory: `${Math.max(1, Math.ceil(resources.memoryBytesPerTask / 2 ** 20))}MiB`,
      walltime: `${resources.walltimeSeconds}s`,
      ...(resources.gpusPerTask && { gpus: resources.gpusPerTask }),
      out: outputs?.length
        ? outputs.map((pattern) => `${taskDirectory}/${pattern}`)
        : [outputs ? runName : changedFilesPattern],
      sites: sites.join(','),
      require: resources.gpuModel === undefined ? own : withGpuModel(own, resources.gpuModel),
      budget: decimalCredits(terms.taskBudget),
      ...(terms.coreHourMax !== undefined && {
        'max-price': `core-hour=${decimalCredits(terms.coreHourMax)}`,
      }),
      'start-within': `${terms.startWithinSeconds}s`,
    },
  }
}

/** Returns the shell script that runs the task. Trees of the API have no links, so it creates them. */
export function runScript(submission: Submission, taskIndex: number, links: readonly Link[]) {
  const { PATH: path, ...variables } = taskEnvironment(submission, taskIndex)
  const assignments = Object.entries(variables).map(([name, value]) =>
    quotedWord(`${name}=${value}`),
  )
  return [
    `cd ${taskDirectory} || exit 126`,
    ...links.map((link) => `ln -sn -- ${quotedWord(link.target)} ${quotedWord(link.path)}`),
    // A checkpoint has the output of earlier runs.
    '[ ! -f .gridnode/stdout ] || cat .gridnode/stdout',
    '[ ! -f .gridnode/stderr ] || cat .gridnode/stderr >&2',
    'export GRIDNODE_REMOTE_SITE="$GRIDNODE_SITE"',
    'unset GRIDNODE_RESTART_COUNT',
    `export ${assignments.join(' ')}`,
    ...(path ? [`PATH=${quotedWord(path)}:$PATH`] : []),
    `exec ${submission.command.map(quotedWord).join(' ')}`,
    '',
  ].join('\n')
}

/** Returns undefined while the job is open. `isCancelled`: the gateway site has cancelled it. */
export function endOf(
  { job, state, note, taskRows: [row], endedEpochMs: jobEndedEpochMs }: Detail,
  {
    isCancelled,
    last,
    nowEpochMs,
  }: { readonly isCancelled: boolean; readonly last: TaskStatus; readonly nowEpochMs: number },
): EndedTask | undefined {
  if (!finalStates.includes(state)) return undefined
  const { reason = '', exitCode = -1, endedEpochMs } = row ?? {}
  const completed = Object.hasOwn(endsByReason, reason) ? endsByReason[reason] : undefined
  const interrupted = isCancelled ? 'cancelled' : row?.state === 'failed' ? 'lost' : 'stopped'
  const how = row?.state === 'done' ? 'exited' : (completed ?? interrupted)
  const seenStarted = isCancelled && last.kind === 'running' ? last.startedEpochMs : undefined
  const startedEpochMs = row?.startedEpochMs ?? seenStarted
  const hasRun = startedEpochMs !== undefined && how !== 'lost'
  // The home ends a cancelled job without waiting for its host's report.
  const ended = endedEpochMs ?? jobEndedEpochMs ?? nowEpochMs
  return {
    kind: 'ended',
    how,
    exitCode: !hasRun ? -1 : exitCode === -1 ? 143 : exitCode,
    startedEpochMs: hasRun ? Math.min(startedEpochMs, ended) : ended,
    endedEpochMs: ended,
    ...v.parse(taskMetricsSchema, row ?? {}),
    ...(how !== 'exited' && {
      words: clip(`job ${job} in the other federation: ${row?.detail ?? note}`, 500),
    }),
  }
}

/** Returns the status of a task that never reached the other federation. */
export function unstarted(how: EndedHow, words: string, nowEpochMs: number): EndedTask {
  const times = { startedEpochMs: nowEpochMs, endedEpochMs: nowEpochMs }
  return { kind: 'ended', how, exitCode: -1, ...times, words: clip(words, 500) }
}
