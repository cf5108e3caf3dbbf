// The node's own log, as browsers get it.

import { ownLogFile } from '../../../../node/api/ledger/site-log.ts'
import { StoreError } from '../../../../node/store/store-error.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('the own log')

t('[DELIVER-8] the head of a node that has just started is waited for, no fault', async () => {
  const head = { kind: 'checkpoint', bytes: Buffer.from('head') } as const
  const after = (...codes: ('EARLY' | 'QUARANTINE')[]): Promise<unknown> =>
    ownLogFile(
      {
        async file() {
          const code = codes.shift()
          if (code) throw new StoreError(code, 'not now')
          return head
        },
      },
      'checkpoint',
    ).catch(({ code }: StoreError) => code)
  assert.equal([await after('EARLY'), await after('EARLY', 'QUARANTINE')], [head, 'QUARANTINE'])
})
