// Lists the options of `gridnode submit` that `POST /v1/jobs` accepts and rejects [API-1].

import type { JsonSchema } from '../../../protocol/base/shape.ts'
import {
  entriesOf,
  flagNames,
  optionNames,
  optionSpellings,
  optionTable,
} from '../../../protocol/scripts/options/option-table.ts'

const entries = entriesOf(optionTable)

/** Options of `gridnode submit` that the API rejects, each with the alternative. */
export const unsupportedOptions: ReadonlyMap<string, string> = new Map([
  ...entries.flatMap(([name, { api }]) =>
    typeof api === 'string' ? [] : [[name, api.instead] as const],
  ),
  ['template', 'send the text of the template in "script"'],
  ['wait', 'read /v1/jobs/ID/events'],
  ['fetch', 'download /v1/jobs/ID/results/all'],
  ['choose', "use 'gridnode submit'"],
  ['take', "use 'gridnode submit'"],
  ['dry-run', "use 'gridnode submit'"],
  ['quiet', 'it affects only the output of the command'],
])

export const supportedOptions: readonly string[] = [...optionNames, 'dialect'].filter(
  (name) => !unsupportedOptions.has(name),
)

/** Options whose values accumulate. A second value of another option would be lost. */
export const repeatable: ReadonlySet<string> = new Set(
  optionNames.filter((name) => optionTable[name].api === 'many'),
)

/** Returns the schema of each accepted option and alias, from which clients generate their fields. */
export function optionSchemas(): Readonly<Record<string, JsonSchema>> {
  const aliases = [...optionSpellings.values()].filter(
    ({ name, option }) => name !== option && supportedOptions.includes(option),
  )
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
  if (flagNames.includes(option)) return { type: 'boolean' }
  return {
    anyOf: [text, repeatable.has(option) ? { type: 'array', items: text } : { type: 'number' }],
  }
}
