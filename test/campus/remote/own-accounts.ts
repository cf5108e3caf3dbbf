// Starts a laptop with the program, and two Slurm centers at which ada has only an account. They have
// no Node, no compiler and no gridnode, and accept only ssh. alpha has bash and takes a key; beta
// has tcsh and asks for a password. Only a login finds Slurm. /home/ada is a tmpfs of 1 GiB.
//
//   node test/campus/remote/own-accounts.ts DIR
//
// keeps them until SIGTERM, with commands such as DIR/ada@laptop and DIR/root@beta.

import { once } from 'node:events'
import type { Context } from '../../harness.ts'
import { openCampus, type CampusSite } from '../campus.ts'
import type { Account } from '../machine.ts'
import { withContext, writeCommand } from '../manual-use.ts'
import { layouts } from '../site.ts'

export interface OwnAccounts {
  /** Its program is in ~/program. */
  readonly laptop: Account
  readonly alpha: CampusSite
  readonly beta: CampusSite
}

export const password = 'analytical'
export const sshdLog = '/var/log/sshd.log'

/** Each of these would break a session that runs a command. The centers forbid forwarding. */
const interactive = `IgnoreUnknown UseKeychain
UseKeychain yes
RequestTTY force
RemoteCommand tmux new -A -s main
SessionType none
StdinNull yes
ForkAfterAuthentication yes
PermitLocalCommand yes
LocalCommand cat >/dev/null
RemoteForward 8888 127.0.0.1:8888
ExitOnForwardFailure yes
ControlMaster ask
`

const prepareSystem = (site: CampusSite): Promise<string> =>
  site.user('root').run('mount -t tmpfs -o size=1g,mode=700 home /home/ada; chown ada: /home/ada')

export async function openOwnAccounts(ctx: Context): Promise<OwnAccounts> {
  const campus = await openCampus(ctx, {
    sites: { north: { prepareSystem }, south: { prepareSystem } },
    withoutDaemons: true,
    machines: ['laptop'],
  })
  const [alpha, beta] = [campus.site('north'), campus.site('south')]
  const laptop = await campus.boot('laptop')
  const hosts = Object.entries({ alpha, beta }).map(
    ([name, { id }]) => `Host ${name}\nHostName ${campus.network.listen(id).split('/')[2]}\n`,
  )
  laptop.write('.ssh/config', `StrictHostKeyChecking accept-new\n${interactive}${hosts.join('')}`)
  laptop.write('.profile', 'PATH=$HOME/program/cli:$PATH\n')
  const key = await laptop.run(`set -e; mkdir program
    cp -r /opt/gridnode/{cli,lib,node,package.json} program; ln -s /opt/gridnode/node_modules program
    ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/*.pub`)
  alpha.user('ada').write('.ssh/authorized_keys', key)
  alpha.user('ada').write('.bashrc', 'echo Welcome\ncase $- in *i*) ;; *) return ;; esac\n')
  beta.user('ada').write('.cshrc', 'echo -n Welcome\nset noclobber\n')
  await beta.user('root').run(`usermod -s /usr/bin/tcsh -p "$(openssl passwd -6 ${password})" ada`)
  await Promise.all([alpha, beta].map(prepareCenter))
  return { laptop, alpha, beta }
}

async function prepareCenter(site: CampusSite): Promise<void> {
  const [root, { software }] = [site.user('root'), layouts[site.id]]
  root.write('/etc/profile.d/slurm.sh', 'PATH=$PATH:/opt/slurm/bin\n')
  root.write(
    '/etc/csh/login.d/site.csh',
    `setenv PATH "$PATH":/opt/slurm/bin
    setenv SCRATCH /scratch/$USER
    setenv MODULEPATH ${software}/modulefiles
    source ${software}/lmod/lmod/init/csh\n`,
  )
  await root.run(`set -e
    umount -R /opt/gridnode; rm -f /usr/bin/{node,nodejs,npm,npx,cc,gcc}; rm -r /srv/gridnode
    mkdir -p /opt/slurm/bin; mv /usr/bin/s{acct,acctmgr,batch,cancel,control,info,queue,run} /opt/slurm/bin`)
  await admitOnlySsh(root)
}

/** Removes the administrator's installation, and admits nothing but ssh without forwarding. */
export async function admitOnlySsh(root: Account): Promise<void> {
  root.write(
    '/etc/nftables.conf',
    `table inet perimeter {
      chain input { type filter hook input priority 0; policy drop; iif lo accept; tcp dport 22 accept; }
      chain output { type filter hook output priority 0; policy drop; oif lo accept; tcp sport 22 accept; }
    }\n`,
  )
  root.write('/etc/ssh/sshd_config', 'HostKey /etc/ssh/key\nUsePAM no\nDisableForwarding yes\n')
  await root.run(`set -e
    rm /usr/local/bin/gridnode; sed -i 's/ GRIDNODE_DIR=.*//' /etc/profile.d/site.sh
    nft -f /etc/nftables.conf
    ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/key; mkdir -p /run/sshd
    /usr/sbin/sshd -E ${sshdLog} </dev/null >/dev/null 2>&1`)
}

if (import.meta.main) {
  const directory = process.argv[2]
  if (directory === undefined) throw new Error('usage: own-accounts.ts DIR')
  await withContext(async (ctx) => {
    const { laptop, ...centers } = await openOwnAccounts(ctx)
    writeCommand(ctx, `${directory}/ada@laptop`, laptop)
    for (const [name, site] of Object.entries(centers)) {
      for (const user of ['ada', 'root'])
        writeCommand(ctx, `${directory}/${user}@${name}`, site.user(user))
    }
    process.stdout.write(`ready: the password is ${password}; stop: kill ${process.pid}\n`)
    await once(ctx.signal, 'abort')
  })
}
