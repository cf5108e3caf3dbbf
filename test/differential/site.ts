// Defines what a case needs of the site at which it runs.

import type { Terminal } from '../../cli/base/terminal.ts'
import type { Submission } from '../../node/scheduler/driver.ts'
import type { Agent } from './agent.ts'
import type { Case } from './case.ts'
import type { Shell } from './direct.ts'

export type Place = Pick<Terminal, 'cwd' | 'env'>

/** Tasks that have been staged, and are about to enter the queue of the executor. */
export interface Run {
  readonly submission: Submission
  /** However the tasks end, the executor reports them as lost. */
  disconnect(): void
  kill(): Promise<void>
  /** Fills the host's disk until the tasks have ended. */
  fillDisk(freeBytes: number): void
}

export interface Host {
  /** A directory that tasks can read. */
  readonly pipes: string
  /** By home directory. */
  readonly observers: Map<
    string,
    { readonly hasBatchView: boolean; onQueued(run: Run): Promise<void> }
  >
}

/** Only a site inside the test's process has the optional parts. */
export interface Site {
  readonly directory: string
  readonly host?: Host
  openAgent?(place: Place): Promise<Agent>
  /** Runs `gridnode`, and returns its exit code and both streams. */
  command(
    args: readonly string[],
    place: Place,
  ): Promise<{ readonly code: number | null; readonly text: string }>
}

export interface Bench {
  readonly siteFor: (mode: Case['mode']) => Promise<Site>
  readonly shell: Shell
  /** Receives the home directories. It must not be in a temporary directory of the tasks. */
  readonly directory: string
}

/** The site at which the jobs that have a home run first. */
export const hostName = 'host.test'
