// Generates the programs that complete a task's environment on the compute node, immediately before
// the job script: `module` for its shell, the submitter's modules, and exported functions [VAR-8].
// Pure.
//
// Functions are set last, because dash removes them from the environment of the programs it starts.

import { basename } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { isPlainName } from '../../../protocol/rules/jobs/job-variables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { unloadedDirectory } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { submitFiles, submitSetup } from '../children/task-commands.ts'
import { allowSubmissions, makeExecutable, refuseSubmissions } from '../foreign-scripts/own-job.ts'
import { hasPreface } from '../foreign-scripts/variables.ts'
import type { TaskEnvironment } from './task-environment.ts'

/** File name of the job script in `.gridnode` when a setup program takes its place. */
const jobName = 'job-script'
/** Has the value of the scratch variables, which a profile may replace. */
const scratchCopy = 'GRIDNODE_SCRATCH'
const absolutePathLine = `set -- "$PWD/.gridnode/${jobName}" "$@"`
/** `$0` must stay valid after a change of directory, but env(1) would misread a path with `=`. */
const scriptPathLine =
  `case $PWD in *=*) set -- ./.gridnode/${jobName} "$@" ;; ` + `*) ${absolutePathLine} ;; esac`
/** The script of a job that was submitted as a command. */
const commandScript = '#!/bin/sh\nexec "$@"\n'

/**
 * Returns the files for the task's `.gridnode`, by name. They always include `script`, which is the
 * job script itself if no setup is needed.
 */
export function scriptFiles(
  script: string,
  environment: TaskEnvironment,
  { refusesSubmissions = false } = {},
): Map<string, string> {
  const hasModules = environment.variables.has('MODULESHOME')
  const own = withPrologue(script, environment)
  const lines = [
    ...(refusesSubmissions && !environment.hasImage ? [refuseSubmissions] : []),
    ...setupLines(environment),
  ]
  const hasSpecial = environment.special.size > 0
  if (lines.length === 0 && !hasSpecial) return new Map([['script', own]])
  // The setup program can run a command itself, but env(1) would misread a name that contains `=`.
  const isNeeded = script !== commandScript || hasSpecial
  const setup = [
    '#!/bin/sh',
    `[ "$JOB_SCRIPT" != "$PWD/.gridnode/script" ] || JOB_SCRIPT=$PWD/.gridnode/${jobName}`,
    ...(isNeeded ? [environment.directory ? absolutePathLine : scriptPathLine] : []),
    ...lines,
    ...execLines(environment),
    '',
  ].join('\n')
  return new Map([
    ['script', setup],
    [jobName, own],
    ...submitFiles(environment.submitCommands),
    ...(hasModules ? Object.entries({ '.zshenv': zshenv, 'bash-env': bashEnv }) : []),
  ])
}

/**
 * Returns whether the job is a command that needs no setup. It can then start without the shell
 * that runs its script, which takes as long to start as a short command.
 */
export function isBareCommand(document: JobDocument, environment: TaskEnvironment): boolean {
  const { script, args, data } = document
  if (script !== commandScript || args.length === 0 || hasPreface(document)) return false
  // The script of a job with a data list may set GRIDNODE_INPUT.
  if (data !== undefined) return false
  // The recorder starts the script.
  if (environment.recordsLookups) return false
  return environment.special.size === 0 && setupLines(environment).length === 0
}

function setupLines(environment: TaskEnvironment): string[] {
  return [
    ...variableLines(environment),
    ...(environment.additions?.setup ?? []),
    ...(environment.hasRoots && !environment.owner ? [whoamiSetup] : []),
    ...(environment.submitCommands ? [submitSetup(environment.submitCommands)] : []),
    ...(environment.variables.has('MODULESHOME') ? [zshLine, bashLine] : []),
    ...moduleCheckLines(environment),
    ...moduleLines(environment),
    ...inPlaceLines(environment),
    ...logicalDirectoryLines(environment),
    ...previousDirectoryLines(environment),
  ]
}

