// Adds a job's charge account to the arguments of qsub or bsub.

import type { Submission } from '../driver.ts'

/**
 * Replaces any configured account, because schedulers differ in how they treat a repeated option.
 */
export function withAccount(
  configured: readonly string[] | undefined,
  option: string,
  { chargeAccount }: Submission,
): readonly string[] {
  const args = configured ?? []
  if (chargeAccount === undefined) return args
  const others = args.filter((arg, at) => !arg.startsWith(option) && args[at - 1] !== option)
  return [...others, option, chargeAccount]
}
