// Names the reasons for which a job stays at its home.

export const stayCodes = [
  /** A module, or other software of the site, is not in `data.export_software`. */
  'software_not_exported',
  'software_licensed',
  /** The daemon cannot pack it: it is too large, or not world-readable. */
  'software_unpacked',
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
  'other',
] as const
export type StayCode = (typeof stayCodes)[number]

export interface StayCause {
  readonly code: StayCode
  /** The site's module, directory, variable or feature. It never names a user's file. */
  readonly subject?: string | undefined
}
