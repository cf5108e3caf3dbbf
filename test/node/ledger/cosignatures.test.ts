// Tests which cosignatures are attached to a head when there are more than fit.

import { cosignaturesOf } from '../../../node/ledger/cosignatures.ts'
import { formatCheckpoint } from '../../../protocol/base/checkpoint.ts'
import { sha256, toHex } from '../../../protocol/base/crypto.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('cosignatures of a ledger checkpoint')

t(
  'selects only cosignatures of the given checkpoint, with those of designated witness sites first',
  () => {
    const rootHash = sha256('root')
    const root = toHex(rootHash)
    const line = (site: string): string => `— ${site} AAAA\n`
    const sites = Array.from({ length: 30 }, (_, at) => `${at % 2 === 0 ? 'm' : 'w'}${at}.example`)
    const counted = sites.filter((site) => site.startsWith('w'))
    const tables: Tables = new Map<string, Map<string, unknown>>([
      ['ledgerPolicy', new Map([['federation', { witnesses: counted, quorum: 11 }]])],
      [
        'cosigned',
        new Map(
          sites.map((site) => [
            site,
            [
              { size: 7, root, seconds: 1, line: line(site) },
              { size: 8, root, seconds: 2, line: 'of a later head' },
              { size: 7, root: '00', seconds: 3, line: 'of another log' },
            ],
          ]),
        ),
      ],
    ])
    const text = formatCheckpoint({ origin: 'a.example/gridnode/x/e1', size: 7, rootHash })
    const lines = cosignaturesOf(tables, { size: 7, text })
    assert.equal(lines.length, 30)
    assert.equal(new Set(lines.slice(0, 15)), new Set(counted.map(line)))
  },
)
