// Reads the options that a site's administrator sets for every job. They have the form of options
// after `#GRID`, a few a line, and the job's own options come before them.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { describeFault, readDirectives } from './directives.ts'
import type { JobOptions } from './options/job-options.ts'

/** In the site's directory. */
export const siteDefaultsFile = 'job-defaults'

/** Refuses with the first faults, a line each. */
export function readSiteDefaults(text: string): Outcome<JobOptions, string> {
  // No shell reads this file, so any editor's line ends will do.
  const lines = text
    .replace(/^\ufeff/, '')
    .split(/\r*\n|\r/)
    .map((line) => (/^\s*(#|$)/.test(line) ? '#' : `#GRID ${line}`))
  const read = readDirectives(`#!/bin/sh\n${lines.join('\n')}\n`)
  if (read.ok) return ok(read.value.options)
  return refuse(
    read.refusal.faults
      .slice(0, 5)
      .map((fault) => describeFault({ ...fault, line: fault.line - 1 }))
      .join('\n  '),
  )
}
