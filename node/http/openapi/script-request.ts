// Schema of a job script with its options and files, as a program sends it to `POST /v1/jobs`
// [API-1], and of a tree of files. The values of the options are parsed later, by the parsers of
// `gridnode submit`.

import * as v from 'valibot'
import { fromBase64 } from '../../../protocol/base/crypto.ts'
import { documented, schemaOf } from '../../../protocol/base/json-schema.ts'
import { limits } from '../../../protocol/base/limits.ts'
import {
  boolean,
  custom,
  described,
  expected,
  hash,
  integer,
  list,
  mapOf,
  mapped,
  optional,
  parsed,
  record,
  selected,
  text,
  type Shaped,
  siteName,
} from '../../../protocol/base/shape.ts'
import { chunksPerTreeMax } from '../../../protocol/rules/jobs/manifest.ts'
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

const scalarValue = custom(() =>
  v.pipe(
    v.unknown(),
    v.transform((value) => (typeof value === 'number' ? String(value) : value)),
    optionText.schema(),
  ),
)
const listedValues = custom(() =>
  v.pipe(
    optionTexts.schema(),
    v.check((values) => values.length > 0, 'expected a value, got an empty list'),
  ),
)
const flagValue = boolean()
const optionValue = selected<boolean | string | readonly string[]>((value) =>
  Array.isArray(value) ? listedValues : typeof value === 'boolean' ? flagValue : scalarValue,
)
const givenOptions = mapped(
  mapOf(optionName, optionValue, 'a record such as {"cores": 4}'),
  (entries): readonly GivenOption[] =>
    [...entries].flatMap(([name, given]) =>
      [given].flat().map((one) => ({ name, value: String(one), isFlag: typeof one === 'boolean' })),
    ),
)
const options = documented(
  custom(() =>
    v.pipe(
      givenOptions.schema(),
      v.check(
        ({ length }) => length <= optionsMax,
        `expected at most ${optionsMax} values, got more`,
      ),
    ),
  ),
  () => ({
    type: 'object',
    properties: optionSchemas(),
    additionalProperties: {
      anyOf: [{ type: 'string' }, { type: 'number' }, { type: 'boolean' }, schemaOf(optionTexts)],
    },
  }),
)

/** Line breaks are skipped, because `base64` writes them by default. */
const base64 = custom(() =>
  v.pipe(
    parsed('base64 with padding', (value) => fromBase64(value.replaceAll(/\r?\n/g, ''))).schema(),
    v.check(
      ({ length }) => length <= limits.chunkBytes,
      ({ input }) =>
        `expected at most 4 MiB (upload a larger file as a tree), got ${input.length} bytes`,
    ),
    v.metadata({ contentEncoding: 'base64' }),
  ),
)

const inputPath = described(
  "The path in the job's directory.",
  text({ bytesMax: limits.pathBytes }),
)
const inlineFiles = list(
  record({
    path: inputPath,
    base64: described('The content, at most 4 MiB.', base64),
    executable: optional(boolean()),
  }),
  { max: 1_000 },
)
const storedTree = record({ tree: described('A `treeHash` from `POST /v1/trees`.', hash()) })

const noFiles = custom(() => v.never(expected('a list of {"path", "base64"}, or {"tree"}')))

const files = documented(
  selected<Shaped<typeof inlineFiles> | Shaped<typeof storedTree>>((value) => {
    if (typeof value === 'object' && value !== null && 'tree' in value) return storedTree
    return Array.isArray(value) ? inlineFiles : noFiles
  }),
  () => ({ anyOf: [schemaOf(inlineFiles), schemaOf(storedTree)] }),
)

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
      executable: optional(boolean()),
    }),
    { max: limits.filesPerManifest },
  ),
  directories: optional(
    described('Empty directories to create.', list(inputPath, { max: limits.filesPerManifest })),
  ),
})
