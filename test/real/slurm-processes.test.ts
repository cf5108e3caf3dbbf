// Tests Slurm scripts that start several processes at a Slurm site. srun and mpirun start as many
// processes, with as many cores, as under plain sbatch, on one node and on several.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventKinds } from '../../cli/results/check/misses/find-misses.ts'
import { jobDocument } from '../../cli/submit/job-request.ts'
import { optionalResources } from '../../node/host/capacity/optional-resources.ts'
import { dialectPreface } from '../../node/host/foreign-scripts/variables.ts'
import { installRecorder, recorderPrefix } from '../../node/host/lookups/recorder.ts'
import type { Submission } from '../../node/scheduler/driver.ts'
import { parseLookups } from '../../protocol/rules/jobs/data/lookups.ts'
import { readDirectives } from '../../protocol/scripts/directives.ts'
import { assert, suite, type Context } from '../harness.ts'
import { readOutput } from './batch-rig.ts'
import { slurmBin, type SlurmCluster } from './slurm-cluster.ts'
import { never, open, openCluster, prepare, until, type Rig } from './slurm-rig.ts'

const t = suite('srun and mpirun at Slurm sites')
let cluster: SlurmCluster | undefined
t.before(async (ctx) => {
  cluster = await openCluster(ctx, {
    nodes: [
      { name: 'n1', cpus: 4 },
      { name: 'n2', cpus: 4 },
    ],
  })
})
t.after.each(async () => {
  await cluster?.clear()
})

const stepLines = [
  'echo "$SLURM_TASKS_PER_NODE in all $SLURM_NTASKS"',
  'srun sh -c \'echo "$SLURM_PROCID at $SLURMD_NODENAME with ${SLURM_CPUS_PER_TASK:-1}"\'',
]

/** Returns what the daemon passes to its driver for a script. */
function submissionOf(
  rig: Rig,
  tag: string,
  options: readonly string[],
  lines: readonly string[] = stepLines,
): Submission {
  const script = ['#!/bin/sh', ...options.map((option) => `#SBATCH ${option}`), ...lines, ''].join(
    '\n',
  )
  const read = assert.accepted(readDirectives(script))
  const document = jobDocument({
    options: read.options,
    fallbackName: 'processes',
    script,
    args: [],
    env: {},
    inputs: { treeHash: '', sizeBytes: 0 },
    dialect: 'slurm',
    nonce: '0'.repeat(32),
    user: { name: 'ada', publicKeyHex: '0'.repeat(64) },
  })
  const directory = rig.taskDirectory()
  const write = (name: string, text: string): void =>
    writeFileSync(join(directory, '.gridnode', name), text, { mode: 0o700 })
  mkdirSync(join(directory, '.gridnode'))
  write('script', script)
  write(
    'start',
    dialectPreface({
      document,
      job: '3f2a91c0b7d4',
      tasks: [[0, 0]],
      task: 0,
      home: 'a.example',
      site: 's.example',
    }) ?? '',
  )
  return {
    tag,
    jobName: 'processes',
    command: ['./.gridnode/start'],
    tasks: [{ taskIndex: 0, directory }],
    environment: {
      ...Object.fromEntries(document.environment.map(({ name, value }) => [name, value])),
      PATH: `${slurmBin}:${process.env['PATH']}`,
    },
    resources: {
      coresPerTask: document.cores,
      memoryBytesPerTask: 64 * 2 ** 20,
      walltimeSeconds: 9_000,
      ...optionalResources(document),
    },
  }
}

const scripts: readonly (readonly [options: readonly string[], says: readonly string[]])[] = [
  [
    ['--ntasks=4'],
    ['0 at n1 with 1', '1 at n1 with 1', '2 at n1 with 1', '3 at n1 with 1', '4 in all 4'],
  ],
  [
    ['-n 2', '-c 2', '--mem-per-cpu=16M'],
    ['0 at n1 with 2', '1 at n1 with 2', '2 in all 2'],
  ],
  [
    ['--nodes=2', '--ntasks-per-node=2', '--mem=64M'],
    ['0 at n1 with 1', '1 at n1 with 1', '2 at n2 with 1', '2(x2) in all 4', '3 at n2 with 1'],
  ],
  [
    ['--nodes=2', '--ntasks=3'],
    ['0 at n1 with 1', '1 at n1 with 1', '2 at n2 with 1', '2,1 in all 3'],
  ],
  [
    ['--nodes=2', '--ntasks-per-node=1', '--cpus-per-task=4'],
    ['0 at n1 with 4', '1 at n2 with 4', '1(x2) in all 2'],
  ],
]

