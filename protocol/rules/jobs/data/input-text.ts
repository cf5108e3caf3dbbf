// Describes the image and the inputs of a job, for `status` and the web console.

import { formatBytes } from '../../../base/units.ts'
import type { JobData } from './job-data.ts'

export interface DataSummary {
  /** The image as the user specified it. */
  readonly image?: string
  /** The total size of the inputs and image layers that hosts fetch by URL. */
  readonly sourceBytes: number
  readonly datasets: readonly string[]
}

export function dataSummary({ image, source_bytes, datasets }: JobData): DataSummary {
  return { ...(image && { image: image.name }), sourceBytes: source_bytes, datasets }
}

/** Returns labeled values. They contain the user's text, which the caller must escape. */
export function inputFacts(job: {
  readonly inputsBytes: number
  readonly data?: DataSummary
  /** Present for a batch job, whose owner has not listed the inputs. */
  readonly streams?: object
}): [label: string, text: string][] {
  const { image, sourceBytes = 0, datasets = [] } = job.data ?? {}
  const software = job.streams ? ', including any software that is sent with the job' : ''
  const inputs = [
    job.inputsBytes > 0 &&
      formatBytes(job.inputsBytes) + (job.data ? ' from the home' : '') + software,
    sourceBytes > 0 && `${formatBytes(sourceBytes)} from URLs`,
    datasets.length > 0 && `data ${datasets.length === 1 ? 'set' : 'sets'} ${datasets.join(', ')}`,
  ].filter((part) => part !== false)
  const facts: [string, string][] = image === undefined ? [] : [['image', image]]
  if (inputs.length > 0) facts.push(['inputs', inputs.join('; ')])
  return facts
}
