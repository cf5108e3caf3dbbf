// Tests `init` and `join`: a directory is created completely or not at all, and a sponsor is
// trusted only for what it can prove.

import { spawn } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { readConfig } from '../../../node/config/config.ts'
import { init, join as joinFederation } from '../../../node/site/enroll.ts'
import { keyUses, readKeys } from '../../../node/site/identity.ts'
import { acquireLock } from '../../../node/site/lock.ts'
import { openStore } from '../../../node/store/level.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { isMember } from '../../../protocol/rules/ledger/ledger.ts'
import {
  encodeJoinResponse,
  readJoinResponse,
  type JoinResponse,
} from '../../../protocol/rules/ledger/membership.ts'
import { ledgerHead } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { listen, startSponsor } from './sponsor.ts'

async function tablesOf(directory: string): Promise<ReturnType<typeof draft<CoreTables>>> {
  const store = await openStore(join(directory, 'db'))
  try {
    return draft<CoreTables>(await store.loadAll())
  } finally {
    await store.close()
  }
}

async function newSite(ctx: Context, site: string): Promise<string> {
  const directory = join(ctx.tmp(), 'data')
  await init({ directory, site, listen })
  return directory
}

const join_ = (directory: string, token: string): ReturnType<typeof joinFederation> =>
  joinFederation({ directory, token, timeoutMs: 600_000 })

const t = suite('site init and join')

t('init creates a private directory with the config and keys', async (ctx) => {
  const directory = join(ctx.tmp(), 'deep', 'data')
  const site = 'site-a.example'
  const made = await init({ directory, site, listen, cores: 3, memoryBytes: 2 ** 30 })
  assert.equal(made.federation, undefined)
  assert.equal(readdirSync(directory).sort(), ['gridnode.toml', 'init-defaults.toml', 'keys'])
  assert.equal(statSync(directory).mode & 0o777, 0o700)
  assert.equal(statSync(made.configPath).mode & 0o777, 0o600)
  assert.ok(readKeys(directory, keyUses).root)
  const config = readConfig(made.configPath)
  assert.equal(config.site.name, 'site-a.example')
  assert.ok(config.scheduler.kind === 'embedded')
  assert.equal([config.scheduler.cores, config.scheduler.memoryBytes], [3, 2 ** 30])
  assert.equal(
    readdirSync(join(directory, '..')),
    ['data'],
    'no other file is left in the parent directory',
  )
})

t('init founds a federation whose ledger has two entries', async (ctx) => {
  const directory = join(ctx.tmp(), 'data')
  mkdirSync(directory)
  const set = { 'network.announce': '["/dns/site-a.example/tcp/7700"]' }
  const made = await init({ directory, site: 'site-a.example', found: 'our-grid', listen, set })
  assert.match(made.federation ?? '', /^[0-9a-f]{64}$/)
  const view = await tablesOf(directory)
  const head = ledgerHead(view)
  assert.equal(
    [head?.frontier.size, head?.federation, head?.federationName, head?.founder],
    [2, made.federation, 'our-grid', 'site-a.example'],
  )
  assert.ok(isMember(view, 'site-a.example' as SiteName))
  assert.equal(view.get('members', 'site-a.example')?.addresses, ['/dns/site-a.example/tcp/7700'])
  assert.match(view.get('federationNote', 'own') ?? '', /^gridnode\/v1\/federation\n/)
})

