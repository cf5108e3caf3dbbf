// A sponsor for the join tests: a founder's data directory, its real core stepped in memory, and a
// real network that responds to join requests.

import { join } from 'node:path'
import { startNetwork } from '../../../node/net/network.ts'
import { init } from '../../../node/site/enroll.ts'
import { readKeys, runningKeyUses } from '../../../node/site/identity.ts'
import { openStore } from '../../../node/store/level.ts'
import { clock } from '../../../node/system/clock.ts'
import { entropy } from '../../../node/system/entropy.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import type { FederationId, SiteName } from '../../../protocol/base/ids.ts'
import { applyWrites, type Tables } from '../../../protocol/base/tables.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import type { Event } from '../../../protocol/machine/model/events.ts'
import { coldTables, type Self } from '../../../protocol/machine/model/tables.ts'
import { step } from '../../../protocol/machine/step.ts'
import {
  formatJoinToken,
  secretHashOf,
  type JoinToken,
} from '../../../protocol/rules/ledger/membership.ts'
import { statementSigner, witnessSignerName } from '../../../protocol/rules/ledger/statement.ts'
import type { Context } from '../../harness.ts'

export interface Sponsor {
  readonly site: SiteName
  readonly federation: FederationId
  readonly tables: Tables
  readonly addresses: readonly string[]
  /** The requests received, unmodified. */
  readonly requests: string[]
  /** Replaces the response to subsequent requests; undefined restores the real one. */
  meddle: ((answer: string) => string) | undefined
  invite(changes?: Partial<JoinToken>): string
  stop(): Promise<void>
}

export const listen = ['/ip4/127.0.0.1/tcp/0']

export async function startSponsor(ctx: Context, name: string): Promise<Sponsor> {
  const directory = join(ctx.tmp(), 'sponsor')
  const { federation, site } = await init({ directory, site: name, found: 'test', listen })
  if (!federation) throw new Error('init founded nothing')
  const keys = readKeys(directory, runningKeyUses)
  const store = await openStore(join(directory, 'db'))
  const tables = await store.loadAll()
  await store.close()
  const self = selfOf(site, federation, keys.statement)
  const dispatch = (event: Record<string, unknown>): MachineResponse | undefined => {
    const stepped = step(self, tables, { at: clock.now(), request: 'r', ...event } as Event)
    applyWrites(tables, stepped.writes, coldTables)
    for (const effect of stepped.effects) if (effect.kind === 'answer') return effect.answer
    return undefined
  }
  const requests: string[] = []
  const network = await startNetwork({
    site,
    networkSecret: keys.network.secretKey,
    listen,
    members: [],
    federation,
    onMessage() {},
    onPeer() {},
    onGossip: () => 'ignore',
    onRequest: async () => '',
    // oxlint-disable-next-line require-yield
    async *onFetch() {
      throw new Error('nothing to fetch here')
    },
    async onJoin(request) {
      requests.push(request)
      const told = dispatch({ kind: 'joinRequested', encoded: request })
      if (told?.kind === 'joined') return sponsor.meddle?.(told.encoded) ?? told.encoded
      if (told?.kind !== 'refused') throw new Error('the core produced no response')
      const { code, detail } = told
      throw Object.assign(new Error(detail), { code: code.replaceAll('_', '-') })
    },
  })
  const addresses = network.addresses()
  dispatch({ kind: 'started', addresses })
  let stopped: Promise<void> | undefined
  const sponsor: Sponsor = {
    site,
    federation,
    tables,
    addresses,
    requests,
    meddle: undefined,
    invite(changes = {}) {
      const secret = toHex(entropy.randomBytes(16))
      const expires = clock.now() + 3_600_000
      const secretHash = secretHashOf(secret)
      dispatch({ kind: 'inviteRequested', issuer: undefined, secretHash, expiresEpochMs: expires })
      const key = toHex(keys.network.publicKey)
      const token = { federation, name: 'test', sponsor: site, key, addresses, secret, expires }
      return formatJoinToken({ ...token, ...changes })
    },
    stop: () => (stopped ??= network.stop()),
  }
  ctx.after(() => sponsor.stop())
  return sponsor
}

function selfOf(
  site: SiteName,
  federation: FederationId,
  key: Parameters<typeof statementSigner>[2],
): Self {
  const none = microcredits(0n)
  return {
    site,
    federation,
    version: '1.0.0',
    signer: { site, epoch: 1, statement: statementSigner(site, 1, key) },
    witness: { name: witnessSignerName(site, 1), key },
    scheduler: 'fake',
    tariff: {
      task: none,
      coreHour: none,
      gibHour: none,
      speedPermille: 1_000,
      loadFactorMaxPermille: 1_000,
    },
    market: {
      windowMs: 100,
      bidValidSeconds: 10,
      leaseSeconds: 60,
      acceptSeconds: 60,
      interimSeconds: 900,
      exposurePermille: 500,
      autoPermille: 0,
      arbiter: '',
      awardWithinSeconds: 10,
      shortlistSites: 4,
      queueAheadPermille: 0,
      roundRetryMsMin: 100,
      roundRetryMsMax: 1_000,
    },
    credit: { defaultLimit: microcredits(5n), limits: new Map() },
    offers: { validSeconds: 60, heartbeatMs: 10_000 },
    attributes: [],
    keepResultsSeconds: 60,
    resultsMibMax: 1_024,
    jobsOpenMax: 1_000,
    draining: false,
  }
}
