// Runs the common driver suite for the embedded executor with bubblewrap, and then tests what a
// task can see and do. Needs bubblewrap, and root for tasks of other accounts.

import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { basename, dirname, join } from 'node:path'
import type { EndedTask, LocalAccount, Submission } from '../../../../node/scheduler/driver.ts'
import { EmbeddedDriver } from '../../../../node/scheduler/embedded/driver.ts'
import { hostView, isShown } from '../../../../node/scheduler/processes/sandbox-view.ts'
import { temporaryName } from '../../../../node/scheduler/processes/sandbox.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'
import { driverSuite } from '../../../suites/driver.ts'

const never = new AbortController().signal
const nobody: LocalAccount = {
  name: 'nobody',
  uid: 65_534,
  gid: 65_534,
  groups: [65_534],
  home: '/nonexistent',
}

interface Bench {
  readonly root: string
  readonly state: string
  open(): Promise<EmbeddedDriver>
  taskDirectory(): string
}

function bench(
  ctx: Context,
  root = ctx.tmp(),
  show: readonly string[] = [],
  hideNow = (): string[] => [],
): Bench {
  const works = spawnSync('bwrap', ['--ro-bind', '/', '/', 'true']).status === 0
  if (!works && process.env['CI'] === undefined) ctx.skip('bubblewrap does not work here')
  assert.ok(works, 'bubblewrap works here')
  const state = join(root, 'state')
  let made = 0
  return {
    root,
    state,
    async open() {
      const driver = new EmbeddedDriver({
        stateDirectory: state,
        cores: 4,
        memoryBytes: 2 ** 30,
        walltimeSecondsMax: 86_400,
        speedPermille: 1_000,
        graceSeconds: 300,
        sampleMs: 20,
        sandbox: { kind: 'bubblewrap', hide: [state], hideNow, show, network: true },
      })
      await driver.start()
      return driver
    },
    taskDirectory() {
      const directory = join(root, `task ${made++}`)
      mkdirSync(directory)
      return directory
    },
  }
}

function outputOf(directory: string): { stdout: string; stderr: string } {
  const read = (stream: string): string => {
    const path = join(directory, '.gridnode', stream)
    return existsSync(path) ? readFileSync(path, 'utf8') : ''
  }
  return { stdout: read('stdout'), stderr: read('stderr') }
}

driverSuite(
  'driver: embedded, sandboxed',
  async (ctx) => {
    const { open, taskDirectory } = bench(ctx)
    let queries = 0
    return {
      coresTotal: 4,
      coresTooMany: 5,
      open,
      taskDirectory,
      output: (submission, taskIndex) =>
        outputOf(submission.tasks.find((one) => one.taskIndex === taskIndex)?.directory ?? ''),
      queriesAsked: () => queries++,
    }
  },
  { outages: false },
)

const t = suite('task sandbox')

t('exposes the paths that the site configures, including below /tmp', async (ctx) => {
  const software = join(ctx.tmp(), 'software')
  mkdirSync(software)
  writeFileSync(join(software, 'version'), '7\n')
  assert.ok(software.startsWith('/tmp/'), 'the test needs its directories below /tmp')
  const rig = bench(ctx, ctx.tmp(), [software])
  const script = `cat ${software}/version; echo >/tmp/own && ls /tmp/own; test -w ${software}`
  const { ended, stdout } = await ran(ctx, rig, script)
  assert.equal([stdout, ended.exitCode], ['7\n/tmp/own\n', 1])
})

t('[ISOLATE-1] a path is shown below software and configured paths, under any name', (ctx) => {
  const [shown, other] = [ctx.tmp(), ctx.tmp()]
  symlinkSync(shown, join(other, 'link'))
  const visible = ['/usr/local/new', `${shown}/a/b`, `${other}/link/new`, `${other}/later/a`]
  const paths = [...visible, `${other}/new`, '/var/backups/new', '/backup/new', '/dev/shm/new']
  assert.equal(
    paths.filter((path) => isShown({ hide: [], show: [shown, `${other}/later`] }, path)),
    visible,
  )
})

t('a backup may be deleted while the mounts are chosen', (ctx) => {
  const backup = ctx.tmp()
  const options = {
    hide: [backup],
    // This is read between the two looks at the hidden paths.
    get show() {
      rmSync(backup, { recursive: true, force: true })
      return []
    },
  }
  assert.equal(hostView(options, {}).covered, [])
})

