// Reports the submitter's environment variables that a job does not receive.

import { isSessionVariable, searchPathNames } from '../../protocol/rules/jobs/job-variables.ts'
import { inheritedVariables } from '../../protocol/scripts/job-environment.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Scan } from '../../protocol/scripts/shell/scan-result.ts'
import type { Context } from '../base/command.ts'
import { printNote } from './notes.ts'

const namesShown = 20
/** A host's login or module system sets its own. */
const loginNames =
  /^(PATH|LANG|LC_\w+|TZ|\w*SCRATCH\w*|(LOADED)?MODULE\w+|LMOD_\w+|EBROOT\w+|GRIDNODE_\w+)$/

export async function reportVariables(
  terminal: Context['terminal'],
  options: JobOptions,
): Promise<void> {
  for (const line of withheldLines(options, terminal.env))
    await printNote(terminal, `gridnode: ${line}`)
}

/** Returns a warning for the variables that the job reads and this shell has, and that are not sent. */
export function unsentVariableLines(
  { references }: Pick<Scan, 'references'>,
  options: JobOptions,
  env: Context['terminal']['env'],
): string[] {
  // `withheldLines` has what such a job lacks.
  if (options.wholeEnvironment) return []
  const named = [...(options.runVariables ?? []), ...(options.environment ?? [])]
  const sent = new Set([...named.map(({ name }) => name), ...(options.inheritedVariables ?? [])])
  const isOfHost = (name: string): boolean =>
    isSessionVariable(name, env[name]) || searchPathNames.test(name) || loginNames.test(name)
  const unsent = [...references.keys()].filter(
    (name) => env[name] && !sent.has(name) && !isOfHost(name),
  )
  return listed(
    unsent,
    (names) =>
      `warning: the job reads variables that are not sent: ${names}; add --env NAME for each`,
  )
}

export function withheldLines(options: JobOptions, env: Context['terminal']['env']): string[] {
  const { withheld } = inheritedVariables({ options, env })
  const byName = 'to send one, name it in --export, -v or --env'
  return [
    ...listed(withheld.secret, (names) => `possible secrets are not sent: ${names}; ${byName}`),
    ...listed(withheld.scheduler, (names) => `scheduler settings not sent: ${names}; ${byName}`),
    ...listed(
      withheld.unfit,
      (names) => `variables not sent (too large or invalid name): ${names}`,
    ),
  ]
}

function listed(names: readonly string[], line: (names: string) => string): string[] {
  if (names.length === 0) return []
  const more = names.length > namesShown ? ` and ${names.length - namesShown} more` : ''
  return [line(`${names.slice(0, namesShown).join(' ')}${more}`)]
}