/** [HOST-14] A shell keeps an inherited PWD only if it leads to its directory. */
function logicalDirectoryLines({ logicalDirectory }: TaskEnvironment): string[] {
  if (logicalDirectory === undefined) return []
  const path = quotedWord(logicalDirectory)
  return [`if [ ${path} -ef . ]; then cd ${path}; unset OLDPWD; fi`]
}

/** Each `cd` on the way to the script has replaced the submitter's OLDPWD. */
function previousDirectoryLines({ variables }: TaskEnvironment): string[] {
  const path = variables.get('OLDPWD')
  return path === undefined ? [] : [`export OLDPWD=${quotedWord(path)}`]
}

/** The owner's own commands submit jobs, as they do under the plain scheduler. */
function inPlaceLines({ directory, submitCommands }: TaskEnvironment): string[] {
  if (directory === undefined) return []
  return [
    ...(submitCommands ? [] : [allowSubmissions]),
    `cd ${quotedWord(directory)} || exit 1`,
    'unset OLDPWD',
    '[ -z "$PBS_JOBDIR" ] || PBS_JOBDIR=$PWD',
    '[ -z "$SGE_CWD_PATH" ] || SGE_CWD_PATH=$PWD',
  ]
}

/** A task on several nodes keeps the name of its account, but not for paths such as `/scratch/$(whoami)`. */
const whoamiSetup = `printf '#!/bin/sh\\necho "$USER"\\n' >.gridnode/bin/whoami && ${makeExecutable} .gridnode/bin/whoami`

/** An image may lack env(1), so it is used there only for names that a shell cannot set. */
function execLines({ special, hasImage }: TaskEnvironment): string[] {
  const words = [...special].map(([name, value]) => quotedWord(`${name}=${value}`)).join(' ')
  if (words === '') return ['exec "$@"']
  if (!hasImage) return [`exec /usr/bin/env ${words} "$@"`]
  if (![...special.keys()].every(isPlainName)) return [`exec env ${words} "$@"`]
  return [`export ${words}`, 'exec "$@"']
}

function variableLines(environment: TaskEnvironment): string[] {
  const { defaults, fallbacks, scratch, mayLackHome, removed = [] } = environment
  return [
    ...(removed.length > 0 ? [`unset ${removed.join(' ')}`] : []),
    ...(mayLackHome && !environment.hasImage
      ? [
          '[ -d "$HOME" ] || { export HOME="$PWD/.gridnode/tmp"; [ -d "$HOME" ] || mkdir -p "$HOME"; }',
        ]
      : []),
    ...[...defaults].map(
      ([name, value]) => `if [ -z "\${${name}+set}" ]; then
  export ${name}=${quotedWord(value)}
elif [ "$${name}" != ${quotedWord(value)} ]; then
  echo "gridnode: ${name} keeps the value of the allocation: $${name}" >&2
fi`,
    ),
    ...[...fallbacks].map(
      ([name, entries]) => `for gn_entry in ${entries.map(quotedWord).join(' ')}; do
  [ ! -e "$gn_entry" ] || export ${name}="\${${name}:+$${name}:}$gn_entry"
done`,
    ),
    ...scratch.map(
      (name) => `export ${name}="$PWD/.gridnode/tmp"; [ -d "$${name}" ] || mkdir -p "$${name}"`,
    ),
    ...(scratch.length > 0 ? [`export ${scratchCopy}="$PWD/.gridnode/tmp"`] : []),
  ]
}

/** Lmod sends its messages to stderr. Old versions of Environment Modules always return 0. */
const loading = `gn_first=$1 gn_modules=$2 gn_bin=$3
shift 3
set -f
for gn_module in $gn_modules; do
  set +f
  case :$LOADEDMODULES: in *":$gn_module:"*) continue ;; esac
  module load "$gn_module" >/dev/null 2>&1
  case :$LOADEDMODULES: in *":$gn_module:"*) continue ;; esac
  echo "gridnode: module $gn_module was loaded at submission, but $GRIDNODE_SITE cannot load it" >&2
done
case $PATH in *"$gn_bin:"*) gn_first=$gn_bin\${gn_first:+:$gn_first} ;; esac
PATH=\${gn_first:+$gn_first:}$PATH
exec "$@"`