t('[FAIL-10] an error while the mounts are chosen fails only the start of a task', async (ctx) => {
  let isBroken = false
  const rig = bench(ctx, ctx.tmp(), [], () => {
    if (isBroken) throw new Error('ESTALE: stale file handle')
    return []
  })
  const open = () => rig.open().finally(() => (isBroken = true))
  const { ended, stdout } = await ran(ctx, { ...rig, open }, 'echo ran')
  assert.equal(
    [stdout, ended.isSetupFailure, ended.words],
    ['ESTALE: stale file handle\n', true, 'cannot start the sandbox: ESTALE: stale file handle'],
  )
})

/** Runs a script to completion as one task. */
async function ran(
  ctx: Context,
  { open, taskDirectory }: Bench,
  script: string,
  more: Partial<Submission> = {},
): Promise<{ ended: EndedTask; stdout: string; directory: string }> {
  const driver = await open()
  ctx.after(() => driver.stop())
  const directory = more.tasks?.[0]?.directory ?? taskDirectory()
  const submission: Submission = {
    tag: 'feedfacefeedface',
    jobName: 'sandboxed',
    tasks: [{ taskIndex: 0, directory }],
    command: ['sh', '-c', script],
    environment: {},
    resources: { coresPerTask: 1, memoryBytesPerTask: 2 ** 28, walltimeSeconds: 9_000 },
    ...more,
  }
  assert.accepted(await driver.submit(submission, never))
  const ended = await eventually(async () => {
    const [seen] = await driver.query(never)
    return seen?.status.kind === 'ended' ? seen.status : undefined
  })
  const { stdout, stderr } = outputOf(directory)
  return { ended, stdout: stdout + stderr, directory }
}

t('a task sees its own directory, and nothing of the daemon or of other tasks', async (ctx) => {
  const here = bench(ctx)
  const other = here.taskDirectory()
  writeFileSync(join(other, 'secret'), 'not for others')
  mkdirSync(here.state, { recursive: true })
  writeFileSync(join(here.state, 'key'), 'not for tasks')
  const { stdout, ended } = await ran(
    ctx,
    here,
    `
    echo mine >mine; cat mine
    ls -A ${JSON.stringify(here.root)}
    cat ${JSON.stringify(join(other, 'secret'))} ${JSON.stringify(join(here.state, 'key'))}
    touch /usr/x /etc/x
    ls -A /home /root | grep -v :; echo tmp >/tmp/${basename(here.root)}.own; ls /tmp; ps ax | wc -l`,
  )
  assert.equal(ended.how, 'exited')
  const lines = stdout.split('\n')
  assert.equal(lines[0], 'mine')
  assert.equal(lines[1], 'task 1')
  assert.equal(stdout.includes('not for'), false)
  assert.match(stdout, '/usr/x')
  assert.ok(
    Number(lines.findLast((line) => /^\s*\d+$/.test(line))) < 10,
    'no other process is visible',
  )
  assert.ok(!existsSync(`/tmp/${basename(here.root)}.own`), 'the task has a private /tmp')
})

t('a task sees its directory at the path from which it was submitted', async (ctx) => {
  const here = bench(ctx)
  const elsewhere = join(here.root, 'no', 'such', 'place')
  const { stdout, directory } = await ran(ctx, here, 'pwd; echo x >result', { seenAt: elsewhere })
  assert.equal(stdout, `${elsewhere}\n`)
  assert.equal(readFileSync(join(directory, 'result'), 'utf8'), 'x\n')
  assert.ok(!existsSync(dirname(elsewhere)), 'the path is not created outside the sandbox')
})

