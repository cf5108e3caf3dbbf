// Tests what the record has for each class of system calls, for a host's errors, and for signals.

import { spawnSync } from 'node:child_process'
import { accessSync, constants, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isComplete, type Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { compiled, named, run, start, withMounts } from './recorded-task.ts'

const t = suite('the classes of system calls')

type Started = Awaited<ReturnType<typeof start>>

async function pathsOf({ entries }: Started, wanted: Lookup['kind']): Promise<string[]> {
  return (await entries()).flatMap(({ kind, path }) => (kind === wanted ? path : []))
}

const runC = (ctx: Context, body: string, headers: string) =>
  run(ctx, 'cc main.c && ./a.out', { files: { 'main.c': compiled(body, headers) } })

/** Compares the lines of Python code in a directory with the files `a` and `d/b`. */
async function assertLines(ctx: Context, cases: Record<string, string>): Promise<void> {
  for (const [code, expected] of Object.entries(cases)) {
    const imports = 'from posix import *\nfrom _socket import *\nunix = socket(AF_UNIX, SOCK_DGRAM)'
    const script = `python3 -IS -c '${imports}\ntry: ${code}\nexcept OSError: pass'`
    const { lines } = await run(ctx, script, { files: named('a d/b') })
    assert.equal([code, (await lines()).join(', ').replaceAll('/job/', '')], [code, expected])
  }
}

t('[MISS-12] local and free calls do not stop the task', async (ctx) => {
  const { out } = await runC(
    ctx,
    `int pair[2], fd = open("main.c", O_RDONLY); char byte; struct stat status; struct rusage usage;
    struct msghdr message = {.msg_iov = &(struct iovec){&byte, 1}, .msg_iovlen = 1};
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    for (int round = 0; round < 5000; round++) {
      pread(fd, &byte, 1, 0); fstat(fd, &status); fcntl(fd, F_GETFL); close(dup(fd));
      send(pair[0], &byte, 1, 0); recv(pair[1], &byte, 1, 0); sendmsg(pair[0], &message, 0); read(pair[1], &byte, 1);
      munmap(mmap(0, 1, PROT_READ, MAP_PRIVATE, fd, 0), 1); kill(getpid(), 0); prctl(PR_GET_DUMPABLE); getuid();
    }
    getrusage(RUSAGE_SELF, &usage);
    printf("%ld", usage.ru_nvcsw);`,
    'fcntl signal stdio sys/mman sys/prctl sys/resource sys/socket sys/stat unistd',
  )
  assert.ok(Number(await out) < 1_000, await out)
})

t('[MISS-12] the record has a foreign or unknown call only if it succeeds', async (ctx) => {
  const task = await runC(
    ctx,
    `syscall(SYS_swapoff, ""); syscall(1000);
    printf("%d", syscall(SYS_add_key, "user", "name", "x", 1, KEY_SPEC_THREAD_KEYRING) > 0);`,
    'linux/keyctl stdio sys/syscall unistd',
  )
  if ((await task.out) !== '1') ctx.skip('needs keyrings')
  assert.equal(
    [await pathsOf(task, 'foreign'), isComplete(await task.entries())],
    [['/add_key'], true],
  )
})

t('[MISS-12] a Unix socket is a path', (ctx) =>
  assertLines(ctx, {
    'unix.connect("s")': 'missing s',
    'unix.sendto(b"", "d/s")': 'missing d/s',
    'unix.bind("s"); unix.connect("s")': 'claimed s, written s',
    'unix.bind("a")': 'examined a',
    'unix.bind(""); unix.connect(unix.getsockname())': '',
  }),
)

t('[MISS-1] the record has a directory that the task has examined but not created', (ctx) =>
  assertLines(ctx, {
    'stat("d")': 'examined d',
    'access("d", F_OK)': 'examined d',
    'mkdir("n"); stat("n"); stat("."); stat(".."); stat("/")': 'created n',
  }),
)

t('[HOST-12] each way to use an attribute is recorded', (ctx) => {
  const acl = (entries: string) =>
    `setxattr("a", "system.posix_acl_access", bytes.fromhex("02000000 ${entries.replaceAll(/\w+/g, '$&00040000000000')}"))`
  return assertLines(ctx, {
    'getxattr("a", "user.sum", follow_symlinks=False)': 'attribute a, examined a',
    'listxattr("a", follow_symlinks=False)': 'attribute a/user., examined a',
    'getxattr(open("a", O_RDONLY), "user.sum")': 'opened a, attribute a',
    'listxattr(open("a", O_RDONLY))': 'opened a, attribute a/user.',
    'setxattr(open("a", O_RDONLY), "user.sum", b"")': 'opened a, attribute a',
    'getxattr("a", "security.selinux", follow_symlinks=False)': 'examined a',
    'fchown(open("a", O_RDONLY), -1, 1234)': 'opened a, attribute a',
    'fchmod(open("a", O_RDONLY), 0o4755)': 'opened a, attribute a',
    'mkdir("n", 0o1777)': 'attribute n, created n',
    [acl('01 04 20')]: 'examined a',
    [acl('01 02 04 10 20')]: 'attribute a, examined a',
  })
})

t('[HOST-8] any ring works, and leaves the record incomplete once it is mapped', async (ctx) => {
  const setup = `struct io_uring_params params = {0}; epoll_create1(0);
    int ring = syscall(SYS_io_uring_setup, 256, &params); printf("%d", ring >= 0);`
  const map = 'mmap(0, 4096, PROT_WRITE, MAP_SHARED, ring, IORING_OFF_SQES);'
  const headers = 'linux/io_uring stdio sys/epoll sys/mman sys/syscall unistd'
  for (const code of [setup, setup + map]) {
    const { out, cwd, entries } = await runC(ctx, code, headers)
    const plain = spawnSync(`${cwd}/a.out`).stdout.toString()
    assert.equal([await out, isComplete(await entries())], [plain, code === setup || plain === '0'])
  }
})

t('[HOST-8] Node.js has a complete record', async (ctx) => {
  const { cwd, entries } = await run(
    ctx,
    `${process.execPath} -e 'fs.promises.writeFile("made", "a")'`,
  )
  assert.equal([isComplete(await entries()), readFileSync(`${cwd}/made`, 'utf8')], [true, 'a'])
})

t('[HOST-19] the record has the errors that describe the host', async (ctx) => {
  try {
    accessSync('/dev/fuse', constants.W_OK)
  } catch {
    ctx.skip('needs FUSE')
  }
  const faulty = ['python3', join(import.meta.dirname, 'faulty-files.py'), 'nfs']
  const task = await run(
    ctx,
    'cat nfs/broken nfs/none; mkdir nfs/new; flock 3 3<nfs/file; flock a flock -n a true; rmdir a; true',
    { files: named('a'), within: [...withMounts(ctx, 'mkdir nfs'), ...faulty] },
  )
  assert.equal(
    (await pathsOf(task, 'faulted')).map((path) => path.replace(task.cwd, '')),
    ['/5/nfs/broken', '/116/nfs/new', '/37/nfs/file'],
  )
})

/** Sends a signal to a child of the task, and returns the deaths in the record. */
async function afterSignal(ctx: Context, signal: string, { first = ':', isForAll = false } = {}) {
  const sleeper = `sh -c 'echo $$ >next; mv next pid; exec sleep 600'`
  const task = await start(ctx, `trap : TERM; ${first}; ${sleeper}; read -r; true`)
  await eventually(() => existsSync(`${task.cwd}/pid`))
  const pid = Number(readFileSync(`${task.cwd}/pid`, 'utf8'))
  await eventually(() => readFileSync(`/proc/${pid}/comm`, 'utf8') === 'sleep\n')
  process.kill(pid, signal)
  await eventually(() => !existsSync(`/proc/${pid}`))
  if (isForAll) process.kill(task.child.pid!, signal)
  else task.child.stdin.end()
  task.child.stdin.destroy()
  await task.code
  return pathsOf(task, 'killed')
}

t('[HOST-20] the record has a process that another has killed', async (ctx) => {
  assert.equal(await afterSignal(ctx, 'SIGKILL'), ['/9/sleep'])
  assert.equal(await afterSignal(ctx, 'SIGTERM'), ['/15/sleep'])
  assert.equal(await afterSignal(ctx, 'SIGKILL', { first: 'sleep 600 & kill -9 $!' }), ['/9/sleep'])
  const limited = await run(ctx, 'ulimit -c 0; prlimit --fsize=1 head -c 9 /dev/zero >large; true')
  assert.equal(await pathsOf(limited, 'killed'), ['/25/head'])
})

t('[HOST-20] a signal for the whole task, or from the task itself, does not count', async (ctx) => {
  for (const signal of ['SIGKILL', 'SIGTERM'])
    assert.equal(await afterSignal(ctx, signal, { isForAll: true }), [], signal)
  const task = await run(
    ctx,
    `ulimit -c 0; yes | head -1; sh -c 'kill -SEGV $$'; perl -e 'alarm 1; unpack "p", pack "Q", 8'
    sleep 600 & kill -9 $!; sleep 600 & /bin/kill $!; wait
    timeout -s KILL 0.2 sh -c 'sleep 600; :'; timeout 0.2 sleep 600
    timeout -s KILL 0.5 python3 -c 'import threading, time; threading.Thread(target=time.sleep, args=[600]).start()'
    python3 -c 'import os, signal; signal.pidfd_send_signal(os.pidfd_open(os.getpid()), 9)'
    unshare -rpf sh -c 'sleep 600 & sleep 0.2'; true`,
  )
  assert.equal(await pathsOf(task, 'killed'), [])
})

t(
  "[HOST-20] a step's command counts only if the node has killed a process for memory",
  async (ctx) => {
    for (const kills of [0, 1]) {
      // The task is untraced here, as on the other nodes of a step.
      const step = `echo $$ >next; mv next pid; read -r`
      const task = await start(ctx, 'true', {
        files: { vmstat: 'a 1\noom_kill 0\n' },
        within: [
          ...withMounts(ctx, 'mount --bind vmstat /proc/vmstat'),
          'sh',
          '-c',
          `"$@"; sh .gridnode/record --step /bin/bash -c '${step}'`,
          'sh',
        ],
      })
      await eventually(() => existsSync(`${task.cwd}/pid`))
      writeFileSync(`${task.cwd}/vmstat`, `a 1\noom_kill ${kills}\n`)
      process.kill(Number(readFileSync(`${task.cwd}/pid`, 'utf8')), 'SIGKILL')
      await task.code
      assert.equal(await pathsOf(task, 'killed'), kills ? ['/9/bash'] : [])
    }
  },
)
