// Selects the environment variables that a job document carries.

import { exceedsBytes } from '../base/encoding.ts'
import type { Outcome } from '../base/outcome.ts'
import { ok, refuse } from '../base/outcome.ts'
import type { Dialect } from '../rules/jobs/job.ts'
import type { EnvironmentOption, JobOptions } from './options/job-options.ts'

export interface EnvironmentRequest {
  readonly options: JobOptions
  readonly env: Readonly<Record<string, string | undefined>>
  readonly dialect?: Dialect | undefined
}

interface BadVariable {
  readonly reason: 'bad_job'
  readonly detail: string
}

const bad = (detail: string) => refuse<BadVariable>({ reason: 'bad_job', detail })

/** Variables of a session or a machine, which mean nothing elsewhere. */
const staysHere = new RegExp('^(_|PWD|OLDPWD|SHLVL|HOME|USER|LOGNAME|SHELL|MAIL|TERM|TMPDIR|TMP|' +
  'TEMP|HOSTNAME|DISPLAY|XAUTHORITY|LS_COLORS|BASHOPTS|SHELLOPTS|PPID|UID|EUID|' +
  '(SSH|XDG|DBUS|GPG|SUDO|SLURM|SBATCH|PBS|LSB|LS|SGE|GRIDNODE|GNOME|KDE|WAYLAND)_.*)$')
const isSecret = /(TOKEN|SECRET|PASSWORD|PASSWD|PASSPHRASE|CREDENTIAL|PRIVATE|APIKEY|_KEY)/i
const valueBytesMax = 32_768
const variablesMax = 512

export function environmentOf(
  { options, env, dialect }: EnvironmentRequest,
): Outcome<readonly { name: string; value: string }[], BadVariable> {
  const variables: readonly EnvironmentOption[] = options.environment ?? []
  const values = new Map<string, string>()
  for (const { name, value } of options.runVariables ?? []) values.set(name, value)
  for (const [name, value] of Object.entries(options.wholeEnvironment === true ? env : {})) {
    const travels = /^[A-Za-z_][A-Za-z0-9_]{0,255}$/.test(name) && !staysHere.test(name)
    const fits = value !== undefined && !exceedsBytes(value, valueBytesMax)
    if (isSecret.test(name) || value?.includes('\0')) continue
    if (travels && fits && values.size < variablesMax / 2) values.set(name, value)
  }
  for (const variable of variables) {
    const value = variable.value ?? env[variable.name]
    // Schedulers pass over variables that are not set.
    if (value === undefined && dialect !== undefined) continue
    if (value === undefined) {
      return bad(
        `the variable ${variable.name} is not set here; write --env ${variable.name}=VALUE`,
      )
    }
    values.set(variable.name, value)
  }
  return ok([...values].map(([name, value]) => ({ name, value })))
}

/** The names of the submitter's variables that are withheld because they look like secrets. */
export function withheldVariables({ options, env }: EnvironmentRequest): string[] {
  const named = new Set(options.environment?.map(({ name }) => name))
  return Object.keys(options.wholeEnvironment === true ? env : {})
    .filter((name) => isSecret.test(name) && !staysHere.test(name) && !named.has(name))
}