t(
  'a supervisor process is reused for later tasks, and each task sees only its own directory',
  async (ctx) => {
    const here = bench(ctx)
    const driver = await here.open()
    ctx.after(() => driver.stop())
    const tag = 'feedfacefeedface'
    const parent = join(here.root, 'it\'s a "$place"')
    const tasks = Array.from({ length: 12 }, (_, taskIndex) => {
      const directory = join(parent, `task ${taskIndex}`)
      mkdirSync(directory, { recursive: true })
      return { taskIndex, directory }
    })
    assert.accepted(
      await driver.submit(
        {
          tag,
          jobName: 'x',
          tasks,
          environment: { COLOUR: 'deep blue' },
          command: [
            'sh',
            '-c',
            'echo "$GRIDNODE_TASK_ID $COLOUR"; pwd; ls ..; ' +
              '[ ! -e /tmp/mine ] || echo theirs; : >/tmp/mine',
          ],
          resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
        },
        never,
      ),
    )
    await eventually(async () =>
      (await driver.query(never)).every(({ status }) => status.kind === 'ended'),
    )
    for (const { taskIndex, directory } of tasks) {
      const wanted = `${taskIndex} deep blue\n${directory}\ntask ${taskIndex}\n`
      assert.equal(outputOf(directory), { stdout: wanted, stderr: '' })
    }
    const supervisors = tasks.map(
      ({ taskIndex }) =>
        readFileSync(join(here.state, 'records', `${tag}.${taskIndex}.start`), 'utf8').split(
          ' ',
        )[1],
    )
    assert.equal(new Set(supervisors).size, 4)
  },
)

t(
  'the task directory is mounted at the submission path, whether or not that path exists',
  async (ctx) => {
    for (const seenAt of ['/opt', '/no-such-place/of/ours', '/srv/gridnode-test/w', '/var/tmp/w']) {
      const { stdout } = await ran(ctx, bench(ctx), 'pwd; ls', { seenAt })
      assert.equal(stdout, `${seenAt}\n`)
    }
  },
)

t('rejects a task whose directory would cover a system directory', async (ctx) => {
  const here = bench(ctx)
  const driver = await here.open()
  ctx.after(() => driver.stop())
  for (const seenAt of ['/', '/etc', '/usr/local/x', '/etc/../usr', '/proc']) {
    const outcome = await driver.submit(
      {
        tag: 'feedfacefeedface',
        jobName: 'x',
        command: ['true'],
        environment: {},
        seenAt,
        tasks: [{ taskIndex: 0, directory: here.taskDirectory() }],
        resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
      },
      never,
    )
    assert.refused(outcome, 'refused')
  }
})

t('a cancelled task has time to clean up, and leaves no process', async (ctx) => {
  const here = bench(ctx)
  const driver = await here.open()
  ctx.after(() => driver.stop())
  const directory = here.taskDirectory()
  const tag = 'feedfacefeedface'
  const script =
    'trap "echo saved; exit 3" TERM; setsid sleep 4321 & echo up; ' + 'while :; do sleep 0.05; done'
  assert.accepted(
    await driver.submit(
      {
        tag,
        jobName: 'x',
        tasks: [{ taskIndex: 0, directory }],
        command: ['bash', '-c', script],
        environment: {},
        resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
      },
      never,
    ),
  )
  await eventually(() => outputOf(directory).stdout === 'up\n')
  await driver.cancel(tag, 'all', never)
  await eventually(async () => (await driver.query(never))[0]?.status.kind === 'ended')
  assert.equal(outputOf(directory).stdout, 'up\nsaved\n')
  await eventually(() => spawnSync('pgrep', ['-f', 'sleep 4321']).status !== 0)
})

/** Creates the directory as the daemon does: owned by the account, with a /tmp for the task. */
function ownedDirectory({ taskDirectory }: Bench): string {
  const directory = taskDirectory()
  mkdirSync(join(directory, temporaryName), { recursive: true })
  for (const path of ['', '.gridnode', temporaryName]) {
    chownSync(join(directory, path), nobody.uid, nobody.gid)
  }
  return directory
}

function requireRoot(ctx: Context): void {
  if (process.getuid?.() !== 0) ctx.skip('needs root')
}

t("the sandbox's wrappers print nothing about the signal that killed a task", async (ctx) => {
  const { ended, stdout } = await ran(ctx, bench(ctx), 'echo mine; kill -s KILL $$')
  assert.equal([ended.how, ended.exitCode, stdout], ['exited', 137, 'mine\n'])
})

t('a task runs under its account, and cannot regain privileges', async (ctx) => {
  requireRoot(ctx)
  const here = bench(ctx)
  const directory = ownedDirectory(here)
  const { stdout } = await ran(
    ctx,
    here,
    'id -u; id -G; grep -E "CapEff|NoNewPrivs" ' +
      '/proc/self/status; echo x >out; echo t >/tmp/t && echo $HOME',
    {
      account: nobody,
      tasks: [{ taskIndex: 0, directory }],
    },
  )
  assert.equal(stdout, '65534\n65534\nCapEff:\t0000000000000000\nNoNewPrivs:\t1\n/tmp\n')
  assert.equal(statSync(join(directory, 'out')).uid, nobody.uid)
  assert.equal(statSync(join(directory, '.gridnode/stdout')).uid, nobody.uid)
})

