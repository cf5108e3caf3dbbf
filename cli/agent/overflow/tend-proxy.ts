// Makes one pass for a forwarded job: observes its proxy, and performs the actions that `proxyStep`
// decides.
//
// Invariant: the record is read before each step, and stored before the step's action.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  isOverflowPartition,
  markOf,
  minutesOf,
  type SlurmJob,
} from '../../../node/overflow/slurm-job.ts'
import type {
  NextPass,
  ProxyAction,
  ProxyObservation,
  ProxyOutcome,
  SeenJob,
  SeenProxy,
} from '../../../protocol/agent/proxy-types.ts'
import { proxyStep } from '../../../protocol/agent/proxy.ts'
import { unreachable } from '../../../protocol/base/assert.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { failure, hasCode, messageOf } from '../../base/failure.ts'
import { provisionalDirectory, stateDirectory } from '../../base/state-directory.ts'
import { asDetail, updateNative } from '../../jobs/native/owner-scheduler.ts'
import { reportStay } from '../../jobs/stay-causes.ts'
import { copyCancelledBack } from '../../results/cancelled-jobs.ts'
import { withRejection } from '../../results/copy-back.ts'
import { isSettled, requireRecord } from '../../results/lost-records.ts'
import { openRecords, type JobRecord } from '../../results/records.ts'
import { outputFilesOf } from '../../results/write-streams.ts'
import { attempt } from '../../submit/local-paths.ts'
import { noteReturnedRun } from '../native/time-limit.ts'
import { request, showPhase, store, tableName, type Agent, type Tracked } from './forwarded.ts'
import { reportFailure } from './nextflow.ts'
import { namesNode, removeUnusedFiles } from './output-files.ts'
import { restoreOutput } from './restore-output.ts'
import { forwardSignal } from './signals.ts'
import {
  accept,
  claim,
  endProxy,
  errorPath,
  grantOf,
  killProxy,
  pendingSignals,
  readLaunch,
  readProxy,
  removeProxy,
  requestedLimit,
  requestLimit,
  type Proxy,
} from './spool.ts'
import { appendNote, reportStranded, sendCause } from './stay-reports.ts'

interface Pass {
  readonly agent: Agent
  readonly one: Tracked
  readonly proxy: (Proxy & SeenProxy) | undefined
}

export async function tendProxy(agent: Agent, one: Tracked): Promise<NextPass> {
  const found = readProxy(agent.spool, one.id)
  const pass = { agent, one, proxy: found && { ...found, signals: pendingSignals(found) } }
  for (let outcome: ProxyOutcome | undefined; ;) {
    const { record, next } = proxyStep(
      one.id,
      { ...one.tending, stored: one.stored },
      observation(pass, outcome),
      agent.context.terminal.nowEpochMs(),
    )
    if (record.stored !== one.stored) store(agent, one, record.stored)
    one.tending = record
    if (typeof next === 'string') return next
    outcome = (await perform(pass, next)) ?? {}
  }
}

/** Most steps need little of this, so files are read on demand. */
function observation(pass: Pass, outcome: ProxyOutcome | undefined): ProxyObservation {
  const { agent, one, proxy } = pass
  const { terminal } = agent.context
  const { row, stored } = one
  let cached: JobRecord | undefined
  const readRecord = () =>
    stored?.job === undefined ? undefined : (cached ??= openRecords(terminal).get(stored.job))
  const task = row?.taskRows[0]
  return {
    proxy,
    run: row && { ...row, task: task?.state === 'done' ? withRejection(task, readRecord()) : task },
    get isCopiedBack() {
      return !!row && isSettled(row, readRecord())
    },
    get copiedTasks() {
      const record = readRecord()
      return record?.lost === undefined ? record?.brought.length : undefined
    },
    recordDirectory: join(stateDirectory(terminal), tableName),
    get provisionalDirectory() {
      const directory = row && provisionalDirectory(terminal, row.job)
      return directory && existsSync(directory) ? directory : undefined
    },
    get hasGrant() {
      return grantOf(agent.spool, one.id) !== undefined
    },
    hasLaunch: one.launch !== undefined,
    activeMs: agent.activeMs,
    outcome,
  }
}

