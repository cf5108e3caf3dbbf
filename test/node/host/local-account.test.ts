// Tests which local accounts a job may run as.

import { spawnSync } from 'node:child_process'
import { userInfo } from 'node:os'
import { localAccount } from '../../../node/host/accounts/local-account.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('local accounts that run jobs')
const never = new AbortController().signal

t(
  "rejects root, a missing account, and a system account that matches the user's name",
  async (ctx) => {
    await assert.rejects(localAccount('root', 'ada', never), /jobs must not run as root/)
    await assert.rejects(localAccount('no-such-account', 'ada', never), /does not exist/)
    await assert.rejects(localAccount('0', 'ada', never), /does not exist/)
    if (spawnSync('id', ['-u', 'daemon']).stdout.toString() !== '1\n') ctx.skip('no daemon here')
    await assert.rejects(localAccount('daemon', 'daemon', never), /is a system account/)
    if (userInfo().uid !== 0) return
    const { uid, name } = await localAccount('daemon', 'ada', never)
    assert.equal([uid, name], [1, 'daemon'])
  },
)
