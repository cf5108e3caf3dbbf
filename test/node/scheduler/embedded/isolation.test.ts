// Tests that one task of the embedded executor cannot exhaust the whole machine, for each kind of
// isolation: a separate account, an unprivileged account with and without a sandbox, and root.
// Needs bubblewrap and root. The test's fork bombs are self-limiting: they grow to 1,023 processes
// and last only seconds.

import { spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { installRecorder, recorderPrefix } from '../../../../node/host/lookups/recorder.ts'
import type { EndedTask, LocalAccount, Submission } from '../../../../node/scheduler/driver.ts'
import type { EmbeddedConfig } from '../../../../node/scheduler/embedded/config.ts'
import { EmbeddedDriver } from '../../../../node/scheduler/embedded/driver.ts'
import { lowerLimit } from '../../../../node/scheduler/embedded/isolation.ts'
import { temporaryName } from '../../../../node/scheduler/processes/sandbox.ts'
import { parseEnd } from '../../../../node/scheduler/processes/task-records.ts'
import { assert, eventually, exitOf, suite, type Context } from '../../../harness.ts'
import { withReadableCheckout } from '../../../readable-tree.ts'
import { requireStrace } from '../../../reliability/strace.ts'

const never = new AbortController().signal
/** The kernel counts all processes of an account, so no other test may use this one. */
const uid = 70_000_000 + process.pid
const nobody: LocalAccount = {
  name: 'nobody',
  uid,
  gid: 65_534,
  groups: [65_534],
  home: '/nonexistent',
}
const processesMax = 100
const bombsMost = 1_023

/**
 * Each process writes one character and starts two more; all run concurrently. A process that
 * cannot fork exits, which frees capacity for another, so the total over time exceeds the limit.
 */
const bomb = `bomb() {
  printf x >>grown
  [ "$1" -ge 10 ] || { bomb $(($1 + 1)) & bomb $(($1 + 1)) & }
  sleep 12
}
bomb 1; wait; ulimit -n; echo over`

const t = suite('isolation in the embedded executor')

function needs(ctx: Context): string {
  const works =
    process.getuid?.() === 0 && spawnSync('bwrap', ['--ro-bind', '/', '/', 'true']).status === 0
  if (!works && process.env['CI'] === undefined) ctx.skip('needs root and bubblewrap')
  assert.ok(works, 'needs root and bubblewrap')
  const root = ctx.tmp()
  chmodSync(root, 0o755)
  return root
}

function configOf(root: string, sandboxed: boolean): EmbeddedConfig {
  const stateDirectory = join(root, 'state')
  return {
    stateDirectory,
    cores: 4,
    memoryBytes: 2 ** 30,
    walltimeSecondsMax: 600,
    speedPermille: 1_000,
    graceSeconds: 1,
    sampleMs: 100,
    limits: { processesMax, openFilesMax: 500, fileBytesMax: 2 ** 20 },
    ...(sandboxed && {
      sandbox: { kind: 'bubblewrap', hide: [stateDirectory], show: [], network: true },
    }),
  }
}

function taskOf(root: string, tag: string, script: string, account?: LocalAccount): Submission {
  const directory = join(root, tag)
  mkdirSync(join(directory, temporaryName), { recursive: true })
  for (const path of account ? ['', '.gridnode', temporaryName] : []) {
    chownSync(join(directory, path), account!.uid, account!.gid)
  }
  return {
    tag,
    jobName: 'x',
    tasks: [{ taskIndex: 0, directory }],
    command: ['sh', '-c', script],
    environment: {},
    ...(account && { account }),
    resources: { coresPerTask: 1, memoryBytesPerTask: 2 ** 29, walltimeSeconds: 600 },
  }
}

function outputOf({ tasks: [task] }: Submission): string {
  return readFileSync(join(task!.directory, '.gridnode/stdout'), 'utf8')
}

function grownIn({ tasks: [task] }: Submission): number {
  return statSync(join(task!.directory, 'grown')).size
}

async function endOf(driver: EmbeddedDriver, { tag }: Submission): Promise<EndedTask> {
  return eventually(async () => {
    const seen = (await driver.query(never)).find((one) => one.tag === tag)
    return seen?.status.kind === 'ended' ? seen.status : undefined
  })
}

async function opened(ctx: Context, config: EmbeddedConfig): Promise<EmbeddedDriver> {
  const driver = new EmbeddedDriver(config)
  await driver.start()
  ctx.after(() => driver.stop())
  return driver
}

t('a fork bomb under another account stops at its limit, and other tasks continue', async (ctx) => {
  const root = needs(ctx)
  const driver = await opened(ctx, configOf(root, true))
  const grows = taskOf(root, 'a'.repeat(16), bomb, nobody)
  const other = taskOf(root, 'b'.repeat(16), 'sleep 1 & sleep 1; wait; echo fine')
  for (const one of [grows, other]) assert.accepted(await driver.submit(one, never))
  assert.equal((await endOf(driver, other)).exitCode, 0)
  assert.equal(outputOf(other), 'fine\n')
  await endOf(driver, grows)
  const grown = grownIn(grows)
  assert.ok(grown > 10 && grown < bombsMost / 2, `${grown} processes`)
})

t(
  '[OWNER-1] a task of its owner has no sandbox, and its variables do not affect root',
  async (ctx) => {
    const root = needs(ctx)
    const driver = await opened(ctx, configOf(root, true))
    const script = `id -u; test -d ${root}/state && echo visible; until [ -e stop ]; do sleep 0.1; done`
    const task = {
      ...taskOf(root, 'a'.repeat(16), script, nobody),
      environment: { LD_DEBUG: 'libs', LD_DEBUG_OUTPUT: join(root, 'loaded') },
      asOwner: { innerPrefix: [] },
    }
    chmodSync(root, 0o777)
    assert.accepted(await driver.submit(task, never))
    await eventually(() => outputOf(task) === `${uid}\nvisible\n`)
    const { prefix, environment, cwd } = assert.accepted(await driver.enter(task.tag, 0, never))
    assert.equal(
      spawnSync(prefix[0]!, [...prefix.slice(1), 'touch', 'stop'], { env: environment, cwd })
        .status,
      0,
    )
    assert.equal((await endOf(driver, task)).exitCode, 0)
    const loaded = readdirSync(root).filter((name) => name.startsWith('loaded'))
    assert.equal([...new Set(loaded.map((name) => statSync(join(root, name)).uid))], [uid])
  },
)

/** Runs the task to completion with an unprivileged daemon whose directory is `root`. */
async function runByNobody(
  ctx: Context,
  root: string,
  config: EmbeddedConfig,
  task: Submission,
): Promise<void> {
  const { account, ...own } = task
  assert.equal(account, nobody)
  const files = [config, own].map((value, at) => {
    const path = join(root, `${at}.json`)
    writeFileSync(path, JSON.stringify(value))
    return path
  })
  const [command = '', ...args] = withReadableCheckout(ctx)
  const node = spawn(
    command,
    [
      ...args,
      'setpriv',
      `--reuid=${uid}`,
      '--regid=65534',
      '--clear-groups',
      process.execPath,
      join(import.meta.dirname, 'embedded-owner.ts'),
      ...files,
    ],
    { stdio: ['ignore', 'ignore', 'inherit'] },
  )
  ctx.after(() => node.kill('SIGKILL'))
  const end = join(root, 'state/records', `${task.tag}.0.end`)
  await eventually(() => parseEnd(readFileSync(end, 'utf8'), 0), { unless: exitOf(node) })
}

t("an unprivileged account's sandbox works below an execute-only directory", async (ctx) => {
  needs(ctx)
  // Not in /tmp, which the sandbox replaces with a new one.
  const closed = mkdtempSync('/var/lib/gridnode-test-')
  ctx.after(() => rmSync(closed, { recursive: true, force: true }))
  chmodSync(closed, 0o711)
  const root = join(closed, 'own')
  mkdirSync(root)
  chownSync(root, nobody.uid, nobody.gid)
  const task = taskOf(root, 'f'.repeat(16), 'pwd', nobody)
  await runByNobody(ctx, root, configOf(root, true), task)
  assert.equal(outputOf(task), `${task.tasks[0]!.directory}\n`)
})

for (const sandboxed of [true, false]) {
  const where = sandboxed ? 'in the sandbox of' : 'without a sandbox under'
  t(`a fork bomb stops at its process limit ${where} an unprivileged account`, async (ctx) => {
    const root = needs(ctx)
    chownSync(root, nobody.uid, nobody.gid)
    const grows = taskOf(root, 'c'.repeat(16), bomb, nobody)
    await runByNobody(ctx, root, configOf(root, sandboxed), grows)
    const grown = grownIn(grows)
    assert.ok(grown > 10 && grown < bombsMost / 2, `${grown} processes`)
  })
}

t('a fork bomb that runs as root is terminated when it is detected', async (ctx) => {
  const root = needs(ctx)
  const driver = await opened(ctx, configOf(root, true))
  assert.equal(driver.isolation?.processesMax, undefined)
  // The task is terminated as soon as all of its processes exist.
  const grows = taskOf(root, 'd'.repeat(16), bomb.replace('sleep 12', 'sleep 500'))
  assert.accepted(await driver.submit(grows, never))
  const { how, exitCode } = await endOf(driver, grows)
  assert.equal([how, exitCode], ['memory', 137])
  assert.ok(grownIn(grows) <= bombsMost)
})

t('the limits on file size and open files are enforced', async (ctx) => {
  const root = needs(ctx)
  const driver = await opened(ctx, configOf(root, false))
  const { openFilesMax, fileBytesMax } = driver.isolation ?? {}
  assert.equal([openFilesMax, fileBytesMax], [500, 2 ** 20])
  const large = taskOf(root, 'e'.repeat(16), 'ulimit -n; head -c 3000000 /dev/zero >large; echo $?')
  assert.accepted(await driver.submit(large, never))
  assert.equal((await endOf(driver, large)).exitCode, 0)
  assert.equal(outputOf(large), '500\n153\n')
  assert.equal(statSync(join(large.tasks[0]!.directory, 'large')).size, 2 ** 20)
})

t('resource limits of a task are never raised above those of the daemon', () => {
  const own = `Limit                     Soft Limit           Hard Limit           Units
Max file size             unlimited            unlimited            bytes
Max processes             2000                 3000                 processes
Max open files            1024                 500000               files
`
  assert.equal(lowerLimit(own, 'fsize', 7), { options: ['--fsize=7:7'], most: 7 })
  assert.equal(lowerLimit(own, 'fsize', Infinity), { options: [], most: Infinity })
  assert.equal(lowerLimit(own, 'nproc', 3_000), { options: [], most: 3_000 })
  assert.equal(lowerLimit(own, 'nproc', 10_000), { options: [], most: 3_000 })
  assert.equal(lowerLimit(own, 'nofile', 65_536), {
    options: ['--nofile=1024:65536'],
    most: 65_536,
  })
})

t(
  '[FAIL-10] a sandbox that cannot start is a setup failure, and a failing command is not',
  async (ctx) => {
    const root = needs(ctx)
    const driver = await opened(ctx, configOf(root, true))
    const broken = taskOf(root, 'a'.repeat(16), 'true')
    const mount = { kind: 'task', source: 'absent', path: '/data' } as const
    const failing = taskOf(root, 'b'.repeat(16), '[ -e /proc/self/fd/9 ] || exit 1')
    for (const one of [{ ...broken, seenAt: '/work', roots: [mount] }, failing]) {
      assert.accepted(await driver.submit(one, never))
    }
    const { how, isSetupFailure, words } = await endOf(driver, broken)
    assert.equal([how, isSetupFailure], ['lost', true])
    assert.match(words!, 'cannot start the sandbox: bwrap: ')
    const ended = await endOf(driver, failing)
    assert.equal([ended.how, ended.exitCode], ['exited', 1])
  },
)

t('[ISOLATE-3] [FAIL-10] a checked task that cannot be traced is a setup failure', async (ctx) => {
  const root = needs(ctx)
  requireStrace(ctx)
  const driver = await opened(ctx, configOf(root, true))
  const script = `exec strace -fo /dev/null ${recorderPrefix.join(' ')} /bin/echo started`
  const environment = { GRIDNODE_RECORD_LOOKUPS: '1,required' }
  const task = { ...taskOf(root, 'a'.repeat(16), script), environment }
  await installRecorder(task.tasks[0]!.directory)
  assert.accepted(await driver.submit(task, never))
  const { how, isSetupFailure, words } = await endOf(driver, task)
  assert.equal([how, isSetupFailure, outputOf(task)], ['lost', true, ''])
  assert.equal(words, 'cannot start: its file accesses cannot be recorded')
})
