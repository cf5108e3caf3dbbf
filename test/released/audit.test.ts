// Tests audits across versions: exports that released daemons make during trade, and exports with
// recorded decisions and a signed time in released verifiers.
// group: all-releases

import { join } from 'node:path'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import { at } from '../e2e/audit/rounds.ts'
import {
  assertBalances,
  compare,
  noteOf,
  readExport,
  type Export,
} from '../e2e/audit/statements.ts'
import { gridnode, gridnodeAs, run } from '../e2e/command.ts'
import { untilJob } from '../e2e/federation.ts'
import { program, type Site } from '../e2e/site.ts'
import { assert, invariant, suite, type Context } from '../harness.ts'
import { embedded, allReleases } from './all-releases.ts'
import { addSite, bothWays, costOf } from './pair.ts'
import { allReleased, programOf, withEach } from './versions.ts'

const t = suite('audits with released gridnode versions')

async function exportOf(ctx: Context, { client, name }: Site): Promise<Export> {
  const directory = join(ctx.tmp(), name)
  await client.post('/v1/ledger/export', { directory })
  return readExport(directory)
}

t(
  '[AUDIT-2] exports of each version that are made during trade verify with later ones',
  async (ctx) => {
    const federation = await allReleases()
    await federation.withEach(allReleased, async (one) => {
      const submit = async ([home, host]: [Site, Site]) => {
        const words = [
          'submit',
          '-q',
          '-t',
          '1m',
          '--memory',
          '64M',
          '--sites',
          host.name,
          '--',
          'sleep',
          '1',
        ]
        const { code, out, err } = await gridnodeAs(home, words, one)
        assert.equal(code, 0, err)
        return [home, host, out.trim()] as const
      }
      const both = () => Promise.all([exportOf(ctx, one.earlier), exportOf(ctx, one.today)])
      const [there, back] = bothWays(one)
      const first = await submit(there!)
      await untilJob(first[0], first[2], ({ sites }) => sites.length > 0)
      const early = await both()
      await costOf(...(await submit(back!)))
      await costOf(...first)
      const late = await both()
      for (const [older, newer] of [
        [early[0], late[1]],
        [early[1], late[0]],
      ] as const) {
        assert.ok(compare(newer, older).extra.some(({ body }) => body.from === older.site))
        const { code, out, err } = await gridnode(
          'audit',
          'verify',
          '--json',
          older.path,
          newer.path,
        )
        invariant(() => assert.equal(code, 0, err + out))
        assertBalances(JSON.parse(out) as VerifyReport, [older, newer])
      }
    })
  },
)

t(
  '[GOVERN-12] each version verifies an export with recorded decisions and a signed time',
  async (ctx) => {
    const site = await addSite(ctx, ctx.tmp(), { name: 'a', program, options: embedded(1) })
    await at(site, 'sites federation policy --governor a')
    await at(site, 'sites federation policy --witness a --authority a')
    await at(site, 'billing ledger snapshot')
    const exported = await exportOf(ctx, site)
    const records = exported.entries.filter(({ note }) => note.includes('"gridnode/v1/decision"'))
    assert.equal(records.length, 3, 'one record for each decision, and one after the snapshot')
    assert.equal(noteOf(exported, 'exported')['entries'], exported.entries.length)
    await withEach(allReleased, async (version) => {
      const { code, out, err } = await run(programOf(ctx, version), [
        'verify',
        '--json',
        exported.path,
      ])
      assert.equal(code, 0, err + out)
      assert.equal((JSON.parse(out) as VerifyReport).logs[0]?.entries, exported.entries.length)
    })
  },
)
