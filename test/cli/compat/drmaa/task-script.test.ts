// Runs the script of a DRMAA job in dash and in bash, which are the /bin/sh of Debian and of RHEL.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { failedStat } from '../../../../cli/compat/drmaa/task-end.ts'
import { taskScript, type TaskCommand } from '../../../../cli/compat/drmaa/task-script.ts'
import { endRecordName } from '../../../../cli/results/records.ts'
import { localFiles } from '../../../../cli/submit/local-files.ts'
import { scanJob } from '../../../../protocol/scripts/shell/scan-job.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('the script of a DRMAA job')
const [exited, signaled, aborted] = [256, 512, 1_024]
const env = { PATH: '/usr/bin:/bin', GRIDNODE_TASK_ID: '7' }
// With a socket as its input, bash would read ~/.bashrc.
const stdio: ['ignore', 'pipe', 'pipe'] = ['ignore', 'pipe', 'pipe']

function scriptIn(directory: string, task: Partial<TaskCommand>): string {
  return taskScript({
    command: 'sh',
    args: [],
    directory,
    subdirectory: '',
    input: '',
    tasks: [7],
    hasFunctions: false,
    ...task,
  })
}

for (const [shell, ...flags] of [['dash'], ['bash', '--posix'], ['bash', '-p']] as const) {
  const name = [shell, ...flags].join(' ')
  const run = (cwd: string, task: Partial<TaskCommand>) => {
    writeFileSync(join(cwd, 'script'), `ulimit -c 0\n${scriptIn(cwd, task)}`)
    const { status, stdout, stderr } = spawnSync(shell, [...flags, 'script'], {
      cwd,
      env,
      stdio,
      encoding: 'utf8',
    })
    const path = join(cwd, endRecordName)
    const record = existsSync(path) ? readFileSync(path, 'utf8').trim() : ''
    // A system that pipes core dumps to a program ignores the limit.
    return { stat: failedStat(status!, record) & ~2_048, stdout, stderr }
  }

  t(`${name}: arguments and streams reach the command unchanged`, (ctx) => {
    const cwd = ctx.tmp()
    mkdirSync(join(cwd, "d's.7"))
    writeFileSync(join(cwd, "d's.7/in put.7"), 'input')
    writeFileSync(join(cwd, "d's.7/tool"), '#!/bin/sh\nprintf "<%s>" "$@"; cat; echo e >&2', {
      mode: 0o755,
    })
    assert.equal(
      run(cwd, {
        command: 'tool',
        args: ["it's", '$HOME; *', '', '-x\n'],
        subdirectory: "d's.$drmaa_incr_ph$",
        input: 'in put.$drmaa_incr_ph$',
      }),
      { stat: exited, stdout: "<it's><$HOME; *><><-x\n>input", stderr: 'e\n' },
    )
    assert.equal(existsSync(join(cwd, endRecordName)), false)
  })

  t(`${name}: distinguishes an exit code, a signal and a failed start`, (ctx) => {
    const cwd = ctx.tmp()
    writeFileSync(join(cwd, 'plain'), '#!/bin/sh\n')
    writeFileSync(join(cwd, 'orphan'), '#!/nowhere/sh\n', { mode: 0o755 })
    for (const task of [
      { command: 'no-such' },
      { command: './plain' },
      { command: './orphan' },
      { input: 'no-such' },
      { subdirectory: 'no-such' },
    ]) {
      const { stat, stderr } = run(cwd, task)
      assert.equal([task, stat, stderr !== ''], [task, aborted, true])
    }
    const ends = {
      'exit 127': exited | 127,
      'exit 139': exited | 139,
      'kill -SEGV $$': signaled | 11,
      'exit 143': exited | 143,
      'kill -TERM $$': signaled | 15,
      'kill -KILL $$': signaled | 9,
      'kill -USR1 $$': signaled | 10,
      'kill -INT $$': signaled | 2,
      'kill -PIPE $$': signaled | 13,
      'exit 255': exited | 255,
      'exit 3': exited | 3,
    }
    for (const [text, stat] of Object.entries(ends)) {
      const ran = run(cwd, { args: ['-c', text] })
      assert.equal([text, ran], [text, { stat, stdout: '', stderr: '' }])
    }
  })

  t(
    `${name}: a command that traps a signal runs its handler and sets the exit code`,
    async (ctx) => {
      const cwd = ctx.tmp()
      const args = ['-c', 'trap "exit 5" USR1; echo ready; while :; do sleep 0.05; done']
      writeFileSync(join(cwd, 'script'), scriptIn(cwd, { command: 'bash', args }))
      for (const isForScript of [false, true]) {
        const child = spawn(shell, [...flags, 'script'], {
          cwd,
          stdio,
          detached: true,
          env: { ...env, ...(isForScript && { GRIDNODE_SIGNAL: 'B:USR1@60' }) },
        })
        const ended = once(child, 'exit')
        await Promise.race([once(child.stdout, 'data'), ended])
        process.kill(isForScript ? child.pid! : -child.pid!, 'SIGUSR1')
        assert.equal(await ended, [5, null])
      }
    },
  )
}

t('the stdin file of each task is sent, even from outside the job directory', (ctx) => {
  const top = ctx.tmp()
  for (const name of ['in.1', 'in.2', 'in.3']) writeFileSync(join(top, name), '')
  const directory = join(top, 'run')
  const script = scriptIn(directory, { input: '../in.$drmaa_incr_ph$', tasks: [1, 3] })
  const { paths } = scanJob({
    script,
    args: [],
    directory,
    env: {},
    files: localFiles(() => false),
  })
  // The scan reads the task number in the redirection as a pattern, which also matches in.2.
  const inputs = paths.map(({ path }) => path).filter((path) => path.startsWith(`${top}/in.`))
  assert.equal(
    [...new Set(inputs)].toSorted(),
    [1, 2, 3].map((task) => join(top, `in.${task}`)),
  )
})
