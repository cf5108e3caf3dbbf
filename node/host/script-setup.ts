// Generates the programs that complete a task's environment on the compute node, immediately before
// the job script: `module` for its shell, the submitter's modules, and exported functions [VAR-8].
// Pure.
//
// Functions are set last, because dash removes them from the environment of the programs it starts.

import { basename } from 'node:path'
import { quotedWord } from '../../protocol/base/shell-word.ts'
import { isPlainName } from '../../protocol/rules/jobs/job-variables.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { submitFiles, submitSetup } from './children/task-commands.ts'
import { refuseSubmissions } from './foreign-scripts/own-job.ts'
import { hasPreface } from './foreign-scripts/variables.ts'
import type { TaskEnvironment } from './task-environment.ts'

/** File name of the job script in `.gridnode` when a setup program takes its place. */
const jobName = 'job-script'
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
  const own = withPrologue(script, hasModules)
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
    ...(isNeeded ? [`set -- ./.gridnode/${jobName} "$@"`] : []),
    ...lines,
    ...execLines(environment),
    '',
  ].join('\n')
  return new Map([
    ['script', setup],
    [jobName, own],
    ...submitFiles(environment.submitCommands),
    ...(hasModules ? [['.zshenv', zshenv] as const] : []),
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
  return environment.special.size === 0 && setupLines(environment).length === 0
}

function setupLines(environment: TaskEnvironment): string[] {
  return [
    ...variableLines(environment),
    ...(environment.hasRoots ? [whoamiSetup] : []),
    ...(environment.submitCommands ? [submitSetup(environment.submitCommands)] : []),
    ...(environment.variables.has('MODULESHOME') ? [zshLine] : []),
    ...moduleLines(environment),
  ]
}

/** Scripts build paths such as `/scratch/$(whoami)`, which must not name the job account. */
const whoamiSetup = `printf '#!/bin/sh\\necho "$USER"\\n' >.gridnode/bin/whoami && chmod 700 .gridnode/bin/whoami`

/** An image may lack env(1), so it is used there only for names that a shell cannot set. */
function execLines({ special, hasImage }: TaskEnvironment): string[] {
  const words = [...special].map(([name, value]) => quotedWord(`${name}=${value}`)).join(' ')
  if (words === '') return ['exec "$@"']
  if (!hasImage) return [`exec /usr/bin/env ${words} "$@"`]
  if (![...special.keys()].every(isPlainName)) return [`exec env ${words} "$@"`]
  return [`export ${words}`, 'exec "$@"']
}

function variableLines(environment: TaskEnvironment): string[] {
  const { defaults, fallbacks, scratch, mayLackHome } = environment
  return [
    ...(mayLackHome && !environment.hasImage
      ? ['[ -d "$HOME" ] || { export HOME="$PWD/.gridnode/tmp"; mkdir -p "$HOME"; }']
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
    ...scratch.map((name) => `export ${name}="$PWD/.gridnode/tmp"; mkdir -p "$${name}"`),
  ]
}

/** Lmod sends its messages to stderr. Old versions of Environment Modules always return 0. */
const loading = `gn_first=$1 gn_modules=$2
shift 2
set -f
for gn_module in $gn_modules; do
  set +f
  case :$LOADEDMODULES: in *":$gn_module:"*) continue ;; esac
  module load "$gn_module" >/dev/null 2>&1
  case :$LOADEDMODULES: in *":$gn_module:"*) continue ;; esac
  echo "gridnode: module $gn_module was loaded at submission, but $GRIDNODE_SITE cannot load it" >&2
done
case $PATH in *"$PWD/.gridnode/bin:"*) gn_first=$PWD/.gridnode/bin\${gn_first:+:$gn_first} ;; esac
PATH=\${gn_first:+$gn_first:}$PATH
exec "$@"`

function moduleLines({ modules, ownPath }: TaskEnvironment): string[] {
  if (modules.length === 0) return []
  const words = [loading, 'gridnode-modules', ownPath.join(':'), modules.join(' ')]
  return [`set -- bash --norc -c ${words.map(quotedWord).join(' ')} "$@"`]
}

/** zsh does not import functions, but every zsh reads `$ZDOTDIR/.zshenv`. */
const zshLine = 'export GRIDNODE_ZDOTDIR="$ZDOTDIR" ZDOTDIR="$PWD/.gridnode"'

const zshenv = `[[ ! -r $MODULESHOME/init/zsh ]] || source $MODULESHOME/init/zsh
[[ ! -r \${GRIDNODE_ZDOTDIR:-$HOME}/.zshenv ]] || source \${GRIDNODE_ZDOTDIR:-$HOME}/.zshenv
if [[ -o login || -o interactive ]]; then ZDOTDIR=\${GRIDNODE_ZDOTDIR:-$HOME}; fi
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
function ownCommandsFor(firstLine: string, shell: string, code: string): string {
  const isLogin = /\s(-[a-z]*l[a-z]*|--login)\b/.test(firstLine)
  if (!/^(ba|da|m?k|z)?sh$/.test(basename(shell))) return ''
  if (!isLogin && !/(source|\.)\s+\S*profile\b/.test(code)) return ''
  return (
    '[ -z "$GRIDNODE_COMMANDS" ] || { PATH=$GRIDNODE_COMMANDS:$PATH; ' +
    'for gn_name in "$GRIDNODE_COMMANDS"/*; do gn_name=${gn_name##*/}; ' +
    'eval "$gn_name() { \\"\\$GRIDNODE_COMMANDS/$gn_name\\" \\"\\$@\\"; }"; done; }; '
  )
}

function withPrologue(script: string, hasModules: boolean): string {
  const [first, shell] = /^#!\s*(?:\S*\/env\s+(?:-S\s*)?)?(\S+).*\n/.exec(script) ?? []
  if (first === undefined || shell === undefined) return script
  const code = script.slice(first.length)
  const modules = hasModules ? definitionFor(shell, code) : ''
  return `${first}${ownCommandsFor(first, shell, code)}${modules}${code}`
}

/**
 * Returns the job's arguments. A command of the form `sh -c CODE` gets `module`, as a script does.
 */
export function scriptArguments(
  { script, args }: { readonly script: string; readonly args: readonly string[] },
  { variables }: TaskEnvironment,
): readonly string[] {
  const [shell = '', option = '', code, ...rest] = args
  const isCode = script === commandScript && /^-[a-z]*c$/.test(option)
  if (!isCode || code === undefined || !variables.has('MODULESHOME')) return args
  return [shell, option, `${definitionFor(shell, code)}${code}`, ...rest]
}