function moduleLines({ modules, ownPath }: TaskEnvironment): string[] {
  if (modules.length === 0) return []
  const words = [loading, 'gridnode-modules', ownPath.join(':'), modules.join(' ')]
  return [`set -- bash --norc -c ${words.map(quotedWord).join(' ')} "$PWD/.gridnode/bin" "$@"`]
}

/** [SOFT-8] Most scripts continue after a failed load, and may then run another program. */
const moduleCheck = `gn_steps=$1
command -v module >/dev/null || . "$MODULESHOME/init/bash"
while IFS='|' read -r gn_action gn_modules gn_word; do
  module "$gn_action" \${gn_word:+"$gn_word"} </dev/null
  for gn_module in $gn_modules; do
    case :$LOADEDMODULES: in *":$gn_module:"*) ;; *) [ -e "${unloadedDirectory}/$gn_module" ]; exit ;; esac
  done
done <<<"$gn_steps"`

function moduleCheckLines({ moduleSteps, recordsLookups }: TaskEnvironment): string[] {
  if (moduleSteps === undefined || !recordsLookups) return []
  const lines = moduleSteps.map(
    ({ action, loads, argument }) => `${action}|${loads.join(' ')}|${argument}`,
  )
  const words = [moduleCheck, 'gridnode-modules', lines.join('\n')].map(quotedWord)
  return [`bash --norc -c ${words.join(' ')} </dev/null >/dev/null 2>&1`]
}

/** zsh does not import functions, but every zsh reads `$ZDOTDIR/.zshenv`. */
const zshLine = 'export GRIDNODE_ZDOTDIR="$ZDOTDIR" ZDOTDIR="$PWD/.gridnode"'

const zshenv = `[[ ! -r $MODULESHOME/init/zsh ]] || source $MODULESHOME/init/zsh
[[ ! -r \${GRIDNODE_ZDOTDIR:-$HOME}/.zshenv ]] || source \${GRIDNODE_ZDOTDIR:-$HOME}/.zshenv
if [[ -o login || -o interactive ]]; then ZDOTDIR=\${GRIDNODE_ZDOTDIR:-$HOME}; fi
`

/** dash removes exported functions, so a bash that it starts has no `module`. */
const bashLine =
  'case $BASH_ENV in "" | */.gridnode/bash-env) export BASH_ENV="$PWD/.gridnode/bash-env" ;; esac'

/** The module system may itself start bash, and may read unset variables. */
const bashEnv = `if [ -z "\${gn_defining-}" ] && ! command -v module >/dev/null && [ -r "\${MODULESHOME-}/init/bash" ]; then
  gn_flags=$-; set +u; export gn_defining=1
  . "$MODULESHOME/init/bash"
  case $gn_flags in *u*) set -u ;; esac; unset gn_flags gn_defining
fi
`

