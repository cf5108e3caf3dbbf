// Types of the local API's responses about blocked guests and about the homes of a shared project.

export interface BlockRow {
  readonly site: string
  /** Absent: the whole site. */
  readonly user?: string
  readonly reason: string
  readonly sinceEpochMs: number
}

/** Amounts are microcredits. */
export interface ProjectHomeRow {
  readonly home: string
  /** Slices that began in these months. Absent for this site's own row. */
  readonly granted?: string
  /** Absent: the home has not reported, because it was away or runs an older version. */
  readonly spent?: string
  readonly users: readonly { readonly user: string; readonly spent: string }[]
}

export interface ProjectHomesResponse {
  readonly months: readonly string[]
  /** This site first. */
  readonly homes: readonly ProjectHomeRow[]
  /** The sum of all known amounts. */
  readonly spent: string
}
