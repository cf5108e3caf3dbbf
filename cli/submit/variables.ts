// Reports the submitter's environment variables that a job does not receive.

import { inheritedVariables } from '../../protocol/scripts/job-environment.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { printNote } from './notes.ts'

const namesShown = 20

export async function reportVariables(
  terminal: Context['terminal'],
  options: JobOptions,
): Promise<void> {
  for (const line of withheldLines(options, terminal.env))
    await printNote(terminal, `gridnode: ${line}`)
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
