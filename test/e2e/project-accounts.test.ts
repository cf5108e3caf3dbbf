// A project of a.example is spent from b.example at c.example, with the real commands: refused,
// accepted, invoiced and paid; then a guest is blocked, and d.example leaves before a restore.

import { execFile } from 'node:child_process'
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { FederationResponse } from '../../protocol/api/jobs.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { monthOf } from '../../protocol/base/months.ts'
import { decimalCredits } from '../../protocol/base/units.ts'
import { assert, eventually, suite } from '../harness.ts'
import {
  verifyLedgers,
  ended,
  jobOf,
  openFederation,
  whyOf,
  type Federation,
} from './federation.ts'
import { newUser, submit } from './jobs.ts'
import type { Site } from './site.ts'

const t = suite('project accounts')
let federation: Federation
const site = (letter: string): Site => federation.site(`${letter}.example`)
const ada = newUser('ada')

async function run(letter: string, command: string): Promise<string> {
  const { program, directory } = site(letter)
  return (await promisify(execFile)(program, [...command.split(' '), '--dir', directory])).stdout
}

async function configure(letter: string, lines: string): Promise<void> {
  appendFileSync(join(site(letter).directory, 'gridnode.toml'), `\n${lines}\n`)
  await run(letter, 'reload')
}

function submitWork(): Promise<string> {
  const options = { project: 'climate', place: 'remote', sites: ['c.example' as SiteName] } as const
  // Retry until the authority has published the project's members.
  return eventually(() => submit(site('b'), { script: '#!/bin/sh\nsleep 1\n', user: ada, options }))
}

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: ['a', 'b', 'c', 'd'].map((letter) => ({ name: `${letter}.example`, cores: 2 })),
    set: { 'credit.default_limit': '"0 cr"' },
  })
  await eventually(() => run('a', 'federation policy --witness a.example --authority a.example'))
  await configure(
    'a',
    '[project.climate]\nmembers = ["ada@b.example"]\nallocation = "9000 cr a month"',
  )
  await configure('b', '[project.climate]\nauthority = "a.example"')
})

t(
  "a host runs a project's job only after granting credit to the project's site, and invoices that site",
  async () => {
    const id = await submitWork()
    await eventually(async () =>
      JSON.stringify(await whyOf(site('b'), id)).includes(
        'c.example accepts no allocations of a.example',
      ),
    )
    await run('c', 'ledger credit a.example 5000')
    assert.equal((await ended(site('b'), id)).state, 'done')
    await eventually(
      async () => {
        const [grant] = (await site('a').client.get<FederationResponse>('/v1/federation')).grants
        return grant?.held === '0' && grant.spent !== '0'
      },
      { what: 'the authority knows what was spent' },
    )
    const { spent } = await jobOf(site('b'), id)
    const month = monthOf(Date.now())
    const [{ spending }] = JSON.parse(await run('a', `project climate --month ${month} --json`))
    assert.equal([spending.spent, spending.homes[1].users], [spent, [{ user: 'ada', spent }]])
    assert.match(
      await run('a', 'project climate'),
      /^b\.example +4,?500\.00 +\d[^]*ada@b\.example/m,
    )
    const [{ allowance }] = JSON.parse(await run('b', 'project climate --json'))
    assert.equal(allowance.spent, spent)

    const owed = async (): Promise<string | undefined> =>
      JSON.parse(await run('c', 'balance --json')).allocations[0]?.net
    await eventually(async () => (await owed()) === spent)
    assert.match(await run('c', 'balance'), /ALLOCATIONS OF.*\na\.example /)
    assert.match(
      await run('c', `invoice a.example -p ${month} --allocations`),
      /-A[^]*work run by c\.example for allocations of a\.example/,
    )
    const amount = decimalCredits(BigInt(spent))
    await run('c', `ledger settle a.example ${amount} --allocations --reference bank-17`)
    assert.equal(await owed(), '0')
    const invoice = JSON.parse(await run('c', 'invoice a.example --allocations --json'))
    assert.equal(
      [invoice.owedToUs.amount, invoice.owedToUs.settled, invoice.closingBalance],
      [spent, spent, '0'],
    )
    assert.equal(JSON.parse(await run('c', 'invoice a.example --json')).settlements, [])
    await verifyLedgers(federation)
  },
)

t('a blocked guest user is listed until unblocked', async () => {
  await run('c', 'guests block eve@b.example --reason mining')
  assert.match(await run('c', 'guests blocked'), /^eve@b\.example .* mining$/m)
  await run('c', 'guests unblock eve@b.example')
  assert.equal(await run('c', 'guests blocked'), 'no sites or users are blocked\n')
})

t(
  '[GRANT-3] after ledger recover, a home can charge jobs to a project although one member site is down',
  async () => {
    await site('d').stop()
    await site('b').stop()
    await run('b', 'ledger recover')
    await site('b').start()
    assert.equal((await ended(site('b'), await submitWork())).state, 'done')
    assert.match(await run('b', 'peers --json'), /"epoch"/)
    assert.match(await run('b', 'federation retire d.example'), /d\.example is retired/)
    const peers = await run('b', 'peers --json')
    assert.equal([peers.includes('"epoch"'), peers.includes('"retired"')], [false, true])
  },
)
