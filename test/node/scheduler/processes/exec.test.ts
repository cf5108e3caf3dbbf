// Tests running child processes: their output, their limits, and that no process is left behind.

import { spawn } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run as runByItself, type Run } from '../../../../node/scheduler/processes/exec.ts'
import { readDescendants, readProcess } from '../../../../node/scheduler/processes/process-table.ts'
import { openStarter, type WatchedWork } from '../../../../node/scheduler/processes/starter.ts'
import { assert, eventually, exitOf, suite, type Context } from '../../../harness.ts'

const t = suite('running child processes')
const starter = openStarter()
t.after(() => starter.close())
const timeoutMs = 600_000
const codeOf = (error: Error): string => (error as { code?: string }).code ?? ''

/** Runs the test twice: with commands spawned directly, and through the small starter process. */
function runs(name: string, fn: (run: Run, ctx: Context) => Promise<void>): void {
  t(name, (ctx) => fn(runByItself, ctx))
  t(`${name}, when run by the starter (a helper that spawns commands)`, (ctx) =>
    fn(starter.run, ctx),
  )
}

/** Returns the parent of a live process. */
function parentOf(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
  return Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[1])
}

/** Runs a command that records its process id and sleeps. */
async function sleeper(run: Run, ctx: Context): Promise<{ pid: number; ended: ReturnType<Run> }> {
  const note = join(ctx.tmp(), 'pid')
  const ended = run(['sh', '-c', `echo $$ >'${note}'; exec sleep 9000`], { timeoutMs })
  ended.catch(() => {})
  await eventually(() => existsSync(note) && readFileSync(note, 'utf8').endsWith('\n'))
  return { pid: Number(readFileSync(note, 'utf8')), ended }
}

runs('returns the exit code, stdout and stderr', async (run) => {
  const script = 'cat; echo wrong >&2; exit 3'
  const answer = await run(['sh', '-c', script], { timeoutMs, input: 'given' })
  assert.equal(answer, { code: 3, stdout: 'given', stderr: 'wrong\n' })
})

runs('does not pass the arguments through a shell', async (run) => {
  const { stdout } = await run(['echo', '$HOME; ls', '`id`'], { timeoutMs })
  assert.equal(stdout, '$HOME; ls `id`\n')
})

runs('passes exactly the given environment', async (run) => {
  const { stdout } = await run(['/usr/bin/env'], { timeoutMs, env: { ONLY: 'this' } })
  assert.equal(stdout, 'ONLY=this\n')
})

runs('reports a signal as exit code 128 plus its number', async (run) => {
  assert.equal((await run(['sh', '-c', 'kill -9 $$'], { timeoutMs })).code, 137)
})

runs('reports a missing program', async (run) => {
  const error = await assert.rejects(run(['/no/such/program'], { timeoutMs }), /is it installed/)
  assert.equal(codeOf(error), 'missing')
})

runs('kills a command that times out, with all its descendants', async (run, ctx) => {
  const note = join(ctx.tmp(), 'pid')
  const script = `trap '' TERM; sleep 1000 & echo $! >'${note}'; wait`
  // The script's startup time is unknown.
  let briefMs = 300
  const hasBegun = (): boolean => existsSync(note) && readFileSync(note, 'utf8').endsWith('\n')
  while (!hasBegun() && briefMs < 500_000) {
    const running = run(['sh', '-c', script], { timeoutMs: briefMs })
    const error = await assert.rejects(running, new RegExp(`timed out after ${briefMs} ms`))
    assert.equal(codeOf(error), 'timeout')
    briefMs *= 5
  }
  const grandchild = Number(readFileSync(note, 'utf8'))
  await eventually(() => readProcess(grandchild) === undefined)
})

runs('terminates a command when the caller aborts', async (run) => {
  const caller = new AbortController()
  const running = run(['sleep', '1000'], { timeoutMs, signal: caller.signal })
  caller.abort(new Error('no longer wanted'))
  assert.equal(codeOf(await assert.rejects(running, /sleep was aborted/)), 'aborted')
})

runs('fails if the output exceeds its limit', async (run) => {
  const options = { timeoutMs, outputBytesMax: 10_000 }
  const error = await assert.rejects(run(['yes'], options), /exceeds 10000 bytes/)
  assert.equal(codeOf(error), 'malformed')
})

