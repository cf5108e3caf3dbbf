// Tests processes that run alongside a task of a job script, without a scheduler: their input and
// output, the cleanup when the task, the caller or the caller's daemon ends, and files that a
// hostile task has replaced.

import { spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { execArguments } from '../../../../node/scheduler/batch/exec-channel.ts'
import { batchScript } from '../../../../node/scheduler/batch/job-script.ts'
import type { LocalAccount, Submission } from '../../../../node/scheduler/driver.ts'
import { run, spawnPiped, type Piped } from '../../../../node/scheduler/processes/exec.ts'
import { accountArguments } from '../../../../node/scheduler/processes/switch-account.ts'
import { assert, eventually, exitOf, suite, type Context } from '../../../harness.ts'

const t = suite('exec into a running batch task')
const tag = 'feedfacefeedface'
const env = { PATH: process.env['PATH'] ?? '' }
const nobody: LocalAccount = {
  name: 'nobody',
  uid: 65_534,
  gid: 65_534,
  groups: [65_534],
  home: '/',
}

interface Task {
  readonly directory: string
  readonly base: string
  readonly submission: Submission
}

/** Starts a task that runs until the file `go` exists. */
async function running(ctx: Context, account?: LocalAccount, first = 'true'): Promise<Task> {
  const root = ctx.tmp()
  const directory = join(root, "it's")
  mkdirSync(directory)
  if (account) {
    chmodSync(root, 0o755)
    chownSync(directory, account.uid, account.gid)
  }
  const command = ['sh', '-c', `${first}; echo >ready; until [ -e go ]; do sleep 0.1; done`]
  const submission: Submission = {
    tag,
    jobName: 'visited',
    command,
    environment: { OF_THE_JOB: 'two\n"lines"' },
    tasks: [{ taskIndex: 4, directory }],
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
  }
  const words = { identity: ['position=0', 'job=1'], signals: 'looked', reaches: 'all' } as const
  const script = batchScript(submission, words, { graceSeconds: 1, hintPath: '/dev/null' })
  const argv = [...accountArguments(account), 'sh', '-c', script]
  const job = spawn('env', argv, { stdio: 'ignore', env, detached: true })
  const ended = new Promise((resolve) => job.on('exit', resolve))
  ctx.after(async () => {
    spawnSync('touch', [join(directory, 'go')])
    await ended
  })
  await eventually(() => existsSync(join(directory, 'ready')), { unless: exitOf(job) })
  return { directory, base: join(directory, '.gridnode', tag), submission }
}

const isThere = (mark: string): boolean => spawnSync('pgrep', ['-fx', mark]).status === 0

function visitsIn({ directory }: Task): string[] {
  return readdirSync(join(directory, '.gridnode')).filter((name) => name.includes('.visit-'))
}

/** Starts the command as the daemon's task access handler does. */
function visit(task: Task, command: readonly string[]): { piped: Piped; code: Promise<number> } {
  const { promise, resolve } = Promise.withResolvers<number>()
  const piped = spawnPiped([...execArguments(task.base, undefined), ...command], {
    env,
    cwd: '/',
    onOutput: () => {},
    onExit: resolve,
  })
  return { piped, code: promise }
}

t('input, output, arguments and the exit code are passed intact', async (ctx) => {
  const task = await running(ctx)
  const script = 'pwd; echo "$OF_THE_JOB"; printf "<%s>" "$GRIDNODE_TASK_ID" "$@"; cat; exit 7'
  const words = ["it's", '', '$HOME `x`', "''\n\\", '*']
  const input = 'x\n'.repeat(500_000)
  const argv = [...execArguments(task.base, undefined), 'sh', '-c', script, 'sh', ...words]
  const ran = await run(argv, { env, cwd: '/', input, timeoutMs: 600_000 })
  const shown = ['4', ...words].map((one) => `<${one}>`).join('')
  const told = `${task.directory}\ntwo\n"lines"\n${shown}`
  assert.equal([ran.code, ran.stdout.slice(0, told.length)], [7, told], ran.stderr)
  assert.ok(ran.stdout.slice(told.length) === input, `${ran.stdout.length} bytes came`)
  await eventually(() => visitsIn(task).length === 0)
})

t(
  "exec from the same machine starts without waiting for the job script's next poll",
  async (ctx) => {
    const directory = ctx.tmp()
    const text = batchScript(
      {
        tag,
        jobName: 'visited',
        command: ['sleep', '7306'],
        environment: {},
        tasks: [{ taskIndex: 4, directory }],
        resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
      },
      { identity: ['position=0', 'job=1'], signals: 'looked', reaches: 'all' },
      {
        graceSeconds: 1,
        hintPath: '/dev/null',
      },
    ).replace('pause=1 ', 'pause=7307 ')
    assert.match(text, /pause=7307 /)
    const job = spawn('sh', ['-c', text], { stdio: 'ignore', env, detached: true })
    const ended = new Promise((resolve) => job.on('exit', resolve))
    ctx.after(async () => {
      spawnSync('pkill', ['-fx', 'sleep 730[67]'])
      await ended
    })
    await eventually(() => isThere('sleep 7307'), { unless: exitOf(job) })
    const argv = [...execArguments(join(directory, '.gridnode', tag), undefined), 'echo', 'inside']
    assert.equal((await run(argv, { env, cwd: '/', timeoutMs: 600_000 })).stdout, 'inside\n')
  },
)

t('exec works in the second task of a scheduler job that runs several tasks', async (ctx) => {
  const root = ctx.tmp()
  const [first = '', second = ''] = ['4', '5'].map((name) => join(root, name))
  for (const directory of [first, second]) mkdirSync(directory)
  const script = '[ "$GRIDNODE_TASK_ID" = 4 ] || until [ -e go ]; do sleep 0.1; done'
  const text = batchScript(
    {
      tag,
      jobName: 'visited',
      command: ['sh', '-c', script],
      environment: {},
      tasks: [
        { taskIndex: 4, directory: first },
        { taskIndex: 5, directory: second },
      ],
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
    },
    { identity: ['position=0', 'job=1'], signals: 'looked', reaches: 'all' },
    {
      graceSeconds: 1,
      hintPath: '/dev/null',
      worklifeSeconds: 200,
    },
  )
  const job = spawn('sh', ['-c', text], { stdio: 'ignore', env, detached: true })
  const ended = new Promise((resolve) => job.on('exit', resolve))
  const base = join(second, '.gridnode', tag)
  await eventually(() => existsSync(`${base}.start`))
  const argv = [...execArguments(base, undefined), 'sh', '-c', 'pwd; echo $GRIDNODE_TASK_ID; >go']
  const ran = await run(argv, { env, cwd: '/', timeoutMs: 600_000 })
  assert.equal(ran.stdout, `${second}\n5\n`, ran.stderr)
  await ended
})

t(
  'killing the exec client terminates the processes that it started, even after setsid',
  async (ctx) => {
    const task = await running(ctx)
    const { piped, code } = visit(task, ['sh', '-c', 'setsid sleep 7301 & exec sleep 7302'])
    await eventually(() => isThere('sleep 7301') && isThere('sleep 7302'))
    piped.kill()
    assert.equal(await code, 137)
    await eventually(() => !isThere('sleep 7301') && !isThere('sleep 7302'))
    await eventually(() => visitsIn(task).length === 0)
  },
)

t('exec processes are terminated when the daemon that requested them is killed', async (ctx) => {
  const task = await running(ctx)
  const words = [...execArguments(task.base, undefined), 'sleep', '7303']
  const quoted = words.map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(' ')
  // A shell with the caller as its child plays the role of the daemon.
  const node = spawn('sh', ['-c', `${quoted}; :`], { env, stdio: 'ignore', detached: true })
  await eventually(() => isThere('sleep 7303'), { unless: exitOf(node) })
  node.kill('SIGKILL')
  await eventually(() => !isThere('sleep 7303'))
  await eventually(() => visitsIn(task).length === 0)
})

t('exec processes are terminated when the task ends', async (ctx) => {
  const task = await running(ctx)
  const { code } = visit(task, ['sh', '-c', 'setsid sleep 7304 & exec sleep 7305'])
  await eventually(() => isThere('sleep 7304') && isThere('sleep 7305'))
  writeFileSync(join(task.directory, 'go'), '')
  await eventually(() => !isThere('sleep 7304') && !isThere('sleep 7305'))
  assert.equal(await code, 137)
})

t("links that a hostile task creates give no access to the daemon's files", async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('needs root to switch to another account')
  const key = join(ctx.tmp(), 'key')
  writeFileSync(key, 'secret\n', { mode: 0o600 })
  const hostile = `mkdir .gridnode; ln -s ${key} .gridnode/${tag}.door
    (until cd .gridnode/*.visit-*; do sleep 0.01; done
    for name in out end begun beat; do ln -sf ${key} $name; done; echo >../../laid) 2>/dev/null & :`
  const task = await running(ctx, nobody, hostile)
  const argv = [...execArguments(task.base, nobody), 'echo', 'inside']
  const stop = new AbortController()
  const ended = run(argv, { env, cwd: '/', timeoutMs: 300_000, signal: stop.signal }).catch(
    (error: Error) => ({ stdout: error.message, stderr: '' }),
  )
  await eventually(() => existsSync(join(task.directory, 'laid')))
  // The caller is never notified that the process has ended.
  const timer = setTimeout(() => stop.abort(), 1_000)
  const ran = await ended
  clearTimeout(timer)
  assert.ok(!(ran.stdout + ran.stderr).includes('secret'))
  assert.equal(readFileSync(key, 'utf8'), 'secret\n')
})
