// Bind-mounts a task's directory at the path from which the job was submitted, and its roots at
// their paths, using bubblewrap on the compute node. This is not a sandbox: the scheduler and the
// account alone determine what the task can access.
//
// A directory in which a mount point is missing is replaced by a copy with the same entries. The
// copy is stored in the task's directory, so that all nodes share what the task adds to it, and the
// host returns it [ROOT-5]. Since 0.12, bubblewrap traverses only readable directories, so the copy
// of one that is only searchable has the entries that lead to paths which the task is known to need.
// Signals for the task would terminate bubblewrap, so it ignores them all (signal-shield.ts).

import { basename, normalize } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import {
  outsideFiles,
  outsideList,
  substituteHome,
} from '../../../protocol/rules/jobs/data/outside-writes.ts'
import { ancestorsOf } from '../../../protocol/rules/jobs/roots.ts'
import type { Submission, TaskMount } from '../driver.ts'
import { imageEntry } from '../processes/image-command.ts'
import { exhaustionTrap } from '../processes/launch-space.ts'
import {
  maskArguments,
  maskSources,
  mountArguments,
  outerMounts,
  taskMounts,
} from '../processes/root-mounts.ts'
import { restoreTaskSignals, taskSignals } from '../processes/signal-shield.ts'
import type { RenamedVariables } from '../processes/task-variables.ts'
import { mergedNames, systemLayerIn, systemPrefix } from '../system-entry.ts'
import { taskEnvironment } from '../tranche-store.ts'
import { launchView } from './view-launch.ts'

/** Stands for the task's directory in arguments. No path contains a NUL byte. */
const here = '\0'
/** bubblewrap rereads the mount table for every bind, and accepts 9,000 arguments. */
const entriesMax = 512
/** Each entry of a stored copy takes an inode. A larger directory, such as /home, stays read-only. */
const storedEntriesMax = 32

type ViewOptions = Pick<
  Submission,
  'readOnly' | 'roots' | 'home' | 'guest' | 'assignedEpochMs' | 'apptainer'
>

/** Returns the variables and the argument prefix with which a task enters its image or view. */
export function taskStart(submission: Submission, taskIndex: number): RenamedVariables {
  const variables = taskEnvironment(submission, taskIndex)
  return submission.image
    ? imageEntry(submission, variables)
    : { variables, prefix: viewArguments(submission.seenAt, submission) }
}

/** Returns the argument prefix for a task's command, which must start in the task directory. */
export function viewArguments(
  seenAt: string | undefined,
  paths: ViewOptions = {},
): readonly string[] {
  if (seenAt === undefined) return []
  const seen = normalize(seenAt).replace(/(?<=.)\/$/, '')
  // The steps of a task use the same variable when they enter the view.
  const exported = `export GRIDNODE_VIEW=${quotedWord(viewSettings(seen, paths))}\n`
  return [
    'sh',
    '-c',
    `${exported}${viewProgram}`,
    'gridnode-view',
    seenAt,
    ...systemPrefix(paths.roots),
  ]
}

/** Returns the assignments that describe a view. Each value is a list of shell words. */
function viewSettings(
  seenAt: string,
  { readOnly = [], roots = [], home, guest, assignedEpochMs, apptainer }: ViewOptions,
): string {
  const mounts = taskMounts(seenAt, roots)
  const outer = outerMounts(mounts)
  const pathsOf = (kind: TaskMount['kind']): string[] =>
    roots.filter((one) => one.kind === kind).map(({ path }) => path)
  const points = outer.map(({ path }) => path)
  const parents = [...new Set(points.flatMap(ancestorsOf))].toSorted((a, b) => b.length - a.length)
  const children = Map.groupBy([...points, ...parents], (path) => ancestorsOf(path).at(-1))
  const lists = {
    gn_mounts: mounts.flatMap((one) => (one.kind === 'link' ? [] : mountArguments(one, here))),
    gn_masks: maskArguments(seenAt, roots, here),
    gn_created: maskSources(roots),
    // Each word is a path and its target. A path has no newline.
    gn_links: roots.flatMap((one) => (one.kind === 'link' ? `${one.path}\n${one.source}` : [])),
    // The owner will not find what such a task leaves in the directories of its account.
    gn_foreign: guest || assignedEpochMs !== undefined ? ['1'] : [],
    gn_home: home === undefined ? [substituteHome] : [],
    gn_points: points,
    // A file or link cannot be mounted over an existing directory.
    gn_leaves: outer.filter((one) => one.isFile || one.kind === 'link').map(({ path }) => path),
    gn_parents: parents,
    // The names in each of these, by its position.
    ...Object.fromEntries(
      parents.map((one, at) => [`gn_in${at}`, children.get(one)!.map((path) => basename(path))]),
    ),
    gn_read_only: readOnly,
    gn_copies: pathsOf('task'),
    gn_originals: pathsOf('original'),
    gn_system: [systemLayerIn(roots)?.source ?? []].flat(),
    gn_apptainer: apptainer ? [apptainer] : [],
  }
  const word = (text: string): string => text.split(here).map(quotedWord).join('"$gn_here"')
  return Object.entries(lists)
    .map(([name, words]) => `${name}=${quotedWord(words.map(word).join(' '))}`)
    .join(' ')
}

