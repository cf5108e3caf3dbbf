// Runs the common driver suite for the embedded executor, and then tests the executor's additional
// guarantees.

import { spawn } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { EndedTask, Submission } from '../../../../node/scheduler/driver.ts'
import type { EmbeddedConfig } from '../../../../node/scheduler/embedded/config.ts'
import { EmbeddedDriver } from '../../../../node/scheduler/embedded/driver.ts'
import { inspect } from '../../../../node/scheduler/embedded/inspect.ts'
import {
  bootId,
  readDescendants,
  readProcess,
} from '../../../../node/scheduler/processes/process-table.ts'
import { assert, eventually, exitOf, suite, type Context } from '../../../harness.ts'
import { driverSuite } from '../../../suites/driver.ts'

driverSuite(
  'driver: embedded',
  async (ctx) => {
    const root = ctx.tmp()
    let made = 0
    let queries = 0
    return {
      coresTotal: 4,
      coresTooMany: 5,
      async open() {
        const driver = new EmbeddedDriver({
          stateDirectory: join(root, 'state'),
          cores: 4,
          memoryBytes: 2 ** 30,
          walltimeSecondsMax: 86_400,
          speedPermille: 1_000,
          graceSeconds: 300,
        })
        await driver.start()
        return driver
      },
      taskDirectory() {
        const directory = join(root, `task ${made++}`)
        mkdirSync(directory)
        return directory
      },
      output: readOutput,
      queriesAsked: () => queries++,
    }
  },
  { outages: false },
)

function readOutput(submission: Submission, taskIndex: number): { stdout: string; stderr: string } {
  const task = submission.tasks.find((one) => one.taskIndex === taskIndex)
  const directory = task?.directory ?? ''
  const read = (stream: string): string => {
    try {
      return readFileSync(join(directory, '.gridnode', stream), 'utf8')
    } catch {
      return ''
    }
  }
  return { stdout: read('stdout'), stderr: read('stderr') }
}

const t = suite('embedded executor')
const never = new AbortController().signal
const tag = 'feedfacefeedface'

interface Bench {
  readonly root: string
  readonly config: EmbeddedConfig
  readonly records: string
  open(): Promise<EmbeddedDriver>
  submission(
    script: string,
    options?: {
      readonly tasks?: number
      readonly walltimeSeconds?: number
      readonly memoryBytes?: number
    },
  ): Submission
}

function bench(ctx: Context, changes: Partial<EmbeddedConfig> = {}): Bench {
  const root = ctx.tmp()
  const config: EmbeddedConfig = {
    stateDirectory: join(root, 'state'),
    cores: 4,
    memoryBytes: 2 ** 32,
    walltimeSecondsMax: 86_400,
    speedPermille: 1_000,
    graceSeconds: 1,
    sampleMs: 20,
    ...changes,
  }
  return {
    root,
    config,
    records: join(root, 'state/records'),
    async open() {
      const driver = new EmbeddedDriver(config)
      await driver.start()
      ctx.after(async () => {
        await driver.cancel(tag, 'all', never).catch(() => {})
        await driver.stop()
      })
      return driver
    },
    submission(script, { tasks = 1, walltimeSeconds = 600, memoryBytes = 2 ** 26 } = {}) {
      return {
        tag,
        jobName: 'test',
        command: ['sh', '-c', script],
        environment: {},
        tasks: Array.from({ length: tasks }, (_, taskIndex) => ({
          taskIndex,
          directory: join(root, `t${taskIndex}`),
        })),
        resources: { coresPerTask: 1, memoryBytesPerTask: memoryBytes, walltimeSeconds },
      }
    },
  }
}

async function ended(driver: EmbeddedDriver, count = 1): Promise<EndedTask[]> {
  return await eventually(async () => {
    const all = (await driver.query(never)).map(({ status }) => status)
    const over = all.filter((status) => status.kind === 'ended')
    return over.length === count ? over : undefined
  })
}

async function numberIn(path: string): Promise<number> {
  return Number(await eventually(() => existsSync(path) && readFileSync(path, 'utf8').trim()))
}

