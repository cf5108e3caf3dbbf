// Defines the request that a job's tasks at its home run with all of their owner's access [OWNER-1].
// It is a constraint, so the owner signs it, and no other site receives it.

import { limits } from '../../../base/limits.ts'
import { integer, optional, record, text, type Shaped } from '../../../base/shape.ts'

/** `pattern` is a file name in the syntax of the job's dialect; '' for none. */
const streamShape = record({
  pattern: text({ bytesMax: limits.pathBytes, pattern: /^[^\u0000]*$/ }),
  append: integer({ min: 0, max: 1 }),
})

export const asOwnerShape = record({
  /** The account that submitted the job. */
  uid: integer({ min: 0, max: 2 ** 32 - 1 }),
  /** [OWNER-2] The tasks use the original directory and output files instead of their own. */
  in_place: optional(
    record({
      directory: text({ bytesMax: limits.pathBytes, pattern: /^\/[^\u0000]*$/ }),
      stdout: streamShape,
      stderr: streamShape,
    }),
  ),
})
export type AsOwner = Shaped<typeof asOwnerShape>
export type InPlace = NonNullable<AsOwner['in_place']>

/**
 * [OWNER-3] Shell code that exports the variables which the signed job omits, such as secrets. It is
 * stored like the job's other secrets.
 */
export const privateVariablesBytesMax = 512 * 1024
