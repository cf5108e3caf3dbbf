// Tests which peers a recorded task can reach. Each task has its own two networks.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { waitingName } from '../../../node/host/lookups/read-record.ts'
import { approvalName } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { compiled, start, withMounts } from './recorded-task.ts'

const t = suite('the connections of a recorded task')

async function begin(
  ctx: Context,
  script: string,
  options = '1',
  files = {},
  prefix: string[] = [],
) {
  const resolver = 'mount --bind resolv.conf /etc/resolv.conf; mount --bind nss /etc/nsswitch.conf'
  const task = await start(ctx, script, {
    options,
    files: { 'resolv.conf': 'nameserver 10.9.0.2\n', nss: 'hosts: files dns\n', ...files },
    within: [
      ...withMounts(ctx, `${resolver}; mount -t tmpfs none /run`),
      ...'unshare -n /usr/bin/python3'.split(' '),
      join(import.meta.dirname, 'outside-peer.py'),
      ...prefix,
    ],
  })
  const log = `${task.cwd}/../received`
  return {
    ...task,
    received: () => (existsSync(log) ? readFileSync(log, 'utf8') : ''),
    peers: async () =>
      (await task.entries())
        .filter(({ kind }) =>
          /blocked|unanswered|connect|incomplete|killed|traced|faulted/.test(kind),
        )
        .map(({ kind, path }) => `${kind} ${path.replace(task.cwd, '')}`),
  }
}

/** Returns the script's output, what has left the task, and the lines about peers. */
async function outcome(ctx: Context, script: string, options?: string, files?: object) {
  const task = await begin(ctx, script, options, files)
  await task.code
  return [await task.out, task.received(), ...(await task.peers())]
}

const python = (code: string) =>
  `python3 -IS -c 'import os\nfrom _socket import *\nfar = ("10.9.0.2", 80)\ntcp = socket()\nudp = lambda: socket(AF_INET, SOCK_DGRAM)\n${code}'`
const post = python('tcp.connect(far); tcp.send(b"row"); tcp.recv(1)')
const senders = [
  post,
  python('tcp.sendto(b"row", MSG_FASTOPEN, far); tcp.recv(1)'),
  python('s = socket(AF_INET6); s.connect(("::ffff:10.9.0.2", 80)); s.send(b"row"); s.recv(1)'),
  ...[
    's.sendto(b"row", far)',
    's.sendmsg([b"row"], [], 0, far)',
    's.connect(far); s.send(b"row")',
    's.connect(far); os.write(s.fileno(), b"row")',
    's.connect(far); os.writev(os.dup(s.fileno()), [b"row"])',
    'socket(fileno=os.dup(s.fileno())).sendmsg([b"row"], [], 0, far)',
    'all = [udp() for _ in range(9)]; s = all[8]; s.sendmsg([b"row"], [], 0, far)',
  ].map((code) => python(`s = udp(); ${code}; s.recv(1)`)),
]

t('[OUTSIDE-1] [OUTSIDE-2] a task stops before anything reaches an outside peer', async (ctx) => {
  for (const script of [...senders, 'echo row >/dev/udp/10.9.0.2/80'])
    assert.equal(
      await outcome(ctx, `${script}; echo continued`),
      ['', '', 'blocked /10.9.0.2:80'],
      script,
    )
})

t('[OUTSIDE-3] with the network, each is sent once', async (ctx) => {
  for (const script of senders)
    assert.equal(
      await outcome(ctx, script, '1,open'),
      ['', 'row\n', 'connected /10.9.0.2:80'],
      script,
    )
})

t('[OUTSIDE-3] in a job that needs no network, each just fails', async (ctx) => {
  const script = senders.map((one) => `${one} 2>&1 | grep -c unreachable`).join('\n')
  assert.equal(await outcome(ctx, script, '1,offline'), ['1\n'.repeat(senders.length), ''])
})

t(
  '[OUTSIDE-1] a query for a name stops the task, unless the name is one of its nodes',
  async (ctx) => {
    const files = { '.gridnode/hosts': 'n1 2\nN2.cluster 2\n' }
    const script = 'getent ahosts n2; echo own; getent ahosts data.example; echo continued'
    const [out, received, ...peers] = await outcome(ctx, script, '1', files)
    assert.equal([out, peers], ['own\n', ['blocked /data.example']])
    assert.match(received!, /^(query\n){1,2}$/)
  },
)

t(
  '[OUTSIDE-1] a task may learn its address, but not miss a peer for lack of a route',
  async (ctx) => {
    const learns = (peer: string) =>
      python(`s = udp(); s.connect(${peer}); print(s.getsockname()[0])`)
    assert.equal(await outcome(ctx, learns('far')), ['10.9.0.1\n', ''])
    assert.equal(await outcome(ctx, learns('("10.8.0.1", 53)')), ['127.0.0.1\n', ''])
    const sends = python('s = udp(); s.connect(("10.8.0.1", 53)); s.send(b"1")')
    assert.equal(await outcome(ctx, sends), ['', '', 'blocked /10.8.0.1:53'])
  },
)

