// [DATA-3] Verifies a data list against the `data` key of its job. The host based its bid on that
// key, and the list comes from another site. Pure.

import {
  imageSources,
  type DataList,
  type Source,
} from '../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import { selectingSecret } from '../../../protocol/rules/jobs/data/source-variant.ts'
import { quoted } from '../../staging/staging-error.ts'

/** Returns how the list exceeds what the job declares, or undefined if it does not. */
export function checkDataList(dataList: DataList, data: JobData, arch: string): string | undefined {
  const { entries, image } = dataList
  if ((image === undefined) !== (data.image === undefined)) return 'the images differ'
  const dataset = [...entries, ...(image ? [image] : [])]
    .filter((one) => one.kind === 'dataset')
    .find(({ name }) => !data.datasets.includes(name))
  if (dataset) return `the data set ${dataset.name} is not declared`
  const blobs = imageSources(image, arch)
  const sources = entries.filter((entry) => entry.kind === 'source')
  const all = [...blobs, ...sources]
  const foreign = all.find(({ url }) => !data.origins.includes(URL.parse(url)?.origin ?? ''))
  if (foreign) return `the origin of ${quoted(foreign.url)} is not declared`
  if (totalBytes(all) > data.source_bytes) return `the sources exceed ${data.source_bytes} bytes`
  const byTask = Map.groupBy(sources, ({ task }) => task)
  for (const [task, own] of byTask) {
    const bytesMax = task === undefined ? data.common_bytes : data.task_bytes_max
    const which = task === undefined ? 'the common sources' : `the sources of task ${task}`
    if (totalBytes(own) > bytesMax) return `${which} exceed ${bytesMax} bytes`
  }
  return undefined
}

/** Counts a source that appears under several paths once, as the cache stores it. */
function totalBytes(sources: readonly Source[]): number {
  const sizes = new Map<string, number>()
  for (const source of sources) {
    const { url, offset, size_bytes: size, sha256, etag, last_modified: time } = source
    const secret = selectingSecret(source) ?? source.secret !== undefined
    sizes.set(JSON.stringify([url, offset, size, sha256, etag, time, secret]), size)
  }
  return [...sizes.values()].reduce((sum, size) => sum + size, 0)
}
