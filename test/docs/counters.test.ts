// Each counter of the node has its line in the table of counters, and no other has.

import { counterGroups } from '../../protocol/api/counter-table.ts'
import { suite } from '../harness.ts'
import { filesBelow, read, same } from './pages.ts'

const t = suite('counters')

/** The name at the start, or one with _ further on; the $ of a name that a reason ends. */
const names = /(?:^['`](?=[a-z])|['`](?=[a-z]+_))([a-z_]+)(\$)?/g

t('each one that is counted is described, and no other', () => {
  const counted: string[] = []
  for (const source of filesBelow('protocol/machine', '.ts').map(read)) {
    for (const [, said = ''] of source.matchAll(/\bcount\(turn, ([^\n]*)/g)) {
      for (const [, name = '', open] of said.matchAll(names)) {
        counted.push(open === undefined ? name : `${name}…`)
      }
    }
  }
  for (const source of ['node/net', 'node/data', 'node/attachments'].flatMap((one) => filesBelow(one, '.ts')).map(read)) {
    for (const [, name = ''] of source.matchAll(/counters\??\.add\('([A-Za-z_]+)'/g)) counted.push(name)
  }
  same(counterGroups.flatMap(({ counters }) => Object.keys(counters)), counted, 'counters')
})
