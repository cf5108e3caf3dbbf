// Suggests the intended command for a typo, a former name, or a command of another scheduler.

import { nearest } from '../protocol/base/nearest.ts'
import {
  commandAliases,
  resolveCommand,
  subcommandRows,
  type CommandTable,
} from './base/command.ts'
import { usageFailure, type CommandFailure } from './base/failure.ts'

/** Maps command names known from other tools to the equivalent gridnode command. */
const equivalents = new Map(
  Object.entries({
    submit: ['sbatch', 'qsub', 'bsub', 'condor_submit', 'batch'],
    'submit --wait': ['run', 'srun'],
    status: ['squeue', 'qstat', 'bjobs', 'condor_q', 'describe', 'inspect'],
    'status JOB': ['seff', 'sstat', 'efficiency'],
    'status --all': ['sacct', 'qacct', 'bhist', 'history'],
    wait: ['bwait', 'condor_wait', 'watch'],
    resubmit: ['retry', 'rerun'],
    cancel: ['scancel', 'qdel', 'bkill', 'condor_rm', 'rm', 'del', 'delete', 'remove', 'abort'],
    sites: ['sinfo', 'qhost', 'pbsnodes', 'bhosts', 'condor_status', 'nodes', 'hosts', 'clusters'],
    'job alter': ['scontrol', 'qalter', 'bmod', 'update', 'modify', 'edit'],
    'job hold': ['qhold'],
    'job release': ['qrls', 'unhold'],
    'job suspend': ['pause', 'bstop'],
    'job shell': ['ssh', 'attach'],
    logs: ['tail', 'cat', 'output', 'bpeek'],
    fetch: ['get', 'pull', 'results'],
    open: ['console', 'ui', 'web'],
    account: ['whoami', 'keys'],
    stop: ['shutdown'],
    'billing report': ['sreport', 'usage', 'cost'],
    'help config': ['config'],
  }).flatMap(([command, words]) => words.map((word) => [word, command] as const)),
)

/** Returns the standard name of the command that `word` probably means, or one of `others`. */
export function intendedCommand(
  commands: CommandTable,
  word: string,
  others: readonly string[] = [],
): string | undefined {
  if (equivalents.has(word)) return equivalents.get(word)
  const aliases = Object.values(commands).flatMap(commandAliases)
  const known = [...Object.keys(commands), 'demo', ...others, ...aliases]
  const near = known.includes(word) ? word : nearest(word, known)
  const resolved = resolveCommand(commands, [near ?? ''])
  return resolved ? (commands[resolved.name]!.replacedBy ?? resolved.title) : near
}

export function unknownCommand(commands: CommandTable, word: string): CommandFailure {
  const list = "'gridnode help --all' lists the commands."
  if (word.startsWith('-')) {
    return usageFailure(
      `expected a command before ${word}, as in 'gridnode status ${word}'. ${list}`,
    )
  }
  if (word === 'restart') {
    return usageFailure(
      "unknown command 'restart'. To run a job again, use 'gridnode resubmit JOB'. To restart " +
        "the daemon, use 'gridnode stop' and 'gridnode start', or your service manager.",
    )
  }
  const near = intendedCommand(commands, word)
  const hint = near === undefined ? '' : ` Did you mean '${near}'?`
  return usageFailure(`unknown command '${word}'.${hint} ${list}`)
}

export function unknownSubcommand(
  commands: CommandTable,
  { group, word }: { readonly group: string; readonly word: string },
): CommandFailure {
  const names = subcommandRows(commands, group).map(([name]) => name)
  const near = nearest(word, names)
  const other =
    (group === 'job' ? jobCommandFor(word) : undefined) ?? intendedCommand(commands, word)
  const meant = near ?? (other && `gridnode ${other}`)
  const hint = meant ? `Did you mean '${meant}'?` : `Expected one of ${names.join(', ')}.`
  return usageFailure(`unknown subcommand '${group} ${word}'. ${hint}`)
}

/** After `job`, these words do not refer to the daemon. */
function jobCommandFor(word: string): string | undefined {
  if (word === 'stop') return 'cancel'
  if (word === 'start') return 'submit'
  if (word === 'restart') return 'resubmit'
  return /^[0-9a-f]{4,64}$/.test(word) ? `status ${word}` : undefined
}

/** Returns a line to append to the error of a group that took a mistyped subcommand as its argument. */
export function mistypedSubcommandHint(
  commands: CommandTable,
  { group, words }: { readonly group: string; readonly words: readonly string[] },
): string {
  const word = words.find((one, at) => !one.startsWith('-') && words[at - 1] !== '--dir') ?? ''
  // `nearest` accepts any word that starts with a name, as `site-b.example` does.
  const names = subcommandRows(commands, group)
    .map(([name]) => name)
    .filter((name) => word.length <= name.length + 1)
  const near = nearest(word, names)
  return near === undefined ? '' : `\nDid you mean 'gridnode ${group} ${near}'?`
}
