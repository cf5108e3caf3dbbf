// Generates docs/reference/config.md from the schemas of gridnode.toml.

import { aboutAdvanced, aboutFiles, configFormat, configKeys, defaultText, kindsText, reloadText, valuesText, type ConfigKey } from '../../../node/config/reference.ts'
import { formerKeys, formerValues } from '../../../node/migrations/config-keys.ts'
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
    '## Renamed keys',
    'At startup, the daemon renames these in the files of its data directory after it has saved them in the backup. ' +
      'It converts other files, such as those in `/etc/gridnode`, in memory; the log and `gridnode config check` list the lines to change. ' +
      'All output, including that of `gridnode admin reload --json`, uses the current names.',
    table(['former name', 'current name'], renamedRows().map((row) => row.map(code))),
  ])
}

function renamedRows(): string[][] {
  const former = (path: string): string => path.split('.').map((name, at, parts) =>
    formerKeys.find(([parent, , current]) => current === name && parent === parts.slice(0, at).join('.'))?.[1] ?? name).join('.')
  const keys = formerKeys.map(([parent, name, current]) => {
    if (parent !== '') return [former(`${parent}.${current}`), `${parent}.${current}`]
    const rest = current === 'user' ? '.NAME' : ''
    return [`[${name}${rest}]`, `[${current}${rest}]`]
  })
  const values = formerValues.map(([key, value, current]) => [`${former(key)} = "${value}"`, `${key} = "${current}"`])
  return [...keys, ...values].toSorted(([a], [b]) => (a! < b! ? -1 : 1))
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
