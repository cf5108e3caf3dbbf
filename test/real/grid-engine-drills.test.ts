// Runs the failure drills on a real Grid Engine, and tests how it terminates a task that cannot
// enforce its own walltime.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { gridEngineDriver, type GridEngineConfig } from '../../node/scheduler/grid-engine/driver.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { openBench } from './batch-rig.ts'
import {
  allEnded,
  drillTests,
  idsComeAgain,
  never,
  started,
  submissionOf,
  type Drill,
} from './drills.ts'
import {
  gridEngineMissing,
  startGridEngine,
  type GridEngineCluster,
} from './grid-engine-cluster.ts'

const t = suite('Grid Engine failure drills')
let shared: GridEngineCluster | undefined

t.before(async (ctx) => {
  const missing = gridEngineMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install gridengine-exec …`)
  if (process.getuid?.() !== 0) ctx.skip('Grid Engine starts jobs only as root')
  shared = await startGridEngine(ctx.tmp(), { slots: 32, lastJobId: 9_999_998 })
  ctx.after(() => shared?.stop())
})

function open(ctx: Context): Drill {
  assert.ok(shared)
  const cluster = shared
  const programs = ['qsub', 'qstat', 'qacct', 'qdel', 'qhold', 'qrls', 'qmod']
  const bench = openBench(ctx.tmp(), cluster.programs, programs)
  const config: GridEngineConfig = {
    ...cluster.config,
    stateDirectory: join(bench.root, 'state'),
    graceSeconds: 1,
    worklifeSeconds: 60,
    binDirectory: bench.binDirectory,
  }
  return {
    bench,
    submitProgram: 'qsub',
    queryProgram: 'qstat',
    tasksMany: 60,
    order: (submission) => ({ kind: 'grid-engine', config, submission }),
    driver: (changes = {}) => gridEngineDriver({ ...config, ...changes }),
    killScheduler: () => cluster.stopMaster(),
    startScheduler: () => cluster.startMaster(),
  }
}

// This test runs first, while the ids are near their maximum.
t('jobs are tracked correctly when job ids wrap around', async (ctx) => {
  await idsComeAgain(ctx, open(ctx))
})

drillTests(t, open)

t(
  "a suspended task that cannot enforce its own walltime is killed at the scheduler's limit",
  async (ctx) => {
    const drill = open(ctx)
    const driver = await started(ctx, drill.driver())
    for (let walltimeSeconds = 5; ; walltimeSeconds *= 4) {
      const submission = submissionOf(drill, 'sleep 8000')
      const { tag, tasks, resources } = submission
      const brief = { ...submission, resources: { ...resources, walltimeSeconds } }
      assert.accepted(await driver.submit(brief, never))
      await eventually(async () =>
        (await driver.query(never)).some(
          (seen) => seen.tag === tag && /running|ended/.test(seen.status.kind),
        ),
      )
      assert.accepted(await driver.control(tag, 'all', { kind: 'suspend' }, never))
      const [ended] = await allEnded(driver, tag)
      assert.equal([ended?.how, ended?.exitCode], ['walltime', 143])
      // If a record exists, the task finished before it was stopped.
      if (!existsSync(join(tasks[0]!.directory, '.gridnode', `${tag}.end`))) break
      assert.ok(walltimeSeconds < 500, 'no task was stopped in time')
    }
  },
)
