// Tests how squeue, sacct and sinfo show reasons, times, order, clusters and GPUs.

import { slurmInstant } from '../../../../cli/compat/batch/value-text.ts'
import type { BatchRow } from '../../../../protocol/api/batch.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { fixtureEpochMs } from '../../fixture-node.ts'
import { offerRows } from '../../fixtures.ts'
import { call, rows } from '../batch/rows.ts'

const t = suite('job queries with Slurm commands')
const hour = 3_600_000

/** The first job has the id 1001 and is the newest, as the daemon lists them. */
async function out(
  ctx: Context,
  words: string,
  jobs: readonly Partial<BatchRow>[],
): Promise<string> {
  const json = jobs.map((job, at): BatchRow => ({
    ...rows[0]!,
    job: (1_001 + at).toString(16).padStart(12, '0'),
    submittedEpochMs: fixtureEpochMs - 1_000 * (at + 10),
    ...job,
  }))
  const [command = '', ...args] = words.split(' ')
  return (await call(ctx, `slurm/${command}`, args, { 'GET /v1/batch': { json } })).out
}

const parked = { waiting: '', parked: '0' }
const queuedAt = (site: string): Partial<BatchRow> => ({
  waiting: '',
  taskRows: [{ task: 0, state: 'queued', site, contract: 'c' }],
})

t("squeue derives a pending reason from the daemon's reason code", async (ctx) => {
  assert.equal(
    (
      await out(ctx, 'squeue -h -o %r', [
        { wait: { reason: 'allowance' }, note: 'waits for its begin' },
        { wait: { reason: 'memory' } },
        { ...parked, parkedWait: { reason: 'begin_time' }, note: 'reworded' },
        { ...parked, parkedWait: { reason: 'dependency' }, note: 'waits for its begin' },
        { ...queuedAt('b.example'), wait: { reason: 'budget' } },
      ])
    )
      .trim()
      .split('\n'),
    ['AssocGrpBillingMinutes', 'PartitionConfig', 'BeginTime', 'Dependency', 'Resources'],
  )
})

t('squeue --start lists pending jobs by their expected start', async (ctx) => {
  const [soon, later] = [fixtureEpochMs + hour, fixtureEpochMs + 2 * hour]
  assert.equal(
    await out(ctx, 'squeue --start -h -o %i,%S', [
      { scheduling: { position: 1, pendingJobs: 1 } },
      rows[1]!,
      { ...parked, parkedWait: { reason: 'begin_time', untilEpochMs: later } },
      { ...queuedAt('b.example'), expectedStarts: { c: soon } },
      { ...queuedAt('b.example'), expectedStarts: { c: fixtureEpochMs - hour } },
      { waitingStartEpochMs: later + hour },
    ]),
    `1004,${slurmInstant(soon)}\n1003,${slurmInstant(later)}\n1006,${slurmInstant(later + hour)}\n1005,N/A\n1001,N/A\n`,
  )
  assert.match(await out(ctx, 'squeue --start', []), /START_TIME +NODES SCHEDNODES +NODELIST/)
})

t(
  "squeue --start lists jobs in the home's queue order, with priorities and reasons",
  async (ctx) => {
    const at = (position: number, effectivePriority: number): Partial<BatchRow> => ({
      scheduling: { position, pendingJobs: 2 },
      effectivePriority,
      wait: { reason: position === 1 ? 'resources' : 'priority' },
    })
    const placed = queuedAt('b.example')
    assert.equal(
      await out(ctx, 'squeue --start -h -o %i,%Q,%r', [at(2, 6_000), at(1, 11_024), placed]),
      '1003,1024,Resources\n1002,11024,Resources\n1001,6000,Priority\n',
    )
  },
)

t(
  'sacct lists the oldest job first, and Eligible is the time when a held job was released',
  async (ctx) => {
    const released = fixtureEpochMs - 2_000
    assert.equal(
      await out(ctx, 'sacct -nP -a -o JobID,Eligible', [
        { eligibleEpochMs: released },
        { waiting: '', onHold: '0' },
        {},
      ]),
      `1003|${slurmInstant(fixtureEpochMs - 12_000)}\n1002|Unknown\n` +
        `1001|${slurmInstant(released)}\n`,
    )
  },
)

t(
  '-M selects the jobs placed at a site, and the pending jobs restricted to that site',
  async (ctx) => {
    const jobs = [queuedAt('b.example'), queuedAt('c.example'), { allowedSites: ['b.example'] }, {}]
    assert.equal(
      await out(ctx, 'squeue -M b.example,c.example -o %i', jobs),
      'CLUSTER: b.example\nJOBID\n1001\n1003\n\nCLUSTER: c.example\nJOBID\n1002\n',
    )
    assert.equal(
      await out(ctx, 'sacct -nP -a -M c.example -o JobID,Cluster', jobs),
      '1002|c.example\n',
    )
    assert.equal(await out(ctx, 'squeue -h -M gridnode -o %i', jobs), '1001\n1002\n1003\n1004\n')
    const unknown = await call(ctx, 'slurm/squeue', ['-M', 'nosuch'])
    assert.equal(unknown.code, 0)
    assert.match(unknown.err, '--clusters=nosuch is ignored: no such site')
  },
)

t('sinfo shows the GPUs of each site', async (ctx) => {
  const json = [
    { site: 'a.example' },
    { site: 'b.example', gpusTotal: 4, attributes: { gpu_model: 'a100' } },
    { site: 'c.example', gpusTotal: 2 },
  ].map((site) => ({ ...offerRows[0]!, ...site }))
  const sinfo = async (...args: string[]): Promise<string> =>
    (await call(ctx, 'slurm/sinfo', ['-h', ...args], { 'GET /v1/offers': { json } })).out
  assert.equal(
    await sinfo('-o', '%N %G'),
    'a.example (null)\nb.example gpu:a100:4\nc.example gpu:2\n',
  )
  assert.equal(await sinfo('-M', 'c.example', '-o', '%N'), 'c.example\n')
})
