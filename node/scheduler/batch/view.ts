// Bind-mounts a task's directory at the path from which the job was submitted, using bubblewrap on
// the compute node. This is not a sandbox: the scheduler and the account alone determine what the
// task can access.
//
// If the path does not exist or is not searchable, its nearest existing ancestor is replaced by a
// copy with the same entries, in which the path can be created. Nothing is created on disk. Since
// 0.12, bubblewrap traverses only readable directories. An ancestor that is only searchable is
// therefore replaced by a directory with the entries that lead to this path, the task directory and
// the home directory. Signals for the task would terminate bubblewrap, so it ignores them all
// (signal-shield.ts).

import type { Submission } from '../driver.ts'
import { imageEntry } from '../processes/image-command.ts'
import { quote } from '../processes/quote.ts'
import { restoreTaskSignals, taskSignals } from '../processes/signal-shield.ts'
import type { RenamedVariables } from '../processes/task-variables.ts'
import { taskEnvironment } from '../tranche-store.ts'

/** Returns the variables and the argument prefix with which a task enters its image or view. */
export function taskStart(submission: Submission, taskIndex: number): RenamedVariables {
  const variables = taskEnvironment(submission, taskIndex)
  return submission.image
    ? imageEntry(submission, variables)
    : { variables, prefix: viewArguments(submission.seenAt, submission.readOnly) }
}

/** Returns the argument prefix for a task's command, which must start in the task directory. */
export function viewArguments(
  seenAt: string | undefined,
  readOnly: readonly string[] = [],
): readonly string[] {
  if (seenAt === undefined) return []
  // The steps of a task inherit the variable when they enter the view.
  const paths = quote(readOnly.map(quote).join(' '))
  const exported = readOnly.length === 0 ? '' : `export GRIDNODE_READ_ONLY=${paths}\n`
  return ['sh', '-c', `${exported}${viewProgram}`, 'gridnode-view', seenAt]
}

/**
 * Mounts the directories in GRIDNODE_READ_ONLY read-only [DATA-11]. A directory below an ancestor
 * that is only searchable belongs to another account, and is protected by its file modes alone. One
 * that contains the view's path stays as it is, because its mount would cover the view.
 */
const mountReadOnly = `gn_protect() {
  case $gn_seen/ in "$gn_known"/*) return 1 ;; esac
  case $gn_known in "$gn_seen"/*) return 0 ;; esac
  gn_top=\${gn_known%/*}
  while [ -n "$gn_top" ]; do
    [ -r "$gn_top" ] || return 1
    gn_top=\${gn_top%/*}
  done
}
eval "for gn_known in $GRIDNODE_READ_ONLY; do"'
  ! gn_protect || set -- --ro-bind "$gn_known" "$gn_known" "$@"
done'`

/**
 * Relative to the task directory. If it exists, the task writes an srun wrapper to `.gridnode/bin`.
 */
export const realProgramsName = '.gridnode/real'

/**
 * Mounts the wrapper over srun, so that it also runs when a script uses the absolute path or resets
 * PATH. The real program is mounted in the task's directory, unless it depends on its location.
 */
const mountSrunWrapper = `if [ -n "$SLURM_JOB_ID" ] && [ -d ${realProgramsName} ] &&
  gn_tool=$(command -v srun) && gn_tool=$(readlink -f "$gn_tool") &&
  [ "\${gn_tool##*/}" = srun ] && ! LC_ALL=C grep -qa -e '[$]ORIGIN' -e '^#!' "$gn_tool"; then
  mkdir -p .gridnode/bin && true >>.gridnode/bin/srun && true >>${realProgramsName}/srun &&
    set -- --ro-bind "$gn_tool" "$gn_seen/${realProgramsName}/srun" \\
      --ro-bind "$gn_here/.gridnode/bin/srun" "$gn_tool" "$@"
fi`

/**
 * Shell program that sets up the view. Its variables are prefixed, so that they do not overwrite
 * those of the job.
 */
export const viewProgram = `gn_seen=$1 gn_here=$(pwd -P)
shift
gn_path=$PATH PATH=\${GRIDNODE_HOST_PATH:-$PATH}
${restoreTaskSignals}
set -- --chdir "$gn_seen" --setenv PATH "$gn_path" --setenv GRIDNODE_VIEW_OF "$gn_here" -- "$@"
${mountSrunWrapper}
${mountReadOnly}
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
    eval 'for gn_known in "$gn_seen" "$gn_here" "$HOME" '"$GRIDNODE_READ_ONLY"'; do
      case $gn_known in "$gn_top"/*) ;; *) continue ;; esac
      gn_next=\${gn_known#"$gn_top"/} gn_next=$gn_top/\${gn_next%%/*}
      set -- --dev-bind-try "$gn_next" "$gn_next" "$@"
    done'
    set -- --tmpfs "$gn_top" "$@"
  fi
  gn_below=$gn_top gn_top=\${gn_top%/*}
done
trap '' ${taskSignals.join(' ')}
exec bwrap \${GRIDNODE_USERNS_FD:+--userns "$GRIDNODE_USERNS_FD"} --die-with-parent "$@"`