t("[OUTSIDE-1] a task reaches its own sockets, and not its node's other ones", async (ctx) => {
  const script =
    python(`for family, address in (AF_INET, ("10.9.0.1", 0)), (AF_INET6, ("::1", 0)), (AF_UNIX, ""):
  s = socket(family); s.bind(address); s.listen(); print(socket(family).connect_ex(s.getsockname()))
s = udp(); s.bind(("127.0.0.1", 0)); udp().sendmsg([b"own"], [], 0, s.getsockname()); print(s.recv(3))
for host in "127.0.0.1", "10.9.0.1": print(socket().connect_ex((host, 8170)))
print(socket(AF_UNIX).connect_ex(b"\\0service"))`)
  assert.equal(await outcome(ctx, script, '1,open'), [
    "0\n0\n0\nb'own'\n111\n111\n111\n",
    '',
    'unanswered /127.0.0.1:8170',
    'unanswered /10.9.0.1:8170',
    'unanswered /@service',
  ])
})

t('[OUTSIDE-1] a task reaches a step on another node, and only its sockets', async (ctx) => {
  const listener = python(
    'tcp.bind(("", 81)); tcp.listen(); open("ready", "w"); os.read(tcp._accept()[0], 1)',
  )
  const node = `PATH=$PATH:/usr/sbin; hostname n2; ip link add own type veth peer name n2 netns $PPID
    ip address add 10.7.0.2/24 dev own; ip link set own up
    nsenter -t $PPID -n sh -c 'ip address add 10.7.0.1/24 dev n2; ip link set n2 up'
    until [ -e started ]; do sleep 0.05; done; sh .gridnode/record --step /bin/sh listener`
  const script = `touch started; until [ -e ready ]; do sleep 0.05; done
    ${python('for port in 22, 81: print(socket().connect_ex(("10.7.0.2", port)))')}`
  const task = await begin(ctx, script, '1', { node, listener }, [
    'sh',
    '-c',
    'unshare -nu sh -e node & "$@"; wait',
    'sh',
  ])
  assert.equal(
    [await task.out, await task.peers()],
    ['111\n0\n', ['unanswered /10.7.0.2:22']],
    await task.err,
  )
})

t("[OUTSIDE-1] a command of the host's scheduler reaches its daemons", async (ctx) => {
  const script = `([ -e .gridnode/lookups-scheduler ]; ${post}; echo sent); ${post}`
  assert.equal(await outcome(ctx, script), ['sent\n', 'row\n', 'blocked /10.9.0.2:80'])
})

t('[OUTSIDE-4] a gated task waits before its first connection', async (ctx) => {
  const task = await begin(ctx, post, '1,gated')
  await eventually(async () => (await task.peers()).includes('connecting /10.9.0.2:80'))
  await eventually(() => existsSync(`${task.cwd}/.gridnode/${waitingName}`))
  assert.equal(task.received(), '')
  writeFileSync(`${task.cwd}/.gridnode/${approvalName}`, '')
  assert.equal(
    [await task.code, task.received(), (await task.peers()).at(-1)],
    [0, 'row\n', 'connected /10.9.0.2:80'],
  )
})

t('[OUTSIDE-4] a run is invalid if a program has given up that wait', async (ctx) => {
  const script = `${post.replace('python3', 'exec python3')} &
    until [ -e .gridnode/${waitingName} ]; do sleep 0.05; done; kill $!; wait`
  assert.equal(await outcome(ctx, script, '1,gated'), [
    '',
    '',
    'connecting /10.9.0.2:80',
    'faulted /110/10.9.0.2:80',
  ])
})

t('[OUTSIDE-1] the query comes first, whichever services the host has for names', async (ctx) => {
  const script =
    'getent ahosts localhost | grep -c STREAM; id -un; getent ahosts data.example; echo continued'
  for (const hosts of [
    'files',
    'files resolve [!UNAVAIL=return] dns',
    'sss',
    'files [NOTFOUND=return] dns',
  ]) {
    const nss = `# hosts: dns\npasswd: files\n hosts:\t${hosts}\ngroup: files\n`
    const [out, ...rest] = await outcome(ctx, script, '1', { nss })
    assert.match(out!, /^[12]\nroot\n$/)
    assert.equal(rest, ['', 'blocked /data.example'], hosts)
  }
})

