// Shows on a job's first screen what needs attention: why it cannot run, why its tasks failed, and
// which files were not returned or copied back.

import {
  changedFilesText,
  copyBackWarnings,
  nativeLines,
} from '../../../../protocol/api/copy-back/copy-back-text.ts'
import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import { unusableSiteTexts } from '../../../../protocol/api/text/unusable-sites.ts'
import { uploadWarnings } from '../../../../protocol/rules/jobs/data/upload-text.ts'
import {
  checkpointWarnings,
  unreturnedWarnings,
} from '../../../../protocol/rules/jobs/unreturned-text.ts'
import { clockText, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Banner } from '../shared/status.tsx'
import { JobFailures } from './job-failures.tsx'
import { inFormTerms } from './task-text.ts'

export function JobProblems({ job }: { job: JobDetail }): Rendered {
  const obstacle = job.wait?.obstacle
  // Only the reason is reworded, because the rest of a line is a file name.
  const leftBehind = unreturnedWarnings(job).map((line) => line.replace(/: [^:]*$/, inFormTerms))
  const changedFiles = changedFilesText(job, suggest)
  return (
    <>
      {obstacle && (
        <Banner tone="warn" title="No known site can run this job">
          It stays pending until a suitable site appears. To run it now,{' '}
          {inFormTerms(plain(obstacle.advice))}.
          {!job.isOthers &&
            (obstacle.reason !== 'budget' || obstacle.isShared) &&
            ' Resubmitting creates a new job, so cancel this one afterward.'}
        </Banner>
      )}
      <Warnings title="Some sites cannot take this job" lines={unusableSiteTexts(job)} />
      <JobFailures job={job} />
      <Warnings title="Files were left behind" lines={leftBehind} />
      <Warnings title="Copy-back of results" lines={copyBackWarnings(job, suggest, clockText)} />
      {changedFiles !== '' && (
        <Banner title="The job changed existing files">{changedFiles}</Banner>
      )}
      {(job.native ?? job.proxy) && (
        <Banner title="Submitted to the scheduler">
          <div class="lines">{nativeLines(job).map(plain).join('\n')}</div>
        </Banner>
      )}
      <Warnings title="An upload failed" lines={uploadWarnings(job)} />
      <Warnings title="A checkpoint was lost" lines={checkpointWarnings(job)} />
    </>
  )
}

function suggest(command: string, ...words: readonly string[]): string {
  return ['gridnode', command, ...words].join(' ')
}

function Warnings({ title, lines }: { title: string; lines: readonly string[] }): Rendered | null {
  if (lines.length === 0) return null
  return (
    <Banner tone="warn" title={title}>
      <div class="lines">{lines.map(plain).join('\n')}</div>
    </Banner>
  )
}
