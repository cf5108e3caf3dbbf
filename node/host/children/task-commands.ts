// Generates the shell code that gives a task `gridnode` and the batch commands of `gridnode compat`
// [CHILD-2], or commands that explain how to get them. Pure.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { systemLayerPath } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { writeRefusal } from '../foreign-scripts/own-job.ts'

/** The commands with which a task submits jobs, or those that its script calls in vain. */
export type SubmitCommands =
  | {
      readonly kind: 'allowed'
      readonly path: string
      readonly nodeDirectory?: string | undefined
      readonly relaySocket?: string | undefined
      readonly dialect: Dialect | undefined
    }
  | { readonly kind: 'refused'; readonly names: readonly string[] }

/** File names in the task's `.gridnode`. */
export const tokenName = 'token'
const dispatcherName = 'submit'
/** [SYSTEM-6] The program is installed on the host's system. */
const onHost = `\${GRIDNODE_OUTER_PATH:+${systemLayerPath}/on-host}`

/**
 * Returns the submission commands that a job without `--may-submit` calls. A command that the
 * script looks up first is left alone, because the script has an alternative if it is missing.
 */
export function refusedCommands({
  script,
  args,
}: Pick<JobDocument, 'script' | 'args'>): SubmitCommands | undefined {
  const text = [script, args.join(' ')].join('\n')
  if (!/gridnode|sbatch|[qb]sub/.test(text)) return undefined
  const code = text.replaceAll(/^[ \t]*#.*/gm, '')
  const names = ['gridnode submit', 'sbatch', 'qsub', 'bsub'].flatMap((call) => {
    const [name = ''] = call.split(' ')
    const isCalled = new RegExp(`(^|[\\s;&|(\`'"])${call}\\b`).test(code)
    const isLookedUp = new RegExp(
      `\\b(-v|command -v|which|type|type -[a-zP]|hash)[ ('"]{1,3}${name}\\b`,
    ).test(code)
    return isCalled && !isLookedUp ? [name] : []
  })
  return names.length === 0 ? undefined : { kind: 'refused', names }
}

function relayAssignment({ relaySocket }: { readonly relaySocket?: string | undefined }): string {
  return relaySocket === undefined ? '' : ` GRIDNODE_RELAY_SOCKET=${quotedWord(relaySocket)}`
}

/** Returns the files that `submitSetup` needs in `.gridnode`, other than the token. */
export function submitFiles(commands: SubmitCommands | undefined): (readonly [string, string])[] {
  if (commands?.kind !== 'allowed') return []
  const { path, nodeDirectory } = commands
  // The token cannot see the task's own job, so own-job.ts still handles requests about it. The
  // commands keep their files with the task, because other jobs may share its account.
  const dispatcher = `gn_command=\${0##*/} gn_own=$(CDPATH= cd "\${0%/*}/.." && pwd) || exit
if [ -r "$gn_own/commands" ]; then
  . "$gn_own/commands"
  case " $* " in *[!0-9]"$gn_id"[!0-9]* | *[!0-9]"$gn_raw_id"[!0-9]* | *" \${SLURM_JOB_ID:-$gn_id} "* | *' show host'*)
    ! command -v "command_$gn_command" >/dev/null || { "command_$gn_command" "$@"; exit; } ;;
  esac
fi
export GRIDNODE_TOKEN_FILE="\${GRIDNODE_TOKEN_FILE:-$gn_own/${tokenName}}"${relayAssignment(commands)}
export XDG_CONFIG_HOME="$gn_own/config" XDG_STATE_HOME="$gn_own/state"
${nodeDirectory === undefined ? '' : `PATH=$PATH:${quotedWord(nodeDirectory)}`}
[ "$gn_command" != gridnode ] || exec ${onHost} ${quotedWord(path)} "$@"
exec ${onHost} "$gn_own/compat/$gn_command" "$@"
`
  return [[dispatcherName, dispatcher]]
}

/** Returns shell code that runs in the task's directory, after the preface of its dialect. */
export function submitSetup(commands: SubmitCommands): string {
  if (commands.kind === 'refused') {
    // An installed gridnode may have a token or a site of its own, and otherwise explains itself.
    return `for gn_name in ${commands.names.join(' ')}; do
  [ $gn_name != gridnode ] || ! command -v gridnode >/dev/null || continue
  mkdir -p .gridnode/bin
  ${writeRefusal}
  chmod 700 .gridnode/bin/$gn_name
done
PATH=$PWD/.gridnode/bin:$PATH`
  }
  const { dialect } = commands
  const flavor = dialect === 'torque' || dialect === 'grid_engine' ? dialect : 'all'
  // srun starts a step of this job, so it is not replaced.
  return `export GRIDNODE_TOKEN_FILE="$PWD/.gridnode/${tokenName}"${relayAssignment(commands)}
unset GRIDNODE_DIR
mkdir -p .gridnode/bin
gn_install() { printf '%s\\n' '#!/bin/sh' '. "\${0%/*}/../${dispatcherName}"' >".gridnode/bin/$1"; }
gn_install gridnode
chmod 700 .gridnode/bin/gridnode
if "$PWD/.gridnode/bin/gridnode" compat --flavor ${flavor} .gridnode/compat >/dev/null; then
  for gn_name in .gridnode/compat/*; do
    [ "\${gn_name##*/}" = srun ] || { gn_install "\${gn_name##*/}"; gn_new="$gn_new .gridnode/bin/\${gn_name##*/}"; }
  done
  chmod 700 $gn_new
  export GRIDNODE_COMMANDS="$PWD/.gridnode/bin" PATH="$PWD/.gridnode/bin:$PATH"
else
  rm .gridnode/bin/gridnode
  echo "gridnode: the gridnode program of $GRIDNODE_SITE does not run in this task" >&2
fi`
}
