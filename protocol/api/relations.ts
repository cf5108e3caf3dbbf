// Response types of the local API for blocked guests and the homes of a shared project.

export interface BlockRow {
  readonly site: string
  /** The blocked user. Absent if the entire site is blocked. */
  readonly user?: string
  readonly reason: string
  readonly sinceEpochMs: number
}

/** Amounts are microcredits. */
export interface ProjectHomeRow {
  readonly home: string
  /** Total of the slices that started in these months. Absent in this site's own row. */
  readonly granted?: string
  /** Absent if the home has not reported, because it was unreachable or runs an older version. */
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
