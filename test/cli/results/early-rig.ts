// Extends the merge rig with running tasks: it answers the requests for early copies from the tasks'
// directories as a host does, and advances the clock between visits.

import { open } from 'node:fs/promises'
import { join } from 'node:path'
import type { Context } from '../../../cli/base/command.ts'
import { failure } from '../../../cli/base/failure.ts'
import { provisionalDirectory } from '../../../cli/base/state-directory.ts'
import { closeCopies, closeOutdated } from '../../../cli/results/early/close-copies.ts'
import { openFileFollower } from '../../../cli/results/early/follow-files.ts'
import { openRecords, type JobRecord } from '../../../cli/results/records.ts'
import { listingOf } from '../../../cli/results/rescan.ts'
import { outputFilesOf, writePieces, writeStreams } from '../../../cli/results/write-streams.ts'
import { inspectPath } from '../../../node/staging/inspect.ts'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import type { AskBody } from '../../../protocol/api/requests.ts'
import { job, openMergeRig } from './merge-rig.ts'

interface Options {
  /** Default: one task. */
  readonly tasks?: number
  readonly record?: Partial<JobRecord>
}

/** Longer than every pause between two visits. */
const stepMs = 1_000_000

export async function openEarlyRig(base: string, setup: string, options: Options = {}) {
  const rig = openMergeRig(base)
  rig.send(setup)
  const { tasks = 1 } = options
  const taskRows = Array.from({ length: tasks }, (_, task) => ({
    task,
    state: 'running',
    site: 'host.test',
    tranche: 'first',
    startedEpochMs: Date.now(),
  }))
  const row = { job, name: 'job', user: 'ada', array: tasks > 1, taskRows } as unknown as BatchRow
  const cost = { requests: 0, bytes: 0 }
  const peek = async ({ task, path = '', offset = 0 }: AskBody['args']) => {
    cost.requests++
    await using directory = await open(join(base, `task${task}`))
    const seen = await inspectPath(directory, path, { offset, bytesMax: 256 * 1024 }).catch(() => {
      throw failure('conflict', 'the host refuses')
    })
    if (seen.kind === 'directory') return { ...seen, entries: JSON.stringify(seen.entries) }
    cost.bytes += seen.bytes.length
    return { kind: 'file', bytes: Buffer.from(seen.bytes).toString('base64'), size: seen.sizeBytes }
  }
  const call = async (route: string, request?: { body: AskBody }) => {
    if (route === 'GET /v1/batch') return [row]
    if (route === 'GET /v1/info') return { site: 'home.test' }
    return { kind: 'value', value: await peek(request!.body.args) }
  }
  let aheadMs = 0
  const terminal = { ...rig.context.terminal, nowEpochMs: () => Date.now() + aheadMs }
  const context = { terminal, client: () => ({ call }) } as unknown as Context
  const records = openRecords(terminal)
  const record = {
    job,
    dialect: 'slurm',
    root: rig.work,
    directory: rig.work,
    streams: { out: 'output', error: 'output', join: true },
    earlyNames: 'provisional',
    brought: [],
    whole: false,
    ...options.record,
  } as JobRecord
  const sent = listingOf(await rig.list(join(base, 'sent')))
  records.put(record, sent)
  let follower = openFileFollower(context, records)
  return {
    ...rig,
    cost,
    records,
    delivery: { record, sent, run: { job, task: 0, tranche: 'first' } },
    /** Visits each task this many times. */
    async visit(times = 1): Promise<void> {
      follower.track([row])
      for (let at = 0; at < times * tasks; at++) {
        aheadMs += stepMs
        await follower.poll()
      }
    },
    restartFollower: () => void (follower = openFileFollower(context, records)),
    provisional: provisionalDirectory(terminal, job),
    /** Starts the output file, as the follower of the streams does. */
    async startOutput(): Promise<void> {
      const [file] = outputFilesOf({ record, row, task: 0 })
      await writePieces(records, file!, { known: undefined, pieces: [], isRestart: true })
    },
    finishOutput: () =>
      writeStreams(context, { record, row, task: 0 }, { files: [], directories: [] }),
    /** The home gives the task to its own scheduler. */
    endRun: () => void Object.assign(taskRows[0]!, { tranche: undefined, inPlace: true }),
    closeOutdated: () => closeOutdated(context, records, [row]),
    /** Returns the messages about the copies of a task whose results are not merged. */
    discard: async () => (await closeCopies(context, { record, task: 0, sent }, undefined)) ?? [],
    async merge(...args: Parameters<typeof rig.merge>) {
      const notes = await closeCopies(context, { record, task: args[0] ?? 0, sent }, 'first')
      const outcome = await rig.merge(...args)
      return { ...outcome, notes: [...outcome.notes, ...(notes ?? [])] }
    },
  }
}
