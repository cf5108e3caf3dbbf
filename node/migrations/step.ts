// Defines what a migration step is and what it may do. README.md has the rules.

import type { Write } from '../../protocol/base/tables.ts'
import type { Store } from '../store/level.ts'
import type { Table } from '../store/stored-records.ts'

/** Converts records. After a crash it runs again, on records of which it has converted some. */
export interface DatabaseStep {
  /** Stored while the step runs, so it never changes. */
  readonly name: string
  /** The step runs on databases with a lower layout. */
  readonly layout: number
  run(database: MigratingDatabase): Promise<void>
}

/** The functions of `store/stored-records.ts` read it. */
export interface MigratingDatabase extends Pick<Store, 'get' | 'range'> {
  /** The site's data directory. */
  readonly directory: string
  /**
   * Replaces each record of a table, resident or archived, with what `convert` returns. The same
   * value leaves the record alone, and undefined deletes it. Writes that `convert` passes to `also`
   * are in the same commit as the record. It reads a snapshot, and commits a page at a time.
   */
  rewrite<Old>(table: Table, convert: Convert<Old>): Promise<void>
  /** Commits atomically. A write goes to the archive if its record is there. */
  commit(writes: readonly Write[]): Promise<void>
  /** Adds a line to the daemon's log. */
  report(message: string): void
}

export type Convert<Old> = (record: Old, key: string, also: (write: Write) => void) => unknown

/**
 * Converts configuration files. It runs whenever a site is opened, before the configuration is read,
 * because configuration management may deploy an old file again. It changes nothing in current files.
 */
export type ConfigStep = (site: MigratingConfig) => void

export interface MigratingConfig {
  /** The data directory. */
  readonly directory: string
  /** Saves a file for the backup. Call it before changing `gridnode.toml`, a fragment or the like. */
  keep(path: string): void
  report(message: string): void
}
