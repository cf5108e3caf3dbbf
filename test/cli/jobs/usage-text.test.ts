// Tests the usage section of `gridnode status JOB`.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, suite } from '../../harness.ts'
import { fixtureNode, run } from '../fixture-node.ts'
import { activeDetail } from '../fixtures.ts'

const t = suite('usage in gridnode status')

t('shows live samples and the advice after a kill, as text and as JSON', async (ctx) => {
  const { job } = activeDetail
  const advice = { memoryMib: 2_048, options: '--memory 2G', directives: ['#SBATCH --mem=2G'] }
  const usage = { verdict: 'killed', outOfMemory: 2, advice } as const
  const detail: JobDetail = {
    ...activeDetail,
    cores: 4,
    gpus: 2,
    memoryMib: 1_024,
    walltimeSeconds: 600,
    taskRows: [],
    usage,
  }
  const tasks = [1, 2, 3, 4, 5].map((task) => ({
    task,
    elapsedMs: 60_000,
    cpuMs: task * 30_000,
    gpuPercent: task * 10,
    gpuMemoryBytesPeak: task * 2 ** 30,
    gpuMemoryBytesTotal: 10 * 2 ** 30,
  }))
  const { directory } = await fixtureNode(ctx, {
    [`GET /v1/jobs/${job}`]: { json: detail },
    [`GET /v1/jobs/${job}/metrics`]: { json: { tasks } },
  })
  const status = async (...args: string[]): Promise<string> =>
    (await run(ctx, ['status', '--dir', directory, job, ...args], { columns: 80 })).out
  assert.match(
    await status(),
    `
used of requested, 5 running tasks
              MEDIAN            MAXIMUM           REQUESTED
  CPU         1.50 cores (38%)  2.50 cores (63%)  4 cores
  memory      not measured                        1 GiB
  GPU         0.60 GPUs (30%)   1 GPU (50%)       2 GPUs
  GPU memory  3 GiB (30%)       5 GiB (50%)       10 GiB
  time        1m (10%)          1m (10%)          10m

next time: --memory 2G
  2 tasks ran out of memory. The actual need is unknown and may be higher still.
  script  #SBATCH --mem=2G
  rerun   gridnode resubmit `,
  )
  const { running } = (JSON.parse(await status('--json')) as JobDetail).usage!
  assert.equal(running!.millicores, { tasks: 5, median: 1_500, max: 2_500 })
})

t('groups failures by exit code if the home sends no groups', async (ctx) => {
  const { job, taskRows: rows, tasks } = activeDetail
  const failed = { ...rows[0]!, state: 'failed', reason: 'exit_code' }
  const taskRows = [2, 2, 2, 1].map((exitCode, task) => ({ ...failed, task, exitCode }))
  const json = { ...activeDetail, failures: undefined, taskRows, tasks: { ...tasks, running: 0 } }
  const { directory } = await fixtureNode(ctx, { [`GET /v1/jobs/${job}`]: { json } })
  const { out } = await run(ctx, ['status', '--dir', directory, job])
  assert.match(out, /3 +0-2 +exit code 2\n +1 +3 +exit code 1\n/)
})