t('[OUTSIDE-1] nscd answers for users, but not for hosts', async (ctx) => {
  if (!existsSync('/usr/sbin/nscd')) ctx.skip('needs nscd')
  const nscd = `mkdir /run/nscd; mount -t tmpfs none /var/cache; mkdir /var/cache/nscd
    unshare -m sh -c 'mount --bind passwd /etc/passwd; exec /usr/sbin/nscd -F -f caches' & server=$!
    until getent passwd ada >/dev/null; do sleep 0.05; done
    "$@"; kill $server; wait`
  const files = {
    passwd: 'ada:x:4711:4711::/:/bin/sh\n',
    caches: ['passwd', 'hosts']
      .map((one) => `enable-cache ${one} yes\nshared ${one} yes\n`)
      .join(''),
  }
  for (const lookup of ['ahosts', 'hosts']) {
    const script = `id -u ada; getent ${lookup} data.example; echo continued`
    const task = await begin(ctx, script, '1', files, ['sh', '-c', nscd, 'sh'])
    await task.code
    assert.equal(
      [await task.out, task.received(), await task.peers()],
      ['4711\n', '', ['blocked /data.example']],
      await task.err,
    )
  }
})

const escapes = {
  ring: compiled(
    `struct io_uring_params params = {0}; int ring = syscall(SYS_io_uring_setup, 8, &params);
    return mmap(0, 4096, PROT_WRITE, MAP_SHARED, ring, IORING_OFF_SQES) == MAP_FAILED;`,
    'linux/io_uring sys/mman sys/syscall unistd',
  ),
  '32-bit program': 'void _start() { __asm__("mov $1, %eax; mov $0, %ebx; int $0x80"); }',
}
for (const [name, source] of Object.entries(escapes)) {
  t(`[HOST-8] a ${name} stops its task, or counts as a connection`, async (ctx) => {
    const program = join(ctx.tmp(), 'program')
    const flags = name === 'ring' ? [] : ['-m32', '-nostdlib', '-static']
    spawnSync('cc', [...flags, '-xc', '-o', program, '-'], { input: source })
    if (spawnSync(program).status !== 0) ctx.skip(`needs a kernel that allows a ${name}`)
    const sorted = async (options: string) =>
      (await outcome(ctx, `${program} && echo continued`, options)).toSorted()
    for (const options of ['1', '1,offline', '1,gated'])
      assert.equal(await sorted(options), ['', '', 'incomplete /', `traced ${program}`])
    assert.equal(await sorted('1,open'), [
      '',
      'connected /an unknown address',
      'continued\n',
      'incomplete /',
    ])
  })
}

t('[MISS-12] the address of sendmsg can be a path', async (ctx) => {
  const task = await begin(ctx, python('socket(AF_UNIX, SOCK_DGRAM).sendmsg([b""], [], 0, "s")'))
  await task.code
  assert.equal(await task.lines(/missing/), ['missing /job/s'])
})

t("[OUTSIDE-2] a datagram socket does not slow the process's other descriptors", async (ctx) => {
  const source = compiled(
    `int pair[2]; char byte; struct rusage usage;
    struct msghdr message = {.msg_iov = &(struct iovec){&byte, 1}, .msg_iovlen = 1};
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    close(socket(AF_INET, SOCK_DGRAM, 0));
    int null = open("/dev/null", O_WRONLY);
    for (int round = 0; round < 5000; round++) sendmsg(pair[0], &message, 0), read(pair[1], &byte, 1), write(null, "", 1);
    getrusage(RUSAGE_SELF, &usage);
    printf("%d", usage.ru_nvcsw < 1000);`,
    'fcntl stdio sys/resource sys/socket unistd',
  )
  assert.equal(await outcome(ctx, 'cc main.c && ./a.out', '1', { 'main.c': source }), ['1', ''])
})

t("[OUTSIDE-1] Python's multiprocessing works", async (ctx) => {
  const program = `import multiprocessing as m, multiprocessing.managers
if __name__ == "__main__":
    print(m.get_context("forkserver").Pool(2).map(abs, [-1]))
    for address in None, ("", 0):
        with m.managers.SyncManager(address) as manager: print(manager.list([2]))`
  assert.equal(await outcome(ctx, 'python3 main.py', '1', { 'main.py': program }), [
    '[1]\n[2]\n[2]\n',
    '',
  ])
})

t('[OUTSIDE-1] the ranks of MPI reach each other', async (ctx) => {
  if (spawnSync('mpicc', ['--version']).error) ctx.skip('needs Open MPI')
  const source = compiled(
    `int one = 1, sum; MPI_Init(0, 0); MPI_Allreduce(&one, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
    printf("%d\\n", sum); MPI_Finalize();`,
    'mpi stdio',
  )
  const mpirun = 'HOME=$PWD mpirun --allow-run-as-root --oversubscribe -np 2'
  const script = `mpicc main.c; ${mpirun} ./a.out; ${mpirun} --mca btl tcp,self --mca pml ob1 ./a.out`
  const all = await outcome(ctx, script, '1', { 'main.c': source })
  assert.equal(
    all.filter((one) => !one.startsWith('unanswered')),
    ['2\n2\n2\n2\n', ''],
  )
})