t('init changes no existing file, and leaves nothing behind when it fails', async (ctx) => {
  const parent = ctx.tmp()
  const directory = join(parent, 'data')
  await init({ directory, site: 'site-a', listen })
  const before = readFileSync(join(directory, 'gridnode.toml'), 'utf8')
  await assert.rejects(
    init({ directory, site: 'site-b', listen }),
    /is already the data directory of a site .* nothing was changed. Choose another --dir/,
  )
  assert.equal(readFileSync(join(directory, 'gridnode.toml'), 'utf8'), before)
  const used = join(parent, 'used')
  mkdirSync(used)
  writeFileSync(join(used, 'thesis.tex'), '')
  const busy = { directory: used, site: 'site-b', listen }
  await assert.rejects(init(busy), /not empty \(it contains thesis/)
  await assert.rejects(
    init({ directory: join(used, 'thesis.tex'), site: 'site-b', listen }),
    /expected a new directory, but .* is a file/,
  )
  const fresh = join(parent, 'fresh')
  for (const [options, pattern] of [
    [{ site: 'Site B' }, /expected a site name .* got "Site B"/],
    [{ site: 'b', found: 'Big Grid' }, /expected a federation name .* got "Big Grid"/],
    [{ site: 'b', listen: ['nowhere'] }, /network.listen: expected a list of at most 16 addresses/],
    [{ site: 'b', set: { 'market.lease': '10' } }, /market.lease: expected a duration/],
    [{ site: 'b', cores: 0 }, /scheduler.cores: expected an integer/],
  ] as const) {
    await assert.rejects(init({ directory: fresh, listen, ...options }), pattern)
  }
  assert.equal(readdirSync(parent).sort(), ['data', 'used'])
})

t('init reports whether the scheduler responds', async (ctx) => {
  const bin = ctx.tmp()
  const sinfo = join(bin, 'sinfo')
  const slurm = async (): Promise<string> => {
    const made = await init({
      directory: join(ctx.tmp(), 'data'),
      site: 'a',
      listen,
      scheduler: 'slurm',
      set: { 'scheduler.bin': JSON.stringify(bin), 'scheduler.conf': '"/some/slurm.conf"' },
    })
    assert.match(made.notes.at(-1) ?? '', /no job accounts.*accepts no guest jobs/)
    return made.notes.slice(0, -1).join('\n')
  }
  assert.match(await slurm(), /Slurm is not responding yet \(cannot start .*sinfo/)
  writeFileSync(sinfo, '#!/bin/sh\necho "batch* 4 nodes, $SLURM_CONF"\n')
  chmodSync(sinfo, 0o755)
  assert.equal(await slurm(), 'Slurm is responding: batch* 4 nodes, /some/slurm.conf.')
  writeFileSync(sinfo, '#!/bin/sh\necho "slurm_load_partitions: Unable to contact" >&2\nexit 1\n')
  assert.match(await slurm(), 'is not responding yet (slurm_load_partitions: Unable to contact)')
})

t(
  'a site that joins becomes a member, known both to itself and to the inviting site',
  async (ctx) => {
    const sponsor = await startSponsor(ctx, 'site-a.example')
    const directory = await newSite(ctx, 'site-b.example')
    const joined = await join_(directory, ` ${sponsor.invite()}\n`)
    assert.equal(joined, {
      changed: true,
      site: 'site-b.example',
      federation: sponsor.federation,
      federationName: 'test',
      sponsor: 'site-a.example',
      members: ['site-a.example', 'site-b.example'],
    })
    const view = await tablesOf(directory)
    assert.ok(isMember(view, 'site-a.example' as SiteName))
    assert.ok(isMember(view, 'site-b.example' as SiteName))
    assert.ok(isMember(draft<CoreTables>(sponsor.tables), 'site-b.example' as SiteName))
    assert.equal(view.get('members', 'site-a.example')?.addresses, sponsor.addresses)
    assert.equal(ledgerHead(view)?.federation, sponsor.federation)
    assert.ok(!existsSync(join(directory, 'join.pending')))
    assert.equal((await join_(directory, sponsor.invite())).changed, false)
    const third = await newSite(ctx, 'site-0.example')
    assert.equal((await join_(third, sponsor.invite())).members?.length, 3)
  },
)

t(
  'join can be retried with the same join token after an unusable response from the inviting site',
  async (ctx) => {
    const sponsor = await startSponsor(ctx, 'site-a.example')
    const directory = await newSite(ctx, 'site-b.example')
    const token = sponsor.invite()
    sponsor.meddle = () => '{}'
    await assert.rejects(join_(directory, token), /cannot parse the response from/)
    await assert.rejects(join_(directory, token), /cannot parse the response from/)
    sponsor.meddle = undefined
    assert.equal((await join_(directory, token)).members?.length, 2)
    assert.equal(new Set(sponsor.requests).size, 1, 'the same request each time')
  },
)

t('join reports an invalid token before it contacts any site', async (ctx) => {
  const sponsor = await startSponsor(ctx, 'site-a.example')
  const directory = await newSite(ctx, 'site-b.example')
  await assert.rejects(join_(directory, 'hello'), /invalid join token: expected the prefix/)
  await assert.rejects(join_(directory, sponsor.invite().slice(0, -7)), /truncated or modified/)
  await assert.rejects(
    join_(directory, sponsor.invite({ expires: 1_000 })),
    /expired at 1970-01-01T00:00:01.000Z; ask site-a.example for a new one/,
  )
  const nowhere = sponsor.invite({ addresses: [] })
  await assert.rejects(join_(directory, nowhere), /contains no address for site-a/)
  const none = join(ctx.tmp(), 'none')
  await assert.rejects(join_(none, sponsor.invite()), /create one with 'gridnode init'/)
  const same = await newSite(ctx, 'site-a.example')
  await assert.rejects(join_(same, sponsor.invite()), /issued by site-a.example itself/)
  assert.equal(sponsor.requests, [])
})

t("join reports the inviting site's reason for a refusal, and changes nothing", async (ctx) => {
  const sponsor = await startSponsor(ctx, 'site-a.example')
  const first = await newSite(ctx, 'site-b.example')
  const token = sponsor.invite()
  // The token is wrapped, as it may be in an email.
  await join_(first, `\n${token.replace(/.{72}/g, '$&\r\n ')}\n`)
  const second = await newSite(ctx, 'site-c.example')
  await assert.rejects(
    join_(second, token),
    /site-a.example rejected the request: the token was already used by/,
  )
  await assert.rejects(
    join_(second, sponsor.invite({ secret: '00'.repeat(16) })),
    /rejected the request: unknown or expired token/,
  )
  const impostor = await newSite(ctx, 'site-b.example')
  await assert.rejects(
    join_(impostor, sponsor.invite()),
    /site named site-b.example is already a member/,
  )
  assert.equal(ledgerHead(await tablesOf(second)), undefined)
  assert.equal((await join_(second, sponsor.invite())).members?.length, 3)
})

t("join lists the inviting site's addresses if that site does not respond", async (ctx) => {
  const sponsor = await startSponsor(ctx, 'site-a.example')
  const directory = await newSite(ctx, 'site-b.example')
  const token = sponsor.invite()
  const stranger = sponsor.invite({
    key: Buffer.from(readKeys(directory, ['network']).network.publicKey).toString('hex'),
  })
  await assert.rejects(join_(directory, stranger), /site-a.example did not respond. Tried \/ip4/)
  await sponsor.stop()
  const error = await assert.rejects(join_(directory, token), /The token can be reused/)
  assert.match(error.message, sponsor.addresses[0] ?? 'none')
  assert.equal(ledgerHead(await tablesOf(directory)), undefined)
})

t('join rejects any response that does not verify', async (ctx) => {
  const sponsor = await startSponsor(ctx, 'site-a.example')
  const other = await startSponsor(ctx, 'site-x.example')
  const foreign = await newSite(ctx, 'site-y.example')
  let foreignAnswer: JoinResponse | undefined
  other.meddle = (answer) => {
    foreignAnswer = assert.accepted(readJoinResponse(answer))
    return answer
  }
  await join_(foreign, other.invite())
  const directory = await newSite(ctx, 'site-b.example')
  const lie = (change: (answer: JoinResponse) => Partial<JoinResponse>): void => {
    sponsor.meddle = (answer) => {
      const told = assert.accepted(readJoinResponse(answer))
      return encodeJoinResponse({ ...told, ...change(told) })
    }
  }
  const lies: readonly (readonly [(answer: JoinResponse) => Partial<JoinResponse>, RegExp])[] = [
    [() => ({ federation: foreignAnswer?.federation ?? '' }), /for another federation/],
    [() => ({ federation: 'nothing' }), /no federation statement/],
    [({ members }) => ({ members: members.slice(0, 1) }), /does not admit this site/],
    [({ members }) => ({ members: members.slice(1) }), /1 of its members: /],
    [({ members }) => ({ members: [...members, ...members.slice(0, 1)] }), /site-a.example twice/],
    [
      ({ members }) => ({ members: [...members, ...(foreignAnswer?.members ?? []).slice(1)] }),
      /1 of its members: wrong_federation/,
    ],
    [
      ({ members }) => ({ members: members.map((one) => ({ ...one, policy: '' })) }),
      /it contains no admission of site-b.example/,
    ],
    [
      ({ members }) => ({
        members: members.map((one) => ({
          ...one,
          policy: one.policy.replace(/"at":\d/, '"at":2'),
        })),
      }),
      /1 of its members: bad_signature/,
    ],
  ]
  const token = sponsor.invite()
  for (const [change, pattern] of lies) {
    lie(change)
    const error = await assert.rejects(join_(directory, token), pattern)
    assert.match(error.message, 'cannot verify the response from site-a.example')
    assert.equal(ledgerHead(await tablesOf(directory)), undefined)
  }
  sponsor.meddle = undefined
  await join_(directory, token)
})

t('join fails while the daemon is running', async (ctx) => {
  const sponsor = await startSponsor(ctx, 'site-a.example')
  const directory = await newSite(ctx, 'site-b.example')
  const lock = acquireLock(directory)
  await assert.rejects(join_(directory, sponsor.invite()), /a daemon is already running on/)
  lock.release()
  await join_(directory, sponsor.invite())
})

t('join can be repeated after it was killed at any point', async (ctx) => {
  const sponsor = await startSponsor(ctx, 'site-a.example')
  const program = new URL('programs/join.ts', import.meta.url).pathname
  const directory = await newSite(ctx, 'site-b.example')
  const token = sponsor.invite()
  // The joiner is killed while its request is in flight: the sponsor admits it, but it never
  // receives the response.
  const child = spawn(process.execPath, [program, directory, token], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const gone = new Promise((resolve) => child.once('close', resolve))
  sponsor.meddle = (answer) => {
    child.kill('SIGKILL')
    return answer
  }
  await gone
  assert.equal(child.signalCode, 'SIGKILL')
  sponsor.meddle = undefined
  assert.ok(isMember(draft<CoreTables>(sponsor.tables), 'site-b.example' as SiteName))
  assert.equal((await join_(directory, token)).members, ['site-a.example', 'site-b.example'])
})