runs('tolerates a command that ignores its input', async (run) => {
  const answer = await run(['true'], { timeoutMs, input: 'x'.repeat(1_000_000) })
  assert.equal(answer.code, 0)
})

runs('passes large input and output unchanged', async (run) => {
  const input = 'ä€😀'.repeat(500_000)
  const { stdout } = await run(['cat'], { timeoutMs, input })
  assert.ok(stdout === input)
})

runs('concurrent commands each return their own output', async (run) => {
  const asked = Array.from({ length: 20 }, (_, i) => run(['echo', String(i)], { timeoutMs }))
  const said = (await Promise.all(asked)).map(({ stdout }) => Number(stdout))
  assert.equal(said, Array.from(said.keys()))
})

t(
  'if the process that spawns commands dies, its running command fails and later commands still run',
  async (ctx) => {
    const { pid, ended } = await sleeper(starter.run, ctx)
    // Messages arrive in order, so after this response the sleeper is known and can be killed.
    await starter.run(['true'], { timeoutMs })
    const first = parentOf(pid)
    assert.ok(first !== process.pid)
    process.kill(first, 'SIGKILL')
    assert.equal(
      codeOf(await assert.rejects(ended, /command starter process exited/)),
      'unreachable',
    )
    await eventually(() => readProcess(pid) === undefined)
    assert.equal((await starter.run(['true'], { timeoutMs })).code, 0)
  },
)

t(
  'after it is closed, the starter helper waits for its running command and then exits',
  async (ctx) => {
    const closing = openStarter()
    const { pid, ended } = await sleeper(closing.run, ctx)
    const parent = parentOf(pid)
    closing.close()
    assert.equal(codeOf(await assert.rejects(ended, /command starter was closed/)), 'aborted')
    assert.ok(readProcess(pid) && readProcess(parent), 'the starter waits for the command')
    process.kill(pid)
    await eventually(() => readProcess(pid) === undefined && readProcess(parent) === undefined)
  },
)

t('the starter helper and its commands exit when the calling process is killed', async (ctx) => {
  const module = join(import.meta.dirname, '../../../../node/scheduler/processes/starter.ts')
  const script = `const { openStarter } = await import('${module}')
    const starter = openStarter()
    await starter.run(['true'], { timeoutMs: ${timeoutMs} })
    const command = ['sh', '-c', 'echo $$ $PPID >>pid; sleep 1000']
    // Nobody knows how long the command takes to begin.
    for (let timeoutMs = 1_000; ; timeoutMs *= 4) {
      await starter.run(command, { timeoutMs, cwd: process.cwd() }).catch(() => {})
    }`
  const directory = ctx.tmp()
  const asker = spawn(process.execPath, ['-e', script], { cwd: directory, stdio: 'ignore' })
  ctx.after(() => asker.kill('SIGKILL'))
  const note = join(directory, 'pid')
  await eventually(() => existsSync(note) && readFileSync(note, 'utf8').endsWith('\n'), {
    unless: exitOf(asker),
  })
  asker.kill('SIGKILL')
  const noted = (): number[] => readFileSync(note, 'utf8').trim().split(/\s/).map(Number)
  await eventually(() => noted().every((pid) => readProcess(pid) === undefined))
})

/** A supervisor that reads one line and executes it. */
const supervisors = {
  argv: ['sh', '-c', 'read -r order && eval "$order"'],
  program: '',
  env: { PATH: process.env['PATH'] ?? '' },
  cwd: '/',
  ready: 0,
}

const workOf = (input: string): Pick<WatchedWork, 'pool' | 'input' | 'limits'> => ({
  pool: 'p',
  input: `${input}\n`,
  limits: { base: '/no/task', walltimeMs: 9_000_000, graceMs: 1_000 },
})

t("starts a task supervisor in its own session, and reports the supervisor's exit", async (ctx) => {
  const starter = openStarter({ supervisors })
  ctx.after(() => starter.close())
  const told: (number | undefined)[] = []
  const go = join(ctx.tmp(), 'go')
  starter.start({
    ...workOf(`until [ -e '${go}' ]; do sleep 0.1; done; exit 5`),
    onStarted: (pid) => {
      told.push(readProcess(pid)?.session === pid ? 1 : 0)
      writeFileSync(go, '')
    },
    onExit: (code) => void told.push(code),
  })
  await eventually(() => told.length === 2)
  assert.equal(told, [1, 5])
})

