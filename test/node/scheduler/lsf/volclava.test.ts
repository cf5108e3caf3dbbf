// Tests the LSF dialects against output that was recorded on volclava (test/fixtures/lsf).

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { batchShell } from '../../../../node/scheduler/batch/shell.ts'
import { readConventions } from '../../../../node/scheduler/lsf/conventions.ts'
import { lsfDialect } from '../../../../node/scheduler/lsf/driver.ts'
import {
  operandOf,
  parseJobs,
  requeueMsMax,
  rowOf,
} from '../../../../node/scheduler/lsf/job-blocks.ts'
import { listJobs, readJobs, withTerminations } from '../../../../node/scheduler/lsf/job-queries.ts'
import { lsfRequestOf } from '../../../../node/scheduler/native/lsf-request.ts'
import { clock } from '../../../../node/system/clock.ts'
import { messages } from '../../../fixtures/said.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('LSF on the output of volclava')
const never = new AbortController().signal
const recorded = messages('lsf', 'volclava-2.2.txt')
const now = Date.parse('2027-01-02T14:21:30Z')

function resultOf(command: string) {
  const [, text = '', code] = /([^]*)\[exit (\d+)\]/.exec(recorded.get(command)!)!
  return { code: Number(code), stdout: code === '0' ? text : '', stderr: code === '0' ? '' : text }
}

const listing = resultOf('bjobs -a -UF')
const history = resultOf('bhist -l -n 3 1 2 3 4 5 6 8 9 99')

async function open(ctx: Context, conf: string, edit = (text: string) => text) {
  const LSF_ENVDIR = ctx.tmp()
  writeFileSync(join(LSF_ENVDIR, 'lsf.conf'), conf)
  const shell = batchShell({}, { LSF_ENVDIR }, async (argv) => {
    const result = resultOf(argv.join(' '))
    return { ...result, stdout: edit(result.stdout) }
  })
  const dialect = lsfDialect({ stateDirectory: '/' })
  assert.equal((await dialect.capacity(shell, never)).coresTotal, 4)
  return { dialect, shell, site: await readConventions(shell, shell.environment, never) }
}

t(
  "[LSF-1] requests memory in the product's syntax, and the cluster's unit and scope",
  async (ctx) => {
    const request = {
      tag: '0'.repeat(16),
      jobName: 'a',
      command: ['true'],
      environment: {},
      tasks: [{ taskIndex: 0, directory: '/0' }],
      resources: { coresPerTask: 2, memoryBytesPerTask: 1_500 * 2 ** 20, walltimeSeconds: 60 },
      beginsEpochMs: now,
    }
    for (const [unit, from, to, reserved, limit] of [
      ['KB', '', '', 1_500, 1_500],
      ['GB', 'PER_TASK = N', 'PER_TASK = Y', 0.75, 2],
      ['GB', 'volclava', 'OpenLava', 1_500, 1_536_000],
    ] as const) {
      const { dialect } = await open(ctx, `LSF_UNIT_FOR_LIMITS=${unit}`, (text) =>
        text.replace(from, to),
      )
      assert.match(
        dialect.submit(request, { text: '', path: '/x' }).argv.join(' '),
        `/dev/null -n 2 -R rusage[mem=${reserved}] span[hosts=1] -M ${limit} -W 1 -b 01:02:14:22 `,
      )
    }
  },
)

t('[NATIVE-15] volclava records rusage[mem=8] as 8000 if the unit is GB', async (ctx) => {
  const { site } = await open(ctx, 'LSF_UNIT_FOR_LIMITS=GB')
  const job = readJobs(listing).find(({ id }) => id === '6')!
  assert.equal(lsfRequestOf(job, site, true), {
    isPending: true,
    walltimeSeconds: 300,
    cores: 2,
    memoryMib: { node: 1_000, job: 0 },
  })
  const larger = { ...job, requirement: 'rusage[mem=8000.00]' }
  assert.equal(lsfRequestOf(larger, site, false).memoryMib.node, 8_192)
})

t('[LSF-3] finds the reasons of termination, with one bhist', async () => {
  let calls = 0
  const shell = batchShell({}, {}, async () => {
    calls++
    return history
  })
  await withTerminations(shell, readJobs(listing), never)
  const jobs = await withTerminations(shell, readJobs(listing), never)
  assert.equal(
    jobs.map((job) => `${operandOf(job)} ${rowOf(job, '', now).phase}`).join(', '),
    '2 running, 7 queued, 6[1] held, 10 held, 11 queued, 8 cancelled, 1[1] exited, 1[2] exited, ' +
      '9 exited, 3 cancelled, 6[2] cancelled, 5 memory, 4 walltime',
  )
  assert.equal([calls, jobs[1]?.dependency], [1, 'done(6)'])
})

