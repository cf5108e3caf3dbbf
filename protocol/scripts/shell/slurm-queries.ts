// Recognizes the queries with which a script finds its own path, since `$0` is Slurm's copy of it.

import type { Shell } from './shell-state.ts'
import type { Statement } from './syntax/shell-syntax.ts'
import type { Values } from './values.ts'

/**
 * Returns the script's path if the pipeline prints it.
 *
 * @param stages the literal words of each command, separated by blanks
 */
export function queriedScript(shell: Shell, stages: readonly string[]): Values | undefined {
  const [query = '', ...filters] = stages
  const isQueried = /^(\S*\/)?scontrol .*show job/.test(query)
    ? filters.some((filter) => filter.includes('Command'))
    : /^(\S*\/)?squeue .*[ =o](%o|[Cc]ommand\S*)( |$)/.test(query)
  if (!isQueried) return undefined
  const command = shell.scanner.request.slurmCommand
  return command?.includes('/') ? [command] : undefined
}

/** Returns the words of a simple command, without their expansions. */
export function literalText(statement: Statement): string {
  const words = statement.kind === 'simple' ? statement.words : []
  return words
    .map((word) => word.map((part) => (part.kind === 'text' ? part.text : '')).join(''))
    .join(' ')
}