async function perform(pass: Pass, action: ProxyAction): Promise<ProxyOutcome | void> {
  const { agent, one, proxy } = pass
  const { context, slurm } = agent
  switch (action.kind) {
    case 'observe':
      return { job: await observe(pass) }
    case 'query':
      return { job: seenJob(agent, await slurm.job(one.id)) }
    case 'readBoot':
      return { bootEpochMs: await slurm.bootEpochMs() }
    case 'readDigest': {
      // An unreadable script makes the job return when it is sent.
      const script = attempt(() => readFileSync(proxy!.scriptPath, 'latin1'))
      const identity = JSON.stringify([script, proxy!.args, one.seen!.fields.WorkDir])
      return liveProxy(pass) && { digest: sha256Hex(identity) }
    }
    case 'readLaunch':
      try {
        one.launch = readLaunch(proxy!)
        return
      } catch (error) {
        return liveProxy(pass) && { refusal: messageOf(error) }
      }
    case 'claim':
      return claim(proxy!) ? {} : { refusal: 'the proxy is returning the job' }
    case 'signal':
      return forwardSignal(agent, one, proxy!)
    case 'extend':
      return requestLimit(proxy!, action.minutes)
    case 'stopExtending':
      return requestLimit(proxy!, undefined)
    case 'note':
      // Once the proxy has ended, the file may belong to the next run.
      for (const line of action.lines) appendNote(errorFileOf(pass), line)
      return
    case 'end':
      if (!liveProxy(pass)) return
      if (one.seen) reportFailure(proxy!.scriptPath, one.seen.fields, action.code)
      removeProxyFiles(pass)
      return endProxy(proxy!, action.code)
    case 'kill':
      return liveProxy(pass) && killProxy(proxy!)
    case 'remove': {
      const current = readProxy(agent.spool, one.id)
      if (current?.isAlive || current?.pid !== proxy?.pid) return { refusal: 'it is in use' }
      return removeProxy(agent.spool, one.id)
    }
    case 'cancelRun':
      return request(agent, action.job, 'cancel')
    case 'copyBack':
      return copyCancelledBack(context, [{ job: action.job }])
    case 'withdraw':
      return updateNative(context, action.job, { stays: asDetail(action.why) }).catch(
        (error: unknown) => {
          if (!hasCode(error, 'not_found')) throw error
        },
      )
    case 'restoreOutput':
      return restoreOutput(
        context,
        one.row!,
        action.emptied.filter((stream) => !one.seen || !namesNode(one.seen, stream)),
      )
    case 'replaceRecord':
      await requireRecord(context, openRecords(context.terminal), one.row!)
      return
    case 'cancelJob':
      return { refusal: await slurm.cancel(one.seen!) }
    case 'comment':
      // A crash of the controller can undo the comment.
      if (action.mark && markOf(one.seen!.fields.Comment) !== action.mark) one.phase = undefined
      return showPhase(agent, one, action.phase)
    case 'cause': {
      const { cause } = action
      return sendCause(agent, one.id, 'job' in cause ? await reportStay(context, cause.job) : cause)
    }
    case 'return': {
      const { why, isTemporary } = action
      const path = errorFileOf(pass)
      removeProxyFiles(pass)
      if (!isTemporary) noteArrayRun(pass)
      const refusal = await agent.change(one.id, `${isTemporary ? 'retry' : 'return'} ${why}`)
      return { refusal, isStranded: reportStranded(path, why, refusal) }
    }
    case 'requeue':
      return { refusal: await agent.change(one.id, 'requeue') }
    case 'lowerLimit':
      return { refusal: await agent.change(one.id, `limit ${action.minutes}`) }
    case 'fail':
      throw failure('not_run', action.message)
    default:
      return unreachable(action)
  }
}

/** [NATIVE-17] A job must be able to return, even if its owner's quota is exhausted. */
function noteArrayRun({ agent, one: { seen, row } }: Pass): void {
  const { startedEpochMs, endedEpochMs } = row?.taskRows[0] ?? {}
  if (!seen?.fields.ArrayTaskID || !startedEpochMs || !endedEpochMs) return
  attempt(() =>
    noteReturnedRun(agent.context, seen.fields.ArrayJobID, endedEpochMs - startedEpochMs),
  )
}

async function observe({ agent, one, proxy }: Pass): Promise<SeenJob | undefined> {
  if (proxy?.isAlive) accept(proxy)
  const job = await agent.slurm.job(one.id)
  // The host must not get the time that the proxy has added.
  const requested = proxy?.isAlive && !proxy.claimant && requestedLimit(proxy)
  one.seen = job && requested ? { ...job, minutes: minutesOf(requested) } : job
  return seenJob(agent, one.seen)
}

function seenJob({ partition }: Agent, job: SlurmJob | undefined): SeenJob | undefined {
  if (!job) return undefined
  const { state, partitions, restarts, startEpochMs, minutes, fields } = job
  return {
    state,
    partition: partitions[0] ?? '',
    isOnProxyNodes: partitions.some((name) => isOverflowPartition(name, partition)),
    restarts,
    startEpochMs,
    minutes,
    mayRequeue: fields.Requeue !== '0',
    isHeld: /held/i.test(fields.Reason),
    isArrayTask: fields.ArrayTaskID !== '',
  }
}

/** While an action waits, Slurm can start another proxy in the same directory. */
function liveProxy({ agent, one, proxy }: Pass): Proxy | undefined {
  const current = readProxy(agent.spool, one.id)
  return current?.isAlive && current.pid === proxy?.pid ? current : undefined
}

function errorFileOf(pass: Pass): string | undefined {
  const [proxy, { seen, row }] = [liveProxy(pass), pass.one]
  if (!proxy) return undefined
  const hasOwnFile = seen && namesNode(seen, 'stderr') && row?.taskRows[0]?.site
  const record = hasOwnFile && openRecords(pass.agent.context.terminal).get(row.job)
  if (!record) return attempt(() => errorPath(proxy))
  return outputFilesOf({ record, row, task: 0 }).at(-1)?.target
}

function removeProxyFiles(pass: Pass): void {
  const proxy = liveProxy(pass)
  if (proxy && pass.one.seen) removeUnusedFiles(pass.one.seen, proxy)
}
