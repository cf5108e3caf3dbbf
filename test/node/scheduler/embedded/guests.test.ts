// Tests what a guest of the embedded executor can reach, under a daemon with and without root. The
// host is a set of namespaces with mock files and services (guest-host.ts), and has no route out.

import { execFile } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { assert, suite, type Context } from '../../../harness.ts'
import { withReadableCheckout } from '../../../readable-tree.ts'
import type { GuestTask, HostPlan, HostReport } from './guest-host.ts'

const t = suite('guests of the embedded executor')

/** Arguments: a temporary directory, the daemon's user ID, more shell code, and the command. */
const machine = `set -e; layers=$1 uid=$2 more=$3; shift 3
PATH=$PATH:/usr/sbin:/sbin; umask 022
ip link set lo up; ip address add 198.51.100.7/32 dev lo; ip address add 169.254.7.7/32 dev lo
echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start
hostname node7
for path in "$layers" /run /srv /dev/net; do mount -t tmpfs -o mode=755 none "$path"; done
mknod -m 666 /dev/net/tun c 10 200; mknod -m 666 /dev/net/device c 1 5
mkdir "$layers/upper" "$layers/work"
mount -t overlay -o "lowerdir=/etc,upperdir=$layers/upper,workdir=$layers/work" none /etc
mkdir -p /run/user/mock /run/service /run/resolve /srv/colleague /srv/apps
mount -t tmpfs -o mode=755 none /srv/apps
echo 'nameserver 127.0.0.53' >/run/resolve/stub.conf; ln -sf /run/resolve/stub.conf /etc/resolv.conf
printf '127.0.0.1 localhost\\n198.51.100.9 node7.example node7\\n' >/etc/hosts
echo 'hosts: files dns' >/etc/nsswitch.conf
echo "daemon-account:x:$uid:$uid::/:/bin/sh" >>/etc/passwd
echo login >/run/user/mock/auth.json; echo secret >/etc/mock.key
echo notes >/srv/colleague/notes; echo tool >/srv/apps/tool; ln -s apps /srv/current
chmod 600 /run/user/mock/auth.json /etc/mock.key
chown -R "$uid" /run/user/mock /run/service /etc/mock.key
eval "$more"
# As under systemd, an unmount in a copy of this namespace would reach it.
mount --make-rshared /
exec setpriv --reuid="$uid" --regid="$uid" --clear-groups "$@"`

async function onHost(
  ctx: Context,
  uid: number,
  { show = [], tasks, setup = '' }: { show?: string[]; tasks: GuestTask[]; setup?: string },
): Promise<HostReport> {
  if (process.getuid?.() !== 0 && process.env['CI'] === undefined) ctx.skip('needs root')
  const top = ctx.tmp()
  const [root, layers, path] = [join(top, 'own'), join(top, 'layers'), join(top, 'plan.json')]
  for (const one of [root, layers]) mkdirSync(one)
  writeFileSync(path, JSON.stringify({ root, show, tasks } satisfies HostPlan))
  for (const one of [top, path]) chmodSync(one, 0o755)
  chownSync(root, uid, uid)
  const setUp = [
    'unshare',
    '--net',
    '--uts',
    'sh',
    '-c',
    machine,
    'machine',
    layers,
    String(uid),
    setup,
  ]
  const host = [process.execPath, join(import.meta.dirname, 'guest-host.ts'), path]
  const [program = '', ...args] = [...withReadableCheckout(ctx), ...setUp, ...host]
  const running = promisify(execFile)(program, args)
  ctx.after(() => void running.child.kill('SIGKILL'))
  return JSON.parse((await running).stdout) as HostReport
}

const python = (code: string): string => `python3 -IS - <<'END'\nfrom socket import *\n${code}\nEND`

/** Prints the name of each service that answers. 192.0.0.2 and .3 are the guest's gateways. */
const callServices = python(`
hosts = "127.0.0.1", "0.0.0.0", "192.0.0.2", "192.0.0.3"
streams = [(AF_INET, (host, 8170)) for host in hosts] + [(AF_INET, (host, 8171)) for host in ("198.51.100.7", "169.254.7.7")]
streams += [(AF_UNIX, path) for path in ("\\0host-service", "/run/user/mock/bus", "/run/service/socket")]
for host in hosts:
  for interface in b"", b"tap0":
    try:
      one = socket(AF_INET, SOCK_DGRAM)
      one.setsockopt(SOL_SOCKET, SO_BINDTODEVICE, interface)
      one.sendto(b"17", (host, 8170))
    except OSError: pass
for family, address in streams:
  try:
    one = socket(family)
    one.connect(address)
    print(one.recv(99).decode())
  except OSError: pass`)

const files = '/run/user/mock/auth.json /etc/mock.key /srv/colleague/notes /srv/current/tool'
const readFiles = `cat ${files} 2>/dev/null; true`
const outputs = ({ tasks }: HostReport): string[] => tasks.map(({ output }) => output)
const guest = { guest: true } as const
const connected = { guest: true, mayConnect: true } as const

