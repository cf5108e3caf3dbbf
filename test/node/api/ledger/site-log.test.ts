// Tests how the daemon serves its own log to browsers.

import { ownLogFile } from '../../../../node/api/ledger/site-log.ts'
import { StoreError } from '../../../../node/store/store-error.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("serving the site's ledger to browsers")

t(
  '[DELIVER-8] a checkpoint request just after the daemon starts waits instead of failing',
  async () => {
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
  },
)
