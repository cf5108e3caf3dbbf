// Parses the default options that a site's administrator sets for all jobs. They use the syntax of
// `#GRID` lines without the prefix, and a job's own options override them.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { formatDirectiveError, readDirectives, type Directives } from './directives.ts'
import type { JobOptions } from './options/job-options.ts'

/** File name in the site's data directory. */
export const siteDefaultsFile = 'job-defaults'

/** Parses the defaults file. On failure, returns the first few errors, one per line. */
export function readSiteDefaults(text: string): Outcome<JobOptions, string> {
  const read = readDefaultDirectives(text)
  return read.ok ? ok(read.value.options) : read
}

/** Like `readSiteDefaults`, but also returns the options as they were written. */
export function readDefaultDirectives(text: string): Outcome<Directives, string> {
  // No shell reads this file, so all line ending styles are accepted.
  const lines = text
    .replace(/^\ufeff/, '')
    .split(/\r*\n|\r/)
    .map((line) => (/^\s*(#|$)/.test(line) ? '#' : `#GRID ${line}`))
  const read = readDirectives(`#!/bin/sh\n${lines.join('\n')}\n`)
  if (read.ok) return read
  return refuse(
    read.refusal.faults
      .slice(0, 5)
      .map((error) => formatDirectiveError({ ...error, line: error.line - 1 }))
      .join('\n  '),
  )
}
