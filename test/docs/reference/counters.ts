// Generates docs/reference/counters.md from the daemon's counter table.

import { counterGroups, countersAbout } from '../../../protocol/api/counter-table.ts'
import { code, page, plain, table } from './markdown.ts'

export function countersPage(): string {
  return page([
    '# Counters',
    `${plain(countersAbout)} \`gridnode help counters\` prints this list. ` +
      '`npm run docs` generates this page from the source code.',
    ...counterGroups.flatMap(({ about, counters }) => [
      `## ${about}`,
      table(['counter', 'description'], Object.entries(counters).map(
        ([name, counts]) => [code(name), plain(counts)],
      )),
    ]),
  ])
}
