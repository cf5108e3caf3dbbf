// Gives a test process the daemon's account and the job accounts, created by the commands of the
// administrator's guide in a private copy of /etc. A scheduler that the test starts sees them too.

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LocalAccount } from '../../../node/scheduler/driver.ts'

const marker = 'GRIDNODE_TEST_GUIDE_ACCOUNTS'
const privateFiles = `set -e
PATH=$PATH:/usr/sbin:/sbin
mount -t tmpfs -o mode=755 none /var/log
mkdir -p /var/empty
cp -a /etc /var/log/etc
mount --bind /var/log/etc /etc
id gridnode >/dev/null 2>&1 || useradd -r -U -M -d /var/lib/gridnode gridnode`

/**
 * Restarts the process in a mount namespace, so call it before anything else, and give the file a
 * `time limit`, which keeps it from sharing its process. Does nothing without root.
 */
export function withGuideAccounts(): void {
  if (process.env[marker] || process.getuid?.() !== 0) return
  const guide = readFileSync(join(import.meta.dirname, '../../../docs/admin/install.md'), 'utf8')
  const commands = /^ {4}root\$ for job in [^]*?^ {4}END$/m.exec(guide)![0]
  const script = [privateFiles, commands.replaceAll(/^ {4}(root\$ )?/gm, ''), 'exec "$@"']
  const again = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const argv = ['unshare', '--mount', 'bash', '-c', script.join('\n'), 'guide-accounts', ...again]
  process.execve!('/usr/bin/unshare', argv, { ...process.env, [marker]: '1' })
}

export function accountNamed(name: string): LocalAccount {
  const line = execFileSync('getent', ['passwd', name], { encoding: 'utf8' })
  const [, , uid, gid, , home = ''] = line.split(':')
  return { name, uid: Number(uid), gid: Number(gid), groups: [Number(gid)], home }
}
