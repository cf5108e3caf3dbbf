// Tests that a task that Slurm kills for exceeding its memory is distinguished from one that was
// killed otherwise, in whatever order Slurm's signals reach the task and its job script.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BatchRow, BatchShell } from '../../../../node/scheduler/batch/dialect.ts'
import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import { batchShell } from '../../../../node/scheduler/batch/shell.ts'
import { batchTasks, updateStatus } from '../../../../node/scheduler/batch/task-state.ts'
import type { Submission } from '../../../../node/scheduler/driver.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { readEnd } from '../../../../node/scheduler/processes/task-records.ts'
import { slurmScript } from '../../../../node/scheduler/slurm/commands.ts'
import { slurmDialect } from '../../../../node/scheduler/slurm/driver.ts'
import { parseCompletions } from '../../../../node/scheduler/slurm/output.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('out-of-memory kills by Slurm')
const tag = '00000000000000ab'

function killed(directory: string, command: readonly string[]): Submission {
  return {
    tag,
    jobName: 'hungry',
    command,
    environment: {},
    tasks: [{ taskIndex: 0, directory }],
    resources: { coresPerTask: 1, memoryBytesPerTask: 2 ** 20, walltimeSeconds: 9_000 },
  }
}

/**
 * Runs the job script as Slurm would, and kills the script once it waits to be killed.
 *
 * @returns the exit code, and whether the script has waited
 */
async function ran({
  directory,
  task,
  kill,
}: {
  readonly directory: string
  readonly task: string
  readonly kill: boolean
}): Promise<readonly [code: number, waited: boolean]> {
  const submission = killed(directory, ['sh', '-c', task])
  const script = batchScript(submission, slurmScript, { graceSeconds: 500, hintPath: '/dev/null' })
  const mark = join(directory, 'waited')
  const input = `sleep() {
  [ "$1" = 3 ] || { command sleep "$@"; return; }
  echo >'${mark}'
  ${kill ? 'kill -s KILL $$' : ''}
}
${script}`
  const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '7' }
  const { code } = await run(['sh', '-s'], { timeoutMs: 600_000, input, env })
  return [code, existsSync(mark)]
}

function statusFrom(directory: string, row: BatchRow | undefined): readonly unknown[] {
  const [task] = batchTasks(killed(directory, ['true']))
  assert.ok(task && row)
  updateStatus(task, row, 9_000)
  const { status } = task
  return status.kind === 'ended' ? [status.how, status.exitCode, status.words] : [status.kind]
}

function shown(exit: string, reason: string, memoryEnforced = true): BatchRow | undefined {
  const dialect = slurmDialect({ stateDirectory: '/x', memoryEnforced })
  const stdout = `7|N/A|FAILED|gn-${tag}|5|6|${exit}|${reason}|4294901757|n1|0:01|\n`
  return dialect.readRows({ code: 0, stdout, stderr: '' })[0]
}

async function recorded(ctx: Context): Promise<string> {
  const directory = ctx.tmp()
  await ran({ directory, task: 'kill -s KILL $$', kill: true })
  return directory
}

t("the script records the task's end, and then waits for Slurm to kill it", async (ctx) => {
  const directory = ctx.tmp()
  assert.equal(await ran({ directory, task: 'kill -s KILL $$', kill: true }), [137, true])
  const end = readEnd(join(directory, '.gridnode', tag))
  assert.equal([end?.how, end?.exitCode], ['exited', 137])
  assert.match(readFileSync(join(directory, '.gridnode', `${tag}.start`), 'utf8'), /^start 7 0/)
})

t("a script that is not killed exits with its task's exit code", async (ctx) => {
  assert.equal(await ran({ directory: ctx.tmp(), task: 'kill -s KILL $$', kill: false }), [
    137,
    true,
  ])
  assert.equal(await ran({ directory: ctx.tmp(), task: 'exit 3', kill: true }), [3, false])
})

t('reports out of memory whether the script or its task was killed first', async (ctx) => {
  const memory = ['memory', 137, undefined]
  for (const directory of [ctx.tmp(), await recorded(ctx)]) {
    assert.equal(statusFrom(directory, shown('9', 'JobLaunchFailure')), memory, 'until 22.05')
    assert.equal(statusFrom(directory, shown('9', 'RaisedSignal:9(Killed)')), memory, 'from 23.02')
  }
})

t(
  'does not report out of memory if only the task was killed, or if memory is not enforced',
  async (ctx) => {
    const directory = await recorded(ctx)
    const exited = statusFrom(directory, shown(String(137 * 256), 'NonZeroExitCode'))
    assert.equal(exited, ['exited', 137, undefined])
    const unenforced = statusFrom(directory, shown('9', 'JobLaunchFailure', false))
    assert.equal(unenforced, ['exited', 137, undefined])
  },
)

t('the accounting and the job completion log also identify an out-of-memory kill', async () => {
  const gone = async (exit: string, memoryEnforced: boolean): Promise<unknown> => {
    const shell: BatchShell = {
      ...batchShell({}, {}),
      output: async ([program]) =>
        program === 'sacct'
          ? `7|FAILED|${exit}|1|5|6|00:01.000||gn-${tag}|n1|\n`
          : 'AccountingStorageType   = accounting_storage/slurmdbd\n',
    }
    const missing = [{ tag, jobId: '7', tasks: 1, positions: [0], user: 'grid' }]
    const dialect = slurmDialect({ stateDirectory: '/x', memoryEnforced })
    return (await dialect.queryAccounting?.(shell, missing, new AbortController().signal))?.[0]
      ?.phase
  }
  assert.equal(
    [await gone('0:9', true), await gone('137:0', true), await gone('0:9', false)],
    ['memory', 'exited', 'exited'],
  )
  const logged = (exit: string): unknown =>
    parseCompletions(
      `JobId=7 UserId=a(1) Name=gn-${tag} JobState=FAILED NodeList=n1 ExitCode=${exit}\n`,
      new Set([tag]),
    )[0]?.scriptKilled
  assert.equal([logged('0:9'), logged('137:0')], [true, undefined])
})