/** A job must not run on the empty mount point of data that it reads in place. */
const requireOriginals = `eval "for gn_known in $gn_originals; do"'
  [ -r "$gn_known" ] || {
    echo "gridnode: the task cannot start: $(id -un) cannot read $gn_known on $(uname -n)" >&2
    exit 125
  }
done'`

/** [SYSTEM-5] A directory of the system layer needs a mount point where this node has a link. */
const unmergeSystem = `eval "gn_unmerged= gn_known=\${gn_system:-}"
[ -z "$gn_known" ] || for gn_entry in ${mergedNames.map((name) => `/${name}`).join(' ')}; do
  [ ! -h "$gn_known$gn_entry" ] && [ -d "$gn_known$gn_entry" ] || continue
  if [ -d "$gn_entry" ]; then gn_part=$gn_entry; else gn_part=/lib; fi
  gn_points="$gn_points $gn_entry" gn_mounts="--ro-bind $gn_part $gn_entry $gn_mounts"
  gn_unmerged="$gn_unmerged \${gn_entry#/}"
done`

/**
 * Mounts the directories in gn_read_only read-only [DATA-11]. A directory below an ancestor that is
 * only searchable belongs to another account, and is protected by its file modes alone. One that
 * contains a mount point stays as it is, because its mount would cover the view.
 */
const mountReadOnly = `gn_protect() {
  eval "for gn_point in $gn_points; do"'
    case $gn_point/ in "$gn_known"/*) return 1 ;; esac
    case $gn_known in "$gn_point"/*) return 0 ;; esac
  done'
  gn_top=\${gn_known%/*}
  while [ -n "$gn_top" ]; do
    [ -r "$gn_top" ] || return 1
    gn_top=\${gn_top%/*}
  done
}
eval "for gn_known in $gn_read_only; do"'
  ! gn_protect || set -- --ro-bind "$gn_known" "$gn_known" "$@"
done'`

/**
 * Relative to the task directory. If it exists, the task writes an srun wrapper to `.gridnode/bin`.
 */
export const realProgramsName = '.gridnode/real'

/**
 * Mounts the wrapper over srun, so that it also runs when a script uses the absolute path or resets
 * PATH. The real program is mounted elsewhere, unless it depends on its location. The task's
 * directory has only a link to it, which `chmod -R` ignores. bubblewrap would create its parents
 * without access for the group, so that the daemon would need sudo to collect the task.
 */
const mountSrunWrapper = `if [ -n "$SLURM_JOB_ID" ] && [ -d ${realProgramsName} ] &&
  gn_tool=$(command -v srun) && gn_resolve "$gn_tool" && gn_tool=$gn_resolved &&
  [ "\${gn_tool##*/}" = srun ] && ! LC_ALL=C grep -qa -e '[$]ORIGIN' -e '^#!' "$gn_tool"; then
  gn_ensure .gridnode/bin && true >>.gridnode/bin/srun && gn_note /${realProgramsName}/srun &&
    gn_create_later /${realProgramsName} &&
    gn_link /${realProgramsName}/srun ${realProgramsName}/srun &&
    set -- --ro-bind "$gn_tool" /${realProgramsName}/srun \\
      --ro-bind "$gn_here/.gridnode/bin/srun" "$gn_tool" "$@"
fi`