t('tasks continue when the daemon is killed', async (ctx) => {
  const { root, config, open, submission } = bench(ctx, { cores: 1 })
  const script = 'echo run >>runs; while [ ! -e ../go ]; do sleep 0.05; done; exit 6'
  writeFileSync(join(root, 'config.json'), JSON.stringify(config))
  writeFileSync(join(root, 'submission.json'), JSON.stringify(submission(script, { tasks: 2 })))
  const owner = spawn(
    process.execPath,
    [
      join(import.meta.dirname, 'embedded-owner.ts'),
      join(root, 'config.json'),
      join(root, 'submission.json'),
    ],
    { env: { PATH: process.env['PATH'] ?? '' }, cwd: '/', detached: true, stdio: 'ignore' },
  )
  const pid = owner.pid ?? 0
  assert.ok(pid > 0)
  await eventually(() => existsSync(join(root, 't0/runs')), { unless: exitOf(owner) })
  process.kill(pid, 'SIGKILL')
  await eventually(() => readProcess(pid) === undefined)

  const driver = await open()
  const kinds = (await driver.query(never)).map(({ status }) => status.kind)
  assert.equal(kinds, ['running', 'queued'])
  assert.equal((await driver.capacity(never)).coresFree, 0)
  writeFileSync(join(root, 'go'), '')
  assert.equal(
    (await ended(driver, 2)).map(({ exitCode }) => exitCode),
    [6, 6],
  )
  assert.equal(readFileSync(join(root, 't0/runs'), 'utf8'), 'run\n')
  assert.equal(readFileSync(join(root, 't1/runs'), 'utf8'), 'run\n')
})

t('enforces the walltime and keeps the result while the daemon is down', async (ctx) => {
  const script = 'trap "" TERM; echo >ready; while :; do sleep 0.1; done'
  for (let walltimeSeconds = 1; ; walltimeSeconds *= 5) {
    const { root, open, submission, records } = bench(ctx)
    const first = await open()
    await first.submit(submission(script, { walltimeSeconds }), never)
    await eventually(() => existsSync(join(records, `${tag}.0.start`)))
    await first.stop()
    await eventually(() => existsSync(join(records, `${tag}.0.end`)))
    const [task] = await ended(await open())
    assert.ok(task)
    assert.equal(task.how, 'walltime')
    // On a busy machine, the walltime may expire before the script starts.
    if (!existsSync(join(root, 't0/ready')) && walltimeSeconds < 500) continue
    assert.equal(task.exitCode, 137)
    const lasted = task.endedEpochMs - task.startedEpochMs
    assert.ok(
      lasted >= (walltimeSeconds + 1) * 1_000,
      'the task ran for its walltime and the grace period',
    )
    break
  }
})

t(
  'a task that started while the clock was behind keeps its walltime after a restart',
  async (ctx) => {
    const { open, submission, records } = bench(ctx)
    const first = await open()
    const given = submission('touch started; until [ -e go ]; do sleep 0.1; done; sleep 1')
    const { directory } = given.tasks[0]!
    await first.submit(given, never)
    await eventually(() => existsSync(join(directory, 'started')))
    await first.stop()
    utimesSync(join(records, `${tag}.0.start`), 1e9, 1e9)
    const second = await open()
    writeFileSync(join(directory, 'go'), '')
    assert.equal((await ended(second))[0]?.how, 'exited')
  },
)

t('cancels a task that was started before the daemon restarted', async (ctx) => {
  const { open, submission, records } = bench(ctx)
  const first = await open()
  await first.submit(submission('sleep 600'), never)
  await eventually(() => existsSync(join(records, `${tag}.0.start`)))
  await first.stop()
  const second = await open()
  await second.cancel(tag, 'all', never)
  assert.equal((await ended(second))[0]?.how, 'cancelled')
})

