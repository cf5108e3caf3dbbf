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
  return seenAt === undefined ? [] : ['sh', '-c', viewProgram, 'gridnode-view', seenAt]
}

const signals = ['HUP', 'INT', 'QUIT', 'USR1', 'USR2', 'ALRM', 'TERM', 'XCPU']

/** Compute nodes may differ from each other, so each tries for itself. */
const restoring = restoringArguments(signals)
  .map(([program, ...args]) => {
    const words = `"$gn_tool" ${args.map(quote).join(' ')}`
    return `if gn_tool=$(command -v ${program}) && ${words} true 2>/dev/null
then set -- ${words} "$@"`
  })
  .join('\nel')

/** In a task's directory. If it exists, the task writes a wrapper for srun to `.gridnode/bin`. */
export const realProgramsName = '.gridnode/real'

/**
 * Mounts the wrapper over srun, so that it also runs when a script uses the absolute path or resets
 * PATH. The real program is mounted in the task's directory, unless it depends on its location.
 */
const coveringSrun = `if [ -n "$SLURM_JOB_ID" ] && [ -d ${realProgramsName} ] &&
  gn_tool=$(command -v srun) && gn_tool=$(readlink -f "$gn_tool") &&
  [ "\${gn_tool##*/}" = srun ] && ! LC_ALL=C grep -qa -e '[$]ORIGIN' -e '^#!' "$gn_tool"; then
  mkdir -p .gridnode/bin && true >>.gridnode/bin/srun && true >>${realProgramsName}/srun &&
    set -- --ro-bind "$gn_tool" "$gn_seen/${realProgramsName}/srun" \\
      --ro-bind "$gn_here/.gridnode/bin/srun" "$gn_tool" "$@"
fi`

/** Its variables have a prefix, so that they do not change those of the job. */
export const viewProgram = `gn_seen=$1 gn_here=$(pwd -P)
shift
gn_path=$PATH PATH=\${GRIDNODE_HOST_PATH:-$PATH}
${restoring}
else echo 'gridnode: the task cannot start: ${nothingRestores}' >&2; exit 125; fi
set -- --chdir "$gn_seen" --setenv PATH "$gn_path" --setenv GRIDNODE_VIEW_OF "$gn_here" -- "$@"
${coveringSrun}
gn_base=$gn_seen
until [ -z "$gn_base" ] || [ -x "$gn_base/." ]; do gn_base=\${gn_base%/*}; done
set -- --bind "$gn_here" "$gn_seen" "$@"
gn_top=$gn_base
while :; do
  if [ -z "$gn_top" ] ||
    { [ "$gn_top" = "$gn_base" ] && [ "$gn_top" != "$gn_seen" ]; }; then
    for gn_entry in "$gn_top"/* "$gn_top"/.[!.]*; do
      case $gn_seen/ in "$gn_entry"/*) [ -x "$gn_entry/." ] || continue ;; esac
      if [ -h "$gn_entry" ]; then set -- --symlink "$(readlink "$gn_entry")" "$gn_entry" "$@"
      elif [ -e "$gn_entry" ]; then set -- --dev-bind-try "$gn_entry" "$gn_entry" "$@"; fi
    done
    [ -n "$gn_top" ] || break
    set -- --tmpfs "$gn_top" "$@"
  elif [ "$gn_top" != "$gn_seen" ] && [ ! -r "$gn_top" ] &&
    ! bwrap --dev-bind / / --bind "$gn_below" "$gn_below" true 2>/dev/null; then
    for gn_known in "$gn_seen" "$gn_here" "$HOME"; do
      case $gn_known in "$gn_top"/*) ;; *) continue ;; esac
      gn_next=\${gn_known#"$gn_top"/} gn_next=$gn_top/\${gn_next%%/*}
      set -- --dev-bind-try "$gn_next" "$gn_next" "$@"
    done
    set -- --tmpfs "$gn_top" "$@"
  fi
  gn_below=$gn_top gn_top=\${gn_top%/*}
done
trap '' ${signals.join(' ')}
exec bwrap \${GRIDNODE_USERNS_FD:+--userns "$GRIDNODE_USERNS_FD"} --die-with-parent "$@"`
