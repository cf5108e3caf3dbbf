// Explains to a job's owner where its uploaded outputs are. The web console loads this file, so it
// imports no codecs.

import { formatBytes } from '../../../base/units.ts'
import type { UploadTotals } from './upload-report.ts'

export interface Uploads extends UploadTotals {
  /** The job's `out_to` URL. */
  readonly url: string
}

export function uploadedText({ url, files, bytes }: Uploads): string {
  if (files === 0) return `no files uploaded to ${url}`
  return `${files} ${files === 1 ? 'file' : 'files'}, ${formatBytes(bytes)}, uploaded to ${url}`
}

export function uploadWarnings(job: {
  readonly uploads?: Uploads
  readonly tasks: { readonly total: number }
}): readonly string[] {
  if (!job.uploads?.failed) return []
  const { tasks, first, error } = job.uploads.failed
  const others = tasks > 1 ? ` and ${tasks - 1} more` : ''
  const prefix = job.tasks.total > 1 ? `task ${first}${others}: ` : ''
  return [
    `${prefix}the upload to ${job.uploads.url} failed (${error}); the files were returned as ` +
      'ordinary results instead',
  ]
}