/** [HOST-11] SSSD and nscd would answer with the name of the account before the files do. */
const mountOwner = `gn_etc() {
  gn_part=/etc/$1
  [ ! -h "$gn_part" ] || gn_part=$(readlink -f "$gn_part")
}
if [ -f .gridnode/passwd ]; then
  gn_known=
  [ ! -f /etc/nsswitch.conf ] || while read -r gn_entry gn_part gn_rest; do
    case $gn_entry$gn_part in *:files | *:compat) ;; passwd:* | group:*) gn_known=nsswitch.conf ;; esac
  done </etc/nsswitch.conf
  [ -z "$gn_known" ] || [ -f .gridnode/services ] ||
    sed -E 's/^(passwd|group):/& files /' /etc/nsswitch.conf >.gridnode/services || exit 125
  [ -z "$gn_known" ] || { gn_etc $gn_known; set -- --ro-bind "$gn_here/.gridnode/services" "$gn_part" "$@"; }
  for gn_entry in passwd group; do
    gn_etc $gn_entry
    set -- --ro-bind "$gn_here/.gridnode/$gn_entry" "$gn_part" "$@"
  done
  [ ! -S /run/nscd/socket ] || set -- --tmpfs /run/nscd "$@"
fi`

/**
 * Shell functions. gn_usable: bubblewrap can mount on or below this path as it is. gn_lacks: a mount
 * point or parent directly in gn_top is not usable; gn_skipped lists those, one per line.
 */
const pathTests = `gn_usable() {
  [ -d "$1" ] && [ -r "$1" ] && [ -x "$1" ] || return 1
  gn_part=$1
  while [ -n "$gn_part" ]; do [ ! -h "$gn_part" ] || return 1; gn_part=\${gn_part%/*}; done
  eval "for gn_part in $gn_leaves; do"' [ "$gn_part" != "$1" ] || return 1; done'
}
gn_lacks() {
  gn_skipped=
  [ $gn_at -ge 0 ] || return 1
  eval "gn_child=\\$gn_in$gn_at"
  [ -n "$gn_top" ] || gn_child="$gn_child $gn_unmerged"
  eval "for gn_child in $gn_child; do"'
    gn_usable "$gn_top/$gn_child" || gn_skipped="$gn_skipped$gn_top/$gn_child$gn_newline"
  done'
  [ -n "$gn_skipped" ]
}
gn_newline='
'`

/**
 * Sets gn_entries to the shell words for the entries that the copy of gn_top gets: all of them or,
 * if they are too many or cannot be listed, those that lead to known paths.
 */
const listEntries = `gn_list() {
  gn_entries='"$gn_top"/* "$gn_top"/.[!.]*'
  set -- "$gn_top"/*
  [ -n "$gn_top" ] && { [ ! -r "$gn_top" ] || [ $# -gt ${entriesMax} ]; } || return 0
  gn_entries= gn_count=0
  eval "set -- $gn_points $gn_read_only"' "$gn_here" "$HOME" "$SCRATCH" "$TMPDIR"'
  gn_rest=$gn_path:$PATH:
  while [ -n "$gn_rest" ]; do set -- "$@" "\${gn_rest%%:*}"; gn_rest=\${gn_rest#*:}; done
  for gn_known; do
    case $gn_known in "$gn_top"/?*) ;; *) continue ;; esac
    gn_known=\${gn_known#"$gn_top"/} gn_known=$gn_top/\${gn_known%%/*}
    eval "for gn_part in $gn_entries; do"' [ "$gn_part" != "$gn_known" ] || continue 2; done'
    gn_count=$((gn_count + 1))
    eval "gn_entry$gn_count=\\$gn_known"
    gn_entries="$gn_entries \\"\\$gn_entry$gn_count\\""
  done
}`

/**
 * Shell functions. gn_note lists a path that is not a result. gn_link creates a link, which
 * bubblewrap 0.4 would refuse to do if another process of the task has done it. gn_resolve sets
 * gn_resolved to the real path. gn_create_later leaves a directory to one mkdir at the end, because
 * each program costs a short task about 1 ms.
 */
