// Converts the stored documents of jobs from format 1. Their signed notes stay as they are.

import { readJob, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import { factsWithoutFiles } from '../../protocol/scripts/script-facts.ts'
import type { DatabaseStep } from './step.ts'

interface StoredJob {
  readonly note: string
  readonly document: JobDocument
}

export const jobDocuments: DatabaseStep = {
  name: 'job-documents',
  layout: 6,
  async run(database) {
    for (const table of ['jobNotes', 'hostJobs'] as const) {
      await database.rewrite<StoredJob>(table, (stored, key) => {
        const read = readJob(stored.note)
        if (!read.ok)
          throw new Error(`cannot read the job in ${table}/${key}: ${read.refusal.detail}`)
        const { document } = read.value
        const redirections =
          document.redirections ?? stored.document.redirections ?? scannedRedirections(stored)
        return { ...stored, document: { ...document, ...(redirections[0] && { redirections }) } }
      })
    }
  },
}

/**
 * Up to version 0.4.0, the home read the script itself. Version 0.4.0 added the statements of helper
 * scripts as shell text.
 */
function scannedRedirections({ document: { script, args, environment, seen_at } }: StoredJob) {
  const helpers = environment.find(({ name }) => name === 'GRIDNODE_REDIRECTIONS')?.value ?? ''
  const text = `${script}\n${helpers.replaceAll('>> "', 'echo >> "')}`
  if (![text, ...args].some((one) => />>|\btee /.test(one))) return []
  const job = { script: text, args, options: { environment }, env: {}, seenAt: seen_at }
  return factsWithoutFiles(job).redirections
}
