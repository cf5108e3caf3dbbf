// Generates docs/reference/config.md from the schemas of gridnode.toml.

import { aboutAdvanced, aboutAliases, aboutFiles, aliasRows, configFormat, configKeys, defaultText, kindsText, reloadText, valuesText, type ConfigKey } from '../../../node/config/reference.ts'
import { code, page, plain, table } from './markdown.ts'

export function configPage(): string {
  const keys = configKeys()
  return page([
    '# Configuration',
    'The keys of `gridnode.toml`, as printed by `gridnode help config --all`. ' +
      '`npm run docs` generates this page from the source code.',
    plain(configFormat),
    ...aboutFiles.map((text) => plain(text)),
    ...sections('##', keys.filter(({ advanced }) => !advanced)),
    '## Advanced keys',
    plain(aboutAdvanced),
    ...sections('###', keys.filter(({ advanced }) => advanced)),
    '## Aliases',
    plain(aboutAliases),
    table(['alias', 'standard name'], aliasRows().map((row) => row.map(code))),
  ])
}

function sections(level: string, all: readonly ConfigKey[]): string[] {
  return [...Map.groupBy(all, ({ section }) => section)].map(([section, keys]) => page([
    `${level} \`[${section}]\``, plain(reloadText(keys)), keyTable(keys),
  ]).trimEnd())
}

function keyTable(keys: readonly ConfigKey[]): string {
  const isForSome = keys.some((key) => kindsText(key) !== '')
  const head = ['key', ...(isForSome ? ['applies to'] : []), 'default', 'values', 'description']
  return table(head, keys.map((key) => [
    key.name === '' ? 'any name' : code(key.name), ...(isForSome ? [kindsText(key)] : []),
    key.otherwise === undefined && key.byDefault !== undefined && !key.table
      ? code(key.byDefault) : defaultText(key).replace(/^default /, ''),
    plain(valuesText(key)), plain(key.means),
  ]))
}
