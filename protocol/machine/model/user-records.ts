// The records of the people of a site: which keys are whose.

import type { Microcredits } from '../../base/units.ts'
import type { Period } from '../../rules/jobs/users/allowance.ts'

/** A user key, or an SSH key that may vouch for further user keys. */
export interface KnownKey {
  readonly user: string
  /** The number of the account of this machine that it was proven by; -1: none. */
  readonly account: number
  /** The login that proved it, if that differs from `user`, as `ada@uni.example` does. */
  readonly login?: string
  /** ssh: an SSH key vouched for it; bound: the administrator did; browser: a key of the person. */
  readonly how: 'login' | 'ssh' | 'bound' | 'browser'
  /** What the user or the administrator calls it. */
  readonly about: string
  readonly sinceEpochMs: number
  /**
   * removed: it may do nothing any more, and its jobs stay the person's. forgotten: the person has
   * left, and nobody controls its jobs but operators [NAME-5].
   */
  readonly state: 'good' | 'removed' | 'forgotten'
  /** The line of an SSH key; absent for a user key. */
  readonly ssh?: string
  /** Of a browser: until when it may speak. */
  readonly untilEpochMs?: number
  /** Of a browser: it may look at what the administrator sees. */
  readonly admin?: 1
  /** Of a browser: it may look at the books, and never speaks for the person who let it in. */
  readonly auditor?: 1
}

/** What somebody did for the whole site, in the words of the command line. */
export interface Act {
  readonly epochMs: number
  readonly who: string
  readonly what: string
  /** Of the ledger, where it says what was done. */
  readonly entry?: number
}

export interface HeardProject {
  /** Of this site. */
  readonly people: readonly string[]
  /** The most for one person in a period; absent: no limit. */
  readonly each?: { readonly amount: Microcredits; readonly period: Period }
  /** What it gets in a period, all together; absent: not told. */
  readonly most?: Microcredits
  /** Its allowance is spent, and its jobs go behind all others. */
  readonly isSlow?: true
}

export interface UsersTables {
  /** key: of a user in hexadecimal, or the hash of an SSH key's line */
  keys: KnownKey
  /** key: the time in 15 digits, and a number */
  acts: Act
  /**
   * key of a person in `spending`, without the month: the last month of the period, and the
   * allowance that was told to be nearly spent
   */
  allowancesTold: string
  /** key project: what its authority has said last */
  projects: HeardProject
  /**
   * volatile: key payer/month, or payer/held: what it has spent then, and what is held for it now
   */
  spending: Microcredits
}
