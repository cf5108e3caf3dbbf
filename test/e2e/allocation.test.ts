// Tests an allocation among real sites that grant credit only to its authority. It is spent under a
// quorum of witnesses, at a host that replays the payer's log, and cannot be spent while the quorum
// is unreachable.

import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import type { FederationResponse } from '../../protocol/api/jobs.ts'
import { blocksOf, read, section } from '../docs/pages.ts'
import { assert, eventually, suite } from '../harness.ts'
import {
  verifyLedgers,
  ended,
  jobOf,
  openFederation,
  untilJob,
  whyOf,
  type Federation,
} from './federation.ts'
import { logOf, newUser, submit } from './jobs.ts'
import type { Site } from './site.ts'

const t = suite('federation-wide allocations')
let federation: Federation

const names = ['a.example', 'b.example', 'c.example', 'd.example'] as const
const founder = (): Site => federation.site('a.example')
const home = (): Site => federation.site('b.example')
const view = (site: Site): Promise<FederationResponse> =>
  site.client.get<FederationResponse>('/v1/federation')

t.before(async (ctx) => {
  federation = await openFederation(ctx, {
    sites: names.map((name) => ({ name, cores: 2, memoryMib: 1_024 })),
    set: { 'credit.default_limit': '"0 cr"' },
  })
  for (const { name, client } of federation.sites.slice(1)) {
    await eventually(() => client.post('/v1/credit', { site: names[0], limit: '100000000000' }), {
      what: `${name} gives the authority credit`,
    })
  }
})

const job = {
  script: '#!/bin/sh\nsleep 1\necho "ran at $GRIDNODE_SITE"\n',
}

t(
  'only the founding site sets the policy, and only sites that it authorizes grant allocations',
  async () => {
    const policy = { witnesses: [...names], quorum: 3, authorities: ['a.example'] }
    await assert.rejects(
      home().client.post('/v1/federation/policy', policy),
      /only a\.example can set/,
    )
    const grant = {
      grantee: 'b.example',
      name: 'physics',
      amount: '9000000000',
      starts: Date.now() - 1_000,
      until: Date.now() + 3_600_000,
    }
    await assert.rejects(
      founder().client.post('/v1/federation/grants', grant),
      /is not authorized to grant/,
    )
    await founder().client.post('/v1/federation/policy', policy)
    await assert.rejects(
      home().client.post('/v1/federation/grants', grant),
      /is not authorized to grant/,
    )
    await founder().client.post('/v1/federation/grants', grant)
    for (const name of names) {
      await eventually(
        async () => {
          const { policy: known, grants } = await view(federation.site(name))
          return known?.quorum === 3 && grants.length === 1
        },
        { what: `${name} has the policy and the allocation` },
      )
    }
  },
)

/** Waits until no credit is held, so that the cost of the previous jobs is final. */
async function nothingHeld(): Promise<void> {
  await eventually(async () => (await view(home())).grants[0]?.held === '0', {
    what: 'nothing of the allocation is held any more',
  })
}

t(
  'a job charged to an allocation runs at another site without putting its home in debt',
  async () => {
    const options = { allocation: 'physics', place: 'remote' } as const
    const id = await submit(home(), { ...job, tasks: '1-4', options })
    const detail = await ended(home(), id)
    assert.equal(detail.state, 'done', JSON.stringify(detail.note))
    assert.match(await logOf(home(), id, { task: 1 }), /^ran at [acd]\.example\n$/)
    await nothingHeld()
    const [grant] = (await view(home())).grants
    assert.equal(grant?.spent, (await jobOf(home(), id)).spent)
    assert.ok(BigInt(grant?.spent ?? 0) > 0n, 'the allocation is charged')
    const report = await verifyLedgers(federation)
    assert.equal(
      report.pairs.filter(({ agreed }) => agreed > 0n),
      [],
      'no site has a debt',
    )
  },
)

t('a job that names an unknown allocation is rejected at submission', async () => {
  const options = { allocation: 'chemistry' }
  await assert.rejects(submit(home(), { ...job, options }), /no active site allocation chemistry/)
})

t(
  'an allocation can be spent with one of four witness sites down, but not with two down',
  async () => {
    const options = { allocation: 'physics', place: 'remote' } as const
    const [first, second] = ['c.example', 'd.example'].map((name) => federation.site(name))
    await first!.kill()
    assert.equal((await ended(home(), await submit(home(), { ...job, options }))).state, 'done')
    await nothingHeld()
    const before = (await view(home())).grants[0]?.spent
    await second!.kill()
    const id = await submit(home(), { ...job, options })
    await eventually(
      async () => {
        const { rounds } = await whyOf(home(), id)
        return JSON.stringify(rounds).includes('grant')
      },
      { what: 'a host declines for want of a proof' },
    )
    const wanted = 'waiting for witnesses: 1 of 2 have signed; unreachable: c.example, d.example'
    await untilJob(home(), id, ({ note }) => note === wanted)
    assert.equal((await view(home())).grants[0]?.spent, before, 'nothing is spent')
    assert.equal((await jobOf(home(), id)).tasks.done, 0)
    await second!.start()
    assert.equal((await ended(home(), id)).state, 'done')
    await first!.start()
  },
)

t(
  "users of two homes charge jobs to a third site's project, even while that site is down",
  async () => {
    // Use the config from the manual.
    const page = read('docs/admin/shared-projects.md')
    const manual = section(page, (heading) => heading.includes('A project at several sites'))
    const [ofAuthority = '', ofOthers = ''] = blocksOf(manual)
    for (const { name, directory, client } of federation.sites) {
      const lines = name === 'a.example' ? ofAuthority : ofOthers
      appendFileSync(join(directory, 'gridnode.toml'), `\n${lines}`)
      await client.post('/v1/reload', {})
    }
    const spend = async (site: string, user: string): Promise<void> => {
      const at = federation.site(site)
      const options = { project: 'climate', place: 'remote' } as const
      const work = { ...job, user: newUser(user), options }
      // Retry until the authority has published the project's members.
      const id = await eventually(() => submit(at, work))
      assert.equal((await ended(at, id)).state, 'done')
    }
    await Promise.all([spend('b.example', 'ada'), spend('c.example', 'cat')])
    const eves = { ...job, user: newUser('eve'), options: { project: 'climate' } }
    await assert.rejects(submit(home(), eves), /eve is not a member of project climate/)
    const { grants } = await view(home())
    const slices = grants.filter(({ name }) => name === 'climate')
    assert.equal(slices.map(({ grantee }) => grantee).toSorted(), ['b.example', 'c.example'])
    const given = slices.reduce((sum, { amount }) => sum + BigInt(amount), 0n)
    assert.ok(given <= 100_000_000_000n)
    await founder().kill()
    await Promise.all([spend('b.example', 'ada'), spend('c.example', 'cat')])
    await founder().start()
    await verifyLedgers(federation)
  },
)