t(
  "runs a tranche with one supervisor per slot, and measures each task's usage separately",
  async (ctx) => {
    const { open, submission, records } = bench(ctx, { cores: 1 })
    const driver = await open()
    const script =
      '[ $GRIDNODE_TASK_ID != 0 ] || for i in $(seq 500000); do :; done; ' +
      'pwd >&2; exit $GRIDNODE_TASK_ID'
    const given = submission(script, { tasks: 4 })
    await driver.submit(given, never)
    const over = await ended(driver, 4)
    assert.equal(
      over.map(({ exitCode }) => exitCode),
      [0, 1, 2, 3],
    )
    const [first = 0, ...others] = over.map(({ cpuMs }) => cpuMs ?? -1)
    assert.ok(
      others.every((cpuMs) => cpuMs >= 0 && cpuMs < first),
      `${first} ${others.join()}`,
    )
    const supervisors = given.tasks.map(
      ({ taskIndex }) =>
        readFileSync(join(records, `${tag}.${taskIndex}.start`), 'utf8').split(' ')[1],
    )
    assert.equal(new Set(supervisors).size, 1)
    for (const { taskIndex, directory } of given.tasks) {
      assert.equal(readOutput(given, taskIndex), { stdout: '', stderr: `${directory}\n` })
    }
  },
)

t(
  'a supervisor process is reused for the next tranche if both have the same command and resources',
  async (ctx) => {
    const { root, open, submission, records } = bench(ctx, { cores: 1 })
    const driver = await open()
    const alike = submission(
      'while [ ! -e ../go ]; do sleep 0.05; done; ' +
        'echo $GRIDNODE_TRANCHE $GRIDNODE_TASK_ID $PWD',
    )
    const other = submission('true')
    const given = [alike, alike, other].map((one, i) => ({
      ...one,
      tag: `feedfacefeedfac${i}`,
      tasks: [{ taskIndex: i, directory: join(root, `t${i}`) }],
    }))
    for (const {
      tasks: [task],
    } of given)
      mkdirSync(task!.directory)
    for (const one of given) assert.accepted(await driver.submit(one, never))
    writeFileSync(join(root, 'go'), '')
    await ended(driver, 3)
    assert.equal(
      given.map((one, i) => readOutput(one, i).stdout),
      [`feedfacefeedfac0 0 ${join(root, 't0')}\n`, `feedfacefeedfac1 1 ${join(root, 't1')}\n`, ''],
    )
    const [first, second] = given.map(
      (one, i) => readFileSync(join(records, `${one.tag}.${i}.start`), 'utf8').split(' ')[1],
    )
    assert.equal(first, second)
  },
)

t('a task whose start record is still being written is not reported as lost', async (ctx) => {
  const { open, submission, records } = bench(ctx)
  await (await open()).stop()
  writeFileSync(
    join(records, '..', 'tranches', `${tag}.json`),
    JSON.stringify({
      sequence: 1,
      submission: submission('true'),
      note: { forgotten: false },
    }),
  )
  const path = join(records, `${tag}.0.start`)
  const claimer = spawn('sh', ['-c', 'exec >"$1"; exec sleep 600', 'sh', path])
  ctx.after(() => claimer.kill('SIGKILL'))
  await eventually(() => existsSync(path))
  const driver = await open()
  assert.equal(
    (await driver.query(never)).map(({ status }) => status.kind),
    ['running'],
  )
  claimer.kill('SIGKILL')
  assert.equal(
    (await ended(driver)).map(({ how }) => how),
    ['lost'],
  )
})

t('the command receives all its variables, including those that a shell reserves', async (ctx) => {
  const { open, submission } = bench(ctx, { cores: 1 })
  const driver = await open()
  const environment = {
    task: 'mine',
    directory: '/mine',
    code: 'a\nb',
    newline: `it's`,
    UID: '7',
    words: '$(exit)',
  }
  const shown = Object.keys(environment)
    .map((name) => `"$(printenv ${name})"`)
    .join(' ')
  const first = { ...submission(`printf '%s;' ${shown}`), environment }
  await driver.submit(first, never)
  assert.equal(
    (await ended(driver)).map(({ exitCode }) => exitCode),
    [0],
  )
  assert.equal(readOutput(first, 0).stdout, `${Object.values(environment).join(';')};`)
})

t('runs a program whose file name contains an equals sign', async (ctx) => {
  const { root, open, submission } = bench(ctx, { cores: 1 })
  const driver = await open()
  writeFileSync(join(root, 'rate=0.1'), '#!/bin/sh\necho "$1 $UID"\n', { mode: 0o755 })
  const first = {
    ...submission(''),
    command: [join(root, 'rate=0.1'), 'here'],
    environment: { UID: '7' },
  }
  await driver.submit(first, never)
  await ended(driver)
  assert.equal(readOutput(first, 0).stdout, 'here 7\n')
})

