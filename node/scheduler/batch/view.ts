// Shows a task its directory also under the path where it was submitted from, by bubblewrap on the
// compute node. Nothing else changes: this is no sandbox. What the task may see and do is up to the
// scheduler and the account.
//
// Where that path does not exist or may not be entered, the lowest directory above it that exists
// is replaced by a copy with the same entries, in which the path can be made. Nothing is made on
// any disk. Since 0.12 bubblewrap goes only through directories that may be read. A directory on
// the way that may only be entered is replaced by one that holds the ways to this path, to the task
// and to its home. bubblewrap would die of a signal for the task, so it ignores them all
// (signal-shield.ts).

import { quote } from '../processes/quote.ts'
import { nothingRestores, restoringArguments } from '../processes/signal-shield.ts'

/** The arguments before a task's command, which starts in the task's directory. */
export function viewArguments(seenAt: string | undefined): readonly string[] {
  return seenAt === undefined ? [] : ['sh', '-c', view, 'gridnode-view', seenAt]
}

const signals = ['HUP', 'INT', 'QUIT', 'USR1', 'USR2', 'ALRM', 'TERM', 'XCPU']

/** Compute nodes may differ from each other, so each tries for itself. */
const restoring = restoringArguments(signals).map((words) => words.map(quote).join(' '))
  .map((words) => `if ${words} true 2>/dev/null; then set -- ${words} "$@"`).join('\nel')

const view = `seen=$1 here=$(pwd -P)
shift
${restoring}
else echo 'gridnode: the task cannot start: ${nothingRestores}' >&2; exit 125; fi
set -- "$seen" -- "$@"
base=$seen
until [ -z "$base" ] || [ -x "$base/." ]; do base=\${base%/*}; done
set -- --bind "$here" "$seen" --chdir "$@"
top=$base
while :; do
  if [ -z "$top" ] || { [ "$top" = "$base" ] && [ "$top" != "$seen" ]; }; then
    for entry in "$top"/* "$top"/.[!.]*; do
      case $seen/ in "$entry"/*) [ -x "$entry/." ] || continue ;; esac
      if [ -h "$entry" ]; then set -- --symlink "$(readlink "$entry")" "$entry" "$@"
      elif [ -e "$entry" ]; then set -- --dev-bind-try "$entry" "$entry" "$@"; fi
    done
    [ -n "$top" ] || break
    set -- --tmpfs "$top" "$@"
  elif [ "$top" != "$seen" ] && [ ! -r "$top" ] &&
    ! bwrap --dev-bind / / --bind "$below" "$below" true 2>/dev/null; then
    for known in "$seen" "$here" "$HOME"; do
      case $known in "$top"/*) ;; *) continue ;; esac
      next=\${known#"$top"/} next=$top/\${next%%/*}
      set -- --dev-bind-try "$next" "$next" "$@"
    done
    set -- --tmpfs "$top" "$@"
  fi
  below=$top top=\${top%/*}
done
trap '' ${signals.join(' ')}
exec bwrap --die-with-parent "$@"`
