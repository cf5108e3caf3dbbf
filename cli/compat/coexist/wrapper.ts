// Generates the shell script that `gridnode compat` installs under the name of a batch command.
//
// A job of the site's own scheduler inherits a PATH with these scripts, on nodes that have neither
// gridnode nor its daemon. There, the script itself runs the scheduler's command.

import { existsSync } from 'node:fs'
import { wrapperMark } from '../../../node/system/real-program.ts'
import { singleQuoted } from '../../../protocol/base/shell-word.ts'
import type { Flavor } from '../batch/version-help.ts'

interface Wrapped {
  readonly program: string
  readonly site: string
  readonly flavor: Flavor | 'own'
  readonly name: string
  /** The path of the command server's client, without the machine type. */
  readonly client?: string | undefined
}

/** The variable that each scheduler sets in its jobs. */
export const jobVariables: Readonly<Record<Flavor, string>> = {
  slurm: 'SLURM_JOB_ID',
  posix: 'PBS_JOBID',
  torque: 'PBS_JOBID',
  grid_engine: 'SGE_JOB_SPOOL_DIR',
  lsf: 'LSB_JOBID',
}

export function wrapperText({ program, site, flavor, name, client }: Wrapped): string {
  // dash would remove exported functions from the environment. With -p, bash reads no BASH_ENV.
  const hasBash = existsSync('/bin/bash')
  const shell = hasBash ? '/bin/bash -p' : '/bin/sh'
  const as = `--as ${flavor}/${name} -- "$@"`
  const command = `"$gn_program" compat --dir "$gn_site" ${as}`
  const throughClient =
    client !== undefined && hasBash
      ? `gn_client=${singleQuoted(client)}\${BASH_VERSINFO[5]%%-*}
[ ! -x "$gn_client" ] || exec "$gn_client" ${command}\n`
      : ''
  return `#!${shell}
${wrapperMark}
gn_site=${singleQuoted(site)}
gn_program=${singleQuoted(program)}
# --dir would override a token.
[ -z "$GRIDNODE_TOKEN$GRIDNODE_TOKEN_FILE" ] || exec "$gn_program" compat ${as}
gn_site=\${GRIDNODE_DIR:-$gn_site}
${flavor === 'own' ? '' : realCommandText(flavor, name)}${throughClient}exec ${command}
`
}

/** The search is that of `findRealCommand`. gridnode's own tasks have the variables of a job too. */
function realCommandText(flavor: Flavor, name: string): string {
  const lacksDaemon = ['node.sock', 'remote.toml']
    .map((file) => ` && [ ! -e "$gn_site/${file}" ]`)
    .join('')
  const isInJob = `[ -n "$${jobVariables[flavor]}" ]${name === 'srun' ? '' : lacksDaemon}`
  const isOfFlavor = name.startsWith('q')
    ? ` && ${flavor === 'grid_engine' ? '' : '! '}gn_is_real "$gn_dir/qconf"`
    : ''
  return `gn_is_real() {
  [ -f "$1" ] && [ -x "$1" ] || return
  gn_line=
  { read -r gn_line && read -r gn_line; } 2>/dev/null <"$1"
  [ "$gn_line" != ${singleQuoted(wrapperMark)} ]
}
if [ -z "$GRIDNODE_CONTRACT" ] && { [ ! -x "$gn_program" ] || { ${isInJob}; }; }; then
  gn_path=$PATH:
  while [ -n "$gn_path" ]; do
    gn_dir=\${gn_path%%:*} gn_path=\${gn_path#*:}
    gn_dir=\${gn_dir:-.}
    if gn_is_real "$gn_dir/${name}"${isOfFlavor}; then exec "$gn_dir/${name}" "$@"; fi
  done
fi
`
}
