// Names the reasons for which a job stays at its home. `handling/stay-causes.ts` describes them.

export const stayCodes = [
  /** A module, or other software of the site, is not in `data.export_software`. */
  'software_not_exported',
  'software_licensed',
  /** The daemon cannot pack it. */
  'software_unpacked',
  /** It is not world-readable, or its modulefile tests the user's groups. */
  'software_restricted',
  /** It is not exported, and is in a directory that root does not maintain alone. */
  'software_of_users',
  /** [TRUST-5] */
  'software_untrusted',
  /** Its modules are not known before it runs. */
  'modules_unknown',
  /** It needs the home's distribution, or a file of the home's system. */
  'system',
  /** It would use the site's MPI on several nodes. */
  'site_mpi',
  /** It uses a variable or directory of a prolog or plugin. */
  'site_addition',
  /** It names a node feature, a GPU type or nodes that have no translation. */
  'node_name',
  'no_export',
  'too_large',
  'slow_transfer',
  'unsent_file',
  'changing_files',
  'coordination',
  'job_option',
  'restricted',
  'missed_software',
  'missed_file',
  'failed_elsewhere',
  'submit_filter',
  'no_agent',
  'overflow_off',
  'overflow_denied',
  'overflow_closed',
  /** It waits at a limit of its association or QOS, which its proxy would also exceed. */
  'user_limit',
  'proxy_nodes',
  'proxy_files',
  'export_rule',
  'unapproved',
  'credit',
  'allowance',
  'budget',
  'cpu',
  'gpu',
  'size',
  'time_limit',
  'cvmfs',
  'host_ability',
  'no_host',
  'other',
] as const
export type StayCode = (typeof stayCodes)[number]

export interface StayCause {
  readonly code: StayCode
  /** The site's module, directory, variable or feature. It never names a user's file. */
  readonly subject?: string | undefined
}

/** A subject is one printable word. */
export function knownCause({
  code,
  subject = '',
}: Omit<StayCause, 'code'> & { readonly code: string }): StayCause {
  return {
    code: stayCodes.find((one) => one === code) ?? 'other',
    ...(/^[!-~]{1,100}$/.test(subject) && { subject }),
  }
}

/** [STAY-5] Returns whether the job might leave under other settings of its home. */
export function dependsOnSettings({ code }: StayCause): boolean {
  return /^(software_\w+|system|site_\w+|node_name|cpu|no_export|too_large|missed_software)$/.test(
    code,
  )
}
