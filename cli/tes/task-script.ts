// Generates the POSIX shell script that runs the executors of a TES task in its image. Pure.
//
// The script leaves its results in one directory: `outputs/N` for each output that exists, and
// `executors/N.{status,stdout,stderr}`. It selects the outputs itself, because their symbolic links
// can be followed only inside the image, and because an output may be missing. A copy is in
// `partial/` until it is complete, so that a truncated file is never delivered.

import { singleQuoted } from '../../protocol/base/shell-word.ts'
import { rootsDirectory, uncoveredImagePath } from '../../protocol/rules/jobs/roots.ts'
import type { TesExecutor, TesTask } from './task-document.ts'
import type { OutputSelection, TaskLayout } from './task-layout.ts'
import { shellPattern } from './wildcards.ts'

export const resultsName = 'results'
/** Exists if the script has run to its end and has saved all outputs. */
export const savedName = `${resultsName}/saved`
export const tailBytesMax = 8_192

/** Links the image's files into a root, so that an input in /opt does not hide /opt/conda. */
const uncover = (covered: readonly string[]): string => `gn_uncover() {
  for gn_entry in "${uncoveredImagePath}$1"/* "${uncoveredImagePath}$1"/.[!.]*; do
    [ -e "$gn_entry" ] || [ -L "$gn_entry" ] || continue
    gn_path=\${gn_entry#${uncoveredImagePath}}
    case $gn_path in ${['', ...covered].map(singleQuoted).join('|')}) continue ;; esac
    if [ -L "$gn_path" ]; then :
    elif [ -d "$gn_path" ]; then gn_uncover "$gn_path"
    elif [ ! -e "$gn_path" ]; then ln -s "$gn_entry" "$gn_path"
    fi
  done
}`

/** Arguments: the executor's index, whether its error is ignored, and its stdout and stderr files. */
const run = `gn_size() { { wc -c <"$1"; } 2>/dev/null || echo 0; }
gn_tail() {
  if [ -n "$3" ]; then [ ! -f "$3" ] || tail -c ${tailBytesMax} "$3"
  else tail -c "+$(($2 + 1))" ".gridnode/$1" | tail -c ${tailBytesMax}
  fi 2>/dev/null
}
gn_run() {
  [ "$gn_code" = 0 ] || return
  gn_out=$(gn_size .gridnode/stdout) gn_err=$(gn_size .gridnode/stderr) gn_start=$(date +%s)
  (gn_executor)
  gn_exit=$?
  echo "$gn_exit $gn_start $(date +%s)" >"${resultsName}/executors/$1.status"
  gn_tail stdout "$gn_out" "$3" >"${resultsName}/executors/$1.stdout"
  gn_tail stderr "$gn_err" "$4" >"${resultsName}/executors/$1.stderr"
  [ "$gn_exit" = 0 ] || [ "$2" = true ] || gn_code=$gn_exit
}`

/** A hard link cannot cross mounts, so it is created from the file's path in the job's directory. */
const save = `gn_has_link() {
  [ ! -L "$1" ] || return 0
  [ -d "$1" ] || return 1
  for gn_entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do ! gn_has_link "$gn_entry" || return 0; done
  return 1
}
gn_save() {
  [ -e "$1" ] && [ ! -e "$2" ] || return 0
  case $1 in */. | */..) return ;; /tmp/*) gn_own=.gridnode$1 ;; *) gn_own=${rootsDirectory}$1 ;; esac
  [ -d "\${2%/*}" ] || mkdir -p "\${2%/*}"
  [ "$gn_own" -ef "$1" ] && ! gn_has_link "$1" && cp -Rl "$gn_own" "$2" 2>/dev/null && return
  rm -rf "$2"
  gn_copies=$((gn_copies + 1))
  gn_part=${resultsName}/partial/$gn_copies
  cp -RL "$1" "$gn_part" && mv "$gn_part" "$2" && return
  echo "gridnode: cannot save the output $1; 'gridnode fetch' has what was copied in $gn_part" >&2
  gn_saved=false
}`

const placeTemporaryInputs = `if [ -d tmp ]; then
  { [ /tmp -ef .gridnode/tmp ] && cp -RPlf tmp/. .gridnode/tmp 2>/dev/null; } || cp -RPf tmp/. /tmp
fi`

export function taskScript({ executors }: TesTask, layout: TaskLayout): string {
  const { roots, directories, covered, outputs } = layout
  return [
    uncover(covered),
    run,
    save,
    'set -e',
    `rm -rf ${resultsName}`,
    `mkdir -p ${resultsName}/executors ${resultsName}/partial work`,
    placeTemporaryInputs,
    ...directories.map((path) => `mkdir -p ${singleQuoted(path)}`),
    ...roots
      .filter((path) => !covered.includes(path))
      .map((path) => `gn_uncover ${singleQuoted(path)}`),
    'set +e',
    'gn_code=0 gn_copies=0 gn_saved=true',
    // At its time limit, the task still returns the logs of the workflow manager.
    "trap 'gn_code=143' TERM",
    ...executors.map(executorLines),
    ...outputs.map(outputLine),
    `$gn_saved && : >${savedName}`,
    'exit "$gn_code"\n',
  ].join('\n')
}

function executorLines(executor: TesExecutor, index: number): string {
  const { command, workdir, stdin, stdout = '', stderr = '', env = {} } = executor
  const variables = Object.entries(env).map((pair) => pair.join('='))
  // env(1) would take a program whose name contains `=` for a variable.
  const program = command[0]!.includes('=')
    ? ['/bin/sh', '-c', 'exec "$@"', 'sh', ...command]
    : command
  const words = [
    ...(variables.length > 0 ? ['env', ...variables, ...program] : command).map(singleQuoted),
    `<${singleQuoted(stdin || '/dev/null')}`,
    ...(stdout ? [`>${singleQuoted(stdout)}`] : []),
    ...(stderr ? [stderr === stdout ? '2>&1' : `2>${singleQuoted(stderr)}`] : []),
  ]
  return `gn_executor() { cd ${singleQuoted(workdir || './work')} && exec ${words.join(' ')}; }
gn_run ${index} ${executor.ignore_error ?? false} ${singleQuoted(stdout)} ${singleQuoted(stderr)}`
}

function outputLine({ prefix, patterns }: OutputSelection, index: number): string {
  const target = `${resultsName}/outputs/${index}`
  if (!patterns) return `gn_save ${singleQuoted(prefix)} ${target}`
  const matches = patterns.map(shellPattern).join(' ')
  return `for gn_match in ${matches}; do gn_save "$gn_match" "${target}$gn_match"; done`
}
