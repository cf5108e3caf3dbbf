// Tests who may run a job with its owner's access.

import { userInfo } from 'node:os'
import { checkAsOwner } from '../../../node/api/submit/as-owner.ts'
import type { KnownKey } from '../../../protocol/machine/model/user-records.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('jobs with the access of their owner')
const { uid, username } = userInfo()
const nobody = 65_534

interface Case {
  readonly key?: Pick<KnownKey, 'how' | 'account'>
  readonly isShared?: boolean
  readonly isRemote?: boolean
  readonly account?: string
  readonly claimed?: number
  readonly inPlace?: boolean
}

async function isGranted(one: Case): Promise<boolean> {
  const { key, isShared = true, isRemote, account, claimed = uid, inPlace = true } = one
  const map = account === undefined ? [] : [{ home: '*', user: '*', project: '*', account }]
  const submitter = {
    self: { site: 'a.example', accounts: { inPlace, map, pool: [username], export: [] } },
    loop: { tables: new Map([['keys', new Map(key && [['k', key]])]]) },
    mustProve: isShared,
    viewer: isRemote ? {} : undefined,
  }
  const job = { user: 'nobody', key: 'k', as_owner: { uid: claimed } }
  const args = [submitter, job] as unknown as Parameters<typeof checkAsOwner>
  return (await checkAsOwner(...args)) === undefined
}

t("[OWNER-1] the daemon's own account and a mapped login are granted", async () => {
  assert.ok(await isGranted({ isShared: false }))
  assert.ok(await isGranted({ key: { how: 'login', account: uid } }))
  assert.ok(
    await isGranted({ key: { how: 'login', account: nobody }, claimed: nobody, account: '{user}' }),
  )
})

t('[OWNER-1] every other caller or account is refused', async () => {
  const own = { how: 'login', account: uid } as const
  const other = { how: 'login', account: nobody } as const
  const cases: readonly Case[] = [
    { key: own, inPlace: false },
    { key: own, isRemote: true },
    { key: own, account: 'pool' },
    { key: own, account: 'none' },
    { key: own, account: '{user}' },
    { key: own, account: '{user}', claimed: nobody },
    { key: other },
    { key: other, claimed: nobody },
    { isShared: false, claimed: nobody, account: '{user}' },
    {},
    ...(['ssh', 'bound'] as const).map((how) => ({ key: { how, account: -1 } })),
    ...(['token', 'browser', 'remote'] as const).flatMap((how) =>
      [true, false].map((isShared) => ({ key: { how, account: uid }, isShared })),
    ),
  ]
  for (const one of cases) assert.ok(!(await isGranted(one)), JSON.stringify(one))
})
