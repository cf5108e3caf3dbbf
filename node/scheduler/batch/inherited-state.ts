// Generates the first lines of a job script, which reset what it has inherited from the scheduler or
// from a login shell: signals, shell options, variables and umask. Pure.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { LocalAccount } from '../driver.ts'
import { restoringArguments } from '../processes/signal-shield.ts'

/** INT and QUIT are absent, because a shell ignores them in background commands anyway. */
const signalNumbers = { HUP: 1, USR1: 10, USR2: 12, PIPE: 13, ALRM: 14, TERM: 15 }

/**
 * Slurm 25.05 starts scripts with SIGCHLD blocked, which causes dash to wait indefinitely for
 * background processes. dash unblocks the signal only after it has run a foreground program.
 */
const unblockSigchld = '/bin/sh -c :'

/**
 * The daemon reads the records through the account's group, but the umask of PBS is 077. PBS also
 * needs a home directory to start in, such as /var/empty, in which a task could not write.
 */
const accountState = `umask 027
[ ! -d "$HOME" ] || [ -O "$HOME" ] || [ -w "$HOME" ] || HOME=/nonexistent`

export function scriptHeader(tag: string, account: LocalAccount | undefined): string {
  const title = `# gridnode tranche ${tag}`
  return `#!/bin/sh
${title}
set +aefuC
unset IFS calm limit spared
command -v mkdir >/dev/null || PATH=$PATH:/usr/bin:/bin
${restoreSignals(title)}
${unblockSigchld}
${account ? accountState : ''}`
}

/** A shell cannot trap a signal that was ignored when it started, so the script restarts itself. */
function restoreSignals(title: string): string {
  const mask = Object.values(signalNumbers).reduce((sum, number) => sum + 2 ** (number - 1), 0)
  const attempts = restoringArguments(Object.keys(signalNumbers)).map(
    (argv) => `restart() { $gn_how ${argv.map(quotedWord).join(' ')} "$@"; }
  gn_how=; restart true 2>/dev/null && gn_how='exec' && restart /bin/sh "$0" "$@"`,
  )
  return `must_restart() {
  read -r line </proc/$$/stat && set -- \${line##*) } && [ $((\${31} & ${mask})) -ne 0 ] &&
    { read -r line && read -r line; } <"$0" && [ "$line" = '${title}' ]
} 2>/dev/null
if must_restart; then
  ${attempts.join('\n  ')}
fi`
}
