// docs/reference/config.md: every key of gridnode.toml, from the schemas that read it.

import { configFormat, configKeys, defaultText, kindsText, reloadText, type ConfigKey } from '../../../node/config/reference.ts'
import { code, page, plain, table } from './markdown.ts'

export function configPage(): string {
  const sections = [...Map.groupBy(configKeys(), ({ section }) => section)]
  return page([
    '# The config',
    'The keys of `gridnode.toml`, as `gridnode help config` prints them. ' +
      '`npm run docs` makes this page from the program.',
    plain(configFormat),
    ...sections.map(([section, keys]) => page([
      `## \`[${section}]\``, plain(reloadText(keys)), keyTable(keys),
    ]).trimEnd()),
  ])
}

function keyTable(keys: readonly ConfigKey[]): string {
  const isForSome = keys.some((key) => kindsText(key) !== '')
  const head = ['key', ...(isForSome ? ['only for'] : []), 'default', 'values', 'means']
  return table(head, keys.map((key) => [
    key.name === '' ? 'any name' : code(key.name), ...(isForSome ? [kindsText(key)] : []),
    key.otherwise === undefined && key.byDefault !== undefined && !key.table
      ? code(key.byDefault) : defaultText(key).replace(/^default /, ''),
    plain(key.takes), plain(key.means),
  ]))
}
