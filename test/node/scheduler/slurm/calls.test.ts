// Tests the account and the environment with which the driver runs Slurm's commands.

import type { BatchRow } from '../../../../node/scheduler/batch/dialect.ts'
import { outageAtStart } from '../../../../node/scheduler/batch/outage.ts'
import { poll } from '../../../../node/scheduler/batch/poll.ts'
import { batchShell } from '../../../../node/scheduler/batch/shell.ts'
import {
  restoreTranche,
  trancheRows,
  type Scheduler,
  type Session,
} from '../../../../node/scheduler/batch/tranches.ts'
import type { RunResult } from '../../../../node/scheduler/processes/exec.ts'
import { slurmDialect } from '../../../../node/scheduler/slurm/driver.ts'
import { testOnly } from '../../../../node/scheduler/slurm/test-only.ts'
import { clock } from '../../../../node/system/clock.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite("calls of Slurm's commands")

t('the begin time of a requeued job is reset as its owner', async (ctx) => {
  const tranches = ['gridjob1', 'gridjob2', undefined].map((name, at) =>
    restoreTranche({
      sequence: at,
      note: { jobId: `${at + 1}`, cancelled: [] },
      submission: {
        tag: `${at}`.repeat(16),
        jobName: 'x',
        command: ['true'],
        environment: {},
        tasks: [{ taskIndex: 0, directory: ctx.tmp() }],
        resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 60 },
        ...(name && { account: { name, uid: 2_000 + at, gid: 2_000, groups: [2_000], home: '/' } }),
      },
    }),
  )
  const rows = tranches.map(({ jobId, submission }): BatchRow => ({
    tag: submission.tag,
    jobId: jobId!,
    positions: undefined,
    phase: 'queued',
    reason: 'BeginTime',
    startEpochMs: clock.now() + 120_000,
    endEpochMs: 0,
    exitCode: undefined,
  }))
  const updates: string[] = []
  const scheduler: Scheduler = {
    user: 'daemon',
    dialect: {
      ...slurmDialect({ stateDirectory: ctx.tmp() } as never),
      completeRows: async () => rows,
    },
    shell: {
      ...batchShell({}, {}, () => assert.fail('not used')),
      async run({ argv, account }) {
        if (argv[1] === 'update') updates.push(`${argv[2]} as ${account?.name ?? 'daemon'}`)
        return { code: 0, stdout: '', stderr: '' } as RunResult
      },
    },
  }
  const session = {
    tranches: new Map(tranches.map((one) => [one.submission.tag, one])),
    outage: outageAtStart(clock.now()),
  } as Session
  await poll(scheduler, session, ctx.signal)
  assert.equal(updates, ['jobid=1 as gridjob1', 'jobid=2 as gridjob2', 'jobid=3 as daemon'])
})

t('[BID-16] a test submission obtains the predicted start', async (ctx) => {
  const real = { ...clock }
  ctx.after(() => Object.assign(clock, real))
  clock.now = () => 1_800_000_000_000
  const shell = batchShell({}, { SLURM_TIME_FORMAT: '%s' }, async (_, { env }) => {
    const start = env?.['SLURM_TIME_FORMAT'] === '%s' ? '1800000600' : '2027-01-15T08:10:00'
    const stderr = `sbatch: Job 7 to start at ${start} using 1 processors on nodes n1 in partition main`
    return { code: 0, stdout: '', stderr } as RunResult
  })
  // A submission has the job's environment instead of that of the other commands.
  const result = await shell.run(
    testOnly.command({ argv: ['sbatch'], environment: {} }),
    ctx.signal,
  )
  assert.equal(testOnly.read(result), { kind: 'accepted', waitSeconds: 600 })
})

function queriedTranches(ctx: Context) {
  const tags = Array.from({ length: 20 }, (_, at) => `${at}`.padStart(16, '0'))
  const tranches = tags.map((tag, at) => {
    const tasks = [{ taskIndex: 0, directory: ctx.tmp() }]
    const submission = { tag, tasks, environment: {}, resources: {} } as never
    const note = { jobId: `${at}`, cancelled: [] }
    return [tag, restoreTranche({ sequence: at, note, submission })] as const
  })
  const queries: unknown[] = []
  const scheduler = {
    user: 'gridnode',
    dialect: { query: (params: unknown) => params, readRows: () => tags.map((tag) => ({ tag })) },
    shell: {
      async run({ onlyTag }: { onlyTag?: string }, signal: AbortSignal) {
        signal.throwIfAborted()
        queries.push(onlyTag)
      },
    },
  } as unknown as Scheduler
  const session = { tranches: new Map(tranches), stopping: new AbortController() } as never
  const rowsOf = (tag: string, signal = ctx.signal) => trancheRows(scheduler, session, signal, tag)
  return { tags, queries, rowsOf }
}

t('cancellations that arrive during a query share the next one', async (ctx) => {
  const { tags, queries, rowsOf } = queriedTranches(ctx)
  assert.equal(
    await Promise.all(tags.map((tag) => rowsOf(tag))),
    tags.map((tag) => [{ tag }]),
  )
  await rowsOf(tags[5]!)
  assert.equal(queries, [tags[0], undefined, tags[5]])
})

t('a caller that gives up does not fail the others that share its query', async (ctx) => {
  const { tags, rowsOf } = queriedTranches(ctx)
  const caller = new AbortController()
  const calls = [rowsOf(tags[0]!), rowsOf(tags[1]!, caller.signal), rowsOf(tags[2]!)] as const
  caller.abort(new Error('gave up'))
  await assert.rejects(calls[1], /gave up/)
  assert.equal([await calls[0], await calls[2]], [[{ tag: tags[0] }], [{ tag: tags[2] }]])
})
