// Reports the submitter's environment variables that a job does not get.

import { withheldVariables } from '../../protocol/scripts/job-environment.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../console/command.ts'
import { printable } from '../console/output.ts'

export async function reportVariables(
  terminal: Context['terminal'], options: JobOptions,
): Promise<void> {
  const names = withheldVariables({ options, env: terminal.env })
  if (names.length === 0) return
  const list = printable(names.join(' '))
  await terminal.err.write(`gridnode: possible secrets are not sent: ${list}\n`)
}
