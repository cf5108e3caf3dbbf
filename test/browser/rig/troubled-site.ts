// Creates problems for a site's operator from real records, while its daemon is down: a host's
// claim that exceeds its reports, and evidence that a member signed two statements with the same
// number.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { viewOf } from '../../../node/loop/tables.ts'
import { readKeys } from '../../../node/site/identity.ts'
import { openStore, type Store } from '../../../node/store/level.ts'
import type { OpenRow } from '../../../protocol/api/ledger.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { evidenceKey } from '../../../protocol/machine/ledger/evidence.ts'
import type { HomeTranche } from '../../../protocol/machine/model/home-records.ts'
import {
  checkEvidence,
  encodeEvidence,
  evidenceContext,
} from '../../../protocol/rules/ledger/evidence.ts'
import {
  parseStatement,
  sealStatement,
  statementSigner,
} from '../../../protocol/rules/ledger/statement.ts'
import { untilJob } from '../../e2e/federation.ts'
import { submit } from '../../e2e/jobs.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, eventually, type Context } from '../../harness.ts'

/** @param liar a member whose keys are available; without it, no evidence is created */
export async function giveTrouble(
  ctx: Context,
  site: Site,
  host: Site,
  liar?: Site,
): Promise<OpenRow> {
  const gate = join(ctx.tmp(), 'gate')
  const job = await submit(site, {
    script: `#!/bin/sh\nuntil [ -e ${gate} ]; do sleep 0.1; done\nsleep 2\n`,
    options: { sites: [host.name as SiteName] },
  })
  await untilJob(site, job, ({ tasks }) => tasks.running === 1)
  await site.stop()
  const store = await openStore(join(site.directory, 'db'))
  for await (const [key, value] of store.range('homeTranches', '', '~')) {
    const tranche = value as HomeTranche
    if (tranche.job !== job) continue
    // The first report of a task's end is binding, and this one reported one second.
    const reported = { tasks: 1, core_s: 1, gib_s: 0, ended: tranche.tasks }
    await store.commit([{ table: 'homeTranches', key, value: { ...tranche, reported } }])
  }
  if (liar) await keepProof(store, liar)
  await store.close()
  await site.start()
  writeFileSync(gate, '')
  return eventually(
    async () => {
      const open = await site.client.get<readonly OpenRow[]>('/v1/ledger/open')
      return open.find(({ kind, todo }) => kind === 'claim' && todo.length > 0)
    },
    { what: 'the host claims more than it has reported' },
  )
}

/** The equivocating site has sent this site a different credit statement with the same number. */
async function keepProof(store: Store, liar: Site): Promise<void> {
  const tables = await store.loadAll()
  const name = liar.name as SiteName
  for await (const [, note] of store.range('ledgerEntries', '', '~')) {
    const parsed = parseStatement(note as string)
    if (!parsed.ok || parsed.value.statement.kind !== 'credit') continue
    const { statement } = parsed.value
    if (statement.from !== name) continue
    const keys = readKeys(liar.directory, ['statement'])
    const signer = statementSigner(name, statement.e, keys.statement)
    const other = sealStatement({ ...statement, limit: microcredits(7_000_000n) }, signer)
    assert.ok(other.ok)
    const document = encodeEvidence({
      kind: 'double_number',
      first: note as string,
      second: other.value.note,
    })
    const checked = checkEvidence(document, evidenceContext(viewOf(tables)))
    assert.ok(checked.ok, 'the evidence is valid')
    const { accused, epoch, kind: proof, doc, what } = checked.value
    await store.commit([
      {
        table: 'evidence',
        key: evidenceKey(accused, epoch),
        value: {
          accused,
          epoch,
          proof,
          doc,
          what,
          document,
          from: '',
          sid: '',
          epochMs: statement.at,
        },
      },
    ])
    return
  }
  assert.fail(`${name} has given no credit`)
}
