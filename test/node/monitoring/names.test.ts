// Tests that every config key that refers to a name reports one that does not exist.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { localMachine, parseConfig } from '../../../node/config/config.ts'
import type { KnownNames } from '../../../node/monitoring/names/lookups.ts'
import { unknownNames } from '../../../node/monitoring/names/unknown-names.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('unknown names in the config')
const known = { sites: ['a.example'], users: ['grace', 'user1'] }

async function check(text: string, names: KnownNames = known): Promise<string[]> {
  const start = '[site]\nname = "b.example"\n[project.physics]\n[network]\nlisten = []\n'
  const found = await unknownNames(parseConfig(start + text, 'test', localMachine()), names)
  return found.map((one) => `${one.verdict} ${one.text}`)
}

const misspellings: readonly (readonly [right: string, wrong: string, ...configs: string[]])[] = [
  [
    'a.example',
    'a.exmaple',
    'via = ["X"]',
    '[network.peers]\n"X" = ["/ip4/127.0.0.1/tcp/1"]',
    '[credit.limits]\n"X" = "0 cr"',
    '[credit.allocations]\n"X" = "0 cr"',
    '[market]\narbiter = "X"',
    '[billing.addresses]\n"X" = ["A"]',
    '[billing]\nscheduler_accounts = ["X * * = none"]',
    '[price.p]\nhomes = ["X"]',
    '[dataset.d]\npath = "/db"\nhomes = ["X"]',
    '[project.p]\nauthority = "X"',
    '[project.p]\nmembers = ["eve@X"]',
    '[accounts]\nmap = ["X eve * = none"]',
    '[accounts]\nexport = ["* * = X"]',
  ],
  [
    'grace',
    'grce',
    '[project.p]\nmembers = ["X"]',
    '[queue.normal]\naccess = ["-X"]',
    '[queue.normal]\n[queues.user_priority]\nX = 1',
    '[sign_on]\nusers = ["-X"]',
    '[sign_on]\nadmins = ["X"]',
    '[sign_on]\nauditors = ["X"]',
    '[accounts]\nmap = ["b.example X * = none"]',
    '[accounts]\nexport = ["X * = none"]',
  ],
  ['grace', 'Grace', '[user.X]\nallocation = "1 cr a month"'],
  [
    'root',
    'rooot',
    '[user.X]\nallocation = "1 cr a month"',
    '[project.p]\nmembers = ["%X"]',
    '[sign_on]\nusers = ["%X"]',
  ],
  [
    'nobody',
    'nobudy',
    '[accounts]\nmap = ["* * * = X"]',
    '[accounts]\nmap = ["* * * = pool"]\npool = ["X"]',
  ],
  [
    'physics',
    'Phisics',
    '[accounts]\nexport = ["* X = none"]',
    '[queue.normal]\naccess = ["-project:X"]',
  ],
]

for (const [right, wrong, ...configs] of misspellings) {
  t(`suggests ${right} for ${wrong}`, async () => {
    for (const config of configs) {
      assert.equal(await check(config.replace('X', right)), [])
      assert.match(
        (await check(config.replace('X', wrong))).join() || config,
        new RegExp(`^misspelled .* ${wrong} .*; did you mean ${right}\\?$`),
      )
    }
  })
}

t('a name that may appear later is reported, but not as a misspelling', async () => {
  const config = `via = ["c.example"]
    [project.p]
    members = ["user2", "%nosuchgroup", "grace", "gracie"]
    [accounts]
    export = ["* label = none", "* PHYSICS = none"]`
  assert.equal(await check(config), [
    'missing project.p.members: group nosuchgroup was not found',
    'pending network.via: site c.example is not a member of the federation',
    'pending project.p.members: user user2 is not known at this site',
    'pending project.p.members: user gracie is not known at this site; did you mean grace?',
  ])
})

t('names are unchecked if their source does not respond', async (ctx) => {
  const [bin, path] = [ctx.tmp(), process.env['PATH']]
  writeFileSync(join(bin, 'getent'), '#!/bin/sh\nexit 1\n', { mode: 0o755 })
  process.env['PATH'] = `${bin}:${path}`
  ctx.after(() => void (process.env['PATH'] = path))
  const config = `via = ["a.exmaple"]
    [project.p]
    members = ["%rooot"]
    [scheduler]
    kind = "slurm"
    bin = "${bin}"
    partition = "main"`
  assert.equal(
    (await check(config, {})).map((line) => line.split(':')[0]),
    ['unchecked network.via', 'unchecked project.p.members', 'unchecked scheduler.partition'],
  )
})
