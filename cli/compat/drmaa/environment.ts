// Converts `drmaa_v_env` to the environment options of a job. Many clients copy their entire
// environment into it. Such a copy is filtered like a login environment in sbatch, so that the
// home's module paths do not override the host's, and secrets are not sent.

import { isPossibleVariable } from '../../../protocol/rules/jobs/job-variables.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'

type Variables = Readonly<Record<string, string>>

interface JobEnvironment {
  readonly options: JobOptions
  /** The environment in which the job is submitted. */
  readonly env: Variables
  /** Variables that cannot be exported, because the name has spaces or the value is too long. */
  readonly dropped: readonly string[]
}

/** Minimum fraction of the client's variables in a copy. Clients often remove a few. */
const copiedShareMin = 0.8
/** Variables that the submission itself reads. */
const submissionNames = /^(USER|LOGNAME|(GRIDNODE|XDG|SBATCH|SGE|LSB|PBS)_.*)$/

/** Parses `NAME=VALUE` entries. The last entry for a name wins. */
export function variablesOf(entries: readonly string[]): Variables {
  return Object.fromEntries(
    entries.map((entry) => {
      const at = entry.indexOf('=')
      return at < 0 ? [entry, ''] : [entry.slice(0, at), entry.slice(at + 1)]
    }),
  )
}

export function jobEnvironment(given: Variables, client: Variables): JobEnvironment {
  const own = Object.entries(client)
  const copied = own.filter(([name]) => Object.hasOwn(given, name))
  const isCopy =
    ['HOME', 'PATH'].every((name) => copied.some(([other]) => other === name)) &&
    copied.length >= own.length * copiedShareMin
  const named = Object.entries(given).filter(([name, value]) => !isCopy || client[name] !== value)
  const environment = named
    .filter(([name, value]) => isPossibleVariable(name, value))
    .map(([name, value]) => ({ name, value }))
  return {
    options: {
      ...(environment.length > 0 && { environment }),
      ...(isCopy && { wholeEnvironment: true }),
    },
    env: isCopy
      ? Object.fromEntries([...own.filter(([name]) => submissionNames.test(name)), ...copied])
      : client,
    dropped: named
      .filter(([name, value]) => !isPossibleVariable(name, value))
      .map(([name]) => name),
  }
}
