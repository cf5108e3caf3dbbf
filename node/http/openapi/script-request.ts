// Schema of a job script with its options and files, as a program sends it to `POST /v1/jobs`
// [API-1], and of a tree of files. The values of the options are parsed later, by the parsers of
// `gridnode submit`.

import { fromBase64 } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import {
  described,
  hash,
  integer,
  list,
  mismatch,
  optional,
  record,
  schemaOf,
  text,
  type Shape,
  type Shaped,
  siteName,
} from '../../../protocol/base/shape.ts'
import { chunksPerTreeMax } from '../../../protocol/rules/jobs/manifest.ts'
import { isRecord } from '../../system/decoding.ts'
import { optionSchemas } from './script-options.ts'

/** An option as on the command line. */
export interface GivenOption {
  readonly name: string
  readonly value: string
  /** The value was `true` or `false`, not a string. */
  readonly isFlag: boolean
}

const optionsMax = 1_000
const optionName = text({ bytesMax: 40 })
const optionText = text({ bytesMax: 131_072 })
const optionTexts = list(optionText, { max: optionsMax })

const options: Shape<readonly GivenOption[]> = {
  schema: () => ({
    type: 'object',
    properties: optionSchemas(),
    additionalProperties: {
      anyOf: [{ type: 'string' }, { type: 'number' }, { type: 'boolean' }, schemaOf(optionTexts)],
    },
  }),
  decode(value, path) {
    if (!isRecord(value)) {
      throw mismatch(path, 'a record such as {"cores": 4}', value)
    }
    const given: GivenOption[] = []
    for (const [key, member] of Object.entries(value)) {
      const name = optionName.decode(key, path)
      const isScalar = typeof member === 'number' || typeof member === 'boolean'
      const values = Array.isArray(member)
        ? optionTexts.decode(member, `${path}.${name}`)
        : [optionText.decode(isScalar ? String(member) : member, `${path}.${name}`)]
      if (values.length === 0) throw mismatch(`${path}.${name}`, 'a value', 'an empty list')
      given.push(
        ...values.map((one) => ({ name, value: one, isFlag: typeof member === 'boolean' })),
      )
      if (given.length > optionsMax) throw mismatch(path, `at most ${optionsMax} values`, 'more')
    }
    return given
  },
}

const boolean: Shape<boolean> = {
  schema: () => ({ type: 'boolean' }),
  decode(value, path) {
    if (typeof value !== 'boolean') throw mismatch(path, 'true or false', value)
    return value
  },
}

/** Line breaks are skipped, because `base64` writes them by default. */
const base64: Shape<Uint8Array> = {
  schema: () => ({ type: 'string', contentEncoding: 'base64' }),
  decode(value, path) {
    const bytes = typeof value === 'string' ? fromBase64(value.replaceAll(/\r?\n/g, '')) : undefined
    if (!bytes) throw mismatch(path, 'base64 with padding', value)
    if (bytes.length <= limits.chunkBytes) return bytes
    throw mismatch(path, 'at most 4 MiB (upload a larger file as a tree)', `${bytes.length} bytes`)
  },
}

const inputPath = described(
  "The path in the job's directory.",
  text({ bytesMax: limits.pathBytes }),
)
const inlineFiles = list(
  record({
    path: inputPath,
    base64: described('The content, at most 4 MiB.', base64),
    executable: optional(boolean),
  }),
  { max: 1_000 },
)
const storedTree = record({ tree: described('A `treeHash` from `POST /v1/trees`.', hash()) })

const files: Shape<Shaped<typeof inlineFiles> | Shaped<typeof storedTree>> = {
  schema: () => ({ anyOf: [schemaOf(inlineFiles), schemaOf(storedTree)] }),
  decode(value, path) {
    const isTree = typeof value === 'object' && value !== null && 'tree' in value
    if (isTree) return storedTree.decode(value, path)
    if (Array.isArray(value)) return inlineFiles.decode(value, path)
    throw mismatch(path, 'a list of {"path", "base64"}, or {"tree"}', value)
  },
}

export const scriptRequestShape = record({
  script: described(
    'The text of the script. It may have `#GRID` lines or the directives of a scheduler.',
    text({ bytesMax: limits.scriptBytes }),
  ),
  args: optional(
    described("The script's arguments.", list(text({ bytesMax: 4_096 }), { max: 256 })),
  ),
  options: optional(
    described(
      'Options of `gridnode submit` by their long names, without the dashes. They override the ' +
        'directives. A list repeats an option. Times are in UTC.',
      options,
    ),
  ),
  files: optional(described('The input files: small ones in the request, or a tree.', files)),
  gateway: optional(
    described(
      'Set by a gateway site to its name, so that no other gateway site forwards the job.',
      siteName(),
    ),
  ),
  nonce: optional(
    described(
      'Makes the request safe to repeat: with the same token, the same nonce returns the same ' +
        'job for as long as the site retains it. A different request with that nonce is a `conflict`.',
      text({ bytesMax: 256, pattern: /./ }),
    ),
  ),
})

export type ScriptRequest = Shaped<typeof scriptRequestShape>

export const treeRequestShape = record({
  files: list(
    record({
      path: inputPath,
      sizeBytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
      chunks: described(
        "The hashes of the file's chunks, in order.",
        list(hash(), { max: chunksPerTreeMax }),
      ),
      executable: optional(boolean),
    }),
    { max: limits.filesPerManifest },
  ),
  directories: optional(
    described('Empty directories to create.', list(inputPath, { max: limits.filesPerManifest })),
  ),
})
