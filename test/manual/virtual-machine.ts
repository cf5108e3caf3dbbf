// A virtual machine with Debian's kernel, and systemd as its first process. It has this machine's
// /usr, /etc and package database, with changes on its own disk, and no network device. Commands
// and their results pass through files in a shared directory.
//
// QEMU emulates the CPUs, so programs take five to ten times as long. User Mode Linux is somewhat
// faster, but has one CPU and no cpuset controller.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually, exitOf, type Context } from '../harness.ts'
import { isolatePackageManager } from './packages.ts'
import type { RootShell } from './terminal.ts'

export interface VirtualMachine {
  readonly shell: RootShell
  /**
   * Only root sees this directory there, as /admin/shared. The checkout is /admin/checkout, and this
   * machine's root is /mnt. Both are cached, and must not change.
   */
  readonly shared: string
}

/** See install-kernel. */
const checkout = join(import.meta.dirname, '../..')
const kernel = '/opt/gridnode-test/kernel'

const init = `#!/bin/bash
set -e
export PATH=/usr/sbin:/usr/bin
mount -t devtmpfs none /dev && mount -t proc none /proc
modprobe -d ${kernel} -a virtio_blk crc32c_generic ext4
mount -t ext4 -o noatime /dev/vda /mnt && cd /mnt
mkdir -p dev proc sys run home opt srv mnt root var/{lib,log,mail,spool} admin/shared
chmod 700 root admin && mkdir -m 1777 tmp var/tmp && ln -s /run var/run
overlay() {
  local layer=/mnt/admin/layers/$2
  mkdir -p $2 $layer/{upper,work}
  mount -t overlay -o "lowerdir=$1,upperdir=$layer/upper,workdir=$layer/work" none $2
}
for path in usr etc var/lib/dpkg; do overlay /$path $path; done
overlay '${checkout}' admin/checkout
overlay ${kernel}/lib/modules usr/lib/modules
mkdir -p var/{cache/apt/archives,lib/apt/lists}/partial var/{cache/debconf,log/apt}
for top in bin sbin lib lib64; do ln -s usr/$top $top; done
mount -t 9p -o msize=512000 shared admin/shared
mount -t tmpfs -o mode=755 none usr/local && mkdir usr/local/{bin,libexec}
# Only the checkout finds this Node.
: >usr/local/libexec/node && mount --bind '${process.execPath}' usr/local/libexec/node
ln -sf /usr/local/libexec/node admin/checkout/node_modules/.bin/node
mount --move /dev dev && mount --move /proc proc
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
  until [ -e $n.sh ]; do read -t 0.25 <>/run/silent; done
  (cd /root && umask 022 && bash /admin/shared/$n.sh) </dev/null >$n.out 2>$n.err
  echo $? >code && mv code $n.code
done
`

/** Skips the test if QEMU or the kernel is missing. */
export function bootVirtualMachine(ctx: Context, { cpus = 2 } = {}): VirtualMachine {
  if (spawnSync('qemu-system-x86_64', ['--version']).error || !existsSync(`${kernel}/complete`)) {
    ctx.skip('needs QEMU and a kernel; run test/outside/install')
  }
  const [shared, disk] = [join(ctx.tmp(), 'shared'), join(ctx.tmp(), 'disk')]
  mkdirSync(shared)
  writeFileSync(join(shared, 'init'), init, { mode: 0o755 })
  writeFileSync(join(shared, 'serve'), serve, { mode: 0o755 })
  execFileSync('/sbin/mkfs.ext4', ['-q', '-O', '^has_journal', disk, '16G'])
  const exported = 'local,security_model=none,multidevs=remap'
  const options = {
    accel: 'tcg',
    // Vector instructions are slower to emulate than the code that they replace.
    cpu: 'Nehalem',
    smp: String(cpus),
    m: '4G',
    display: 'none',
    serial: 'stdio',
    kernel: `${kernel}/vmlinuz`,
    initrd: `${kernel}/initrd`,
    append: `console=ttyS0 quiet panic=-1 mitigations=off norandmaps nowatchdog -- ${shared}/init`,
    drive: `file=${disk},format=raw,if=virtio,cache=unsafe`,
  }
  const child = spawn(
    'setpriv',
    [
      ['--pdeathsig=TERM', 'qemu-system-x86_64', '-nodefaults', '-no-reboot'],
      Object.entries(options).flatMap(([name, value]) => [`-${name}`, value]),
      ['-virtfs', `${exported},mount_tag=host,path=/,readonly=on`],
      ['-virtfs', `${exported},mount_tag=shared,path=${shared}`],
    ].flat(),
    { env: { PATH: process.env['PATH'] }, detached: true },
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
      // A playbook can take more than ten minutes.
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
