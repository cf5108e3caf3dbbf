// Boots a virtual machine with the compiled program and the Linux NFS server, which exports
// /srv/export.

import { spawnSync } from 'node:child_process'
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

/** The program is in /admin/shared/program. The server has the upstream defaults, not Debian's. */
export async function bootNfsServer(ctx: Context, clients: string): Promise<NfsServer> {
  if (spawnSync('linux.uml', ['--version']).status !== 0) ctx.skip('needs user-mode-linux')
  if (!existsSync('/usr/sbin/rpc.nfsd')) ctx.skip('needs nfs-kernel-server')
  if (!existsSync('/sbin/modprobe')) ctx.skip('needs kmod')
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
mkdir -p /run/modules/lib /var/lib/nfs/{v4recovery,sm,sm.bak} /run/rpcbind /srv/{export,nfs}
ln -s /usr/lib/uml/modules /run/modules/lib/modules
modprobe -d /run/modules -a veth nfsd nfsv3 nfsv4
touch /var/lib/nfs/{etab,rmtab}
mount -t nfsd none /proc/fs/nfsd
mount -t tmpfs none /srv/export
sed -i /^manage-gids/d /etc/nfs.conf
echo '/srv/export ${clients}(rw,sync,fsid=0,no_root_squash,no_subtree_check)' >/etc/exports
rpcbind && rpc.statd --no-notify && exportfs -r && rpc.mountd
rpc.nfsd --grace-time 10 4`