/** Returns code that defines `module` in a shell that inherits no definition, if `code` uses it. */
function definitionFor(shell: string, code: string): string {
  if (!/(^|[\s;&|(])(module|ml)\s/.test(code)) return ''
  const name = basename(shell)
  if (/^t?csh$/.test(name)) {
    return 'if ( -r "$MODULESHOME/init/csh" ) source "$MODULESHOME/init/csh"\n'
  }
  if (!/^(ba|da|m?k)?sh$/.test(name)) return ''
  // No newline is added, so that the line numbers in error messages stay correct.
  return (
    'command -v module >/dev/null || [ ! -r "$MODULESHOME/init/sh" ] || ' +
    '. "$MODULESHOME/init/sh"; '
  )
}

/**
 * /etc/profile may reset PATH. The task's own commands (own-job.ts) are then defined as functions,
 * so that the script does not run those of the host.
 */
function ownCommandsFor(isLogin: boolean, shell: string, code: string): string {
  if (!/^(ba|da|m?k|z)?sh$/.test(basename(shell))) return ''
  if (!isLogin && !/(source|\.)\s+\S*profile\b/.test(code)) return ''
  return (
    '[ -z "$GRIDNODE_COMMANDS" ] || { PATH=$GRIDNODE_COMMANDS:$PATH; ' +
    'for gn_name in "$GRIDNODE_COMMANDS"/*; do gn_name=${gn_name##*/}; ' +
    'eval "$gn_name() { \\"\\$GRIDNODE_COMMANDS/$gn_name\\" \\"\\$@\\"; }"; done; }; '
  )
}

type Restored = Pick<
  TaskEnvironment,
  'planned' | 'scratch' | 'variables' | 'moduleState' | 'additions'
>

/** Returns commands that undo a profile's changes to the planned variables, without a newline. */
function restorationFor(
  shell: string,
  { planned, scratch, variables, moduleState, additions }: Restored,
): string {
  const isCsh = /^t?csh$/.test(basename(shell))
  if (!isCsh && !/^(ba|da|m?k|z)?sh$/.test(basename(shell))) return ''
  const assignments = [...planned, ...(moduleState ?? []), ...(additions?.directories.keys() ?? [])]
    .filter((name) => !/[\n!]/.test(variables.get(name) ?? ''))
    .map((name) => {
      const value =
        additions?.directories.get(name) ??
        (scratch.includes(name) ? `"$${scratchCopy}"` : quotedWord(variables.get(name)!))
      // An assignment to a read-only variable would end the script.
      return isCsh
        ? `setenv ${name} ${value}; `
        : `if (${name}=) 2>/dev/null; then export ${name}=${value}; fi; `
    })
    .join('')
  if (!moduleState) return assignments
  // The host's profile has set up its own module system, and PATH has lost the task's commands.
  const state = 'LOADEDMODULES _LMFILES_ _ModuleTable_Sz_ _ModuleTable001_'
  return isCsh
    ? `unsetenv ${state}; ${assignments}setenv PATH "$cwd/.gridnode/bin:$PATH"; source "$MODULESHOME/init/csh"; `
    : `unset ${state}; ${assignments}PATH=\${GRIDNODE_COMMANDS:+$GRIDNODE_COMMANDS:}$PATH; . "$MODULESHOME/init/${/^(ba|z)sh$/.exec(basename(shell))?.[0] ?? 'sh'}"; `
}

const loginOption = /\s(-[a-z]*l[a-z]*|--login)\b/
const profileLine = /^[ \t]*(source|\.)[ \t]+\/etc\/(profile[\w./-]*|(bash\.)?bashrc)[ \t]*$/gm

/** The text after the start of a here-document may be that of another file. */
function afterProfiles(code: string, restoration: string): string {
  if (restoration === '') return code
  const end = code.includes('<<') ? code.indexOf('<<') : code.length
  return code.replace(profileLine, (line: string, ...rest: unknown[]) =>
    (rest.at(-2) as number) < end ? `${line}; ${restoration.slice(0, -2)}` : line,
  )
}

export function withPrologue(script: string, environment: Restored): string {
  const [first, shell] = /^#!\s*(?:\S*\/env\s+(?:-S\s*)?)?(\S+).*\n/.exec(script) ?? []
  if (first === undefined || shell === undefined) return script
  const code = script.slice(first.length)
  const modules = environment.variables.has('MODULESHOME') ? definitionFor(shell, code) : ''
  const [isLogin, restoration] = [loginOption.test(first), restorationFor(shell, environment)]
  // csh reads the site's settings even if it is not a login shell.
  const restored = isLogin || shell.endsWith('csh') ? restoration : ''
  const prologue = `${restored}${ownCommandsFor(isLogin, shell, code)}${modules}`
  return `${first}${prologue}${afterProfiles(code, restoration)}`
}

/**
 * Returns the job's arguments. A command of the form `sh -c CODE` gets `module` and its
 * planned variables, as a script does.
 */
export function scriptArguments(
  { script, args }: { readonly script: string; readonly args: readonly string[] },
  environment: TaskEnvironment,
): readonly string[] {
  const [shell = '', option = '', code, ...rest] = args
  const isCode = script === commandScript && /^-[a-z]*c$/.test(option)
  if (!isCode || code === undefined) return args
  const restored = option.includes('l') ? restorationFor(shell, environment) : ''
  const modules = environment.variables.has('MODULESHOME') ? definitionFor(shell, code) : ''
  return [shell, option, `${restored}${modules}${code}`, ...rest]
}
