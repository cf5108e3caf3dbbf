// Checks that the table of counters lists exactly the daemon's counters.

import { counterGroups } from '../../protocol/api/counter-table.ts'
import { suite } from '../harness.ts'
import { filesBelow, read, same } from './pages.ts'

const t = suite('documentation of daemon counters')

/**
 * Matches a name at the start, or a later one that contains `_`. It captures the `$` of a name that
 * ends in a reason code.
 */
const names = /(?:^['`](?=[a-z])|['`](?=[a-z]+_))([a-z_]+)(\$)?/g

t('exactly the counters that the code uses are documented', () => {
  // The metrics keep the series of released counters.
  const counted = ['documents_not_kept']
  for (const source of filesBelow('protocol/machine', '.ts').map(read)) {
    for (const [, said = ''] of source.matchAll(/\bcount\(turn, ([^\n]*)/g)) {
      for (const [, name = '', open] of said.matchAll(names)) {
        counted.push(open === undefined ? name : `${name}…`)
      }
    }
  }
  for (const source of ['node/net', 'node/data', 'node/attachments'].flatMap((one) => filesBelow(one, '.ts')).map(read)) {
    for (const [, name = ''] of source.matchAll(/(?:counters\??\.add|\bcount)\('([A-Za-z_]+)'/g)) counted.push(name)
  }
  same(counterGroups.flatMap(({ counters }) => Object.keys(counters)), counted, 'counters')
})
