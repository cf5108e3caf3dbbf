// Lists the options of `gridnode submit` that `POST /v1/jobs` accepts and rejects [API-1].

import type { JsonSchema } from '../../../protocol/base/shape.ts'
import {
  ownFlagNames,
  ownOptionAliases,
  ownOptionNames,
} from '../../../protocol/scripts/options/native-options.ts'

export const needsClient = "it needs your files or credentials; use 'gridnode submit'"

/** Options of `gridnode submit` that the API rejects, each with the alternative. */
export const unsupportedOptions: ReadonlyMap<string, string> = new Map([
  ['in', 'send the inputs in "files"'],
  ['each', needsClient],
  ['image', needsClient],
  ['out-to', needsClient],
  ['may-submit', 'a token cannot create the token of a job'],
  ['template', 'send the text of the template in "script"'],
  ['wait', 'read /v1/jobs/ID/events'],
  ['fetch', 'download /v1/jobs/ID/results/all'],
  ['choose', "use 'gridnode submit'"],
  ['take', "use 'gridnode submit'"],
  ['dry-run', "use 'gridnode submit'"],
  ['quiet', 'it affects only the output of the command'],
])

export const supportedOptions: readonly string[] = [...ownOptionNames, 'dialect', 'hold'].filter(
  (name) => !unsupportedOptions.has(name),
)

/** Options whose values accumulate. A second value of another option would be lost. */
export const repeatable: ReadonlySet<string> = new Set(['out', 'checkpoint', 'env', 'notify'])

export const flagOptions: readonly string[] = [...ownFlagNames, 'hold']

/** Returns the schema of each accepted option and alias, from which clients generate their fields. */
export function optionSchemas(): Readonly<Record<string, JsonSchema>> {
  const aliases = ownOptionAliases.filter(({ option }) => supportedOptions.includes(option))
  const all = [...supportedOptions.map((name) => ({ name, option: name })), ...aliases]
  return Object.fromEntries(
    all.map(({ name, option }) => [
      name,
      { ...valueSchema(option), description: `As \`--${name}\`.` },
    ]),
  )
}

function valueSchema(option: string): JsonSchema {
  const text = { type: 'string' }
  if (flagOptions.includes(option)) return { type: 'boolean' }
  return {
    anyOf: [text, repeatable.has(option) ? { type: 'array', items: text } : { type: 'number' }],
  }
}