const storage = `gn_files=$gn_here/${outsideFiles} gn_is_first=
gn_ensure() { [ -d "$1" ] || LC_ALL=C mkdir -p "$@"; }
gn_resolve() {
  gn_resolved=$1 gn_part=$1
  case $1/ in *//* | */./* | */../* | [!/]*) ;; *)
    while [ -n "$gn_part" ] && [ ! -h "$gn_part" ]; do gn_part=\${gn_part%/*}; done
    [ -n "$gn_part" ] || return 0 ;;
  esac
  gn_resolved=$(readlink -f "$1")
}
gn_note() {
  [ -h "$gn_files$1" ] || [ -e "$gn_files$1" ] || printf '%s\\0' "$1" >>${outsideList}
}
gn_link() {
  { [ ! -h "$2" ] && LC_ALL=C ln -sT -- "$1" "$2" 2>/dev/null; } || [ "$(readlink "$2")" = "$1" ]
}
gn_create() {
  [ -d "$gn_files$1" ] || { gn_note "$1" && gn_ensure "$gn_files$1"; }
}
gn_missing= gn_missed=0
gn_create_later() {
  [ ! -d "$gn_files$1" ] || return 0
  gn_missed=$((gn_missed + 1))
  eval "gn_new$gn_missed=\\$gn_files\\$1"
  gn_note "$1" && gn_missing="$gn_missing \\"\\$gn_new$gn_missed\\""
}
[ -z "$gn_home" ] || [ -O "$HOME" ] || [ -w "$HOME" ] ||
  { export HOME=${substituteHome}; gn_created="$gn_created $HOME"; }
[ -f ${outsideList} ] ||
  { gn_is_first=1; gn_ensure "$gn_files" .gridnode/bin && printf '~%s\\0' "$HOME" >>${outsideList}; } || exit 125
eval "for gn_known in $gn_created; do"' gn_create_later "$gn_known" || exit 125; done'
eval "for gn_known in $gn_points $gn_read_only; do"' gn_note "$gn_known" || exit 125; done'`

/**
 * Shell functions. gn_strands: a write to this path of the host would succeed, but not reach the
 * owner. gn_guards: this entry of a copy must therefore be read-only. The account's settings remain
 * writable. The account's own directories are added to those that may need a copy.
 */
const strandedWrites = `gn_strands() {
  [ -n "$gn_foreign" ] && [ -w "$1" ] && [ ! -k "$1" ] || return 1
  case $1/ in /tmp/* | /var/tmp/* | /dev/* | "\${TMPDIR:-/tmp}"/*) return 1 ;; esac
}
gn_guards() {
  [ -n "$gn_top" ] && gn_strands "$1" || return 1
  case \${1##*/} in .*) return 1 ;; esac
  for gn_known in "$gn_here" "$HOME" "$SCRATCH" "$TMPDIR"; do
    case $gn_known/ in "$1"/*) return 1 ;; esac
  done
}
gn_count=0 gn_at=-1
for gn_known in "$HOME" "$SCRATCH" "/scratch/\${USER:-.}"; do
  gn_strands "$gn_known" && gn_resolve "$gn_known" && gn_known=$gn_resolved && gn_protect || continue
  eval "for gn_point in $gn_points; do"' case $gn_known in "$gn_point"/*) continue 2 ;; esac; done'
  eval "for gn_point in $gn_parents; do"' [ "$gn_known" != "$gn_point" ] || continue 2; done'
  gn_count=$((gn_count + 1)) gn_at=$((gn_at - 1))
  eval "gn_own$gn_count=\\$gn_known"
  gn_parents="\\"\\$gn_own$gn_count\\" $gn_parents"
done`

/**
 * Shell functions. gn_store prepares the stored copy of gn_top. It fails if that has too many
 * entries, or if another node of the task has given it different ones. The task's first view is
 * alone, so one command copies its links.
 */
const storeCopy = `gn_skips() {
  case $gn_newline$gn_skipped in *"$gn_newline$1$gn_newline"*) ;; *) return 1 ;; esac
}
gn_store() {
  eval "set -- $gn_entries"
  [ -z "$gn_top" ] || [ -w "$gn_top" ] || [ $# -le ${storedEntriesMax} ] || return 1
  [ ! -h "$gn_files$gn_top" ] && gn_create "$gn_top" || return 1
  for gn_entry; do
    shift
    if gn_skips "$gn_entry"; then :
    elif [ -h "$gn_entry" ] && [ -n "$gn_is_first" ] &&
      [ ! -h "$gn_files$gn_entry" ] && [ ! -e "$gn_files$gn_entry" ]; then
      gn_note "$gn_entry" && set -- "$@" "$gn_entry"
    elif [ -h "$gn_entry" ]; then
      gn_note "$gn_entry" && gn_link "$(readlink "$gn_entry")" "$gn_files$gn_entry"
    elif [ -e "$gn_entry" ]; then [ ! -h "$gn_files$gn_entry" ] && gn_note "$gn_entry"
    fi || return 1
  done
  [ $# -eq 0 ] || LC_ALL=C cp -P -- "$@" "$gn_files$gn_top/" 2>/dev/null
}`

