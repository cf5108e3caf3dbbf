// Tests the cases of PBS, Torque and LSF that their fake commands do not produce.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  ownArguments,
  resourceArguments,
  supportedArguments,
} from '../../../../cli/batch/native/translated-arguments.ts'
import { parseJobs } from '../../../../node/scheduler/lsf/job-blocks.ts'
import { lsfListed, mayName } from '../../../../node/scheduler/native/lsf.ts'
import type { NativeShell } from '../../../../node/scheduler/native/native-dialect.ts'
import { pbsNative } from '../../../../node/scheduler/native/pbs.ts'
import { torqueNative } from '../../../../node/scheduler/native/torque.ts'
import type { RunResult } from '../../../../node/scheduler/processes/exec.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("the dialects for users' own jobs")
const never = new AbortController().signal
const job = { id: 7, user: 'ann', tasks: [[1, 500]] } as const

function answering(stdout: string, stderr = ''): NativeShell {
  return {
    run: async () => ({ code: stderr === '' ? 0 : 1, stdout, stderr }) as RunResult,
    output: async () => stdout,
  }
}

t('[NATIVE-2] a job that PBS hides is missing, and an outage is a failure', async () => {
  const hidden = answering('', 'qstat: Unauthorized Request  7.s\nqstat: Unknown Job Id 7[].s\n')
  assert.equal(await pbsNative.list(hidden, [job], never), [])
  const down = answering('', 'qstat: cannot connect to server s (errno=111)\n')
  assert.match(await pbsNative.list(down, [job], never).then(String, String), /cannot connect/)
})

t('[NATIVE-3] PBS does not hold an entire array for a part of it', async () => {
  const Jobs = { '7[].s': { job_state: 'B', array_indices_remaining: '3-9' } }
  const shell = answering(JSON.stringify({ pbs_version: '23', Jobs }))
  const hold = (first: number) =>
    pbsNative.control(shell, { id: 7, tasks: [[first, 9]], verb: 'hold', signal: '' }, never)
  assert.equal([await hold(3), await hold(4)], [undefined, 'PBS can hold only an entire array'])
})

t('[NATIVE-2] the subjobs that Torque has not created are pending', async () => {
  const shell = answering(
    '<Data><Job><Job_Id>7[300].s</Job_Id><Job_Owner>ann@s</Job_Owner><job_state>Q</job_state></Job></Data>',
  )
  assert.equal(
    (await torqueNative.list(shell, [job], never)).map(({ row }) => `${row.tasks} ${row.state}`),
    ['300 new', '301-500 blocked'],
  )
  const error = await torqueNative.control(shell, { ...job, verb: 'cancel', signal: '' }, never)
  assert.match(error!, '301-500')
})

t('[NATIVE-2] LSF jobs have their run time, also across the new year', () => {
  const now = Date.parse('2027-01-01T00:10Z')
  const block =
    'Job <7>, User <ann>\nThu Dec 31 23:59:00: Started on <a>;\nFri Jan  1 00:00:15: Exited\n'
  const { row } = lsfListed(parseJobs(block, now), now)[0]!
  const start = Date.parse('2026-12-31T23:59Z')
  // A failure without an exit code must not count as success.
  assert.equal([row.state, row.started_ms, row.ended_ms], ['lost', start, start + 75_000])
  const text = readFileSync(
    join(import.meta.dirname, '../../../fixtures/lsf/bhist-10.1.txt'),
    'utf8',
  )
  assert.equal(
    lsfListed(parseJobs(text, now).toReversed(), now).map(
      ({ id, user, row: { state, started_ms: from, ended_ms: to } }) =>
        [id, user, state, from ? to! - from : 0].join(),
    ),
    ['62,ann,walltime,63000', '61,ann,cancelled,0', '60,ann,exited,4000'],
  )
})

t('[NATIVE-10] an LSF dependency selects a job by ID, name or pattern', () => {
  const selects = (text: string) => mayName(text, { id: 7, name: 'align all' })
  const own = ['7', 'done(1)&&exit(7[2],>1)', 'done("align all")', "ended('al*')", 'numdone(7,*)']
  assert.equal(own.filter(selects), own)
  assert.equal(
    ['', 'numdone(5,*)', 'exit(5, 7)', 'done(17)', 'done(1[7])', 'done("sort*")'].filter(selects),
    [],
  )
})

t("[NATIVE-11] only resource requests are taken from the daemon's arguments", () => {
  const slurm = ['sbatch', '--wrap=id', '--output=.bashrc', '--mem=5M', '--mem', 'x', '--time=2']
  assert.equal(resourceArguments('slurm', slurm), ['--mem=5M', '--time=2'])
  const torque = ['-S', 'x', '-l', 'mem=5mb', '-l', 'prologue=x', '-q', '-F', 'x', '-A']
  assert.equal(resourceArguments('torque', torque), ['-l', 'mem=5mb'])
})

t('[NATIVE-11] a begin time is rounded up, in the local time zone', () => {
  const request = { name: 'a', beginEpochMs: new Date(2057, 0, 2, 3, 4, 5, 600).getTime() }
  assert.match(ownArguments('pbs', request)!.join(' '), / -a 205701020304\.06$/)
  assert.match(ownArguments('lsf', request)!.join(' '), / -b 2057:01:02:03:05$/)
})

t('[NATIVE-10] a new LSF job with a dependency is not taken for ready', () => {
  const now = Date.parse('2027-01-02T14:00:30Z')
  const jobs = parseJobs(
    'Job <7>, User <ann>, Status <PEND>\n' +
      'Sat Jan  2 14:00:00: Submitted from host <h>, Dependency Condition <done(2)>;\n' +
      ' PENDING REASONS:\n Job slot limit reached: 1 host;\n',
    now,
  )
  assert.equal(
    [now, now + 120_000].map((at) => lsfListed(jobs, at)[0]!.row.state),
    ['blocked', 'ready'],
  )
})

t('a translated job gets -rn only if the product has it', () => {
  const own = ownArguments('lsf', { name: 'job', rerun: false })!
  assert.equal(supportedArguments('lsf', { own, offered: ['-rn', '-n', '1'] }).at(-1), '-rn')
  assert.equal(supportedArguments('lsf', { own, offered: ['-n', '1'] }), own.slice(0, -1))
})
