// Defines the state that the resolvers of a job's URLs share, and applies the job's limits to it.

import type { S3Settings } from '../../../node/data/logins/s3-settings.ts'
import type { Connection } from '../../../node/data/small-response.ts'
import { dataEntriesMax, type Source } from '../../../protocol/rules/jobs/data/data-list.ts'
import { secretsMax, type Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { usageFailure } from '../../base/failure.ts'
import type { LiveLine } from '../../base/progress.ts'
import type { Terminal } from '../../base/terminal.ts'
import type { User } from '../../base/user-key.ts'

export interface Resolver extends Connection {
  readonly env: Terminal['env']
  readonly line: LiveLine
  user(): User
  /** The secrets so far, by their content. */
  readonly secrets: Map<string, Secret>
  readonly origins: Set<string>
  readonly notes: Set<string>
  /** Warnings about single URLs, of which only the first are printed. */
  readonly urlWarnings: Set<string>
  /** By the options of a URL, so that a profile's program runs once. */
  readonly s3Logins: Map<string, S3Login>
}

export interface S3Login {
  readonly settings: S3Settings
  /** Returns the settings with their key. The first call may run a program. @throws DataError */
  withKey(): Promise<S3Settings>
  /** The buckets in which an input has needed the key. */
  readonly privateBuckets: Set<string>
  /** The buckets that are in another region than the configured one. */
  readonly regions: Map<string, string>
}

/** A source and its path in the task's directory. */
export type PlacedSource = Source & { readonly path: string }

export function checkEntries(count: number): void {
  if (count <= dataEntriesMax) return
  throw usageFailure(`the job has more than ${dataEntriesMax} remote and per-task inputs; split it`)
}

/** Returns the name of the secret that `key` identifies, after creating it if necessary. */
export function secretNamed(
  { secrets }: Resolver,
  key: string,
  create: (name: string) => Secret | undefined,
): string | undefined {
  const secret = secrets.get(key) ?? create(`secret-${secrets.size}`)
  if (secret && secrets.set(key, secret).size >= secretsMax) {
    throw usageFailure(`the job has more than ${secretsMax - 1} different tokens and URL queries`)
  }
  return secret?.name
}