t('a task runs below a directory that its account can traverse but not list', async (ctx) => {
  requireRoot(ctx)
  // Not in /tmp, which the sandbox replaces with a new one.
  const root = mkdtempSync('/var/lib/gridnode-test-')
  ctx.after(() => rmSync(root, { recursive: true }))
  chmodSync(root, 0o711)
  const here = bench(ctx, root)
  const directory = ownedDirectory(here)
  const { stdout } = await ran(ctx, here, 'pwd; echo x >out', {
    account: nobody,
    tasks: [{ taskIndex: 0, directory }],
  })
  assert.equal(stdout, `${directory}\n`)
  assert.ok(existsSync(join(directory, 'out')))
})

/**
 * Creates decoys on the PATH, named like the sandbox's own programs, that leave a marker if they
 * run.
 */
function lures(here: Bench, directory: string): { readonly mark: string; readonly PATH: string } {
  const mark = join(here.root, 'escaped')
  for (const name of ['timeout', 'env', 'bwrap', 'setpriv', 'nsenter', 'sh', 'cd', 'script']) {
    const text = `#!/bin/sh\necho ${name} $(/usr/bin/id -u) >>"${mark}"\n`
    writeFileSync(join(directory, name), text, { mode: 0o755 })
  }
  return { mark, PATH: `.:${directory}:${process.env['PATH']}` }
}

for (const account of [undefined, nobody]) {
  const whose = account ? 'another account' : 'no other account'
  t(
    `a job's variables do not affect the wrapper programs that start its command, with ${whose}`,
    async (ctx) => {
      if (account) requireRoot(ctx)
      const here = bench(ctx)
      const directory = account ? ownedDirectory(here) : here.taskDirectory()
      const { mark, PATH } = lures(here, directory)
      const environment = {
        PATH,
        LD_PRELOAD: './no-such.so',
        HOME: '/elsewhere',
        ODD: `a 'b' "$c" \\\n\`d\``,
        IFS: 'x',
        n: '7',
      }
      const driver = await here.open()
      ctx.after(() => driver.stop())
      const tag = 'feedfacefeedface'
      assert.accepted(
        await driver.submit(
          {
            tag,
            jobName: 'x',
            environment,
            tasks: [{ taskIndex: 0, directory }],
            command: [
              '/bin/sh',
              '-c',
              'unset LD_PRELOAD; echo "$PATH|$HOME|$ODD|$n"; ' +
                '/usr/bin/env | /bin/grep -c CARRIED; while [ ! -e go ]; do /bin/sleep 0.05; done',
            ],
            resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
            ...(account && { account }),
          },
          never,
        ),
      )
      const wanted = `${PATH}|/tmp|${environment.ODD}|7\n0\n`
      await eventually(() => outputOf(directory).stdout === wanted)
      const entered = assert.accepted(await driver.enter(tag, 0, never))
      const [first = '', ...args] = entered.prefix
      const inside = spawnSync(
        first,
        [
          ...args,
          '/bin/sh',
          '-c',
          'unset LD_PRELOAD; ' +
            'echo "$PATH|$HOME|$ODD|$n"; /usr/bin/id -u; /bin/grep CapEff /proc/self/status; >go',
        ],
        {
          env: { ...entered.environment },
          cwd: entered.cwd,
          encoding: 'utf8',
        },
      )
      assert.equal(existsSync(mark) ? readFileSync(mark, 'utf8') : '', '')
      const uid = account?.uid ?? process.getuid?.()
      assert.equal(inside.stdout, `${wanted.slice(0, -2)}${uid}\nCapEff:\t0000000000000000\n`)
      await eventually(async () => (await driver.query(never))[0]?.status.kind === 'ended')
      assert.equal(existsSync(mark), false)
    },
  )
}