t('[LSF-2] the EXIT of a requeued job is not its end', async () => {
  const [exited] = parseJobs(resultOf('bjobs -UF 2').stdout, now)
  const endEpochMs = Date.now() + 3_600_000
  // The history shows the request, or already the next run, or is unreadable.
  for (const result of [resultOf('bhist -l 2'), history, resultOf('bhist -l 99')]) {
    const [job] = await withTerminations(
      { run: async () => result },
      [{ ...exited!, endEpochMs }],
      never,
    )
    assert.equal(rowOf(job!, '', endEpochMs).phase, 'running')
  }
  const byIbm = { ...exited!, termination: 'TERM_REQUEUE_ADMIN: job killed and requeued' }
  assert.equal(
    [now, now + requeueMsMax].map((at) => rowOf(byIbm, '', at).phase),
    ['running', 'lost'],
  )
})

const requeued = resultOf('bhist -l 2')
const rerun = {
  ...requeued,
  stdout: requeued.stdout.replace(
    '\nSummary',
    ['Pending: Job has been requeued', 'Dispatched to <head>', 'Exited with exit code 8']
      .map((event) => `Sat Jan  2 14:20:06: ${event};\n`)
      .join('') + '$&',
  ),
}

for (const [name, next, afterMs, phase, lookups] of [
  ['a run that ends in the second of its requeue has its own result', rerun, 1, 'exited', 2],
  ['a late poll finds the run that followed a requeue', rerun, 2 * requeueMsMax, 'exited', 2],
  ['a requeue stays known while bhist fails', resultOf('bhist -l 99'), 1, 'running', 3],
  ['a requeued job that never runs again is lost', requeued, requeueMsMax, 'lost', 2],
] as const) {
  t(`[LSF-2] ${name}`, async (ctx) => {
    const real = { ...clock }
    ctx.after(() => void Object.assign(clock, real))
    const exited = { ...parseJobs(resultOf('bjobs -UF 2').stdout, now)[0]!, exitCode: 8 }
    let calls = 0
    const shell = { run: async () => (calls++ === 0 ? requeued : next) }
    const phases: string[] = []
    for (const elapsedMs of [0, afterMs, afterMs]) {
      clock.now = () => exited.endEpochMs + elapsedMs
      const [job] = await withTerminations(shell, [exited], never)
      phases.push(rowOf(job!, '', clock.now()).phase)
    }
    assert.equal([phases, calls], [['running', phase, phase], lookups])
  })
}

t('[LSF-4] a second block does not end a job, and unknown output is a failure', async () => {
  const stdout = `Job <2>, User <ann>, Status <DONE>\nJob <3>, User <ann>, Status <DONE>\n${listing.stdout}`
  const shell = batchShell({}, {}, async (argv) =>
    argv.length > 2 ? listing : { ...listing, stdout },
  )
  const jobs = (await listJobs(shell, [], never)).filter(({ id }) => id === '2' || id === '3')
  assert.equal(
    jobs.map(({ state }) => state),
    ['RUN', 'EXIT'],
  )
  assert.equal(readJobs(resultOf('bjobs -a -UF -J gn-*')), [])
  assert.throws(() => readJobs({ ...listing, stdout: 'JOBID USER\n' }), /cannot parse/)
  assert.throws(() => readJobs({ ...listing, code: 139 }), /exit code 139/)
})

t('[LSF-5] DONE is no proof of success, and a queued signal is no error', async (ctx) => {
  const { dialect } = await open(ctx, '')
  const killed = dialect.readRows(listing).find(({ jobId }) => jobId === '9')
  assert.equal([killed?.phase, killed?.exitCode], ['exited', undefined])
  assert.equal(dialect.readControlled({ kind: 'hold' }, resultOf('bstop 6')), undefined)
})

t('[LSF-3] reports an unusable bhist', async (ctx) => {
  const { dialect, shell } = await open(ctx, '')
  await dialect.completeRows!(
    { ...shell, run: async () => resultOf('bhist -l 99') },
    listing,
    never,
  )
  assert.match(String((await dialect.capacity(shell, never)).reasons), /bhist shows no jobs/)
})
