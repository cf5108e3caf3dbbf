// A virtual machine (User Mode Linux) with systemd as its first process. It has this machine's
// /usr, /etc and package database, with changes in memory, and no network except loopback. Commands
// and their results pass through files in a shared directory.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually, exitOf, type Context } from '../harness.ts'
import { checkout } from '../released/versions.ts'
import { isolatePackageManager } from './packages.ts'
import type { RootShell } from './terminal.ts'

export interface VirtualMachine {
  readonly shell: RootShell
  /** Only root sees this directory there, as /admin/shared. The checkout is /admin/checkout. */
  readonly shared: string
}

const init = (shared: string): string => `#!/bin/bash
set -e
export PATH=/usr/sbin:/usr/bin
mount -t tmpfs -o mode=755,size=75% none /mnt && cd /mnt
mkdir -p dev proc sys run home opt srv mnt root usr var/{lib,log,mail,spool} admin/{shared,checkout}
chmod 700 root admin && mkdir -m 1777 tmp var/tmp && ln -s /run var/run
cp -a /etc etc
insmod "/usr/lib/uml/modules/$(uname -r)/kernel/fs/overlayfs/overlay.ko"
for path in usr var/lib/dpkg; do
  layer=/mnt/admin/layers/$path
  mkdir -p $path $layer/{upper,work}
  mount -t overlay -o lowerdir=/$path,upperdir=$layer/upper,workdir=$layer/work none $path
done
mkdir -p var/{cache/apt/archives,lib/apt/lists}/partial var/{cache/debconf,log/apt}
for top in bin sbin lib lib64; do ln -s usr/$top $top; done
mount -t hostfs -o '${shared}' none admin/shared
mount --bind '${checkout}' admin/checkout
mount -t tmpfs -o mode=755 none usr/local && mkdir usr/local/bin
mount -t devtmpfs none dev && mount -t proc none proc
pivot_root . mnt && cd /

${isolatePackageManager}

# No unit of this machine is started there.
mount -t tmpfs -o mode=755 none /usr/lib/systemd/system
rm -rf /etc/systemd/system && mkdir /etc/systemd/system && cd /etc/systemd/system
for name in sysinit basic multi-user network-online; do echo '[Unit]' >$name.target; done
printf '[Service]\\nExecStart=/admin/shared/serve\\n' >commands.service
mkdir service.d
printf '[Service]\\nStandardOutput=append:/var/log/gridnode.log\\n' >service.d/log.conf
echo b >/etc/hostname && printf '127.0.0.1 localhost\\n127.0.0.1 b\\n' >/etc/hosts
export SYSTEMD_UNIT_PATH=/etc/systemd/system:/usr/lib/systemd/system SYSTEMD_GENERATOR_PATH=/run/none
exec /lib/systemd/systemd --unit=commands.service
`

const serve = `#!/bin/bash
# Slurm resolves no name while 127.0.0.1 is the only address.
ip address add 127.0.0.2/8 dev lo
cd /admin/shared
# Starting a program such as sleep is expensive here.
mkfifo /run/silent
for ((n = 0; ; n++)); do
  until [ -e $n.sh ]; do read -t 0.1 <>/run/silent; done
  (cd /root && umask 022 && bash /admin/shared/$n.sh) </dev/null >$n.out 2>$n.err
  echo $? >code && mv code $n.code
done
`

export function bootVirtualMachine(ctx: Context): VirtualMachine {
  const shared = join(ctx.tmp(), 'shared')
  mkdirSync(shared)
  writeFileSync(join(shared, 'init'), init(shared), { mode: 0o755 })
  writeFileSync(join(shared, 'serve'), serve, { mode: 0o755 })
  const child = spawn(
    'setpriv',
    [
      '--pdeathsig=TERM',
      'linux.uml',
      'mem=3G',
      'rootfstype=hostfs',
      'hostfs=/',
      'ro',
      `init=${shared}/init`,
      'con=null',
      'con0=null,fd:1',
      'quiet',
      `uml_dir=${ctx.tmp()}/`,
    ],
    { env: { PATH: process.env['PATH'], HOME: shared }, detached: true },
  )
  let log = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (log += text))
  }
  const [ended, exited] = [once(child, 'exit'), exitOf(child)]
  ctx.after(async () => {
    if (exited() === undefined) process.kill(-child.pid!, 'SIGKILL')
    await ended
  })
  let count = 0
  const shell: RootShell = async (script) => {
    const base = join(shared, String(count++))
    writeFileSync(`${base}.new`, script)
    renameSync(`${base}.new`, `${base}.sh`)
    await eventually(() => existsSync(`${base}.code`), {
      what: `the virtual machine runs ${script.slice(-150)}`,
      // A playbook can take more than ten minutes, because system calls are slow here.
      timeoutSeconds: 1_150,
      unless: () => exited() && `${exited()}: ${log.slice(-3_000)}`,
    })
    const [code = '', out = '', err = ''] = ['code', 'out', 'err'].map((name) =>
      readFileSync(`${base}.${name}`, 'utf8'),
    )
    return { code: Number(code), out, err }
  }
  return { shell, shared }
}
