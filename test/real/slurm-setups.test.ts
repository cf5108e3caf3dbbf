// Tests the Slurm driver with common site configurations: hidden partitions, failing prologs,
// preempted or suspended jobs, partitions that are down, and a full queue.

import { chmodSync, existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { EndedTask, Submission, TaskStatus } from '../../node/scheduler/driver.ts'
import { slurmDriver, type SlurmConfig } from '../../node/scheduler/slurm/driver.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { readOutput } from './batch-rig.ts'
import type { SlurmCluster } from './slurm-cluster.ts'
import { never, open, openCluster, prepare, submissionOf, until, type Rig } from './slurm-rig.ts'

const t = suite('slurm driver with various site configurations')
let cluster: SlurmCluster | undefined
/** The prolog of every node fails while this file exists. */
let broken = ''

t.before(async (ctx) => {
  const folder = ctx.tmp()
  chmodSync(folder, 0o755)
  broken = join(folder, 'broken')
  const prolog = join(folder, 'prolog')
  writeFileSync(prolog, `#!/bin/sh\n[ ! -e '${broken}' ]\n`, { mode: 0o755 })
  cluster = await openCluster(ctx, {
    nodes: [
      { name: 'n1', cpus: 2 },
      { name: 'n2', cpus: 2 },
    ],
    configuration: [`Prolog=${prolog}`, 'PreemptType=preempt/partition_prio', 'PreemptMode=CANCEL'],
    partitions: [
      'PartitionName=guests Nodes=n1,n2 PriorityTier=1 Hidden=YES MaxTime=7-00:00:00',
      'PartitionName=own Nodes=n1,n2 PriorityTier=9',
    ],
  })
})

t.after.each(async () => {
  rmSync(broken, { force: true })
  await cluster?.clear()
})

async function control(...words: readonly string[]): Promise<string> {
  assert.ok(cluster)
  return await cluster.command(['scontrol', ...words])
}

async function rigOf(ctx: Context, changes: Partial<SlurmConfig> = {}): Promise<Rig> {
  const rig = await prepare(ctx, cluster)
  return { ...rig, config: { ...rig.config, ...changes } }
}

function isEnded(status: TaskStatus): status is EndedTask {
  return status.kind === 'ended'
}

/** Takes all of both nodes, preempting the jobs that run there. */
async function hostsOwnJob(): Promise<void> {
  await cluster?.command([
    'sbatch',
    '--partition=own',
    '--nodes=2',
    '--exclusive',
    '--output=/dev/null',
    '--chdir=/',
    '--wrap=sleep 2',
  ])
}

t('an unprivileged daemon sees the cores and jobs of a hidden partition', async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('needs root, to change user')
  const rig = await rigOf(ctx, { partition: 'guests' })
  const other = 'exec setpriv --reuid=65534 --regid=65534 --clear-groups "$real" "$@"'
  for (const program of ['squeue', 'sinfo']) rig.bench.replace(program, other)
  const driver = await open(ctx, rig)
  const { coresTotal, queues } = await driver.capacity(never)
  assert.equal([coresTotal, queues.map(({ name }) => name)], [4, ['guests']])
  const submission = submissionOf(rig, '00000000000010aa', 'echo begun; sleep 8000')
  await control('update', 'partition=guests', 'state=down')
  ctx.after(() => control('update', 'partition=guests', 'state=up'))
  assert.accepted(await driver.submit(submission, never))
  const waits = await eventually(async () => {
    const [seen] = await driver.query(never)
    return seen?.status.kind === 'queued' && seen.status.words ? seen.status : undefined
  })
  assert.equal(waits.words, 'PartitionDown')
})

t('a preempted task is reported as lost, so that it is rescheduled', async (ctx) => {
  const rig = await rigOf(ctx, { partition: 'guests' })
  const driver = await open(ctx, rig)
  const submission = submissionOf(rig, '00000000000011aa', 'echo begun; sleep 8000')
  assert.accepted(await driver.submit(submission, never))
  await eventually(() => readOutput(submission, 0).stdout === 'begun\n')
  await hostsOwnJob()
  const ended = await until(driver, 'ended')
  assert.equal(isEnded(ended) && ended.how, 'lost')
})