t('a task is reported as lost even if the loss cannot be recorded', async (ctx) => {
  const base = join(ctx.tmp(), 'torn.0')
  writeFileSync(`${base}.start`, '')
  mkdirSync(`${base}.end`)
  const found = inspect({ base, directory: '' }, bootId())
  assert.equal(found.kind === 'ended' && found.how, 'lost')
})

t('a task that sends SIGSTOP to its supervisor is still ended at its walltime', async (ctx) => {
  const { open, submission } = bench(ctx, { cores: 1 })
  const driver = await open()
  const stopped = submission('kill -STOP $PPID; exit 5', { walltimeSeconds: 1 })
  await driver.submit(stopped, never)
  assert.equal((await ended(driver)).length, 1)
})

t(
  'a hold prevents queued tasks from starting, even if their tranche is already running',
  async (ctx) => {
    const { root, open, submission } = bench(ctx, { cores: 1 })
    const driver = await open()
    const script = 'while [ ! -e ../go ]; do sleep 0.05; done'
    await driver.submit(submission(script, { tasks: 4 }), never)
    await eventually(() => existsSync(join(root, 't0/.gridnode/stdout')))
    assert.accepted(await driver.control(tag, [1, 2], { kind: 'hold' }, never))
    writeFileSync(join(root, 'go'), '')
    await ended(driver, 2)
    const later = { ...submission('true'), tag: 'feedfacefeedfac0' }
    await driver.submit(later, never)
    await ended(driver, 3)
    const held = (await driver.query(never)).map(
      ({ status }) => status.kind === 'queued' && status.held === true,
    )
    assert.equal(held, [false, true, true, false, false])
  },
)

t("queued jobs of other sites start after the site's own queued jobs", async (ctx) => {
  const { root, open, submission } = bench(ctx, { cores: 1 })
  const driver = await open()
  const scripts = [
    `while [ ! -e ${root}/go ]; do sleep 0.05; done`,
    ...['guest', 'Guest', 'own', 'Own'].map((who) => `echo ${who} >>${root}/order`),
  ]
  for (const [at, script] of scripts.entries()) {
    const guest = /guest/i.test(script) && { guest: true as const }
    await driver.submit({ ...submission(script), tag: `feedfacefeedfac${at}`, ...guest }, never)
  }
  writeFileSync(join(root, 'go'), '')
  await ended(driver, 5)
  assert.equal(readFileSync(join(root, 'order'), 'utf8'), 'own\nOwn\nguest\nGuest\n')
})

t('ends the whole process group of a task', async (ctx) => {
  const { root, open, submission } = bench(ctx)
  const driver = await open()
  await driver.submit(submission('sleep 600 & echo $! >child; wait'), never)
  const child = await numberIn(join(root, 't0/child'))
  await driver.cancel(tag, 'all', never)
  await ended(driver)
  await eventually(() => readProcess(child) === undefined)
})

t('a supervisor exits after its task ends if the records directory was removed', async (ctx) => {
  const { open, submission, records } = bench(ctx)
  const driver = await open()
  await driver.submit(submission('sleep 600'), never)
  const path = join(records, `${tag}.0.start`)
  const text = await eventually(() => existsSync(path) && readFileSync(path, 'utf8'))
  const pid = Number(/^start (\d+) /.exec(String(text))?.[1])
  assert.ok(pid > 1, String(text))
  await driver.stop()
  rmSync(records, { recursive: true })
  const command = await eventually(() => readDescendants(pid)[0])
  process.kill(command, 'SIGKILL')
  await eventually(() => readProcess(pid) === undefined)
})

t("terminates a task's background processes when the task ends", async (ctx) => {
  const { root, open, submission } = bench(ctx)
  const driver = await open()
  await driver.submit(submission('sleep 600 & echo $! >child'), never)
  assert.equal((await ended(driver))[0]?.how, 'exited')
  const child = await numberIn(join(root, 't0/child'))
  await eventually(() => readProcess(child) === undefined)
})

