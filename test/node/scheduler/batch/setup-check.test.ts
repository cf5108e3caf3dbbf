// Tests that the job script shows whether a task's command has started, and that each scheduler
// receives the excluded nodes.

import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { recorderScript } from '../../../../node/host/lookups/recorder.ts'
import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import { reportedStatus } from '../../../../node/scheduler/batch/setup-check.ts'
import { batchTasks, updateStatus } from '../../../../node/scheduler/batch/task-state.ts'
import type { EndedTask, Submission } from '../../../../node/scheduler/driver.ts'
import { gridEngineDialect } from '../../../../node/scheduler/grid-engine/driver.ts'
import { htcondorDialect } from '../../../../node/scheduler/htcondor/driver.ts'
import { lsfDialect } from '../../../../node/scheduler/lsf/driver.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { slurmScript, submitArguments } from '../../../../node/scheduler/slurm/commands.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('setup failures of batch jobs')

const config = { stateDirectory: '/s' } as never
const resources = { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 600 }
const plain = { tag: '00000000000000aa', jobName: 'x', environment: {}, resources }

/** Runs the job script of one task with these programs first in its PATH. */
async function endOf(
  ctx: Context,
  change: Partial<Submission>,
  { programs = {}, dialect = slurmScript, env = {} } = {},
): Promise<EndedTask> {
  const [directory, bin] = [ctx.tmp(), ctx.tmp()]
  mkdirSync(join(directory, '.gridnode'))
  for (const [name, text] of Object.entries(programs)) {
    writeFileSync(join(bin, name), `#!/bin/sh\n${String(text)}\n`, { mode: 0o755 })
  }
  const tasks = [{ taskIndex: 0, directory }]
  const submission = { ...plain, tasks, command: ['sh', '-c', 'exit 1'], ...change }
  const input = batchScript(submission, dialect, { graceSeconds: 5, hintPath: '/dev/null' })
  const ids = { SLURM_JOB_ID: '7', JOB_ID: '7', LSB_JOBID: '7' }
  const variables = { PATH: `${bin}:${process.env['PATH']}`, ...ids, ...env }
  await run(['sh', '-s', '0', '7'], { timeoutMs: 300_000, input, env: variables })
  const task = batchTasks(submission)[0]!
  updateStatus(task, undefined, 600)
  return reportedStatus(task, dialect.printNode !== undefined) as EndedTask
}

function requireSetupFailure({ how, isSetupFailure, words }: EndedTask, why: string): void {
  assert.equal([how, isSetupFailure], ['lost', true])
  assert.match(words!, new RegExp(`^cannot start on node \\S+: ${why}$`))
}

t('[FAIL-10] a view that fails is a setup failure, and a command in a view is not', async (ctx) => {
  const programs = { bwrap: 'echo "bwrap: No permissions" >&2; exit 1' }
  const seenAt = '/not/here'
  requireSetupFailure(await endOf(ctx, { seenAt }, { programs }), 'bwrap: No permissions')
  if (spawnSync('bwrap', ['--dev-bind', '/', '/', 'true']).status !== 0) ctx.skip('needs bwrap')
  for (const script of ['exit 1', 'rm .gridnode/*.setup; exit 1']) {
    const { how, exitCode } = await endOf(ctx, { seenAt, command: ['sh', '-c', script] })
    assert.equal([how, exitCode], ['exited', 1])
  }
})

t('[ISOLATE-3] a checked task on a node without the recorder is a setup failure', async (ctx) => {
  const command = ['sh', '-c', recorderScript, 'record', '--task', '-', 'sh', '-c', 'exit 4']
  const endWith = (GRIDNODE_RECORD_LOOKUPS: string) =>
    endOf(ctx, { command, environment: { GRIDNODE_RECORD_LOOKUPS } })
  const { how, isSetupFailure, words } = await endWith('1,required')
  assert.equal([how, isSetupFailure], ['lost', true])
  assert.match(words!, /: the recorder does not run on this node$/)
  assert.equal((await endWith('1,local,open')).exitCode, 4)
})

t('[FAIL-10] unusable GPUs are a setup failure of a task that requests one', async (ctx) => {
  const programs = { 'nvidia-smi': 'echo No devices were found; exit 6' }
  const withGpu = { resources: { ...resources, gpusPerTask: 1 } }
  const why = 'the GPUs are unusable: No devices were found'
  requireSetupFailure(await endOf(ctx, withGpu, { programs }), why)
  assert.equal((await endOf(ctx, {}, { programs })).how, 'exited')
  assert.equal((await endOf(ctx, withGpu, { programs: { 'nvidia-smi': '' } })).how, 'exited')
})

t('[FAIL-10] a missing module system is a setup failure of a task that needs it', async (ctx) => {
  const environment = { MODULESHOME: '/not/here' }
  const why = 'the module system is missing: /not/here'
  requireSetupFailure(await endOf(ctx, { environment, loadsModules: true }), why)
  assert.equal((await endOf(ctx, { environment })).how, 'exited')
})

t('[FAIL-9] the job script names its node, unless the name could be an option', async (ctx) => {
  const ad = join(ctx.tmp(), 'ad')
  writeFileSync(ad, 'MachineMaxVacateTime = 600\nMachine = "n3.example"\n')
  const cases = [
    [gridEngineDialect(config), { HOSTNAME: 'n1' }, 'n1'],
    [gridEngineDialect(config), { HOSTNAME: '-n1,x=y' }, undefined],
    [lsfDialect(config), { LSB_HOSTS: 'n2 n2' }, 'n2'],
    [htcondorDialect(config), { _CONDOR_MACHINE_AD: ad }, 'n3.example'],
  ] as const
  for (const [{ script: dialect }, env, node] of cases) {
    assert.equal((await endOf(ctx, {}, { dialect: dialect!, env })).node, node)
  }
})

t('[FAIL-11] a submission excludes nodes in the terms of its scheduler', () => {
  const request = {
    ...plain,
    tasks: [{ taskIndex: 0, directory: '/j' }],
    command: ['true'],
    resources: { ...resources, excludedNodes: ['n1', 'n2'] },
  }
  const slurm = submitArguments(request, { extraArguments: ['--exclude=n9'] })
  assert.equal(slurm.at(-1), '--exclude=n1,n2,n9')
  const texts = [gridEngineDialect, lsfDialect, htcondorDialect].map((dialectOf) => {
    const { argv, input = '' } = dialectOf(config).submit(request, { text: '', path: '/s.sh' })
    return `${argv.join(' ')}\n${input}`
  })
  assert.match(texts[0]!, '-l h=!(n1|n2),')
  assert.match(texts[1]!, "select[(hname!='n1') && (hname!='n2')]")
  assert.match(
    texts[2]!,
    ') && (TARGET.Machine != "n1" && TARGET.Machine != "n2" || time() > QDate + 600)\n',
  )
})
