// Adds the account to which a job is charged to the arguments of qsub or bsub.

import type { Submission } from '../driver.ts'

/** It replaces a configured one, because schedulers differ in which of two options they use. */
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
