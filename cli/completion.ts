// `gridnode completion`: generates a shell script that completes commands, options and first
// arguments. The script is static, except that it queries the daemon for job ids, with a one-second
// timeout.

import { singleQuoted } from '../protocol/base/shell-word.ts'
import type { OptionSpec } from './base/arguments.ts'
import type { Command, Context } from './base/command.ts'
import { exitCodes, usageFailure } from './base/failure.ts'
import { commandSyntax, type CommandSyntax } from './command-syntax.ts'

export const completion: Command = {
  usage: ['bash | zsh | fish'],
  about: 'Prints a script that enables tab completion for gridnode in the given shell.',
  options: {},
  examples: [
    [
      '. <(gridnode completion bash)',
      'add to ~/.bashrc, or to /etc/bash_completion.d/ for all users',
    ],
    [
      'gridnode completion zsh > ~/.zfunc/_gridnode',
      'install for zsh; the directory must be in $fpath',
    ],
    ['gridnode completion fish > ~/.config/fish/completions/gridnode.fish', 'install for fish'],
  ],
  run: runCompletion,
}

const listJobIds = 'timeout 1 gridnode complete 2>/dev/null'

const shells: Readonly<Record<string, (rows: readonly CommandSyntax[]) => string>> = {
  bash,
  zsh,
  fish,
}

async function runCompletion({ args, terminal, commands }: Context): Promise<number> {
  const [name = '', ...more] = args.words
  const write = Object.hasOwn(shells, name) && more.length === 0 ? shells[name] : undefined
  if (!write) throw usageFailure(`expected one of ${Object.keys(shells).join(', ')}`)
  await terminal.out.write(write(await commandSyntax(commands)))
  return exitCodes.done
}

/** Returns the long and short forms of an option: `--name`, `-n`. */
function forms([name, { short, shownAs }]: readonly [string, OptionSpec]): readonly string[] {
  return [`--${shownAs ?? name}`, ...(short === undefined ? [] : [`-${short}`])]
}

/** Returns each `GROUP SUBCOMMAND` pair with the command that it runs. */
function groupedNames(rows: readonly CommandSyntax[]): readonly (readonly [string, string])[] {
  return rows.flatMap(({ name, subcommands }) =>
    subcommands.map(([word, command]) => [`${name} ${word}`, command] as const),
  )
}

function bash(rows: readonly CommandSyntax[]): string {
  const names = rows
    .filter(({ isListed }) => isListed)
    .map(({ name }) => name)
    .join(' ')
  const cases = rows.map(({ name, aliases, options, words, takesJobs }) => {
    const all = Object.entries(options)
    const valued = all.filter(([, { kind }]) => kind !== 'flag').flatMap(forms)
    const pattern = [name, ...aliases].join('|')
    return (
      `    ${pattern}) options=${singleQuoted(all.flatMap(forms).join(' '))}\n` +
      `      valued=${singleQuoted(` ${valued.join(' ')} `)} words=${singleQuoted(words.join(' '))}${
        takesJobs ? ' jobs=1' : ''
      } ;;`
    )
  })
  const groups = groupedNames(rows).map(
    ([pair, command]) => `    ${singleQuoted(pair)}) command=${command} first=3 ;;`,
  )
  return `# Completes gridnode in bash. If there is no match, bash completes file names.
_gridnode() {
  local word=\${COMP_WORDS[COMP_CWORD]} before=\${COMP_WORDS[COMP_CWORD - 1]}
  local options='--help --version' valued=' ' words=${singleQuoted(names)} jobs=
  local command=\${COMP_WORDS[1]} first=2
  COMPREPLY=()
  ((COMP_CWORD > 2)) && case "$command \${COMP_WORDS[2]}" in
${groups.join('\n')}
  esac
  if ((COMP_CWORD > 1)); then
    words=
    case $command in
${cases.join('\n')}
    esac
    ((COMP_CWORD == first)) || words=
  fi
  case $valued in *" $before "*) return ;; esac
  case $word in
    -*) words=$options ;;
    *) [[ -z $jobs ]] || words+=" $(${listJobIds} | cut -f 1)" ;;
  esac
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -o default -F _gridnode gridnode
`
}