t('reports a task supervisor that cannot be started', async (ctx) => {
  const starter = openStarter({ supervisors: { ...supervisors, argv: ['/no/such/program'] } })
  ctx.after(() => starter.close())
  const told: (number | undefined)[] = []
  starter.start({
    ...workOf('exit 5'),
    onStarted: () => void told.push(-1),
    onExit: (code) => void told.push(code),
  })
  await eventually(() => told.length === 1)
  assert.equal(told, [undefined])
})

t(
  'spare task supervisors are started in advance, and exit when the starter helper is closed',
  async (ctx) => {
    const starter = openStarter({
      supervisors: {
        ...supervisors,
        argv: ['sh', '-s'],
        program: 'work() { sleep 0.1; echo; }\n',
        ready: 3,
      },
    })
    ctx.after(() => starter.close())
    const work = (): Promise<number> =>
      new Promise((resolve) => {
        let pid = 0
        starter.start({
          ...workOf('work'),
          onStarted: (one) => (pid = one),
          onExit: () => resolve(pid),
        })
      })
    const parent = parentOf(await started())
    const children = (): number[] => readDescendants(parent)
    await eventually(() => children().length === 3)
    const ready = children()
    assert.ok(ready.includes(await work()), 'a spare supervisor is used')
    await eventually(() => children().length === 3)
    const last = children()
    starter.close()
    await eventually(() => last.every((pid) => readProcess(pid) === undefined))

    function started(): Promise<number> {
      return new Promise((resolve) => {
        starter.start({ ...workOf('work'), onStarted: resolve, onExit: () => {} })
      })
    }
  },
)

t(
  'reports the death of the starter helper, and uses a new helper for the next task supervisor',
  async (ctx) => {
    const starter = openStarter({ supervisors })
    ctx.after(() => starter.close())
    const startOne = (command: string): Promise<{ pid: number; ended: Promise<unknown> }> =>
      new Promise((resolve) => {
        let tell: (code: number | undefined) => void = () => undefined
        const ended = new Promise((done) => (tell = done))
        starter.start({
          ...workOf(command),
          onStarted: (pid) => resolve({ pid, ended }),
          onExit: (code) => tell(code),
        })
      })
    const first = await startOne('exec sleep 9000')
    ctx.after(() => process.kill(first.pid))
    process.kill(parentOf(first.pid), 'SIGKILL')
    assert.equal(await first.ended, undefined)
    assert.ok(readProcess(first.pid), 'the process that it started keeps running')
    const second = await startOne('exit 3')
    assert.equal(await second.ended, 3)
  },
)

t(
  'a task supervisor that becomes idle runs the next queued task, and skips withdrawn ones',
  async (ctx) => {
    const directory = ctx.tmp()
    const script =
      'while read -r name; do ' +
      'while [ ! -e "$name" ]; do sleep 0.05; done; [ "$name" != c ] || exit 9; echo; done'
    const starter = openStarter({
      supervisors: { ...supervisors, argv: ['sh', '-c', script], cwd: directory },
    })
    ctx.after(() => starter.close())
    const told: string[] = []
    const watched = (
      name: string,
    ): {
      onStarted: (pid: number) => void
      onExit: (code: number | undefined) => void
    } => ({
      onStarted: () => void told.push(`${name} started`),
      onExit: (code) => void told.push(`${name} ended ${code}`),
    })
    const [a, b] = ['a', 'b', 'c'].map((name) =>
      starter.offer({ ...workOf(name), ...watched(name) }),
    )
    await b!.withdraw()
    writeFileSync(join(directory, 'first'), '')
    starter.start({ ...workOf('first'), ...watched('first') })
    await eventually(() => told.includes('first ended 0'))
    await a!.withdraw()
    writeFileSync(join(directory, 'a'), '')
    await eventually(() => told.includes('a ended 0'))
    writeFileSync(join(directory, 'c'), '')
    await eventually(() => told.includes('c ended 9'))
    assert.equal(told, [
      'first started',
      'a started',
      'first ended 0',
      'c started',
      'a ended 0',
      'c ended 9',
    ])
  },
)