/**
 * Prepends the copies, deepest first. The root directory, '', is always a copy. The copy of a missing
 * directory also stores those below it, unless they have links.
 */
const copyParents = `eval "for gn_top in $gn_parents; do"'
  gn_at=$((gn_at + 1))
  [ -e "\${gn_top%/*}/" ] || case $gn_links in *"$gn_top"/* | *\\\\*) ;; *)
    gn_create_later "$gn_top" && continue ;;
  esac
  gn_lacks || [ -z "$gn_top" ] || ! gn_usable "$gn_top" || gn_strands "$gn_top" || continue
  gn_list
  case $gn_top in
    /tmp | /var/tmp) gn_copy=temporary ;;
    *) if gn_store; then gn_copy=stored; else gn_copy=sealed; fi ;;
  esac
  eval "for gn_entry in $gn_entries; do"'\\''
    if gn_skips "$gn_entry"; then :
    elif [ -h "$gn_entry" ]; then
      [ $gn_copy = stored ] || set -- --symlink "$(readlink "$gn_entry")" "$gn_entry" "$@"
    elif gn_guards "$gn_entry"; then set -- --ro-bind-try "$gn_entry" "$gn_entry" "$@"
    elif [ -e "$gn_entry" ]; then set -- --dev-bind-try "$gn_entry" "$gn_entry" "$@"; fi
  done'\\''
  eval "for gn_known in $gn_links; do"'\\''
    gn_entry=\${gn_known%%"$gn_newline"*} gn_known=\${gn_known#*"$gn_newline"}
    if [ "\${gn_entry%/*}" != "$gn_top" ]; then :
    elif [ $gn_copy = stored ]; then
      gn_link "$gn_known" "$gn_files$gn_entry" &&
        printf "@%s\\n%s\\0" "$gn_entry" "$gn_known" >>${outsideList}
    else set -- --symlink "$gn_known" "$gn_entry" "$@"; fi
  done'\\''
  if [ $gn_copy = stored ]; then set -- --bind "$gn_files$gn_top" "\${gn_top:-/}" "$@"
  elif [ -n "$gn_top" ]; then set -- --tmpfs "$gn_top" "$@"; fi
  [ $gn_copy != sealed ] || set -- "$@" --remount-ro "\${gn_top:-/}"
done'
[ -z "$gn_missing" ] || eval "LC_ALL=C mkdir -p $gn_missing" || exit 125`

/** Moves the command to gn_command, so that options can be added at both ends of the parameters. */
const saveCommand = `gn_count=0 gn_command=
for gn_word; do
  gn_count=$((gn_count + 1))
  eval "gn_word$gn_count=\\$gn_word"
  gn_command="$gn_command \\"\\$gn_word$gn_count\\""
done`

/**
 * Shell program that sets up the view that GRIDNODE_VIEW describes. Its variables are prefixed, so
 * that they do not overwrite those of the job.
 */
export const viewProgram = `gn_seen=$1 gn_here=$(pwd -P)
shift
eval "$GRIDNODE_VIEW"
gn_path=$PATH PATH=\${GRIDNODE_HOST_PATH:-$PATH}
${exhaustionTrap('$gn_here/.gridnode')}
${requireOriginals}
${restoreTaskSignals}
${saveCommand}
set -- --chdir "$gn_seen" --setenv PATH "$gn_path" --setenv GRIDNODE_VIEW_OF "$gn_here"
${unmergeSystem}
${storage}
${mountSrunWrapper}
${mountOwner}
${mountReadOnly}
eval "set -- $gn_mounts $gn_masks"' "$@"'
${pathTests}
${listEntries}
${strandedWrites}
${storeCopy}
${copyParents}
eval 'set -- "$@" --'"$gn_command"
trap '' ${taskSignals.join(' ')}
${launchView}`