function zsh(rows: readonly CommandSyntax[]): string {
  const cases = rows.map(({ name, aliases, options, words, takesJobs }) => {
    const specs = Object.entries(options).flatMap((one) =>
      forms(one).map((form) => {
        const [, { kind, value = 'VALUE', help }] = one
        const joint = kind === 'flag' ? '' : form.startsWith('--') ? '=' : '+'
        const text = help.replaceAll(/[\\[\]:]/g, '\\$&')
        return (
          `${kind === 'list' ? '*' : ''}${form}${joint}[${text}]` +
          `${kind === 'flag' ? '' : `:${value.replaceAll(':', '\\:')}:_files`}`
        )
      }),
    )
    if (words.length > 0) specs.push(`1:word:(${words.join(' ')})`)
    specs.push(takesJobs ? '*:job:_gridnode_jobs' : '*:file:_files')
    const pattern = [name, ...aliases].join('|')
    return `    ${pattern}) _arguments ${specs.map(singleQuoted).join(' \\\n      ')} ;;`
  })
  const names = rows
    .filter(({ isListed }) => isListed)
    .map(({ name, summary }) => `    ${singleQuoted(`${name}:${summary.replaceAll(':', '\\:')}`)}`)
  const groups = groupedNames(rows).map(
    ([pair, command]) =>
      `    ${singleQuoted(pair)}) shift words; ((CURRENT--)); words[1]=${command} ;;`,
  )
  return `#compdef gridnode
# Completes gridnode in zsh.
_gridnode_jobs() {
  local -a found=("\${(@f)$(${listJobIds})}")
  found=("\${(@)found/$'\\t'/:}")
  _describe job found
}
_gridnode() {
  local -a commands=(
${names.join('\n')}
  )
  if ((CURRENT == 2)); then
    _describe command commands
    return
  fi
  shift words
  ((CURRENT--))
  ((CURRENT > 2)) && case "$words[1] $words[2]" in
${groups.join('\n')}
  esac
  case $words[1] in
${cases.join('\n')}
    *) _files ;;
  esac
}
if [[ $funcstack[1] == _gridnode ]]; then _gridnode "$@"; else compdef _gridnode gridnode; fi
`
}

function fish(rows: readonly CommandSyntax[]): string {
  const text = (value: string): string =>
    `'${value.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`
  const lines = rows.flatMap(({ name, isListed, summary, options, words, takesJobs }) => [
    ...(isListed
      ? [`complete -c gridnode -n __gridnode_first -f -a ${name} -d ${text(summary)}`]
      : []),
    ...(words.length === 0
      ? []
      : [`complete -c gridnode -n '__gridnode_in ${name}' -f -a ${text(words.join(' '))}`]),
    ...(takesJobs
      ? [`complete -c gridnode -n '__gridnode_in ${name}' -f -a '(${listJobIds})'`]
      : []),
    ...Object.entries(options).map(([option, { kind, short, shownAs, help }]) => {
      const form = `-l ${shownAs ?? option}${short === undefined ? '' : ` -s ${short}`}`
      const takes = kind === 'flag' ? '' : ' -r'
      return `complete -c gridnode -n '__gridnode_in ${name}' ${form}${takes} -d ${text(help)}`
    }),
  ])
  const renames = [
    ...rows.flatMap(({ name, aliases }) => aliases.map((alias) => [`${alias} *`, name] as const)),
    ...groupedNames(rows),
  ].map(([pattern, command]) => `    case ${text(pattern)}\n      set words[2] ${command}`)
  return `# Completes gridnode in fish.
function __gridnode_first
  test (count (commandline -opc)) -eq 1
end
function __gridnode_in
  set -l words (commandline -opc)
  test (count $words) -gt 1; or return
  switch "$words[2] $words[3]"
${renames.join('\n')}
  end
  test $words[2] = $argv[1]
end
${lines.join('\n')}
`
}