t(
  '[SPARE-5] preempted interruptible tasks are reported as stopped, even if they exit with 0',
  async (ctx) => {
    const rig = await rigOf(ctx, { partition: 'guests' })
    await control('update', 'partition=guests', 'gracetime=300')
    ctx.after(() => control('update', 'partition=guests', 'gracetime=0'))
    const driver = await open(ctx, rig)
    const script = "trap 'echo saved; exit 0' TERM; echo begun; sleep 8000 & wait"
    const submission: Submission = {
      ...submissionOf(rig, '00000000000011ab', ''),
      command: ['bash', '-c', script],
      tasks: [0, 1].map((taskIndex) => ({ taskIndex, directory: rig.taskDirectory() })),
      noticeSeconds: 200,
    }
    const outputs = (): string[] => [0, 1].map((task) => readOutput(submission, task).stdout)
    assert.accepted(await driver.submit(submission, never))
    await eventually(() => outputs().every((text) => text === 'begun\n'))
    await hostsOwnJob()
    const ends = await eventually(async () => {
      const statuses = (await driver.query(never)).map(({ status }) => status)
      return statuses.every(isEnded) ? statuses : undefined
    })
    assert.equal(
      ends.map(({ how }) => how),
      ['stopped', 'stopped'],
    )
    assert.equal(outputs(), ['begun\nsaved\n', 'begun\nsaved\n'])
  },
)

t(
  'a task whose prolog fails is reported as lost, and one that its owner cancels as cancelled',
  async (ctx) => {
    const rig = await rigOf(ctx)
    const driver = await open(ctx, rig)
    const resume = async (): Promise<void> => {
      rmSync(broken, { force: true })
      const states = await cluster?.command(['sinfo', '-h', '-N', '-p', 'main', '-o', '%N %T'])
      for (const line of states?.trim().split('\n') ?? []) {
        const [node, state = ''] = line.split(' ')
        if (/drain/.test(state)) await control('update', `nodename=${node}`, 'state=resume')
      }
    }
    ctx.after(resume)
    writeFileSync(broken, '')
    assert.accepted(await driver.submit(submissionOf(rig, '00000000000012aa', 'echo ran'), never))
    const ended = await until(driver, 'ended')
    assert.equal(isEnded(ended) && [ended.how, ended.exitCode], ['lost', -1])
    await driver.forget('00000000000012aa')
    await resume()
    await control('update', 'partition=main', 'state=down')
    ctx.after(() => control('update', 'partition=main', 'state=up'))
    const waiting = submissionOf(rig, '00000000000012ab', 'echo ran')
    assert.accepted(await driver.submit(waiting, never))
    await driver.cancel(waiting.tag, 'all', never)
    const cancelled = await until(driver, 'ended')
    assert.equal(isEnded(cancelled) && cancelled.how, 'cancelled')
  },
)

t(
  '[COPY-3] after scontrol requeuehold, a task that has run is queued but not held',
  async (ctx) => {
    const rig = await rigOf(ctx)
    const driver = await open(ctx, rig)
    const submission = submissionOf(rig, '00000000000013aa', 'echo begun; sleep 8000')
    const { localId } = assert.accepted(await driver.submit(submission, never))
    await eventually(() => readOutput(submission, 0).stdout === 'begun\n')
    await control('update', `jobid=${localId}`, 'requeue=1')
    await control('requeuehold', localId)
    const held = await until(driver, 'queued')
    // A held task could be given to a copy, although it has started.
    assert.equal(held.kind === 'queued' && held.held, undefined)
  },
)

t('a partition that is down offers no cores, and the reason is reported', async (ctx) => {
  const rig = await rigOf(ctx)
  const driver = await open(ctx, rig)
  const seen = await driver.capacity(never)
  assert.equal([seen.coresTotal, seen.queues[0]?.walltimeSecondsMax, seen.reasons], [4, 86_400, []])
  ctx.after(() => control('update', 'partition=main', 'state=up'))
  for (const state of ['down', 'drain', 'inactive']) {
    await control('update', 'partition=main', `state=${state}`)
    const { coresTotal, coresFree, reasons } = await driver.capacity(never)
    assert.equal(
      [coresTotal, coresFree, reasons],
      [0, 0, [`Slurm partition main is not starting jobs: its state is ${state}`]],
    )
  }
  const refusal = assert.refused(
    await driver.submit(submissionOf(rig, '00000000000014aa', 'true'), never),
    'full',
  )
  assert.match(refusal.words, /inactive or drain/)
})