t('terminates background processes before the supervisor starts the next task', async (ctx) => {
  const { root, open, submission } = bench(ctx, { cores: 1 })
  const driver = await open()
  const script =
    'if [ $GRIDNODE_TASK_ID = 0 ]; then sleep 600 & echo $! >../left; exit; fi; ' +
    'grep -qs "State:.[RSD]" /proc/$(cat ../left)/status && exit 3; exit 4'
  await driver.submit(submission(script, { tasks: 2 }), never)
  assert.equal(
    (await ended(driver, 2)).map(({ exitCode }) => exitCode),
    [0, 4],
  )
  assert.ok(existsSync(join(root, 'left')))
})

t(
  'gives a cancelled task time to save its state, and kills one that does not exit',
  async (ctx) => {
    const { root, open, submission } = bench(ctx, { graceSeconds: 300 })
    const driver = await open()
    const script =
      'trap "sleep 1; echo >saved; exit 7" TERM; echo >ready; ' + 'while :; do sleep 0.1; done'
    await driver.submit({ ...submission(''), command: ['bash', '-c', script] }, never)
    await eventually(() => existsSync(join(root, 't0/ready')))
    await driver.cancel(tag, 'all', never)
    const [task] = await ended(driver)
    assert.equal([task?.how, task?.exitCode], ['cancelled', 7])
    assert.ok(existsSync(join(root, 't0/saved')))
  },
)

t('a task that kills its own process group is reported as ended by a signal', async (ctx) => {
  const { open, submission } = bench(ctx, { cores: 1 })
  const driver = await open()
  const script = 'case $GRIDNODE_TASK_ID in 0) kill -9 0 ;; 1) kill 0 ;; esac; exit 0'
  await driver.submit(submission(script, { tasks: 3 }), never)
  const over = await ended(driver, 3)
  assert.equal(
    over.map(({ how }) => how),
    ['exited', 'exited', 'exited'],
  )
  assert.equal(
    over.map(({ exitCode }) => exitCode),
    [137, 143, 0],
  )
})

t("does not run a command as a builtin of the supervisor's shell", async (ctx) => {
  const { open, submission } = bench(ctx)
  const driver = await open()
  await driver.submit({ ...submission(''), command: ['exit', '3'] }, never)
  assert.equal(
    (await ended(driver)).map(({ exitCode }) => exitCode),
    [127],
  )
})

t(
  "cancellation and walltime limits still work after the supervisors' parent process is killed",
  async (ctx) => {
    const { open, submission, records } = bench(ctx)
    const driver = await open()
    const long = submission('exec sleep 8000', { walltimeSeconds: 9_000 })
    const other = 'feedfacefeedfac0'
    const brief = { ...submission('exec sleep 8001', { walltimeSeconds: 4 }), tag: other }
    await driver.submit(long, never)
    const start = join(records, `${tag}.0.start`)
    const text = await eventually(() => existsSync(start) && readFileSync(start, 'utf8'))
    await driver.submit(brief, never)
    await eventually(() => existsSync(join(records, `${other}.0.start`)))
    const starter = readProcess(Number(String(text).split(' ')[1]))?.parent
    assert.ok(starter !== undefined && starter > 1)
    process.kill(starter, 'SIGKILL')
    await driver.cancel(tag, 'all', never)
    assert.equal(
      (await ended(driver, 2)).map(({ how }) => how),
      ['cancelled', 'walltime'],
    )
  },
)

t("if a task's supervisor is killed, the task is terminated and reported as lost", async (ctx) => {
  const { root, open, submission, records } = bench(ctx)
  const driver = await open()
  await driver.submit(submission('echo $$ >pid; exec sleep 600'), never)
  const command = await numberIn(join(root, 't0/pid'))
  const start = readFileSync(join(records, `${tag}.0.start`), 'utf8')
  process.kill(Number(start.split(' ')[1]), 'SIGKILL')
  const [task] = await ended(driver)
  assert.equal([task?.how, task?.exitCode], ['lost', -1])
  await eventually(() => readProcess(command) === undefined)
  assert.equal((await driver.capacity(never)).coresFree, 4)
  await driver.stop()
  const [again] = await ended(await open())
  assert.equal([again?.how, again?.endedEpochMs], ['lost', task?.endedEpochMs])
})

