// Boots a virtual machine with the compiled program and the Linux NFS server, which exports
// /srv/export.

import { existsSync, mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { bundleProgram } from '../../cli/build/bundle.ts'
import { root } from '../docs/pages.ts'
import { assert, type Context } from '../harness.ts'
import { bootVirtualMachine, type VirtualMachine } from './virtual-machine.ts'

export interface NfsServer extends VirtualMachine {
  /** Runs a script as root, requires it to succeed, and returns its output. */
  run(script: string): Promise<string>
}

export const versions = (process.env['GRIDNODE_TEST_NFS_VERSIONS'] ?? '3,4.2').split(',')
export const gridnode =
  'env NODE_COMPILE_CACHE=/var/tmp/compiled /admin/shared/program/cli/gridnode'

/** Creates the namespaces of an NFS client, and `/run/NAME`, which runs a command in them. */
export const startClient = (name: string, subnet: string, version: string): string => `
unshare --net --mount --uts sleep infinity >/dev/null 2>&1 &
pid=$!
until [ "$(cat /proc/$pid/comm)" = sleep ]; do sleep 0.1; done
printf '#!/bin/sh\\nexec nsenter -t %s -n -m -u "$@"\\n' $pid >/run/${name}
chmod +x /run/${name}
ip link add ${name} type veth peer name eth0 netns $pid
ip address add ${subnet}.1/24 dev ${name} && ip link set ${name} up
/run/${name} bash -e <<'END'
hostname ${name}
ip link set lo up && ip address add ${subnet}.2/24 dev eth0 && ip link set eth0 up
mount -t tmpfs none /run && mount -t tmpfs none /var/lib/nfs
mkdir /run/rpcbind /var/lib/nfs/{sm,sm.bak}
${version === '3' ? 'rpcbind && rpc.statd --no-notify' : ''}
mount -t nfs -o hard,vers=${version} ${subnet}.1:${version === '3' ? '/srv/export' : '/'} /srv/nfs
END`

/** The program is in /admin/shared/program. The server has the upstream defaults, not Debian's. */
export async function bootNfsServer(ctx: Context, clients: string): Promise<NfsServer> {
  if (!existsSync('/usr/sbin/rpc.nfsd')) ctx.skip('needs nfs-kernel-server')
  const machine = bootVirtualMachine(ctx)
  const run = async (script: string): Promise<string> => {
    const { code, out, err } = await machine.shell(`set -e\n${script}`)
    assert.equal(code, 0, `${script}\n${out}${err}`)
    return out
  }
  const program = join(machine.shared, 'program')
  mkdirSync(program)
  symlinkSync('/admin/checkout/node_modules', join(program, 'node_modules'))
  await Promise.all([bundleProgram(root, program), run(startServer(clients))])
  return { ...machine, run }
}

const startServer = (clients: string): string => `
mkdir -p /var/lib/nfs/{v4recovery,sm,sm.bak} /run/rpcbind /srv/{export,nfs}
modprobe -a veth nfsd nfsv3 nfsv4
touch /var/lib/nfs/{etab,rmtab}
mount -t nfsd none /proc/fs/nfsd
mount -t tmpfs none /srv/export
sed -i /^manage-gids/d /etc/nfs.conf
echo '/srv/export ${clients}(rw,sync,fsid=0,no_root_squash,no_subtree_check)' >/etc/exports
rpcbind && rpc.statd --no-notify && exportfs -r && rpc.mountd
rpc.nfsd --grace-time 10 4`