for (const [at, [options, says]] of scripts.entries()) {
  t(options.join(' '), async (ctx) => {
    const rig = await prepare(ctx, cluster)
    const driver = await open(ctx, rig)
    const submission = submissionOf(rig, `000000000000200${at}`, options)
    assert.accepted(await driver.submit(submission, never))
    const ended = await until(driver, 'ended')
    const { stdout, stderr } = readOutput(submission, 0)
    assert.equal([stdout.trim().split('\n').toSorted(), stderr], [says, ''])
    assert.equal(ended.kind === 'ended' && ended.exitCode, 0)
  })
}

for (const [at, [options, says]] of (
  [
    [['--ntasks=2'], ['0 of 2 at n1', '1 of 2 at n1']],
    [
      ['--nodes=2', '--ntasks=2'],
      ['0 of 2 at n1', '1 of 2 at n2'],
    ],
  ] as const
).entries()) {
  t(
    `mpirun starts the requested ranks on the expected nodes with ${options.join(' ')}`,
    async (ctx) => {
      if (!existsSync('/usr/bin/mpirun')) ctx.skip('Open MPI (openmpi-bin) is not installed')
      const rig = await prepare(ctx, cluster)
      const driver = await open(ctx, rig)
      const submission = submissionOf(rig, `000000000000300${at}`, options, [
        // All nodes of this cluster are this machine.
        'export OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1',
        'export OMPI_MCA_oob_tcp_if_include=lo OMPI_MCA_btl=self,vader',
        'mpirun sh -c \'echo "$OMPI_COMM_WORLD_RANK of $OMPI_COMM_WORLD_SIZE at $SLURMD_NODENAME"\'',
      ])
      assert.accepted(await driver.submit(submission, never))
      const ended = await until(driver, 'ended')
      const { stdout, stderr } = readOutput(submission, 0)
      assert.equal([stdout.trim().split('\n').toSorted(), stderr], [says, ''])
      assert.equal(ended.kind === 'ended' && ended.exitCode, 0)
    },
  )
}

/** Runs a script under the recorder on two nodes, and returns its output and what would invalidate it. */
async function recorded(ctx: Context, tag: string, lines: readonly string[]) {
  const rig = await prepare(ctx, cluster)
  const driver = await open(ctx, rig)
  const plain = submissionOf(rig, tag, ['--nodes=2', '--ntasks=2', '--mem=512M'], lines)
  const { directory } = plain.tasks[0]!
  await installRecorder(directory)
  const submission = { ...plain, command: [...recorderPrefix, ...plain.command] }
  assert.accepted(await driver.submit(submission, never))
  await until(driver, 'ended')
  const record = readFileSync(join(directory, '.gridnode/lookups'), 'latin1')
  const { stdout, stderr } = readOutput(submission, 0)
  const events = parseLookups(record).filter(({ kind }) =>
    [...eventKinds, 'incomplete'].includes(kind),
  )
  return { output: stdout.trim().split('\n').toSorted(), events, stderr }
}

t('[HOST-20] a recorded task may end its own steps', async (ctx) => {
  const waits = (name: string) => `sh -c 'touch ${name}$SLURM_PROCID; sleep 600; :'`
  const { output, events, stderr } = await recorded(ctx, '0000000000002200', [
    `srun ${waits('a')} &`,
    'until [ -e a0 ] && [ -e a1 ]; do sleep 0.1; done; kill $!; wait',
    `srun --kill-on-bad-exit sh -c 'touch b$SLURM_PROCID; while [ $SLURM_PROCID = 1 ] || [ ! -e b1 ]; do sleep 1; done; exit 3'`,
    "srun sh -c 'sleep 600 >/dev/null 2>&1 & echo $SLURMD_NODENAME'",
  ])
  assert.equal([output, events], [['n1', 'n2'], []], stderr)
})

t('[OUTSIDE-1] the ranks of a recorded task reach each other on two nodes', async (ctx) => {
  if (!existsSync('/usr/bin/mpicc')) ctx.skip('Open MPI (libopenmpi-dev) is not installed')
  const { output, events, stderr } = await recorded(ctx, '0000000000002201', [
    'export OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1 OMPI_MCA_pml=ob1',
    'export OMPI_MCA_oob_tcp_if_include=lo OMPI_MCA_btl_tcp_if_include=lo OMPI_MCA_btl=self,tcp',
    "printf '%s\\n' '#include <mpi.h>' '#include <stdio.h>' 'int main() { int one = 1, sum; MPI_Init(0, 0);' >main.c",
    `echo 'MPI_Allreduce(&one, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD); printf("%d\\\\n", sum); MPI_Finalize(); }' >>main.c`,
    'mpicc main.c && mpirun ./a.out',
    'scontrol show config | grep -c ^ClusterName',
  ])
  assert.equal([output, events], [['1', '2', '2'], []], stderr)
})
