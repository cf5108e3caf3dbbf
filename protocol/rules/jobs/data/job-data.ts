// Defines the `data` key of a job document: a summary of the data list, from which the home and the
// host decide whether a site can run the job without reading the list [DATA-3].

import {
  hash,
  integer,
  list,
  oneOf,
  optional,
  record,
  text,
  type Shaped,
} from '../../../base/shape.ts'
import { architectureName, datasetName, plainUrl, secretName } from './data-list.ts'

export const originsMax = 16
export const datasetsMax = 32

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })

/** The origin of a URL, as `URL.origin` returns it. */
export const originName = text({ bytesMax: 256, pattern: /^https?:\/\/[^/?#@\s]+$/ })

/** [IMAGE-6] The kinds of image that a node cannot pull without the daemon. */
export const unpullableKind = oneOf('private', 'file', 'dataset', 'url')

export const jobDataShape = record({
  /** The SHA-256 of the data list, which is in the input tree. */
  list: hash(),
  /** Bytes that every task needs: common local files, common sources and the largest image. */
  common_bytes: count,
  /** The largest total of the inputs, local or remote, that belong to a single task. */
  task_bytes_max: count,
  /** The total size of all sources, including the largest remote image. */
  source_bytes: count,
  /** The origins of all sources and of `out_to`. */
  origins: list(originName, { max: originsMax }),
  datasets: list(datasetName, { max: datasetsMax }),
  image: optional(
    record({
      /** The image as the user specified it, for display. */
      name: text({ bytesMax: 512 }),
      /** Empty if the architecture is unknown. */
      archs: list(architectureName, { max: 16 }),
      /** Absent for a public image of a registry. */
      unpullable: optional(unpullableKind),
    }),
  ),
  /** The directory to which the host uploads the outputs. The URL ends in a slash. */
  out_to: optional(record({ url: plainUrl, secret: optional(secretName) })),
})
export type JobData = Shaped<typeof jobDataShape>