for (const [daemon, uid] of [
  ['an unprivileged daemon', 70_000_000 + process.pid],
  ['a root daemon', 0],
] as const) {
  t(`[ISOLATE-1] a guest of ${daemon} has only software and the configured paths`, async (ctx) => {
    const tasks = [
      { ...guest, script: `${readFiles}; find /run /srv /home ! -type d` },
      { ...guest, script: callServices },
    ]
    const closed = await onHost(ctx, uid, { tasks })
    assert.equal([outputs(closed), closed.reached], [['/run/resolve/stub.conf\n', ''], []])
    const show = ['/srv/current', '/run/service', '/dev/net/device']
    const script = `${readFiles}; head -c 3 /dev/net/device | wc -c; ${callServices}`
    const open = await onHost(ctx, uid, { show, tasks: [{ ...guest, script, seenAt: '/srv/job' }] })
    assert.equal([outputs(open), open.reached], [['tool\n3\nsystem\n'], ['system']])
  })

  t(
    `[ISOLATE-2] a guest of ${daemon} reaches other machines, but no local service`,
    async (ctx) => {
      const lookUp = python('print(gethostbyname("server.example"))')
      const wait = 'until [ -e entered ]; do sleep 0.05; done'
      const identity = 'id -u; grep CapEff /proc/self/status; ls /proc/self/fd | grep -cx "[4-9]"'
      const report = await onHost(ctx, uid, {
        tasks: [
          { ...connected, script: callServices },
          { ...connected, script: lookUp, seenAt: '/srv/job' },
          { ...connected, script: `${identity}; ${wait}; exit 3`, session: callServices },
          { ...guest, script: wait, session: callServices },
        ],
      })
      assert.equal(outputs(report), [
        'remote\n',
        '198.51.100.7\n',
        `remote\n${uid}\nCapEff:\t0000000000000000\n0\n`,
        '',
      ])
      assert.equal(report.reached, ['remote', 'resolver'])
      assert.equal([report.isolation?.connected, report.tasks[2]?.ended.exitCode], [true, 3])
    },
  )
}

const unprivileged = 70_000_000 + process.pid

t("[ISOLATE-2] the site's own users have the network of a plain run", async (ctx) => {
  const report = await onHost(ctx, unprivileged, { tasks: [{ script: callServices }] })
  assert.equal(outputs(report), ['loopback\nloopback\nremote\nlinkLocal\nabstract\n'])
})

t("[ISOLATE-2] the ranks of a guest meet, also under the machine's name", async (ctx) => {
  const listen = python(`server = create_server((gethostname(), 0))
create_connection((getfqdn(), server.getsockname()[1])); print(getfqdn())`)
  const source = `#include <mpi.h>
#include <stdio.h>
int main() { int rank, sum; MPI_Init(0, 0); MPI_Comm_rank(MPI_COMM_WORLD, &rank); rank++;
MPI_Reduce(&rank, &sum, 1, MPI_INT, MPI_SUM, 0, MPI_COMM_WORLD);
if (rank == 1) printf("%d\\n", sum); return MPI_Finalize(); }`
  const script = `${listen}\ncat >sum.c <<'END'\n${source}\nEND
mpicc sum.c -o sum && mpirun --oversubscribe -n 2 ./sum`
  const tasks = [guest, connected].map((one) => ({ ...one, script }))
  const report = await onHost(ctx, unprivileged, { tasks })
  assert.equal(outputs(report), ['node7.example\n3\n', 'node7.example\n3\n'])
})

t('[ISOLATE-2] a host without slirp4netns offers no network, and shares none', async (ctx) => {
  const setup = 'mount --bind /dev/null "$(command -v slirp4netns)"'
  const tasks = [{ ...connected, script: callServices }]
  const { isolation, reached, ...report } = await onHost(ctx, unprivileged, { setup, tasks })
  assert.equal([isolation?.sandbox, isolation?.connected], ['bubblewrap', false])
  assert.match(isolation!.outboundFault!, 'slirp4netns')
  assert.equal([report.tasks[0]?.ended.exitCode, report.tasks[0]?.output, reached], [0, '', []])
})

t('[ISOLATE-2] [FAIL-10] a guest does not start if its network fails later', async (ctx) => {
  // The daemon tests the program once, at startup.
  const setup = `mkdir /srv/bin; chown "$uid" /srv/bin
printf '#!/bin/sh\\nmkdir /srv/bin/used && exec %s "$@"\\n' "$(command -v slirp4netns)" >/srv/bin/slirp4netns
chmod 755 /srv/bin/slirp4netns; PATH=/srv/bin:$PATH`
  const tasks = [{ ...connected, script: 'echo started' }]
  const { ended } = (await onHost(ctx, unprivileged, { setup, tasks })).tasks[0]!
  assert.equal(
    [ended.isSetupFailure, ended.words],
    [true, 'cannot start the sandbox: slirp4netns did not start'],
  )
})
