// Fuzzes the parsers of sign-on: the proxy's header, authenticated names, and attempts.

import { openAttempts } from '../../node/console/sign-on/attempts.ts'
import { userNameOf } from '../../node/console/sign-on/identity.ts'
import { readProxyHeader } from '../../node/console/sign-on/proxy-header.ts'
import { userPattern } from '../../protocol/rules/jobs/users/user-note.ts'
import { requireThat, same } from './require-that.ts'
import type { Target } from './target.ts'

const secret = '0123456789abcdef'.repeat(2)
const attempts = openAttempts()

export const signOnTargets: readonly Target[] = [
  {
    name: 'sign-on header',
    cost: 1,
    seeds: () => [`${secret} ada`, `${secret} ada@uni.example`, `forged eve, ${secret} ada`],
    check(input) {
      const name = readProxyHeader([input], secret)
      if (name.ok) same(`${secret} ${name.value}`, input)
    },
  },
  {
    name: 'sign-on name',
    cost: 1,
    seeds: () => ['ada', 'Ada.King@Uni.example', 'ada@other.example@uni.example'],
    check(input) {
      const [bare, qualified] = [userNameOf(input, ''), userNameOf(input, 'uni.example')]
      if (bare.ok) same(bare.value, input)
      if (qualified.ok) same(`${qualified.value}@uni.example`, input.toLowerCase())
      for (const user of [bare, qualified]) {
        const isSafe = !user.ok || (userPattern.test(user.value) && !/^[.-]/.test(user.value))
        requireThat(isSafe, 'a user name is safe as a file name and as an argument')
      }
    },
  },
  {
    name: 'sign-on attempt',
    cost: 1,
    seeds: () => [`1800000000000.${secret}.${'A'.repeat(43)}`],
    check: (input) => requireThat(!attempts.verify(input, 0), 'only an issued attempt is valid'),
  },
]