t("the privileged programs that enter a task's sandbox load no libraries from it", async (ctx) => {
  if (!lstatSync('/lib').isSymbolicLink()) ctx.skip('a task cannot replace /lib here')
  const here = bench(ctx)
  const directory = here.taskDirectory()
  const driver = await here.open()
  ctx.after(() => driver.stop())
  // The shell still works afterward, but nsenter and setpriv would load these empty libraries.
  const script = `libc=$(ldd /bin/sh | grep -o '/lib[^ ]*/libc[.]so[.]6') && own=/tmp\${libc%/*}
    mkdir -p "$own" && find /usr/lib/ld-* -exec ln -s {} /tmp/lib \\; 2>/dev/null
    ln -s "/usr$libc" "/usr\${libc%/*}"/ld-* "$own"
    touch "$own/libcap-ng.so.0" "$own/libselinux.so.1"
    ln -sfn /tmp/lib /lib && echo replaced
    while [ ! -e go ]; do sleep 0.05; done`
  const tag = 'feedfacefeedface'
  const submission = {
    tag,
    jobName: 'x',
    environment: {},
    tasks: [{ taskIndex: 0, directory }],
    command: ['/bin/sh', '-c', script],
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
    // The root of any other sandbox is read-only.
    seenAt: '/not/here',
  }
  assert.accepted(await driver.submit(submission, never))
  await eventually(() => outputOf(directory).stdout === 'replaced\n')
  const { prefix, environment, cwd } = assert.accepted(await driver.enter(tag, 0, never))
  const report = `readlink /lib; while read -r name value; do
    case $name in CapPrm: | NoNewPrivs:) echo "$value" ;; esac
  done </proc/self/status`
  const options = { env: environment, cwd, encoding: 'utf8' } as const
  const { stdout, stderr } = spawnSync(
    prefix[0]!,
    [...prefix.slice(1), 'sh', '-c', report],
    options,
  )
  writeFileSync(join(directory, 'go'), '')
  await eventually(async () => (await driver.query(never))[0]?.status.kind === 'ended')
  assert.equal([stderr, stdout], ['', '/tmp/lib\n0000000000000000\n1\n'])
})

t('a link among the inputs cannot redirect the mount point of a data set', async (ctx) => {
  const here = bench(ctx)
  const [directory, data, victim] = [here.taskDirectory(), ctx.tmp(), ctx.tmp()]
  mkdirSync(join(data, 'sets/one'), { recursive: true })
  // While it mounts, bubblewrap has the host's file systems at /oldroot, and they are writable.
  symlinkSync(`/oldroot${victim}`, join(directory, 'sets'))
  const driver = await here.open()
  ctx.after(() => driver.stop())
  const submission = {
    tag: 'feedfacefeedface',
    jobName: 'x',
    environment: {},
    tasks: [{ taskIndex: 0, directory }],
    command: ['true'],
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
    seenAt: data,
    readOnly: [join(data, 'sets/one')],
  }
  const { words } = assert.refused(await driver.submit(submission, never), 'refused')
  assert.match(words, /is a symbolic link/)
  const { stdout } = await ran(ctx, bench(ctx), 'ls sets', {
    seenAt: data,
    readOnly: submission.readOnly,
  })
  assert.equal([stdout, readdirSync(victim)], ['one\n', []])
})

t("a task that runs as root cannot see the sockets of root's services", async (ctx) => {
  requireRoot(ctx)
  const here = bench(ctx)
  const path = `/run/gridnode-test-${process.pid}`
  const server = createServer().listen(path)
  ctx.after(() => void server.close())
  await eventually(() => existsSync(path))
  const look = `[ -e ${path} ] && echo there || echo hidden; [ -d /run ] && echo run`
  assert.equal((await ran(ctx, here, look)).stdout, 'hidden\nrun\n')
})

t(
  'a task cannot overwrite a root-owned file through a symbolic link in place of its stdout file',
  async (ctx) => {
    requireRoot(ctx)
    const here = bench(ctx)
    const directory = ownedDirectory(here)
    const target = join(here.root, 'of-root')
    writeFileSync(target, 'safe', { mode: 0o600 })
    symlinkSync(target, join(directory, '.gridnode/stdout'))
    const { ended } = await ran(ctx, here, 'echo owned', {
      account: nobody,
      tasks: [{ taskIndex: 0, directory }],
    })
    assert.notEqual(ended.exitCode, 0)
    assert.equal(readFileSync(target, 'utf8'), 'safe')
    rmSync(target)
  },
)
