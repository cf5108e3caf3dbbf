// Shields bubblewrap from signals that are intended for the command inside it. Such a signal would
// terminate bubblewrap and kill the command. bubblewrap therefore starts with these signals
// ignored, and a program inside the sandbox restores their default action.
//
// A shell cannot restore a signal that was ignored when it started. env(1) can, since coreutils
// 8.31. Older systems use the system Python, which is always present on RHEL 8.

import { quotedWord } from '../../../protocol/base/shell-word.ts'

/**
 * Python ignores PIPE and XFSZ, and may set LC_CTYPE. The command inherits neither change: the
 * signals are reset, and its environment is read from /proc.
 */
const restoreProgram = `import os, signal, sys
for name in sys.argv[1].split(",") + ["PIPE", "XFSZ"]:
    signal.signal(getattr(signal, "SIG" + name), signal.SIG_DFL)
pairs = open("/proc/self/environ", "rb").read().split(b"\\0")
try:
    os.execvpe(sys.argv[2], sys.argv[2:], dict(p.split(b"=", 1) for p in pairs if b"=" in p[1:]))
except OSError as error:
    sys.stderr.write("%s: %s\\n" % (sys.argv[2], error.strerror))
    sys.exit(127 if error.errno == 2 else 126)`

/**
 * Returns alternative argument prefixes that restore the signals. The caller uses the first that
 * works.
 */
export function restoringArguments(signals: readonly string[]): string[][] {
  const names = signals.join(',')
  return [
    ['env', `--default-signal=${names}`],
    ...['/usr/libexec/platform-python', '/usr/bin/python3'].map((python) => [
      python,
      '-I',
      '-S',
      '-c',
      restoreProgram,
      names,
    ]),
  ]
}

export const noRestoreToolMessage =
  'neither env from coreutils 8.31 or later nor Python 3 is installed'

/** Signals that a batch scheduler or a user may send to all processes of a task. */
export const taskSignals = ['HUP', 'INT', 'QUIT', 'USR1', 'USR2', 'ALRM', 'TERM', 'XCPU']

/**
 * Shell code that prepends the program that restores `taskSignals` to the positional parameters.
 * Compute nodes may differ, so each node probes for an available tool.
 */
export const restoreTaskSignals = `${restoringArguments(taskSignals)
  .map(([program, ...args]) => {
    const command = `"$gn_tool" ${args.map(quotedWord).join(' ')}`
    return `if gn_tool=$(command -v ${program}) && ${command} true 2>/dev/null
then set -- ${command} "$@"`
  })
  .join('\nel')}
else echo 'gridnode: the task cannot start: ${noRestoreToolMessage}' >&2; exit 125; fi`
