// Types of the answers of the local API about the people of a site and their keys.

import type { NoticeConstraints } from '../../../protocol/rules/jobs/constraints.ts'

/** Of what a person is told for all jobs. */
export interface ForgetResponse {
  readonly detail: string
  /** The newest 100 of the user's open jobs, before any were cancelled. */
  readonly openJobs: readonly {
    readonly job: string
    readonly name: string
    readonly state: string
    readonly project?: string
  }[]
  readonly openJobsTotal: number
  readonly cancelled: boolean
}

export interface NoticesResponse extends NoticeConstraints {
  /** Whether the site tells owners of their jobs at all. */
  readonly isSent: boolean
  /** To which it sends mail; who names no address has their name in the first. */
  readonly domains: readonly string[]
}

export interface KeyRow {
  /** The public key in hexadecimal; of an SSH key its hash. */
  readonly key: string
  /**
   * By what it was proven: the login of the machine, an SSH key, the administrator, or, of a
   * browser, a key of the person.
   */
  readonly how: 'login' | 'ssh' | 'bound' | 'browser'
  readonly about: string
  readonly sinceEpochMs: number
  /** Of a browser, which is logged out then. */
  readonly untilEpochMs?: number
  /** An SSH key, which may vouch for further keys. */
  readonly isSsh: boolean
}

export interface UserRow {
  readonly user: string
  /** The number of the account of the site's machine; absent when nobody logged in there. */
  readonly account?: number
  readonly keys: readonly KeyRow[]
}

export interface NonceResponse {
  readonly site: string
  readonly nonce: string
  /** Where the user writes a file with this name. */
  readonly directory: string
}

/** What pays for jobs. Amounts are microcredits. */
export interface AllowanceRow {
  /** Of a project; absent: the person's own. */
  readonly project?: string
  /** The site that has the project's allowance; the amounts are those of its slices for us. */
  readonly of?: string
  readonly gets: string
  readonly period: 'month' | 'quarter' | 'year'
  readonly spent: string
  readonly held: string
  /** At a project's authority: its slices for other homes, which are not in `spent`. */
  readonly granted?: string
  /** Absent: nothing is refused, because it only warns. */
  readonly left?: string
  readonly untilEpochMs: number
  readonly beyond: 'stop' | 'slow' | 'warn'
  /** From nine tenths on: of the allowance, or of what a project has for this person. */
  readonly nearlySpent?: { readonly spent: string; readonly gets: string }
}

export interface ProjectRow {
  readonly project: string
  /** Absent: nothing limits it. */
  readonly allowance?: AllowanceRow
  /** Who has spent how much; '' and '*' are people that are not known any more. */
  readonly people: readonly { readonly user: string; readonly spent: string }[]
}

export interface AccountResponse {
  readonly user: string
  readonly site: string
  readonly keys: readonly KeyRow[]
  /** The projects that the user belongs to; absent: none. */
  readonly projects?: readonly string[]
  /** Empty where nobody's spending is limited. */
  readonly allowances: readonly AllowanceRow[]
}
