// Fuzzes the parser of the leader token's name.

import { formatToken, holderProcess, parseToken } from '../../node/site/failover/token-name.ts'
import { requireThat, same } from './require-that.ts'
import type { Target } from './target.ts'

export const leaderTokenTarget: Target = {
  name: 'leader-token',
  cost: 1,
  seeds: () => ['0_0_0_0_free', '7_6_81204_90311_head1.example-4182-3fa2c81be07d'],
  check(input) {
    const token = parseToken(input)
    if (!token) return
    same(formatToken(token), input)
    const { generation, database, commit, beat, holder } = token
    requireThat(
      [generation + 1, commit + 1, beat + 1].every(Number.isSafeInteger),
      'counters are exact',
    )
    requireThat(database <= generation, 'the database is not of a future generation')
    requireThat(!input.includes('/') && input.length <= 255, 'the token is one file name')
    requireThat(
      holder.startsWith(holderProcess(holder).machine),
      'the holder starts with its machine',
    )
  },
}
