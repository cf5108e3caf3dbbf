// Generates docs/reference/config.md from the schemas of gridnode.toml.

import { configFormat, configKeys, defaultText, kindsText, reloadText, type ConfigKey } from '../../../node/config/reference.ts'
import { code, page, plain, table } from './markdown.ts'

export function configPage(): string {
  const sections = [...Map.groupBy(configKeys(), ({ section }) => section)]
  return page([
    '# Configuration',
    'The keys of `gridnode.toml`, as printed by `gridnode help config`. ' +
      '`npm run docs` generates this page from the source code.',
    plain(configFormat),
    ...sections.map(([section, keys]) => page([
      `## \`[${section}]\``, plain(reloadText(keys)), keyTable(keys),
    ]).trimEnd()),
  ])
}

function keyTable(keys: readonly ConfigKey[]): string {
  const isForSome = keys.some((key) => kindsText(key) !== '')
  const head = ['key', ...(isForSome ? ['applies to'] : []), 'default', 'values', 'description']
  return table(head, keys.map((key) => [
    key.name === '' ? 'any name' : code(key.name), ...(isForSome ? [kindsText(key)] : []),
    key.otherwise === undefined && key.byDefault !== undefined && !key.table
      ? code(key.byDefault) : defaultText(key).replace(/^default /, ''),
    plain(key.takes), plain(key.means),
  ]))
}
