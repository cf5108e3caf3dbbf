// Builds the arguments that run a command under a job account: setpriv if the daemon is root,
// otherwise sudo.
//
// Invariant: the sudo rule allows the daemon to switch to job accounts only. No command runs as
// root, and a job account gains no privileges from the rule.

import { existsSync } from 'node:fs'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { LocalAccount } from '../driver.ts'
import { renamedVariables } from './task-variables.ts'

/** Locates a program that runs with privileges in a sandbox, where a job's root may cover part of PATH. */
function systemProgram(name: string): string {
  return [`/usr/bin/${name}`, `/bin/${name}`].find(existsSync) ?? name
}

/**
 * Runs as the job account. The daemon cannot signal it, so it watches the process that called sudo
 * and that process's parent, and kills its own process group when either exits. The umask lets the
 * daemon read the task's files through the account's group.
 */
const asAccount = [
  'for pid in $1; do ({ trap "" TERM; tail -s 0.2 -f --pid="$pid" /dev/null;',
  // srun cancels its step on SIGTERM. After SIGKILL the step would keep running.
  'kill -s TERM 0; kill -0 $$ && sleep 5; kill -s KILL 0; } </dev/null >/dev/null 2>&1 &); done;',
  'export PATH="$2" HOME="$3"; shift 3; umask 027;',
  'unset SUDO_COMMAND SUDO_USER SUDO_UID SUDO_GID SUDO_HOME; exec "$@"',
].join(' ')

/** Variables stay in the environment, because sudo logs its arguments. */
const asDaemon = `user=$1; shift
sudo -n -E -u "$user" -- /bin/sh -c ${quotedWord(asAccount)} gridnode-job "$$ $PPID" "$PATH" "$@"
exit $?`

export function usesSudo(): boolean {
  return process.getuid?.() !== 0
}

/**
 * Returns the prefix that switches to the account. The caller must start the command in its own
 * process group.
 */
export function accountArguments(account: LocalAccount | undefined): string[] {
  if (!account) return []
  const { uid, gid, groups, home } = account
  return usesSudo()
    ? sudoArguments(uid, home)
    : [
        systemProgram('setpriv'),
        `--reuid=${uid}`,
        `--regid=${gid}`,
        `--groups=${groups.join(',')}`,
        '--inh-caps=-all',
        '--no-new-privs',
        '--',
      ]
}

/** Variables that sudo and the dynamic loader are known to pass on. */
const passedOn =
  /^(PATH|HOME|USER|LOGNAME|SHELL|LANG|TZ|(LC|SLURM|PBS|SGE|LSF|LSB|EGO|CONDOR)_\w+)$/

/** Like `accountArguments`, and restores variables that sudo removes, such as LD_LIBRARY_PATH. */
export function withVariables(
  account: LocalAccount | undefined,
  variables: Readonly<Record<string, string>>,
): { prefix: string[]; variables: Readonly<Record<string, string>> } {
  const prefix = accountArguments(account)
  const removed = Object.entries(variables).filter(([name]) => !passedOn.test(name))
  if (!account || !usesSudo() || removed.length === 0) return { prefix, variables }
  const renamed = renamedVariables(Object.fromEntries(removed), 'GRIDNODE_SUDO_')
  return {
    prefix: [...prefix, ...renamed.prefix],
    variables: { ...variables, ...renamed.variables },
  }
}

export function sudoArguments(uid: number, home = '/'): string[] {
  return ['/bin/sh', '-c', asDaemon, 'gridnode-sudo', `#${uid}`, home]
}

/** Returns the contents of /etc/sudoers.d/gridnode. */
export function sudoersText(daemon: string, accounts: readonly string[]): string {
  return [
    `Runas_Alias GRIDNODE_JOBS = ${accounts.join(', ')}`,
    'Defaults>GRIDNODE_JOBS !requiretty, !use_pty, !pam_session',
    `${daemon.replaceAll(/[^\w.@-]/g, '\\$&')} ALL = (GRIDNODE_JOBS) NOPASSWD:SETENV: /bin/sh`,
    '',
  ].join('\n')
}