t('does not mistake an unrelated process for a supervisor', async (ctx) => {
  const own = readProcess(process.pid)
  assert.ok(own)
  const cases = [
    { record: `start ${process.pid} ${own.born + 1} ${bootId()}\n`, what: 'a pid used again' },
    { record: `start ${process.pid} ${own.born} 01234567-89ab-cdef\n`, what: 'another boot' },
    { record: 'start 12', what: 'a torn record' },
  ]
  for (const { record, what } of cases) {
    const { open, submission, records } = bench(ctx, { cores: 1 })
    const first = await open()
    await first.stop()
    writeFileSync(
      join(records, '..', 'tranches', `${tag}.json`),
      JSON.stringify({
        sequence: 1,
        submission: submission('echo again >>runs'),
        note: { forgotten: false },
      }),
    )
    writeFileSync(join(records, `${tag}.0.start`), record)
    const driver = await open()
    assert.equal(
      (await ended(driver)).map(({ how }) => how),
      ['lost'],
      what,
    )
    await driver.stop()
  }
})

t('never starts a task that another supervisor has already started', async (ctx) => {
  const { root, open, submission, records } = bench(ctx)
  const own = readProcess(process.pid)
  assert.ok(own)
  const driver = await open()
  // Another supervisor, started by a daemon that was killed, claims the task first.
  writeFileSync(join(records, `${tag}.0.start`), `start ${process.pid} ${own.born} ${bootId()}\n`)
  await driver.submit(submission('echo >ran'), never)
  await eventually(async () => (await driver.query(never))[0]?.status.kind === 'running')
  writeFileSync(join(records, `${tag}.0.end`), 'end exited 9 100\n\n0m0.5s 0m0.25s\ndone\n')
  const [task] = await ended(driver)
  assert.equal([task?.exitCode, task?.cpuMs], [9, 750])
  assert.ok(!existsSync(join(root, 't0/ran')))
})

t('terminates a task that uses more memory than it requested', async (ctx) => {
  const { open, submission } = bench(ctx)
  const driver = await open()
  const script = 'head -c 200000000 /dev/zero | tail -c 199999999 | { sleep 600; cat; }'
  await driver.submit(submission(script, { memoryBytes: 2 ** 26 }), never)
  const [task] = await ended(driver)
  assert.ok(task)
  assert.equal([task.how, task.exitCode], ['memory', 137])
  assert.ok((task.memoryBytesPeak ?? 0) > 2 ** 26)
})

t("passes none of the daemon's secrets to a task", async (ctx) => {
  process.env['GRIDNODE_TEST_SECRET'] = 'secret'
  ctx.after(() => {
    delete process.env['GRIDNODE_TEST_SECRET']
  })
  const { root, open, submission } = bench(ctx)
  const driver = await open()
  await driver.submit(submission('env'), never)
  await ended(driver)
  const text = readFileSync(join(root, 't0/.gridnode/stdout'), 'utf8')
  assert.match(text, /^PATH=/m)
  assert.notMatch(text, /SECRET/)
})

t('reports exit code 127 for a missing command', async (ctx) => {
  const { open, submission } = bench(ctx)
  const driver = await open()
  await driver.submit({ ...submission(''), command: ['/no/such/command'] }, never)
  assert.equal((await ended(driver))[0]?.exitCode, 127)
})

t('rejects a submission that exceeds the limit on queued tasks', async (ctx) => {
  const { open, submission } = bench(ctx, { tasksQueuedMax: 3 })
  const driver = await open()
  assert.refused(await driver.submit(submission('true', { tasks: 4 }), never), 'full')
  assert.equal(await driver.find(tag, never), undefined)
})

t(
  'runs hundreds of tasks, and leaves no state files once their tranche is deleted',
  async (ctx) => {
    const { root, open, submission } = bench(ctx, { cores: 8 })
    const driver = await open()
    await driver.submit(submission('exit $((GRIDNODE_TASK_ID % 7))', { tasks: 300 }), never)
    const over = await ended(driver, 300)
    assert.equal(
      over.map(({ exitCode }) => exitCode),
      over.map((_, i) => i % 7),
    )
    await driver.forget(tag)
    assert.equal(readdirSync(join(root, 'state/records')), [])
    assert.equal(readdirSync(join(root, 'state/tranches')), [])
  },
)