t('several partitions can be configured, and an unknown one is reported', async (ctx) => {
  const rig = await rigOf(ctx, { partition: 'main,guests' })
  const driver = await open(ctx, rig)
  const { coresTotal, queues } = await driver.capacity(never)
  assert.equal([coresTotal, queues.length], [4, 2])
  const long = (tag: string): Submission => {
    const submission = submissionOf(rig, tag, 'exit 4')
    const resources = { ...submission.resources, walltimeSeconds: 3 * 86_400 }
    return { ...submission, resources }
  }
  assert.accepted(await driver.submit(long('00000000000015aa'), never))
  const ended = await until(driver, 'ended')
  assert.equal(
    isEnded(ended) && ended.exitCode,
    4,
    'a task that fits only one of the partitions runs',
  )
  const wrong = slurmDriver({ ...rig.config, partition: 'nosuch', stateDirectory: ctx.tmp() })
  await wrong.start()
  ctx.after(() => wrong.stop())
  assert.match(
    (await wrong.capacity(never)).reasons?.join() ?? '',
    /^Slurm has no partition nosuch; it has main, guests, own\./,
  )
})

t(
  'a partition named in the price list has its own capacity report, and runs the tasks submitted to it',
  async (ctx) => {
    const rig = await rigOf(ctx)
    const driver = await open(ctx, rig)
    driver.trackQueues?.(['guests', 'nosuch'])
    const { queues, named = [] } = await driver.capacity(never)
    assert.equal(
      queues.map(({ name }) => name),
      ['main'],
      'other tasks still use the default partition',
    )
    const [guests, nosuch] = named.map(({ capacity }) => capacity)
    assert.equal([guests?.coresTotal, guests?.queues[0]?.walltimeSecondsMax], [4, 7 * 86_400])
    assert.match(nosuch?.reasons?.join() ?? '', /no partition nosuch/)
    const submission = submissionOf(rig, '00000000000017aa', 'echo "$SLURM_JOB_PARTITION"')
    const resources = { ...submission.resources, walltimeSeconds: 3 * 86_400 }
    assert.accepted(await driver.submit({ ...submission, resources, queue: 'guests' }, never))
    await until(driver, 'ended')
    assert.equal(readOutput(submission, 0).stdout, 'guests\n')
  },
)

t(
  'nodes that Slurm marks as planned for a pending job still count toward the total cores',
  async (ctx) => {
    const rig = await rigOf(ctx)
    const driver = await open(ctx, rig)
    assert.accepted(await driver.submit(submissionOf(rig, '00000000000016aa', 'sleep 8000'), never))
    await until(driver, 'running')
    await cluster?.command([
      'sbatch',
      '--nodes=2',
      '--exclusive',
      '--output=/dev/null',
      '--chdir=/',
      '--wrap=true',
    ])
    const states = async (): Promise<string> =>
      (await cluster?.command(['sinfo', '-h', '-N', '-p', 'main', '-O', 'StateLong'])) ?? ''
    await eventually(async () => /planned|mixed-/.test(await states()))
    assert.equal((await driver.capacity(never)).coresTotal, 4)
  },
)

t('a task that its site suspends still gets its full walltime', async (ctx) => {
  const rig = await rigOf(ctx)
  const driver = await open(ctx, rig)
  const work = 'echo begun; until [ -e go ]; do sleep 0.2; done; exit 4'
  const submission = submissionOf(rig, '00000000000017aa', work)
  const resources = { ...submission.resources, walltimeSeconds: 30 }
  const { localId } = assert.accepted(await driver.submit({ ...submission, resources }, never))
  await eventually(() => readOutput(submission, 0).stdout === 'begun\n')
  await control('suspend', localId)
  // Longer than the walltime, by the clock of the machine that enforces it.
  await cluster?.command(['sleep', '32'])
  await control('resume', localId)
  writeFileSync(join(submission.tasks[0]!.directory, 'go'), '')
  const ended = await until(driver, 'ended')
  assert.equal(isEnded(ended) && [ended.how, ended.exitCode], ['exited', 4])
  assert.ok(
    isEnded(ended) && ended.endedEpochMs - ended.startedEpochMs <= 30_000,
    'the suspended time is not charged',
  )
})

t('a submission to a full queue is refused with the reason full', async (ctx) => {
  const rig = await rigOf(ctx, { commandTimeoutMs: 8_000 })
  const full = await openCluster(ctx, { configuration: ['MaxJobCount=2'] })
  const driver = slurmDriver({ ...rig.config, environment: { SLURM_CONF: full.confPath } })
  await driver.start()
  ctx.after(() => driver.stop())
  const submission = submissionOf(rig, '00000000000018aa', 'sleep 8000')
  const tasks = [0, 1, 2].map((taskIndex) => ({ taskIndex, directory: rig.taskDirectory() }))
  // On a busy machine, sbatch may not report why it is waiting before the timeout.
  const answer = await eventually(() => driver.submit({ ...submission, tasks }, never))
  assert.refused(answer, 'full')
  assert.equal(existsSync(join(rig.root, 'state/tranches/00000000000018aa')), false)
})
