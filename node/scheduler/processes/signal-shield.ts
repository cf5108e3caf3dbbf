// Protects bubblewrap from the signals that are meant for the command in it. bubblewrap would die
// of them and kill the command. So it starts with these signals ignored, and a program inside
// restores their default action.
//
// No shell can restore a signal that was ignored when it started. env(1) can since coreutils 8.31.
// Older systems use their own Python, which RHEL 8 always has.

/** The arguments before a command that starts with these signals ignored. */
export function ignoringArguments(signals: readonly string[]): string[] {
  return ['sh', '-c', `trap '' ${signals.join(' ')}; exec "$@"`, 'gridnode-shield']
}

/**
 * Python ignores PIPE and XFSZ, and may set LC_CTYPE. The command gets neither change, because its
 * environment is read from /proc.
 */
const restoring = `import os, signal, sys
for name in sys.argv[1].split(",") + ["PIPE", "XFSZ"]:
    signal.signal(getattr(signal, "SIG" + name), signal.SIG_DFL)
pairs = open("/proc/self/environ", "rb").read().split(b"\\0")
try:
    os.execvpe(sys.argv[2], sys.argv[2:], dict(p.split(b"=", 1) for p in pairs if b"=" in p[1:]))
except OSError as error:
    sys.stderr.write("%s: %s\\n" % (sys.argv[2], error.strerror))
    sys.exit(127 if error.errno == 2 else 126)`

/** Alternative arguments before a command that restore the signals. Use the first that works. */
export function restoringArguments(signals: readonly string[]): string[][] {
  const names = signals.join(',')
  return [
    ['env', `--default-signal=${names}`],
    ...['/usr/libexec/platform-python', '/usr/bin/python3'].map((python) => [
      python,
      '-I',
      '-S',
      '-c',
      restoring,
      names,
    ]),
  ]
}

export const nothingRestores = 'neither env of coreutils 8.31 nor Python 3 is installed'
